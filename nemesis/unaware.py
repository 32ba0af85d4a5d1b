"""A leader is replaced, and does not know it yet.

It still has a minority of followers, and answers of the others that were sent before the election.
Neither may be enough to serve a read.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from random import Random

from harness.core.protocols import FaultContext, HasLeader, HasTransfer, NodeStatus, Variant
from harness.nemesis.faults import REFUSED
from harness.nemesis.rounds import ASK_S, Steering, SteeringFault
from harness.nemesis.selectors import majority
from harness.nemesis.shapes import between


@dataclass(kw_only=True)
class UnawareFault(SteeringFault):
    """Hides the election of a successor from the leader, and sends clients to both.

    A round has these steps:

    1. The leadership is transferred, which is much faster than a time-out. The packets of the
       *heir* are held, so the other nodes do not notice.
    2. Clients call the old leader. The answers of the *far* followers are held.
    3. The far followers elect the heir, which serves clients.
    4. Clients call the old leader and the minority that still follows it.
    5. The answers from step 2 arrive.

    Without a transfer, the far followers time out. The old leader may have stepped down by then.
    """

    what = "leaders are replaced without noticing it, and keep their clients"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        old, followers = leader.node, self.followers(rng, leader.node)
        quorum = majority(len(self.order))
        (heir, *voters), near = followers[:quorum], followers[quorum:]
        far, minority = (heir, *voters), (old, *near)
        if isinstance(context.target, HasTransfer):
            await self.hold(context, between((heir,), followers))
            with suppress(*REFUSED):
                await context.target.transfer(context.cluster, heir, ASK_S)
        await self.hold(context, between(far, minority) | between((heir,), voters))
        if rng.random() < 0.8:
            context.burst(rng.choice(minority), rng.randint(2, 6))
        await self.hops(rng.uniform(2.5, 4))
        apart = between(far, minority) | between(minority, far)
        await self.hold(context, apart)
        new = await self.elected(context, leader, self.latency_ms / 1000)
        if new is None or new.node not in far:
            return
        context.burst(new.node, rng.randint(4, 12))
        await self.hops(rng.uniform(5, 8))
        self.counts["unaware"] += await _leads(context, old)
        for node in minority:
            context.burst(node, rng.randint(3, 8))
        await self.hops(rng.uniform(1.5, 3))
        await self.hold(context, apart - between([it for it in voters if it != new.node], (old,)))
        await self.hops(rng.uniform(2, 4))

    def outcome(self) -> str:
        return f"leaders that had not noticed their successor: {self.counts['unaware']}"


async def _leads(context: FaultContext, node: str) -> bool:
    assert isinstance(context.target, HasLeader)
    status = (await context.target.statuses(context.cluster, ASK_S)).get(node)
    return status is not None and status.leader == node


class Unaware(Steering):
    """Replaces a leader without its knowledge, while clients keep calling it."""

    name = "unaware"
    letter = "UN"
    injection = UnawareFault
    latency_ms = (2, 4)
    variants: Mapping[str, Variant] = {
        "leader": Variant("a replaced leader gets calls, and then old answers of its followers")
    }
