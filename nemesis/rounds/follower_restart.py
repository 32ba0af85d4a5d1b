"""A follower restarts at once, while the leader still owes it answers.

The new process must not take these answers for answers to its own requests.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from random import Random

from harness.core.protocols import FaultContext, NodeStatus, Variant
from harness.nemesis.faults import until
from harness.nemesis.network.shapes import between
from harness.nemesis.rounds.base import (
    POLL_S,
    Late,
    Steering,
    SteeringFault,
    follows,
)
from harness.nemesis.rounds.pace import (
    ELECTION_S,
    patience_s,
)


class FollowerRestartFault(SteeringFault):
    """Kills a follower with many calls under way, and restarts it within 30 ms.

    A round does this several times to the same follower, so that its processes make about the same
    number of requests. The answers for each process arrive while the next one waits for its own.
    On real nodes, the answers end with the connection, unless the leader sends them later.
    """

    what = "followers restart at once while their requests are unanswered"
    achieved_late = ", messages that reached the next process: {late}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        node = self.followers(rng, leader.node)[0]
        answers = between((leader.node,), (node,))
        late: list[Late] = []
        for left in reversed(range(rng.randint(3, 4))):
            await self.hold(context, answers)
            context.burst(leader.node, rng.randint(0, 4))  # so that old answers are out of date
            await self.hops(3)
            context.burst(node, rng.randint(3, 8))
            await self.hops(rng.uniform(0.5, 2))
            self.counts["late"] += sum(deliver() for deliver in late)
            await self.hops(rng.uniform(1, 6))
            if not left or not await self.kill(context, node):
                return
            await asyncio.sleep(rng.uniform(0, 0.03))
            late = self.take(context, answers)
            await self.hold(context, ())
            await self.start(context, (node,))
            await self.started(context)
            is_back = partial(follows, context, node, leader.node)
            if not await until(is_back, patience_s(context, ELECTION_S / 2), POLL_S):
                return


class FollowerRestart(Steering):
    """Restarts a follower at once, while its forwarded requests are unanswered."""

    name = "follower-restart"
    letter = "J"
    colour = "process"
    injection = FollowerRestartFault
    latency_ms = (1, 4)
    variants: Mapping[str, Variant] = {
        "follower": Variant("a follower restarts within 30 ms, with requests under way")
    }
