"""Crashes at random points between file operations, for disks that cannot aim: simulated ones."""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass
from random import Random
from typing import Literal

from harness.core.cluster import PowerControl, StallsDisks
from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, HasCompaction, Resolved
from harness.core.util.rng import derive
from harness.core.util.tasks import shielded
from harness.core.values import Value, freeze
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import Ms, having, required, stop, until
from harness.nemesis.planner import log_uniform
from harness.nemesis.rounds.base import RoundsFault, compact
from harness.nemesis.selectors import DOWN
from harness.nemesis.servers import crash, restart
from harness.nemesis.shortage import EFFECT_LIMIT_S

CHANCE = 0.35
"""The probability of a crash at a point that is due.

It is less than 1, so that servers also reach the later points of a sequence.
"""
AGAIN = 0.3
"""The probability that a server crashes again at any point, even one that is not due.

Mistakes of a recovery often show only after the next crash.
"""
SNAPSHOTS = 0.7
"""The probability that a snapshot follows a burst of calls."""
POLL_S = 0.005
LONGEST_DOWN_MS = 400


@dataclass(kw_only=True)
class RandomCrashFault(RoundsFault):
    """Crashes servers at the points between their file operations, and restarts them soon.

    Each point is due once per ``round_ms``, however often the servers pass it. So rare and frequent
    points get the same number of crashes, if the rare ones occur at all. To make them occur, the
    fault asks for calls and snapshots.

    Attributes:
        how: ``kill``, ``power``, or ``mixed`` and ``every`` for both.
    """

    how: Literal["kill", "power", "mixed", "every"]
    round_ms: Ms

    def __post_init__(self) -> None:
        super().__post_init__()
        self.points: Counter[str] = Counter()
        """The number of crashes at each point."""
        self.rounds = 1
        self.lost_bytes = 0

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts a task for each server, and one that keeps the disks busy."""
        await stalls_of(context).stall(self.order[0], 0)
        for place, node in enumerate(self.order):
            rng = derive(self.seed, f"node/{place}")
            self.tasks.append(asyncio.create_task(self.crash_repeatedly(context, node, rng)))
        self.tasks.append(asyncio.create_task(self.provoke(context)))
        what = {"kill": "SIGKILL", "power": "power lost"}.get(self.how, "SIGKILL or power lost")
        data: dict[str, Value] = {"how": self.how, "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved(f"{what} between two file operations", data, effects=effects)

    async def provoke(self, context: FaultContext) -> None:
        """Keeps the disks busy."""
        rng = derive(self.seed, "provoke")
        while True:
            for _ in range(3):
                node = rng.choice(self.order)
                context.burst(node, rng.randint(1, 8))
                await asyncio.sleep(self.round_ms / 3000)
                if isinstance(context.target, HasCompaction) and rng.random() < SNAPSHOTS:
                    await compact(context, node)
            self.rounds += 1

    async def crash_repeatedly(self, context: FaultContext, node: str, rng: Random) -> None:
        """Crashes and restarts one server until the fault ends."""
        again = False
        while True:
            # A disk fault or a restart needs its server as it is.
            if node in context.held(DOWN):
                point = await stalls_of(context).stall(node, 0)
            else:
                spared = [it for it, crashes in self.points.items() if crashes >= self.rounds]
                point = await stalls_of(context).stall(node, CHANCE, () if again else spared)
            if point is None:
                await asyncio.sleep(POLL_S)
                continue
            power = self.how == "power" or (self.how != "kill" and rng.random() < 0.5)
            await shielded(self.crash(context, node, point, power=power))
            await asyncio.sleep(log_uniform(rng, 1, LONGEST_DOWN_MS) / 1000)
            await self.start(context, (node,))
            again = rng.random() < AGAIN

    async def crash(self, context: FaultContext, node: str, point: str, *, power: bool) -> None:
        """Ends a server that has reached a point."""
        processes = context.cluster.processes
        self.points[point] += 1
        if node not in self.down:
            self.take_down(context, node)
        lost = await crash(context, node, power=power and isinstance(processes, PowerControl))
        self.lost_bytes += lost
        await stalls_of(context).stall(node, 0)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that a server has crashed between two file operations."""

        async def crashed() -> bool:
            return bool(self.points) or context.is_late()

        await until(crashed, EFFECT_LIMIT_S)
        figures = {
            "points": freeze(dict(sorted(self.points.items()))),
            "lost_bytes": self.lost_bytes,
        }
        if not self.points:
            return Proof(False, "no server changed a file", figures)
        points = ", ".join(f"{count} {point}" for point, count in sorted(self.points.items()))
        return Proof(True, f"crashes: {points}", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Lets the disks work normally, and restarts the servers."""
        await stop(self.tasks)
        for node in self.order:
            # A server that has just stalled cannot continue.
            if point := await stalls_of(context).stall(node, 0):
                await self.crash(context, node, point, power=self.how == "power")
        return await restart(context, self.killed, "no server stalls any more")


def stalls_of(context: FaultContext) -> StallsDisks:
    """The disks of the cluster, which must be able to stall a server."""
    why = "the disks of these nodes cannot stall a server"
    return required(disks_of(context), StallsDisks, why)
