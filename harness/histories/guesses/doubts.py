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
from harness.columns.codes import NIL
from harness.columns.selections import by_key, having, of_form, samples, unwritten
from harness.core.history.steps import as_steps, steps_of
from harness.core.operations import History, Operation, Outcome, written
from harness.core.transactions import APPEND
from harness.core.values import Record, Value, show
from harness.histories.guesses.fences import without_tokens
from harness.histories.guesses.function_names import known_functions
from harness.histories.guesses.spellings import is_nil
from harness.histories.guesses.streams import streams_of
from harness.histories.meaning.calls import FAIL, Calls, Question
from harness.histories.meaning.completions import MAYBE
from harness.histories.meanings import IGNORE, Meanings, option
from harness.histories.names import FINDS, names_expiry, usual_name
from harness.histories.reading import (
    Assumption,
    Doubt,
    OtherReading,
    Reading,
    is_home_made,
    unanswered,
)
from harness.histories.statuses import is_error, is_phrase
from harness.histories.text_numbers import notation

_FENCE = re.compile(r"\bfenc(e|ing)", re.IGNORECASE)
_RESULTS, _OLD_DATA = "completion.value", "old data"
"""The names by which ``--map`` confirms that results are plain data, and that keys began empty."""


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
            readings["no-expiry"] = partial(_expiry, expiring)
        readings["amounts"] = _increments_of_one
        if any(assumed.id == "open-row" for assumed in calls.records.assumptions):
            readings["whole-row"] = partial(_cut_row, calls)
    return (Assumption(id, "", other_reading) for id, other_reading in readings.items())


def about_results(format: str, meanings: Meanings) -> Iterator[Assumption]:
    """The assumptions that results are plain data, and that calls of the history wrote them."""
    if _RESULTS not in meanings.fields:
        yield Assumption("results-are-data", "", partial(_strange_results, is_home_made(format)))
        yield Assumption("streams-are-data", "", _encoded_streams)
    if _OLD_DATA not in meanings.fields:
        yield Assumption("no-old-data", "", _old_data)


def _has_time(calls: Calls, codes: Numbers) -> bool:
    """Whether a field has a positive number or a date."""
    return any(re.match(r"[0.]*[1-9]", str(value)) for value in calls.tree.distinct(codes))


def _cut_row(calls: Calls, history: History) -> Iterator[Doubt]:
    """The last cell of a table without a line end may be the beginning of a value in its column."""
    column = [*calls.records.columns.values()][-1]
    cell = "" if column[-1] == NIL else str(calls.tree.value(column[-1]))
    others = {*map(str, calls.tree.distinct(column[column != NIL]))} - {cell}
    if not any(text.startswith(cell) for text in others):
        return
    last = len(column) - 1
    indexes = calls.index[(calls.row == last) | (calls.end_row == last)].tolist()
    cut = having(history.operations, "index", indexes)
    other = None
    if not cell or all(usual_name(it.call.f) in FINDS for it in cut):
        operations = [unanswered(it) if it.index in indexes else it for it in history.operations]
        other = replace(history, operations=operations)
    yield Doubt("the last row is complete", "If it is, add a line end.", other)


def _unordered_reads(listed: Sequence[Any], history: History) -> Iterator[Doubt]:
    """A set has no order, but the syntax gives it one. A violation may come from that order."""
    operations, sets = history.operations, {members for members in listed if len(members) > 1}
    steps = (f for it in samples(operations) for f, _, _ in steps_of(it.call))
    if not sets or (APPEND not in history.called() and APPEND not in steps):
        return
    answers = (step[2] for it in operations for step in as_steps(it.result))
    if not sets.isdisjoint((*answers, *(it.result for it in operations))):
        advice = "A set has no order. Record each read as a vector, in the order of the list."
        yield Doubt("the sets that reads returned are sorted lists", advice, None)


def _owner_tokens(history: History) -> Iterator[Doubt]:
    """A token may only identify the holder, as with Redis, unless the file calls it a fence."""
    if "acquire" not in map(usual_name, history.called()):
        return
    reading = Reading("", history)
    for _ in known_functions(reading):
        pass
    operations = reading.history.operations
    if any(it.call.f == "acquire" and it.result is not None for it in samples(operations)):
        advice = (
            "If they must, pass --model fenced-lock. If they only name the holder, remove them."
        )
        mutex = replace(history, operations=without_tokens(operations))
        yield Doubt(
            "the tokens must grow",
            advice,
            mutex,
            model="mutex",
            settled_by=("fenced-lock", "lease"),
        )


