"""Runs one fault from beginning to end on a fake cluster."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from harness.core.faults import FaultSpec, Proof
from harness.core.protocols import Nemesis, Resolved
from harness.core.values import Value
from tests.support.fakes import FakeCluster, FakeTarget, context


@dataclass(frozen=True)
class Course:
    """The reports of one fault: what it did, whether it took effect, and whether it was undone."""

    resolved: Resolved
    effect: Proof
    undone: Proof


async def course(
    nemesis: Nemesis,
    params: dict[str, Value],
    cluster: FakeCluster,
    target: FakeTarget | None = None,
    lasts_s: float = 3.0,
) -> Course:
    """Begins a fault, waits, checks its effect and undoes it."""
    where = context(cluster, target)
    fault = nemesis.fault(FaultSpec(nemesis.name, params))
    resolved = await fault.begin(where)
    await asyncio.sleep(lasts_s)
    effect = await fault.prove(where)
    undone = await fault.end(where)
    again = await fault.end(where)
    assert again.holds == undone.holds, "a second end has the same result"
    return Course(resolved, effect, undone)
