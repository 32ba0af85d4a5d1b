"""Verifies the proof of an isolation anomaly against the raw history, without the checker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from harness.core.operations import Call, Operation, Outcome
from harness.core.transactions import Dependency
from harness.core.verdict import Anomaly
from tests.oracles.transaction_oracle import Oracle, matches, steps_of


def flaws(anomaly: Anomaly, level: str, operations: Sequence[Operation]) -> Iterator[str]:
    """What is wrong with an anomaly that was reported as a violation of ``level``."""
    by_index = {it.index: it for it in operations}
    shown, cycle = {it.index for it in anomaly.transactions}, anomaly.cycle
    for edge, following in zip(cycle, cycle[1:] + cycle[:1], strict=True):
        if edge.after != following.before or edge.before not in shown:
            yield f"the cycle is broken at {edge}"
        elif not _is_true(edge, by_index):
            yield f"the history does not show {edge}"
    if len({edge.before for edge in cycle}) < len(cycle):
        yield "the cycle visits a transaction twice"
    if cycle and anomaly.kind.startswith("G") and anomaly.kind != _name(cycle):
        yield f"the edges are those of {_name(cycle)}"
    if Oracle(_alone(anomaly, operations)).holds(level):
        yield "the shown transactions alone satisfy the level"


def _alone(anomaly: Anomaly, operations: Sequence[Operation]) -> list[Operation]:
    """The history in which only the shown steps ran."""
    shown = {it.index: it.steps for it in anomaly.transactions}
    return [
        replace(it, call=Call(it.call.f, None, shown[it.index]), result=shown[it.index])
        for it in operations
        if it.index in shown
    ]


def _name(cycle: Sequence[Dependency]) -> str:
    """Elle's name for a cycle."""
    kinds = [edge.kind for edge in cycle]
    misses = [kind.endswith("rw") for kind in kinds]
    if not any(misses):
        name = "G1c" if "wr" in kinds else "G0"
    else:
        adjacent = any(miss and misses[at - 1] for at, miss in enumerate(misses))
        name = "G-single" if sum(misses) == 1 else "G2" if adjacent else "G-nonadjacent"
        name += "" if "predicate-rw" in kinds else "-item"
    return name + next((f"-{kind}" for kind in ("realtime", "process") if kind in kinds), "")


def _is_true(edge: Dependency, operations: Mapping[int, Operation]) -> bool:
    before, after, key = operations[edge.before], operations[edge.after], edge.key
    if Outcome.FAIL in (before.outcome, after.outcome):
        return False
    match edge.kind:
        case "realtime":
            return before.end is not None and before.end < after.start
        case "process":
            ordered = before.end is not None and before.start < after.start
            return ordered and before.process == after.process
        case "wr":
            return any(_sees(read, write) for read, write in _pairs(after, before, key))
        case "rw" | "predicate-rw":
            return any(
                not _sees(read, write) and (edge.kind == "rw") == _returns_key(read, key)
                for read, write in _pairs(before, after, key)
            )
        case "ww":
            return any(
                _may_precede(first, second, [*operations.values()])
                for first in _writes(before, key)
                for second in _writes(after, key)
            )
    return False


def _writes(operation: Operation, key: Any) -> list[Any]:
    return [it for it in steps_of(operation) if it[0] not in ("r", "rp") and it[1] == key]


def _reads(operation: Operation, key: Any) -> list[Any]:
    steps = steps_of(operation) if operation.outcome is Outcome.OK else ()
    return [it for it in steps if it[0] == "rp" or it[:2] == ("r", key)]


def _pairs(reader: Operation, writer: Operation, key: Any) -> list[tuple[Any, Any]]:
    return [(read, write) for read in _reads(reader, key) for write in _writes(writer, key)]


def _returns_key(read: Any, key: Any) -> bool:
    return bool(read[0] == "r" or key in dict(read[2]))


def _sees(read: Any, write: Any) -> bool:
    """Whether the answer of a read is the one that it gets after a write."""
    kind, key, value = write
    if read[0] == "rp":
        return bool(dict(read[2]).get(key) == (value if matches(read[1], value) else None))
    return bool(value in (read[2] or ()) if kind == "append" else read[2] == value)


def _may_precede(first: Any, second: Any, operations: Sequence[Operation]) -> bool:
    """Whether a read shows that an element precedes another one, or no read shows either of them.

    The checker tries each order of writes that no read shows, and reports the cycle of one order.
    """
    if first[0] != "append":
        return bool(second[0] != "insert")
    lists = [read[2] or () for it in operations for read in _reads(it, first[1])]
    earlier = [next(filter({first[2], second[2]}.__contains__, it), None) for it in lists]
    return first[2] in earlier or second[2] not in earlier
