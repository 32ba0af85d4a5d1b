"""Changes one answer of a correct history, so that the history certainly has a violation.

Each function gets the operations, the index from which to look for a place, and a new object. It
returns the changed operation.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile
from math import inf
from typing import cast

from benchmarks.checker.clients import Thing
from benchmarks.checker.things import Step
from harness.core.operations import Operation, Outcome
from harness.core.values import Value


def stale_read(operations: Sequence[Operation], first: int, new: Thing) -> Operation:
    """A read repeats the answer of an earlier read, although a change lies between them.

    If values repeat and writes time out, each old value may return. Then a read finds the object
    empty instead.
    """
    keys: defaultdict[Value, list[Operation]] = defaultdict(list)
    for operation in operations:
        for key in _keys(operation):
            keys[key].append(operation)
    for of_key in keys.values():
        if stale := _repeated_read(of_key, first):
            return stale
    for of_key in keys.values():
        change = next(filter(_is_change, of_key), None)
        for read in filter(_is_read, of_key):
            if change and read.index >= first and read.start > _end(change):
                return replace(read, result=new.take(read.call, read.process)[1])
    raise ValueError("The history is too short for a stale read. Choose a larger size.")


def second_delivery(operations: Sequence[Operation], first: int, _new: Thing) -> Operation:
    """A dequeue returns the same element as the one before it."""
    one, other, *_ = (each for each in operations[first:] if each.result is not None)
    return replace(other, result=one.result)


def second_holder(operations: Sequence[Operation], first: int, _new: Thing) -> Operation:
    """An acquire succeeds while the lock is held, and no release belongs to it."""
    refused = next(each for each in operations[first:] if each.outcome is Outcome.FAIL)
    return replace(refused, outcome=Outcome.OK, error=None)


def _repeated_read(operations: Sequence[Operation], first: int) -> Operation | None:
    """Finds a read, a change and a read in a row, while no write repeats the first answer."""
    written_until: dict[Value, float] = {}
    for place, old in enumerate(operations):
        for value in _written(old):
            written_until[value] = max(written_until.get(value, 0), _end(old))
        if old.index < first or not _is_read(old) or written_until.get(old.result, 0) > _end(old):
            continue
        later = (operations[each] for each in range(place + 1, len(operations)))
        quiet = takewhile(lambda each: old.result not in _written(each), later)  # noqa: B023
        change = next((each for each in quiet if _is_change(each) and each.start > _end(old)), None)
        if change is None:
            continue
        read = next((each for each in quiet if _is_read(each) and each.start > _end(change)), None)
        if read and any(each.start > _end(read) for each in quiet):
            return replace(read, result=old.result)
    return None


def _end(operation: Operation) -> float:
    return inf if operation.end is None else operation.end


def _steps(operation: Operation) -> Sequence[Step]:
    return cast("Sequence[Step]", operation.call.value) if operation.call.f == "txn" else ()


def _only_reads(operation: Operation) -> bool:
    return operation.call.f == "read" or [f for f, _, _ in _steps(operation)] == ["r"]


def _is_read(operation: Operation) -> bool:
    return operation.outcome is Outcome.OK and _only_reads(operation)


def _is_change(operation: Operation) -> bool:
    return operation.outcome is Outcome.OK and not _only_reads(operation)


def _keys(operation: Operation) -> set[Value]:
    """The keys that an operation changes, or the key of a single read."""
    if operation.call.f != "txn":
        return {operation.call.key}
    return {key for f, key, _ in _steps(operation) if f != "r" or _only_reads(operation)}


def _written(operation: Operation) -> tuple[Value, ...]:
    """The value that an operation may put into a register, if there is one."""
    match operation.call.f, operation.call.value:
        case ("write", value) | ("cas", (_, value)) if operation.outcome is not Outcome.FAIL:
            return (value,)
    return ()
