"""Other readings of a history file. A violation is certain only if every reading has one.

The readings are made only if there is a violation, because some of them read the file again.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from harness.core.columns import having, of_form, samples, unwritten
from harness.core.errors import FormatError
from harness.core.operations import READS, History, Operation, Outcome
from harness.core.values import Value, show
from harness.histories.guesses.function_names import usual_name, with_known_functions
from harness.histories.guesses.other_fields import own_reads, with_key
from harness.histories.guesses.statuses import is_error
from harness.histories.guesses.versions import outcome_of_conditional
from harness.histories.syntax.csv_history import column_names, is_joined, uncut
from harness.histories.syntax.edn import Text

_EXPIRY = r"ttl\w*|expires?(?:[-_]?(?:at|in|after))?|expiry|expiration|exptime|ex|px"
"""Matches the name of a field that says when a value expires."""
_EXPIRES = re.compile(rf'(?:"(?:{_EXPIRY})"\s*:|:(?:{_EXPIRY})\s)\s*"?[0.]*[1-9]', re.IGNORECASE)
"""Matches such a field with a positive number or a date, in JSON or EDN."""


class Doubt(NamedTuple):
    """An assumption about a file that may be wrong.

    Attributes:
        assumption: the end of the sentence "There is a violation only if".
        advice: what the user can do, as a sentence.
        otherwise: the history if the assumption is wrong. None if it is unknown.
        unlikely: whether the other reading counts only if it passes.
        model: the model for the other reading, if it needs another one.
    """

    assumption: str
    advice: str
    otherwise: History | None
    unlikely: bool = False
    model: str | None = None


def _is_failed_maybe(it: Operation) -> bool:
    return it.outcome is Outcome.FAIL and outcome_of_conditional(it.error) is Outcome.INFO


def doubts(  # noqa: C901
    text: Text, format: str, history: History, read: Callable[[Text], History]
) -> Iterator[Doubt]:
    """The doubts about ``history``, which ``read`` has made of the text."""
    table = format.startswith("csv")

    def read_again(assumption: str, advice: str, content: str) -> Iterator[Doubt]:
        with suppress(FormatError):  # Then this is no possible reading.
            yield Doubt(assumption, advice, read(Text(content, text.path)))

    if any(map(_is_failed_maybe, samples(history.operations))):
        unknown = tuple(
            replace(it, outcome=Outcome.INFO, end=None) if _is_failed_maybe(it) else it
            for it in history.operations
        )
        yield Doubt(
            "the writes that failed with ErrMaybe had no effect",
            "Record them as info.",
            replace(history, operations=unknown),
        )
    if history.untied is not None:
        tied = "events with equal times happened in the order of their lines"
        yield Doubt(tied, "If they did, remove the times.", history.untied)
    if format.startswith("jepsen-log"):
        return
    if may_expire(column_names(text) if table else (), text.content):
        yield _expiry(with_known_functions(history))
    if _is_emptied(history.operations):
        advice = "If they are, pass --model fifo-queue. Otherwise, name them write and read."
        queue = "put and get are not the functions of a queue"
        yield Doubt(queue, advice, history, unlikely=True, model="fifo-queue")
    if named := _with_names_of_locks(history.operations):
        other = replace(history, operations=named)
        advice = "If they do, record them as the `key`."
        yield Doubt("the values do not name different locks", advice, other, unlikely=True)
    if format.startswith(("json", "csv")) and (errors := _errors_as_results(history)):
        others = having(history.operations, "index", [it.index for it in errors], not_=True)
        yield Doubt(
            f"the result {show(errors[0].result):.40} is no error",
            "If it is one, record the read as failed.",
            replace(history, operations=others),
        )
    if history.timed and (table or format.startswith("json")):
        lines = [line for line in text.content.split("\n") if line.strip()]
        if len(once := dict.fromkeys(lines)) < len(lines):
            advice = "Remove lines that were recorded twice, or give each line a number."
            content = "\n".join([*once, ""])
            yield from read_again("equal lines are separate operations", advice, content)
    if table and not history.timed and is_joined(text):
        joined = "the joined tables continue each other"
        yield Doubt(joined, "If they do, remove the repeated names of the columns.", None)
    for content in uncut(text) if table else ():
        yield from read_again("the last row is complete", "If it is, add a line end.", content)
    for name, values in history.unread.items():
        for meaning, operations in _meanings(history.operations, values):
            advice = f"If it is, name it `{meaning}`. Otherwise, remove it."
            other = replace(history, operations=operations)
            yield Doubt(f"the field {name} is not the {meaning}", advice, other, unlikely=True)
    if format.startswith(("json", "csv")) and (ones := _with_amounts_of_one(history.operations)):
        advice = "If it is, name the function `add`. Otherwise, name the field `result`."
        other = replace(history, operations=ones)
        yield Doubt("the value of an increment is its amount", advice, other, unlikely=True)


def may_expire(names: Iterable[str], content: str) -> bool:
    """Whether one of these fields, or a field in a text, may say when a value expires."""
    named = any(re.fullmatch(_EXPIRY, it.lower()) for it in names)
    # Looking for the beginnings of the names is much faster than the regular expression.
    lower = content.lower()
    likely = any(mark + it in lower for mark in '":' for it in ("ttl", "ex", "px"))
    return named or (likely and bool(_EXPIRES.search(content)))


def _errors_as_results(history: History) -> list[Operation]:
    """The successful reads whose results look like errors, and were never written."""
    texts = of_form(history.operations, lambda it: isinstance(it.result, str))
    if not texts or "append" in history.called():
        return []
    return [it for it in unwritten(texts, history.operations) if is_error(it.result)]


def _meanings(
    operations: Sequence[Operation], values: Mapping[int, Value]
) -> Iterator[tuple[str, list[Operation]]]:
    """What an unknown field with these values may be, each with the resulting operations."""
    if len(values) == len(operations) and all(it.call.key is None for it in operations):
        keyed = with_key(operations, values)
        if len({*values.values()}) > 1 and own_reads(keyed) == 1:
            yield "key", keyed
    reads = {it.index for it in operations if usual_name(it.call.f) in ("read", "dequeue")}
    if reads & values.keys() and all(it.result is None for it in operations if it.index in reads):
        yield (
            "result",
            [
                replace(it, result=values.get(it.index)) if it.index in reads else it
                for it in operations
            ],
        )
    if (
        reads
        and values.keys().isdisjoint(reads)
        and all(it.call.value is None for it in operations)
    ):
        yield (
            "value",
            [replace(it, call=replace(it.call, value=values.get(it.index))) for it in operations],
        )


def _with_amounts_of_one(operations: Sequence[Operation]) -> list[Operation]:
    """The operations if the values of increments are their results. Empty if they cannot be.

    Results of one counter are different, and most of them follow another one.
    """
    calls = [it.call for it in of_form(operations, lambda it: usual_name(it.call.f) == "increment")]
    numbers = [(it.key, it.value) for it in calls if isinstance(it.value, int)]
    known = {*numbers}
    following = sum((key, number - 1) in known for key, number in numbers)
    if len(known) < len(numbers) or 2 * following <= len(numbers):
        return []
    return [
        replace(it, call=replace(it.call, value=1)) if usual_name(it.call.f) == "increment" else it
        for it in operations
    ]


def _is_emptied(operations: Sequence[Operation]) -> bool:
    """Whether several values were put, and gets returned each of them once and then nothing."""
    done = of_form(operations, lambda it: it.outcome is Outcome.OK)
    found = of_form(done, lambda it: it.call.f == "get" and it.result is not None)
    if not found or len(found) != len(of_form(done, lambda it: it.call.f == "put")):
        return False
    put = Counter((it.call.key, it.call.value) for it in done if it.call.f == "put")
    gets = [it for it in done if it.call.f == "get"]
    taken = Counter((it.call.key, it.result) for it in found)
    # If each get follows its put, this is a register that has lost its last value.
    waited = any(
        one.call.f == two.call.f == "put" and one.call.key == two.call.key
        for one, two in pairwise(done)
    )
    return waited and put == taken and gets[-1].result is None


def _with_names_of_locks(operations: Sequence[Operation]) -> list[Operation]:
    """The operations if their values name the locks. Empty if the values may name the clients."""
    locking = (usual_name(it.call.f) in ("acquire", "release") for it in samples(operations))
    if not all(locking) or any(it.call.key is not None for it in samples(operations)):
        return []
    named = of_form(operations, lambda it: isinstance(it.call.value, str))
    pairs = {(it.process, it.call.value) for it in named}
    if len(pairs) in (len({it for it, _ in pairs}), len({it for _, it in pairs})):
        return []
    return with_key(operations, {it.index: it.call.value for it in operations})


def _expiry(history: History) -> Doubt:
    """The doubt about a history whose keys or locks have a time to live."""
    if "acquire" in history.called():
        advice = "If none did, remove the time to live. For fencing tokens, pass --model lease."
        return Doubt("no lock expired", advice, history, model="lease")
    advice = "Remove the field with the time to live, and record each expiry as a delete."
    return Doubt("no key expired", advice, _with_expiry(history))


def _with_expiry(history: History) -> History:
    """The history without what it proves only if values do not expire."""

    def found_nothing(it: Operation) -> bool:
        return it.call.f in READS and it.result in (None, "")

    def weakened(it: Operation) -> Operation:
        match it.call.f, it.call.value, it.outcome:
            case "cas", _, Outcome.FAIL:
                return replace(it, error="refused")
            case "cas", (None, new), _:
                return replace(it, call=replace(it.call, f="write", value=new))
        return it

    kept = [weakened(it) for it in history.operations if not found_nothing(it)]
    return replace(history, operations=kept, versions={}, sums={})
