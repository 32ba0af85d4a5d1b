"""What the value and the error of a completion mean. A ``fail`` or an ``info`` always stays one.

- A failed read observed nothing, whatever its error says.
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
from collections.abc import Iterator
from dataclasses import replace

from harness.core.operations import BLIND, MISMATCH, Operation, Outcome, built_in
from harness.core.values import Record, Value, show
from harness.histories.reading import Assumption, Reading
from harness.histories.reasons import Reason, reason_of
from harness.histories.statuses import Status, status_of

WITHOUT_RESULT = BLIND | {"cas"}
"""Functions that return nothing. The value in their completion is not a result."""
WITHOUT_ARGUMENT = built_in(lambda it: it.result and not it.argument)
"""Functions without an argument.

If the call of such a function has a value, this is the result. Some clients add the result to the
recorded call when they know it.
"""
_CONDITIONAL = built_in(lambda it: it.refusable) - {"transfer"}
"""Functions that may answer with true or false: whether they changed anything."""
COUNTING = re.compile(r"s?add|del(ete)?|inc|(in|de)cr(ement|by)?")
"""Matches the functions that may return a sum, or the number of elements that they changed."""
FINDS = frozenset({"read", "get", "dequeue", "pop", "lpop", "rpop"})
"""Functions that may fail because they find nothing."""


def failed_reads(reading: Reading) -> Iterator[Assumption]:
    """A read that failed with an error like ``not-found`` is no read of nil."""
    if any(
        it.type == "fail" and it.f in FINDS and _says_missing(it.error) for it in reading.events
    ):
        words = "failed reads are not judged. If a key had no value, record the read as ok with nil"
        yield Assumption("failed-reads", words, depends_only_on_forms=True)


def errors(reading: Reading) -> None:
    """Finds the refusals, and makes a text of each error."""
    for call, end in reading.pairs:
        silent = end.type != "ok" and end.error is None
        if silent and isinstance(end.value, str) and end.value != call.value:
            end.error = end.value  # Old clients write the reason in place of the value.
        if is_refusal(call.f, end.type, end.value, end.error):
            end.type, end.error = "fail", MISMATCH
        elif (error := end.error) is not None:
            end.error = error.removeprefix(":") if isinstance(error, str) else show(error)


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
        confirms = end.value is True and end.f in _CONDITIONAL
        if end.type != "ok" or end.f in WITHOUT_RESULT or confirms:
            end.value = None


def unanswered(operation: Operation) -> Operation:
    """The operation with an unknown outcome."""
    return replace(operation, outcome=Outcome.INFO, end=None, result=None)


def is_refusal(f: str, type: str, answer: Value, error: Value) -> bool:
    """Whether a completion shows that the state of the object did not allow the call."""
    if type == "ok" and answer is False:
        return f in _CONDITIONAL
    return type != "info" and error is not None and f == "cas" and reason_of(error) is Reason.VALUE


def _says_missing(error: Value) -> bool:
    """Whether an error says that there was no such key. A number within it may be anything."""
    words = (it for it in _parts(error) if isinstance(it, str) or it is error)
    return Status.MISSING in map(status_of, words)


def _parts(error: Value) -> Iterator[Value]:
    """The words and numbers in an error."""
    if isinstance(error, tuple | Record):
        for item in error if isinstance(error, tuple) else dict(error.items).values():
            yield from _parts(item)
    else:
        yield error
