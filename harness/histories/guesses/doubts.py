"""Assumptions that are made about every file of a format, with their other readings.

They are nearly always right, so they have no warning. After a violation, each function here looks
for signs of another meaning.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Any

from harness.columns.arrays import Numbers
from harness.core.history.columns import having, of_form, samples, unwritten
from harness.core.history.steps import as_steps, steps_of
from harness.core.operations import READS, History, Operation, Outcome
from harness.core.transactions import APPEND, READ
from harness.core.values import show
from harness.histories.guesses.fences import may_name_owners, without_tokens
from harness.histories.guesses.function_names import known_functions
from harness.histories.meaning.calls import FAIL, Calls, Question
from harness.histories.meaning.completions import MAYBE
from harness.histories.meanings import IGNORE, option
from harness.histories.names import names_expiry, usual_name
from harness.histories.reading import Assumption, Doubt, OtherReading, Reading, with_operations
from harness.histories.statuses import is_error, is_phrase

_FENCE = re.compile(r"\bfenc(e|ing)", re.IGNORECASE)
_FENCED = ("fenced-lock", "lease")
_SORTED = (
    "the sets that reads returned are sorted lists",
    "A set has no order. Record each read as a vector, in the order of the list.",
)


def usual_meanings(calls: Calls) -> Iterator[Assumption]:
    """The assumptions that the content of a file may put in doubt."""
    tree = calls.tree
    errors = map(str, tree.distinct(calls.error[calls.outcome == FAIL]))
    if maybe := [
        word for word in errors if MAYBE.fullmatch(word) and not calls.meanings.type_of(word)
    ]:
        tried = dict.fromkeys(maybe, "info")
        assumption = f"the writes that failed with {maybe[0]} had no effect"
        advice = f"If that is unknown, pass {option(tried)}."
        calls.ask("violation", Question(assumption, advice, tried, dict.fromkeys(maybe, "fail")))
    readings: dict[str, OtherReading] = {"no-queue": _queue, "one-lock": _named_locks}
    if tree.sets:
        readings["sets-are-ordered"] = partial(_unordered_reads, tree.sets)
        readings["sets-are-lists"] = partial(_unordered_lists, tree.sets)
    if "acquire" in map(usual_name, calls.functions()):
        texts = (*calls.records.columns, *tree.codes.others)
        if not any(isinstance(text, str) and _FENCE.search(text) for text in texts):
            readings["tokens-grow"] = _owner_tokens
    if calls.is_home_made:
        fields = (*calls.requests.items(), *calls.answers.items())
        expiring = [
            name for name, codes in fields if names_expiry(name) and _has_time(calls, codes)
        ]
        if expiring:
            readings["no-expiry"] = partial(_expiry, expiring, "tokens-grow" in readings)
        readings |= {"results-are-data": _errors_as_results, "amounts": _increments_of_one}
    return (Assumption(id, "", other_reading) for id, other_reading in readings.items())


def _has_time(calls: Calls, codes: Numbers) -> bool:
    """Whether a field has a positive number or a date."""
    return any(re.match(r"[0.]*[1-9]", str(value)) for value in calls.tree.distinct(codes))


def _unordered_reads(listed: Sequence[Any], history: History) -> Iterator[Doubt]:
    """A set has no order, but the syntax gives it one. A violation may come from that order."""
    operations = history.operations
    if not any(f == APPEND for it in samples(operations) for f, _, _ in steps_of(it.call)):
        return
    sets = {members for members in listed if len(members) > 1}

    def without_sets(it: Operation) -> Operation:
        steps = as_steps(it.result)
        kept = tuple(step for step in steps if step[0] != READ or step[2] not in sets)
        return it if kept == steps else replace(it, call=replace(it.call, value=kept), result=kept)

    if sets and (others := [*map(without_sets, operations)]) != [*operations]:
        yield Doubt(*_SORTED, with_operations(history, others))


def _unordered_lists(listed: Sequence[Any], history: History) -> Iterator[Doubt]:
    """The same without transactions. If all reads are sets, they must still have all elements."""
    operations, called = history.operations, history.called().keys()
    if APPEND not in called or not (sets := {*listed}):
        return
    if called <= {APPEND, *READS} and all(op.result in sets for op in operations if op.result):
        adds = [
            replace(op, call=replace(op.call, f="add")) if op.call.f == APPEND else op
            for op in operations
        ]
        yield Doubt(*_SORTED, with_operations(history, adds), model="set")
    else:
        several = [members for members in sets if len(members) > 1]
        yield Doubt(
            *_SORTED, with_operations(history, having(operations, "result", several, not_=True))
        )


def _owner_tokens(history: History) -> Iterator[Doubt]:
    """A token may only identify the holder, as with Redis, unless the file calls it a fence."""
    if "acquire" not in map(usual_name, history.called()):
        return
    if may_name_owners(operations := _renamed(history).operations):
        advice = (
            "If they must, pass --model fenced-lock. If they only name the holder, remove them."
        )
        mutex = with_operations(history, without_tokens(operations))
        yield Doubt("the tokens must grow", advice, mutex, model="mutex", settled_by=_FENCED)


def _renamed(history: History) -> History:
    reading = Reading("", history=history)
    for _ in known_functions(reading):
        pass
    return reading.history


def _errors_as_results(history: History) -> Iterator[Doubt]:
    """Successful reads may have failed if their results look like errors and were never written."""
    operations = history.operations
    texts = of_form(operations, lambda it: isinstance(it.result, str))
    if not texts or "append" in history.called():
        return
    strange = unwritten(texts, operations)
    if errors := [it for it in strange if is_error(it.result) or is_phrase(it.result)]:
        other = with_operations(
            history, having(operations, "index", [it.index for it in errors], not_=True)
        )
        advice = "If it is one, record the read as failed."
        yield Doubt(f"the result {show(errors[0].result):.40} is no error", advice, other)


def _increments_of_one(history: History) -> Iterator[Doubt]:
    """The values of increments may be their results, if they differ and most follow another one."""
    operations = history.operations
    increments = of_form(operations, lambda it: usual_name(it.call.f) == "increment")
    numbers = [(it.call.key, it.call.value) for it in increments if isinstance(it.call.value, int)]
    known = {*numbers}
    following = sum((key, number - 1) in known for key, number in numbers)
    if len(known) == len(numbers) < 2 * following:
        ones = {it.index: replace(it, call=replace(it.call, value=1)) for it in increments}
        other = with_operations(history, [ones.get(it.index, it) for it in operations])
        advice = "If it is, name the function `add`. Otherwise, name the field `result`."
        yield Doubt("the value of an increment is its amount", advice, other, unlikely=True)


def _queue(history: History) -> Iterator[Doubt]:
    """It may be a queue if gets returned each of several values once, and then nothing."""
    done = of_form(history.operations, lambda it: it.outcome is Outcome.OK)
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
        yield Doubt(queue, advice, history, unlikely=True, model="fifo-queue")


def _named_locks(history: History) -> Iterator[Doubt]:
    """The values of acquires and releases may name the locks, unless they may name the clients."""
    operations = history.operations
    locking = (usual_name(it.call.f) in ("acquire", "release") for it in samples(operations))
    if not all(locking) or any(it.call.key is not None for it in samples(operations)):
        return
    named = of_form(operations, lambda it: isinstance(it.call.value, str))
    pairs = {(it.process, it.call.value) for it in named}
    if len(pairs) not in (len({it for it, _ in pairs}), len({it for _, it in pairs})):
        keyed = [replace(it, call=replace(it.call, key=it.call.value)) for it in operations]
        other = with_operations(history, keyed)
        advice = "If they do, record them as the `key`."
        yield Doubt("the values do not name different locks", advice, other, unlikely=True)


def _expiry(names: Sequence[str], may_be_owners: bool, history: History) -> Iterator[Doubt]:
    """Keys or locks with a time to live may have expired."""
    ignored = dict.fromkeys(names, IGNORE)
    renamed = _renamed(history)
    if "acquire" in renamed.called():
        advice = "If one did, pass --model lease to judge the fencing tokens."
        yield Doubt("no lock expired", advice, renamed, model="lease", confirmed_by=ignored)
        if may_be_owners and any(_owner_tokens(history)):  # Then nothing is left to judge.
            yield Doubt(
                "no lock expired, or the tokens must grow",
                advice,
                None,
                settled_by=_FENCED,
                confirmed_by=ignored,
            )
    else:
        advice = "If one did, record each expiry as a delete."
        yield Doubt("no key expired", advice, _with_expiry(renamed), confirmed_by=ignored)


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
