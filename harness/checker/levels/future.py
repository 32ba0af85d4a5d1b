"""Finds reads from the future, which no level allows.

Weaker levels may order an operation before one that had already returned. But no operation can see
what had not begun when it returned. This module finds the operations that must have done so in
every order. The searches apply the same rule to the order that they build: an operation that
observes the whole state must not return before the changes that made this state have begun.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from operator import attrgetter
from typing import NamedTuple

from harness.checker.model import Kind, State, Traffic
from harness.checker.models.registers import UNKNOWN_REGISTERS
from harness.checker.search.problem import Problem
from harness.core.operations import Operation


class FutureRead(NamedTuple):
    """An operation, and the first one that can explain its answer, which began too late."""

    read: Operation
    write: Operation


def future_read(problem: Problem, initial: State) -> FutureRead | None:
    """The first read from the future in one object's history, if it begins in a state."""
    model = problem.table.model
    if initial is UNKNOWN_REGISTERS:
        return None
    of_class = {cls: model.traffic(problem.table.actions[cls]) for cls in {*problem.classes}}
    traffic = [of_class[cls] for cls in problem.classes]
    found = [*_of_values(problem, traffic, initial), *_of_sums(problem.operations, traffic)]
    return min(found, key=lambda it: it.read.end or 0, default=None)


def _of_values(
    problem: Problem, traffic: Sequence[Traffic], initial: State
) -> Iterator[FutureRead]:
    first: dict[State, Operation] = {}
    value: State
    for operation, own in zip(problem.operations, traffic, strict=True):  # in order of call
        for value in own.brings:
            first.setdefault(value, operation)
    for value in (initial, *initial) if isinstance(initial, tuple | frozenset) else (initial,):
        first.pop(value, None)
    # Appends can make a whole text that is also written later.
    composed = Kind.UPDATE in problem.kinds
    latest: dict[int, Operation | None] = {}
    for read, cls, own in zip(problem.operations, problem.classes, traffic, strict=True):
        if not own.needs or read.end is None:
            continue
        if cls not in latest:
            whole = (problem.table.states[problem.at[cls]],) if problem.at[cls] >= 0 else ()
            needs = () if composed and own.needs == whole else own.needs
            writes = filter(None, map(first.get, needs))
            latest[cls] = max(writes, key=attrgetter("start"), default=None)
        if (write := latest[cls]) and write.start > read.end:
            yield FutureRead(read, write)


def _of_sums(operations: Sequence[Operation], traffic: Sequence[Traffic]) -> Iterator[FutureRead]:
    for sign in (1, -1) if any(it.delta for it in traffic) else ():
        sums = [*accumulate(max(sign * it.delta, 0) for it in traffic)]
        for read, own in zip(operations, traffic, strict=True):
            if own.reaches is not None and read.end is not None and sign * own.reaches > 0:
                enough = bisect_right(sums, sign * own.reaches - 1)
                if enough < len(sums) and operations[enough].start > read.end:
                    yield FutureRead(read, operations[enough])