def _strange_results(doubts_texts: bool, history: History) -> Iterator[Doubt]:
    """A result that no call wrote may be an error, or another form of a written value."""
    called = {*map(usual_name, history.called())}
    reads = of_form(history.operations, lambda it: usual_name(it.call.f) in FINDS)
    reads = of_form(reads, lambda it: it.result not in (None, ""))
    if not reads or "append" in called:
        return
    strange = unwritten(reads, history.operations)
    counts = Counter(it.call.key for it in strange)
    unreadable = {key for key, some in by_key(reads).items() if len(some) == counts[key]}
    has_lists = not called.isdisjoint(("add", "transfer"))
    values = {*map(written, history.operations)} if unreadable else set()

    def is_suspect(read: Operation) -> bool:
        if not isinstance(result := read.result, str):
            is_compound = isinstance(result, tuple | Record) and not has_lists
            is_subset = isinstance(result, tuple) and values.issuperset(result)
            return is_compound and not is_subset and read.call.key in unreadable
        is_encoded = read.call.key in unreadable and not (notation(result) or is_nil(result))
        return doubts_texts and (is_encoded or is_error(result) or is_phrase(result))

    if suspects := [*filter(is_suspect, strange)]:
        others = having(history.operations, "index", [it.index for it in suspects], not_=True)
        yield _other_form(suspects[0].result, replace(history, operations=others))


def _encoded_streams(history: History) -> Iterator[Doubt]:
    for stream in streams_of(history).values():
        yield from (_other_form(text, None) for text in stream.encoded()[:1])


def _old_data(history: History) -> Iterator[Doubt]:
    for key, stream in streams_of(history).items():
        if stream.begins_with_old_data():
            assumption = f"key {show(key)} had no data before the test"
            advice = "If it had, use new keys."
            yield Doubt(assumption, advice, None, confirmed_by={_OLD_DATA: IGNORE})


def _other_form(result: Value, otherwise: History | None) -> Doubt:
    assumption = f"the result {show(result):.40} is data in the form in which calls write it"
    advice = "If it is not, record the value as it was written, or the read as failed."
    return Doubt(assumption, advice, otherwise, confirmed_by={_RESULTS: "result"})


def _increments_of_one(history: History) -> Iterator[Doubt]:
    """The values of a key's increments may be their results, if they differ and two adjoin."""
    operations = history.operations
    ones: dict[int, Operation] = {}
    for calls in by_key(
        of_form(operations, lambda it: usual_name(it.call.f) == "increment")
    ).values():
        numbers = [it.call.value for it in calls if isinstance(it.call.value, int)]
        known = {*numbers}
        if len(known) == len(numbers) and any(number - 1 in known for number in numbers):
            ones |= {it.index: replace(it, call=replace(it.call, value=1)) for it in calls}
    if ones:
        other = replace(history, operations=[ones.get(it.index, it) for it in operations])
        advice = "If it is, name the function `add`. Otherwise, name the field `result`."
        yield Doubt("the value of an increment is its amount", advice, other, unlikely=True)


def _queue(history: History) -> Iterator[Doubt]:
    """It may be a queue if the gets of a key returned each value once, and then nothing."""

    def was_emptied(calls: Sequence[Operation]) -> bool:
        last = next((it for it in reversed(calls) if it.call.f == "get"), None)
        if last is None or last.result is not None:
            return False
        put = Counter(it.call.value for it in calls if it.call.f == "put")
        taken = Counter(it.result for it in calls if it.result is not None)
        # If each get follows its put, this is a register that has lost its last value.
        return put == taken and ("put", "put") in pairwise(it.call.f for it in calls)

    if history.called().keys() != {"put", "get"}:
        return
    done = of_form(history.operations, lambda it: it.outcome is Outcome.OK)
    if any(map(was_emptied, by_key(done).values())):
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
        other = replace(history, operations=keyed)
        advice = "If they do, record them as the `key`."
        yield Doubt("the values do not name different locks", advice, other, unlikely=True)


def _expiry(names: Sequence[str], history: History) -> Iterator[Doubt]:
    """Keys or locks with a time to live may have expired."""
    ignored = dict.fromkeys(names, IGNORE)
    if "acquire" in map(usual_name, history.called()):
        advice = "If one did, pass --model lease to judge the fencing tokens."
        yield Doubt("no lock expired", advice, None, settled_by=("lease",), confirmed_by=ignored)
    else:
        advice = "If one did, record each expiry as a delete."
        yield Doubt("no key expired", advice, None, confirmed_by=ignored)
