"""The terms of docs/report.md, decided by their definitions alone, for the history of one key.

It shares no code with the checkers. A write replaces the value, and an addition extends it.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

from harness.core.operations import Operation, Outcome

LOST, MISSING, STALE, DIRTY = "lost", "missing at some nodes", "stale", "dirty read"
EXTENDING = ("add", "append")


def true_terms(operations: Sequence[Operation]) -> set[str]:
    """The terms that a verdict may use about a history."""
    writes = [op for op in operations if op.call.f != "read" and op.outcome is not Outcome.FAIL]
    reads = [op for op in operations if op.call.f == "read" and op.outcome is Outcome.OK]
    last = _at_the_end(reads)
    terms = set()
    for write in (write for write in writes if write.outcome is Outcome.OK):
        lacking = [read for read in reads if _lacks(read, write, writes)]
        if lacking:
            terms.add(STALE)
        if any(read in lacking for read in last):
            terms.add(LOST if all(read in lacking for read in last) else MISSING)
    for write in writes:
        was_read = any(_only_sources_are_unanswered(read, write, writes) for read in reads)
        if was_read and last and not any(_reflects(read, write, writes) for read in last):
            terms.add(DIRTY)
    return terms


def _at_the_end(reads: Sequence[Operation]) -> list[Operation]:
    """The last final read of each node. Without nodes, the reads that no other one follows."""
    if any(read.node for read in reads):
        return [*{read.node: read for read in reads if read.final}.values()]
    return [read for read in reads if all(other.start <= _end(read) for other in reads)]


def _lacks(read: Operation, write: Operation, writes: Sequence[Operation]) -> bool:
    return _end(write) < read.start and not _reflects(read, write, writes)


def _reflects(read: Operation, write: Operation, writes: Sequence[Operation]) -> bool:
    """Whether a read returns a write, or another one that can have replaced it."""
    replacing = (
        other for other in writes if other.call.f not in EXTENDING and _end(other) >= write.start
    )
    return any(_returns(read, one) for one in (write, *replacing))


def _returns(read: Operation, write: Operation) -> bool:
    if not isinstance(read.result, tuple):
        return read.result == write.call.value
    if write.call.f in EXTENDING:
        return write.call.value in read.result
    assert isinstance(write.call.value, tuple)
    return read.result[: len(write.call.value)] == write.call.value


def _only_sources_are_unanswered(
    read: Operation, write: Operation, writes: Sequence[Operation]
) -> bool:
    """A read of nothing may also return the initial state."""
    alike = (one for one in writes if one.call.value == write.call.value)
    sources = [one for one in alike if _returns(read, one) and one.start <= _end(read)]
    is_unanswered = all(source.outcome is Outcome.INFO for source in sources)
    return read.result not in (None, ()) and write in sources and is_unanswered


def _end(operation: Operation) -> float:
    return inf if operation.end is None else operation.end
