"""Finds the acknowledged changes that a run has lost, as the checks count them."""

from __future__ import annotations

from collections.abc import Sequence

from harness.checker.checks import counters, elements, queues, writes
from harness.checker.checks.grow_only import by_key, growth
from harness.checker.checks.losses import Loss
from harness.core.columns import samples
from harness.core.operations import Operation


def losses(operations: Sequence[Operation]) -> Sequence[Loss]:
    """The losses for each key. Empty if no check can count them in this history."""
    called = {it.call.f for it in samples(operations)}
    if called <= writes.READS | writes.WRITES:
        return writes.losses(writes.endings(operations))
    keys = by_key(operations, frozenset(called)).items()
    if called <= queues.FUNCTIONS:
        flows = [queues.flow(*item) for item in keys]
        return queues.losses([it for it in flows if not isinstance(it, str)], 0)
    if called <= {"add", "read"} or called <= {"append", "read"}:
        adds = min(called - {"read"}, default="add")
        grown = [growth(*item, adds) for item in keys]
        sets = [it for it in grown if not isinstance(it, str)]
        if len(sets) == len(grown):
            return elements.losses(sets)
    if called <= counters.ADDS | {"read"}:
        return counters.losses([counters.count(*item) for item in keys], 0)
    return ()
