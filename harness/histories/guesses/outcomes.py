"""What the value and the error of a completion mean.

- A failed read observed nothing. If its error is like ``not-found``, a pass must also hold if it
  read nil.
- A failed ``cas`` observed nothing, unless its error says that the value did not match
  (:mod:`harness.histories.reasons`).
- The answer to a write (OK, nil, a version) says nothing about what was written.
- The value of a read is that of its completion, even if its call has one too.

The answers to a ``delete``, an ``add`` to a set and an ``enqueue`` are ignored too. A ``cas`` that
answers ``false`` counts as refused.

A write without a value in its call has the value of its answer, unless other answers differ from
their calls.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, cast

from harness.core.operations import BLIND, MISMATCH, Operation, Outcome, built_in
from harness.core.values import Value, show
from harness.histories.assemble import Event
from harness.histories.meanings import OUTCOMES, Meanings, as_word, option, parts_of
from harness.histories.reading import Assumption, Doubt, Doubted, Reading
from harness.histories.reasons import CONDITIONAL, is_refusal
from harness.histories.statuses import Status, quoted, status_of

WITHOUT_RESULT = BLIND | {"cas"}
"""Functions that return nothing. The value in their completion is not a result."""
WITHOUT_ARGUMENT = built_in(lambda it: it.result and not it.argument)
"""Functions without an argument.

If the call of such a function has a value, this is the result. Some clients add the result to the
recorded call when they know it.
"""
COUNTING = re.compile(r"s?add|del(ete)?|inc|(in|de)cr(ement|by)?")
"""Matches the functions that may return a sum, or the number of elements that they changed."""
FINDS = frozenset({"read", "get", "dequeue", "pop", "lpop", "rpop"})
"""Functions that may fail because they find nothing."""


def mapped_words(reading: Reading) -> None:
    """Applies what the user has said about functions and errors."""
    if reading.meanings:
        apply_words(reading.events, reading.meanings)


def apply_words(events: Iterable[Event], meanings: Meanings) -> None:
    """Renames functions, and gives completions the type that their error stands for."""
    for event in events:
        event.f = meanings.function_of(event.f) or event.f
        kind = meanings.type_of(_reason(event))
        if event.type == "invoke" or kind not in OUTCOMES:
            continue
        if kind == "missing" and event.f in FINDS:
            event.type, event.value, event.error = "ok", None, None
        else:
            event.type = "fail" if kind == "missing" else cast("Any", kind)


def _reason(event: Event) -> Any:
    """The error of a completion. Old clients write that of a read in place of its value."""
    is_in_value = event.error is None and event.type != "ok" and event.f in FINDS
    return event.value if is_in_value and isinstance(event.value, str) else event.error


def failed_reads(reading: Reading) -> Iterator[Assumption]:
    """The rule for the formats of other tools."""
    return doubt_failed_reads(reading.events, reading.meanings)


def doubt_failed_reads(events: Iterable[Event], meanings: Meanings) -> Iterator[Assumption]:
    """A read that failed with an error like ``not-found`` may be a read of nil."""
    words: dict[str, str] = {}
    """The text of each such error → the word in it."""
    for event in events:
        if event.type == "fail" and event.f in FINDS and not meanings.type_of(_reason(event)):
            missing = (it for it in parts_of(_reason(event)) if status_of(it) is Status.MISSING)
            if (word := next(missing, None)) is not None:
                words[_as_text(_reason(event))] = as_word(word)
    if words:
        yield Assumption(
            "failed-reads",
            "failed reads are not judged. If a key had no value, record the read as ok with nil",
            depends_only_on_forms=True,
            stricter_reading=partial(_as_reads_of_nil, words),
        )


def _as_reads_of_nil(words: Mapping[str, str], file: Doubted) -> Iterator[Doubt]:
    def changed(op: Operation) -> Operation:
        if op.outcome is Outcome.FAIL and op.call.f in FINDS and _as_text(op.error) in words:
            return replace(op, outcome=Outcome.OK, result=None, error=None)
        return op

    other = file.having([*map(changed, file.history.operations)])
    yield Doubt(*says_nothing(min(words.values())), other)


def says_nothing(error: str) -> tuple[str, str]:
    """The assumption that a failed read has not found nil, and the advice for it."""
    word = quoted(error)
    return (
        f"the error {word} of a read does not mean that there was no value",
        f"If it does, pass {option(word, 'missing')}. Otherwise, pass {option(word, 'fail')}.",
    )


def errors(reading: Reading) -> None:
    """Finds the refusals, and makes a text of each error."""
    for call, end in reading.pairs:
        silent = end.type != "ok" and end.error is None
        if silent and isinstance(end.value, str) and end.value != call.value:
            end.error = end.value  # Old clients write the reason in place of the value.
        if is_refusal(call.f, end.type, end.value, end.error):
            end.type, end.error = "fail", MISMATCH
        elif end.error is not None:
            end.error = _as_text(end.error)


def _as_text(error: Value) -> str:
    return error.removeprefix(":") if isinstance(error, str) else show(error)


def sums(reading: Reading) -> None:
    """Keeps the numbers that additions and deletes returned, unless they repeat the arguments."""
    counting = {*filter(COUNTING.fullmatch, {call.f for call, _ in reading.pairs})}
    counted = [
        (call, end.value)
        for call, end in reading.pairs
        if call.f in counting and end.type == "ok" and type(end.value) is int
    ]
    if any(call.value != number for call, number in counted):
        reading.change(sums={call.index: number for call, number in counted})


def meaningless_values(reading: Reading) -> None:
    """Removes the values that are neither arguments nor results."""
    for call, end in reading.pairs:
        if call.f in WITHOUT_ARGUMENT:
            call.value = None
        confirms = end.value is True and end.f in CONDITIONAL
        if end.type != "ok" or end.f in WITHOUT_RESULT or confirms:
            end.value = None


def unanswered(operation: Operation) -> Operation:
    """The operation with an unknown outcome."""
    return replace(operation, outcome=Outcome.INFO, end=None, result=None)
