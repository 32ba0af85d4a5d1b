"""Leaders follow each other while the harness passes their packets on, one hop at a time.

On real nodes, a new leader has sent its first messages before the harness has learnt of its
election. Here all packets wait until the harness has asked, so a term can end after any hop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from random import Random
from typing import Literal

from harness.core.cluster import HoldsPackets, Link
from harness.core.protocols import FaultContext, NodeStatus
from harness.nemesis.faults import required
from harness.nemesis.network.shapes import between
from harness.nemesis.rounds.base import SteeringFault, await_system, successor
from harness.nemesis.rounds.pace import patience_s
from harness.nemesis.selectors import majority

TERMS = 8
"""The most leaders of a round."""
HOPS = (1, 3, 3, 5)
"""For how many hops a leader reaches its voters. After an odd number, their answers are next."""
UNHEARD = 0.75
"""How often the next leader then reaches no node. It keeps entries that can replace the others."""
RESTARTS = 0.3
"""How often a voter restarts before the next election."""
STEP_MS = 4
"""The delay on the links. It keeps an answer from passing in the same step as its request."""


@dataclass(kw_only=True)
class StepwiseFault(SteeringFault):
    """Lets bare majorities elect one leader after the other, and cuts each off after a few hops.

    Each leader gets all answers to what it has sent, so it commits as much as it believes it may.
    """

    how: Literal["stepwise"]

    what = "one leader after the other is cut off after its first messages"
    goal = "elections"
    achieved = "elections: {elections}, restarts: {kills}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        self.latency_ms, is_heard = STEP_MS, True
        # The writes of the usual clients would even out the lengths of the logs.
        with self.only_reads(context):
            await self.hold(context, self.links)
            for term in range(TERMS):
                context.burst(leader.node, rng.randint(4, 20))
                group = self.followers(rng, leader.node)[: majority(len(self.order))]
                if (new := await self._elect(context, leader, group)) is None:
                    return
                self.counts["elections"] += 1
                leader = new
                if term == TERMS - 1 or (self.over and term > 3):
                    break
                is_heard = not is_heard or rng.random() >= UNHEARD
                for _ in range(rng.choice(HOPS) * is_heard):
                    await self._hop(context, between(group, group))
                await self._hop(context, between(group, (leader.node,)))
                if rng.random() < RESTARTS:
                    await self.restart_now(context, next(it for it in group if it != leader.node))
                    await self.started(context)
            await self.separate(context, group)
            await self.written(context, group)

    async def _elect(
        self, context: FaultContext, after: NodeStatus, group: Sequence[str]
    ) -> NodeStatus | None:
        """Passes packets on within a group, until it has a new leader."""

        async def step() -> NodeStatus | None:
            await self._hop(context, between(group, group))
            return await successor(context, after)

        return await await_system(context, step, patience_s(context), 0)

    async def _hop(self, context: FaultContext, links: Collection[Link]) -> None:
        """Delivers the packets that wait on these links, and gives the nodes time to answer."""
        network = required(context.cluster.network, HoldsPackets, "packets cannot be held")
        await asyncio.gather(*(network.let_go(it, None) for it in sorted(links)))
        await self.hops(1.5)
