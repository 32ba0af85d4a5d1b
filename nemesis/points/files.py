"""Crashes at the named points between a server's file operations, and the nemesis ``crash``.

On real nodes, rare and untried points come first, and a replay hits the same points again. An
action or a shutdown happens in turn with slow syncs, just after a recovery, and beside writes. A
server that exits after three starts gets no further crashes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import cast

from harness.core.cluster.disks import Aim, AimsAtPoints
from harness.core.errors import UsageError
from harness.core.faults import TOO_LATE, FaultSpec, Proof
from harness.core.features import thread_faults
from harness.core.points import DURING, LOAD, RECOVERY
from harness.core.protocols import Fault, FaultContext, Variant
from harness.core.util.reference_counts import NO_NEW_CALLS, NO_WRITES
from harness.core.values import Value
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import read
from harness.nemesis.planner import Draft, Family
from harness.nemesis.points.crashes import Crashes, CrashVisitor, Step
from harness.nemesis.rounds.random_crash import RandomCrashFault, stalls_of


class FilePoints:
    """The places between two file operations. Their names include the activity."""

    name = "file"

    def __init__(self, context: FaultContext) -> None:
        self._context = context

    async def arm(
        self, step: Step, points: Sequence[str] | None
    ) -> tuple[str | None, Mapping[str, int]]:
        slow_syncs = step.slow_syncs and step.activity not in (LOAD, RECOVERY)
        disks = cast(AimsAtPoints, disks_of(self._context))
        return await disks.aim(step.node, Aim(step.activity, points, slow_syncs))

    async def disarm(self, node: str) -> str | None:
        return await stalls_of(self._context).stall(node, 0)

    def activity_of(self, point: str, recent: str) -> str:  # noqa: ARG002
        return point.partition(DURING)[2]

    def hold_ns(self, rng: Random) -> int:  # noqa: ARG002
        return 0


@dataclass(kw_only=True)
class CrashFault(RandomCrashFault):
    """Visits the points of real servers. Disks that cannot aim get the crashes of the base class.

    Attributes:
        steps: those of an earlier run, which this fault repeats.
    """

    steps: tuple[Step, ...] = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        self.crashes = Crashes(self.steps, how=self.how, wait_s=self.round_ms / 2000)

    async def provoke(self, context: FaultContext) -> None:
        if not _can_aim(context):
            await super().provoke(context)
            return
        while not self.over:
            for node in self.order:  # All clients may wait at a server that has crashed.
                if node not in context.held(NO_WRITES) | context.held(NO_NEW_CALLS):
                    context.burst(node, 2)
            await asyncio.sleep(self.round_ms / 3000)

    async def crash_repeatedly(self, context: FaultContext, node: str, rng: Random) -> None:
        if _can_aim(context):
            await CrashVisitor(context, self, self.crashes, FilePoints(context), node, rng).run()
        else:
            await super().crash_repeatedly(context, node, rng)

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for a first crash between two file operations, and for the steps to repeat."""
        if not _can_aim(context):
            return await super().prove(context)
        await self.crashes.finish(context, self)
        figures = {**self.crashes.figures(), "lost_bytes": self.crashes.lost_bytes}
        if self.crashes.has_hit():
            return Proof(True, self.crashes.words(lambda step: f"“{step.point}”"), figures)
        failed = Proof(False, "no server both served and changed a file")
        return (TOO_LATE if context.is_late() else failed).plus("", **figures)


def _can_aim(context: FaultContext) -> bool:
    return isinstance(disks_of(context), AimsAtPoints)


class Crash(Family):
    """Crashes servers between two file operations, whether these are rare or frequent."""

    name = "crash"
    capability = colour = "disk"
    letter = "G"
    loses_unsynced = True
    injection = CrashFault
    variants: Mapping[str, Variant] = {
        "mixed": Variant("servers are killed or lose their power", every_second=True),
        "kill": Variant("servers are killed between two file operations", loses_unsynced=False),
        "power": Variant("servers lose their power between two file operations"),
        "every": Variant("every crash state, or with other faults every crash point", by_name=True),
        "copies": Variant(
            "a power loss at an early answer, or with other faults like power",
            by_name=True,
            least_nodes=3,
        ),
        "function": Variant(
            "servers crash at a function, or while a thread is held there",
            by_name=True,
            at_functions=True,
        ),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {
            "how": "power" if draft.variant == "copies" else draft.variant,
            "order": draft.order(),
            "round_ms": draft.rng.randint(250, 700),
            "seed": draft.rng.getrandbits(30),
        }

    def fault(self, spec: FaultSpec) -> Fault:
        if spec.params.get("how") == "function":
            return thread_faults().crash_fault(spec)
        return read(spec, CrashFault)

    def with_values(
        self, drawn: Mapping[str, Value], given: Mapping[str, Value]
    ) -> Mapping[str, Value]:
        if drawn["how"] == "every":
            raise UsageError("crash:every is a whole run, and takes no values. Pass --time-limit.")
        return super().with_values(drawn, given)
