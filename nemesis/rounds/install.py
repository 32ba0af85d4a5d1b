"""A follower misses so much that it has to install a snapshot.

After a short fault, a real leader nearly always sends its log instead. Many servers keep thousands
of old entries in memory even after a snapshot, and forget them only in a restart.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Literal

from harness.core.cluster import StallsDisks
from harness.core.protocols import FaultContext, NodeStatus
from harness.core.util.tasks import shielded
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import required, state_of, until
from harness.nemesis.network.shapes import around
from harness.nemesis.rounds.base import POLL_S, SteeringFault, compact, is_disturbed
from harness.nemesis.rounds.pace import patience_s, writes_again
from harness.nemesis.selectors import DOWN

WRITES = 120
"""How many writes the follower should miss. They are enough for a small threshold of snapshots."""
WRITE_S = 4.0
FORWARD_S = 0.5
"""How long a follower may still crash after it has answered, because it may only forward calls."""
CRASHES = 20
"""The most crashes in one round."""
CHANCES = (1, 0.7)
"""The probability of a crash at a point that has had none in this round. Each round draws one.

The first skips no point. The second reaches late points even if the server starts slowly.
"""


@dataclass(kw_only=True)
class InstallFault(SteeringFault):
    """Cuts off a follower while the others write, compact their logs and restart.

    With ``snapshot``, the follower keeps running, so its clients stay connected while it replaces
    its state. With ``snapshot-crash``, it crashes at ever later points of this work.
    """

    how: Literal["snapshot", "snapshot-crash"]

    what = "a follower is cut off while the others write, compact their logs and restart"
    achieved = "followers that caught up: {recoveries}, their crashes on the way: {crashes}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        node = self.followers(rng, leader.node)[0]
        others = [it for it in self.order if it != node]
        await self.hold(context, around(node, self.order))
        await self._write(context, leader.node, others)
        # A compaction can also end the watches of clients, so some rounds rely on the threshold.
        for name in others if rng.random() < 0.5 else ():
            await compact(context, name)
        await self.hops(4)
        for name in others:
            await self.restart_now(context, name)
        await self.written(context, others)
        self.take(context, self.held)
        if self.how == "snapshot-crash":
            await self._crash_repeatedly(context, node, rng.choice(CHANCES))
        await self.hold(context, ())
        self.counts["recoveries"] += await self.written(context, (node,))

    async def _write(self, context: FaultContext, leader: str, others: list[str]) -> None:
        since_ns = context.seen.now()

        async def has_enough() -> bool:
            context.burst(leader, 4, 4)
            await self.hops(8)
            return len([*context.seen.acknowledged(others, since_ns)]) >= WRITES

        await until(has_enough, min(WRITE_S, patience_s(context)), POLL_S)

    async def _crash_repeatedly(self, context: FaultContext, node: str, chance: float) -> None:
        points: list[str] = []
        while len(points) < CRASHES and (
            point := await shielded(self._crash(context, node, chance, points))
        ):
            points.append(point)
            self.counts.update(("crashes", point))
            # The follower must not catch up before its disk can stall it again.
            await self.hold(context, around(node, self.order))
            await self.start(context, (node,))
            await self.started(context)

    async def _crash(
        self, context: FaultContext, node: str, chance: float, spared: list[str]
    ) -> str | None:
        """Reconnects a follower, and kills it between two file operations. Returns this point."""
        if await state_of(context, node) != "running" or is_disturbed(context):
            return None
        disks = required(disks_of(context), StallsDisks, "these disks cannot stall a server")
        stalled = partial(disks.stall, node, chance, spared)
        caught_up = writes_again(context, (node,))

        async def is_over() -> bool:
            return bool(await stalled()) or await caught_up()

        context.take(DOWN, (node,))
        await stalled()
        await self.hold(context, ())
        await until(is_over, patience_s(context), 2 * POLL_S)
        point = await until(stalled, min(FORWARD_S, context.left_s()), 2 * POLL_S)
        # A chance of 0 lets a stalled server continue, so the kill comes first if it can.
        if point := point or await disks.stall(node, 0):
            self.take_down(context, node)
            await context.cluster.processes.kill(node)
            await disks.stall(node, 0)
        else:
            context.release(DOWN, (node,))
        return point
