"""Assumptions that are made about every file of a format, with their other readings.

They are nearly always right, so they have no warning. After a violation, each function here looks
for signs of another meaning.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import pairwise

from harness.core.errors import FormatError
from harness.core.history.columns import having, of_form, samples, unwritten
from harness.core.history.steps import as_steps, steps_of
from harness.core.operations import READS, History, Operation, Outcome
from harness.core.transactions import APPEND, READ
from harness.core.values import Value, show
from harness.histories.field_names import may_expire
from harness.histories.guesses.fences import may_name_owners, without_tokens
from harness.histories.guesses.function_names import known_functions, usual_name
from harness.histories.guesses.other_fields import with_key
from harness.histories.guesses.outcomes import unanswered
from harness.histories.guesses.versions import outcome_of_conditional
from harness.histories.reading import Assumption, Doubt, Doubted, Reading
from harness.histories.statuses import is_error, is_phrase
from harness.histories.syntax.csv_history import column_names, is_joined, uncut
from harness.histories.syntax.edn import sets_in

_WITH_FIELDS = ("edn", "porcupine-kv", "json", "csv")
_NO_EXPIRY = "If none did, pass --map FIELD=ignore for the field with the time to live."
_FENCE = re.compile(r"\bfenc(e|ing)", re.IGNORECASE)
_FENCED = ("fenced-lock", "lease")
_SORTED = (
    "the sets that reads returned are sorted lists",
    "A set has no order. Record each read as a vector, in the order of the list.",
)


def usual_meanings(reading: Reading) -> Iterator[Assumption]:
    """The assumptions for the format of a file."""
    ignores_expiry = may_expire(reading.meanings.fields, "")
    for id, other_reading, formats in (
        ("fail-is-definite", _failed_maybe, (*_WITH_FIELDS, "jepsen-log")),
        ("sets-are-ordered", _unordered_reads, ("edn", "jepsen-log")),
        ("sets-are-lists", _unordered_lists, ("edn", "porcupine-kv", "jepsen-log")),
        ("tokens-grow", _owner_tokens, (*_WITH_FIELDS, "jepsen-log")),
        ("no-expiry", partial(_expiry, table=reading.format == "csv"), _WITH_FIELDS),
        ("no-queue", _queue, _WITH_FIELDS),
        ("one-lock", _named_locks, _WITH_FIELDS),
        ("results-are-data", _errors_as_results, ("json", "csv")),
        ("no-repeated-lines", _repeated_lines, ("json", "csv")),
        ("one-whole-table", _parts_of_tables, ("csv",)),
        ("amounts", _increments_of_one, ("json", "csv")),
    ):
        if reading.format in formats and not (id == "no-expiry" and ignores_expiry):
            yield Assumption(id, "", other_reading, depends_only_on_forms=True)


def _failed_maybe(file: Doubted) -> Iterator[Doubt]:
    def maybe(it: Operation) -> bool:
        return it.outcome is Outcome.FAIL and outcome_of_conditional(it.error) is Outcome.INFO

    if any(map(maybe, samples(operations := file.history.operations))):
        other = file.having([unanswered(it) if maybe(it) else it for it in operations])
        words = "the writes that failed with ErrMaybe had no effect"
        yield Doubt(words, "Pass --map ErrMaybe=info.", other)


def _unordered_reads(file: Doubted) -> Iterator[Doubt]:
    """A set has no order, but the syntax gives it one. A violation may come from that order."""
    operations = file.history.operations
    if not any(f == APPEND for it in samples(operations) for f, _, _ in steps_of(it.call)):
        return
    sets = {members for members in _sets(file) if len(members) > 1}

    def without_sets(it: Operation) -> Operation:
        steps = as_steps(it.result)
        kept = tuple(step for step in steps if step[0] != READ or step[2] not in sets)
        return it if kept == steps else replace(it, call=replace(it.call, value=kept), result=kept)

    if sets and (others := [*map(without_sets, operations)]) != [*operations]:
        yield Doubt(*_SORTED, file.having(others))


def _unordered_lists(file: Doubted) -> Iterator[Doubt]:
    """The same without transactions. If all reads are sets, they must still have all elements."""
    operations, called = file.history.operations, file.history.called().keys()
    if APPEND not in called or not (sets := _sets(file)):
        return
    if called <= {APPEND, *READS} and all(op.result in sets for op in operations if op.result):
        adds = [
            replace(op, call=replace(op.call, f="add")) if op.call.f == APPEND else op
            for op in operations
        ]
        yield Doubt(*_SORTED, file.having(adds), model="set")
    else:
        several = [members for members in sets if len(members) > 1]
        yield Doubt(*_SORTED, file.having(having(operations, "result", several, not_=True)))


def _sets(file: Doubted) -> set[tuple[Value, ...]]:
    return {form for form in sets_in(file.text) if isinstance(form, tuple)}


def _owner_tokens(file: Doubted) -> Iterator[Doubt]:
    """A token may only identify the holder, as with Redis, unless the file calls it a fence."""
    if "acquire" not in map(usual_name, file.history.called()) or _FENCE.search(file.text.content):
        return
    if may_name_owners(operations := _renamed(file.history).operations):
        advice = (
            "If they must, pass --model fenced-lock. If they only name the holder, remove them."
        )
        mutex = file.having(without_tokens(operations))
        yield Doubt("the tokens must grow", advice, mutex, model="mutex", settled_by=_FENCED)


def _renamed(history: History) -> History:
    reading = Reading("", history=history)
    reading.assumptions += known_functions(reading)
    return reading.history


def _errors_as_results(file: Doubted) -> Iterator[Doubt]:
    """Successful reads may have failed if their results look like errors and were never written."""
    operations = file.history.operations
    texts = of_form(operations, lambda it: isinstance(it.result, str))
    if not texts or "append" in file.history.called():
        return
    strange = unwritten(texts, operations)
    if errors := [it for it in strange if is_error(it.result) or is_phrase(it.result)]:
        other = file.having(having(operations, "index", [it.index for it in errors], not_=True))
        advice = "If it is one, record the read as failed."
        yield Doubt(f"the result {show(errors[0].result):.40} is no error", advice, other)


def _repeated_lines(file: Doubted) -> Iterator[Doubt]:
    lines = [line for line in file.text.content.split("\n") if line.strip()]
    if file.history.timed and len(once := dict.fromkeys(lines)) < len(lines):
        advice = "Remove lines that were recorded twice, or give each line a number."
        with suppress(FormatError):  # Then this is no possible reading.
            other = file.read("\n".join([*once, ""]))
            yield Doubt("equal lines are separate operations", advice, other)


def _parts_of_tables(file: Doubted) -> Iterator[Doubt]:
    if not file.history.timed and is_joined(file.text):
        joined = "the joined tables continue each other"
        yield Doubt(joined, "If they do, remove the repeated names of the columns.", None)
    for content in uncut(file.text):
        with suppress(FormatError):
            yield Doubt("the last row is complete", "If it is, add a line end.", file.read(content))


def _increments_of_one(file: Doubted) -> Iterator[Doubt]:
    """The values of increments may be their results, if they differ and most follow another one."""
    operations = file.history.operations
    increments = of_form(operations, lambda it: usual_name(it.call.f) == "increment")
    numbers = [(it.call.key, it.call.value) for it in increments if isinstance(it.call.value, int)]
    known = {*numbers}
    following = sum((key, number - 1) in known for key, number in numbers)
    if len(known) == len(numbers) < 2 * following:
        ones = {it.index: replace(it, call=replace(it.call, value=1)) for it in increments}
        other = file.having([ones.get(it.index, it) for it in operations])
        advice = "If it is, name the function `add`. Otherwise, name the field `result`."
        yield Doubt("the value of an increment is its amount", advice, other, unlikely=True)


def _queue(file: Doubted) -> Iterator[Doubt]:
    """It may be a queue if gets returned each of several values once, and then nothing."""
    done = of_form(file.history.operations, lambda it: it.outcome is Outcome.OK)
    found = of_form(done, lambda it: it.call.f == "get" and it.result is not None)
    if not found or len(found) != len(of_form(done, lambda it: it.call.f == "put")):
        return
    put = Counter((it.call.key, it.call.value) for it in done if it.call.f == "put")
    gets = [it for it in done if it.call.f == "get"]
    taken = Counter((it.call.key, it.result) for it in found)
    # If each get follows its put, this is a register that has lost its last value.
    calls = pairwise(it.call for it in done)
    waited = any(one.f == two.f == "put" and one.key == two.key for one, two in calls)
    if waited and put == taken and gets[-1].result is None:
        advice = "If they are, pass --model fifo-queue. Otherwise, name them write and read."
        queue = "put and get are not the functions of a queue"
        yield Doubt(queue, advice, file.history, unlikely=True, model="fifo-queue")


def _named_locks(file: Doubted) -> Iterator[Doubt]:
    """The values of acquires and releases may name the locks, unless they may name the clients."""
    operations = file.history.operations
    locking = (usual_name(it.call.f) in ("acquire", "release") for it in samples(operations))
    if not all(locking) or any(it.call.key is not None for it in samples(operations)):
        return
    named = of_form(operations, lambda it: isinstance(it.call.value, str))
    pairs = {(it.process, it.call.value) for it in named}
    if len(pairs) not in (len({it for it, _ in pairs}), len({it for _, it in pairs})):
        other = file.having(with_key(operations, {it.index: it.call.value for it in operations}))
        advice = "If they do, record them as the `key`."
        yield Doubt("the values do not name different locks", advice, other, unlikely=True)


def _expiry(file: Doubted, *, table: bool) -> Iterator[Doubt]:
    """Keys or locks with a time to live may have expired."""
    if not may_expire(column_names(file.text) if table else (), file.text.content):
        return
    renamed = _renamed(file.history)
    if "acquire" in renamed.called():
        advice = f"{_NO_EXPIRY} For fencing tokens, pass --model lease."
        yield Doubt("no lock expired", advice, renamed, model="lease")
        for _ in _owner_tokens(file):  # Nothing is left to judge if both doubts are right.
            yield Doubt(
                "no lock expired, or the tokens must grow", advice, None, settled_by=_FENCED
            )
    else:
        advice = f"{_NO_EXPIRY} Record each expiry as a delete."
        yield Doubt("no key expired", advice, _with_expiry(renamed))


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
