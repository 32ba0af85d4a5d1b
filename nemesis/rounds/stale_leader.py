"""A leader is replaced, and does not know it yet.

It still has a minority of followers, and answers of the others that were sent before the election.
Neither may be enough to serve a read.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from random import Random

from harness.core.protocols import FaultContext, HasTransfer, NodeStatus, Variant
from harness.nemesis.network.shapes import across, around, between
from harness.nemesis.rounds.base import (
    Steering,
    SteeringFault,
    follows,
    successor,
    transfer,
)
from harness.nemesis.rounds.pace import is_paced
from harness.nemesis.selectors import majority

TRANSFER_S = 0.4
"""Most leaders give up a transfer after this time."""


class StaleLeaderFault(SteeringFault):
    """Hides the election of a successor from the leader, and sends clients to both.

    A round has these steps:

    1. The leadership is transferred, which is much faster than a time-out. The packets of the
       *heir* are held, so the other nodes do not notice.
    2. Clients call the old leader. The answers of the *far* followers are held.
    3. The far followers elect the heir, which serves clients.
    4. Clients call the old leader and the minority that still follows it.
    5. The answers from step 2 arrive.

    In some rounds, the old leader was just elected, and has not committed an entry yet. In others,
    it only hears nothing, and has to step down so that the followers can elect a successor. It
    may have tried a transfer in vain before.

    Without a transfer, the far followers time out. The old leader may have stepped down by then.
    """

    what = "leaders are replaced without noticing it, and keep their clients"
    goal = "unaware"
    achieved = "leaders that had not noticed their successor: {unaware}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        if rng.random() < 0.1 and not is_paced(context):  # Only availability judges this.
            if rng.random() < 0.5:
                await self._fail_to_transfer(context, rng, leader)
            await self.hold(context, between(self.order, (leader.node,)))
            await self.require(context, (leader.node,), partial(successor, context, leader))
            return
        fresh = rng.random() < 0.3 and await self._new_leader(context, rng, leader)
        leader = fresh or leader
        old, followers = leader.node, self.followers(rng, leader.node)
        quorum = majority(len(self.order))
        (heir, *voters), near = followers[:quorum], followers[quorum:]
        far, minority = (heir, *voters), (old, *near)
        unheard = between((*voters, *near) if fresh else (), (old,))
        if isinstance(context.target, HasTransfer) and is_paced(context):
            # A real request is too slow to hold the heir's packets afterwards. So the leader must
            # know before that the heir has all entries.
            with self.only_reads(context):
                await self.hops(6)
                await self.hold(context, between((heir,), self.order))
                await transfer(context, heir)
        elif isinstance(context.target, HasTransfer):
            await self.hold(context, unheard | between((heir,), followers))
            await self.hops(2.5 * bool(fresh))
            await transfer(context, heir)
        await self.hold(context, unheard | between(far, minority) | between((heir,), voters))
        context.seen.read_back((old,), 1)
        if rng.random() < 0.8:
            context.burst(rng.choice(minority), rng.randint(2, 6))
        await self.hops(rng.uniform(2.5, 4))
        apart = across(far, minority)
        await self.hold(context, unheard | apart)
        new = await self.elected(context, leader, self.latency_ms / 1000)
        if new is None or new.node not in far:
            return
        context.burst(new.node, rng.randint(4, 12))
        await self.served(context, new.node, rng.uniform(5, 8))
        self.counts["unaware"] += await follows(context, old, old)
        for node in minority:
            context.burst(node, rng.randint(3, 8))
        await self.hops(rng.uniform(1.5, 3))
        await self.hold(context, apart - between([it for it in voters if it != new.node], (old,)))
        await self.hops(rng.uniform(2, 4))

    async def _fail_to_transfer(
        self, context: FaultContext, rng: Random, leader: NodeStatus
    ) -> None:
        """Asks for a transfer to a node that is cut off, and waits until the leader gives it up."""
        if isinstance(context.target, HasTransfer):
            node = self.followers(rng, leader.node)[0]
            await self.hold(context, around(node, self.order))
            await transfer(context, node)
            await asyncio.sleep(TRANSFER_S)
            self.take(context, self.held)

    async def _new_leader(
        self, context: FaultContext, rng: Random, leader: NodeStatus
    ) -> NodeStatus | None:
        """Transfers the leadership. Returns the new leader before it has had an answer."""
        if not isinstance(context.target, HasTransfer):
            return None
        if await transfer(context, self.followers(rng, leader.node)[0]):
            return await self.elected(context, leader, self.latency_ms / 2000)
        return None


class StaleLeader(Steering):
    """Replaces a leader without its knowledge, while clients keep calling it."""

    name = "stale-leader"
    letter = "UN"
    injection = StaleLeaderFault
    latency_ms = (2, 4)
    variants: Mapping[str, Variant] = {
        "leader": Variant("a replaced leader gets calls, and then old answers of its followers")
    }
