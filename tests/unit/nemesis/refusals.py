"""Finds out whether a fault is refused."""

from __future__ import annotations

from dataclasses import replace

from harness.core.errors import EnvironmentFailure
from harness.core.faults import FaultSpec
from harness.core.protocols import Fault, FaultContext
from harness.nemesis.admin.membership import Membership
from harness.nemesis.disk import DAMAGES, Disk


def fault(how: str, *order: str, who: str = "one") -> Fault:
    nemesis = Disk() if how in DAMAGES else Membership()
    return nemesis.fault(FaultSpec(nemesis.name, {"how": how, "who": who, "order": order}))


async def is_refused(fault: Fault, where: FaultContext) -> bool:
    """Whether a fault does not begin, and restarts no server."""
    state = where.cluster.processes.state
    before = [await state(node) for node in where.cluster.nodes]
    try:
        await fault.begin(replace(where, id="X1"))
    except EnvironmentFailure:
        return before == [await state(node) for node in where.cluster.nodes]
    return False
