"""Clients stop writing, and then the cluster is disturbed.

The next write repairs many mistakes: it carries a lost commit index, makes a leader repeat lost
entries, and gives a new leader an entry of its term. So a steady load hides them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from random import Random

from harness.core.errors import NodeFailure
from harness.core.faults import Effect
from harness.core.protocols import FaultContext, NodeStatus, Variant
from harness.nemesis.network.shapes import around, between
from harness.nemesis.rounds.base import Steering, SteeringFault

WRITING_S = 0.3
"""How long clients write before each round."""
SETTLING_S = 0.15
"""After this time, the last write is usually committed on all nodes."""
HEARTBEAT_S = 0.06
"""A leader sends a heartbeat within this time."""
READY_S = 0.5
"""The time limit for one attempt to get a read from each node."""


class IdleFault(SteeringFault):
    """Lets clients only read, disturbs the cluster, and waits until all nodes serve reads."""

    what = "clients only read while messages are lost, leaders change and servers restart"
    achieved = "restarts: {kills}, recoveries without a write: {recoveries}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        # The proof of the fault needs held packets. Later, the leader may be down.
        await self.hold(context, between((leader.node,), self.order))
        context.burst(leader.node, 2)
        await self.hops(2)
        await self.hold(context, ())
        await asyncio.sleep(WRITING_S)
        context.effects.begin(Effect.NO_WRITES)
        with self.only_reads(context):
            await self._disturb(context, rng, leader)
            await self.hold(context, ())
            await self.start(context, self.order)
            self.counts["recoveries"] += await self.require(context, (), lambda: _ready(context))
        context.effects.end(Effect.NO_WRITES)

    async def _disturb(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        node = self.followers(rng, leader.node)[0]
        if rng.random() < 0.5:  # The follower misses the last entries, or only their commit.
            context.burst(leader.node, rng.randint(2, 6))
            await self.hops(rng.choice((0, 1.5)))
            await self.hold(context, between(self.order, (node,)))
            await self.hops(4)
            self.take(context, self.held)
            await self.hold(context, ())
        await asyncio.sleep(rng.choice((0, SETTLING_S, SETTLING_S)))
        match rng.choice(("cut", "cut", "follower", "leader", "all", "nothing")):
            case "cut":
                await self.hold(context, around(leader.node, self.order))
                await self.elected(context, leader)
            case "follower":
                await self.kill(context, node)
            case "leader":
                await self.kill(context, leader.node)
            case "all":
                for name in self.order:
                    await self.kill(context, name)
        await self.hold(context, self.held or between(self.order, (node,)))
        await asyncio.sleep(HEARTBEAT_S)


async def _ready(context: FaultContext) -> bool:
    try:
        await context.target.await_ready(context.cluster, READY_S)
    except NodeFailure:
        return False
    return True


class Idle(Steering):
    """Disturbs the cluster while clients only read."""

    name = "idle"
    letter = "ID"
    injection = IdleFault
    latency_ms = (2, 4)
    variants: Mapping[str, Variant] = {
        "reads": Variant("the cluster has to recover without the help of a write")
    }
