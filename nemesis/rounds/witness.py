"""Two majorities in a row share a single node, which alone knows the last writes.

Usually every node has every write, so clients never notice that one node forgets data, or votes
for a node with an old log.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import Literal

from harness.core.protocols import FaultContext, NodeStatus
from harness.nemesis.rounds.base import SteeringFault
from harness.nemesis.selectors import majority
from harness.nemesis.shapes import across


@dataclass(kw_only=True)
class WitnessFault(SteeringFault):
    """Lets a bare majority commit writes. Then only one of its nodes stays with the others.

    A round has these steps:

    1. The leader and a minority, the *outsiders*, get a long tail that cannot be committed.
    2. The others elect a leader, which acknowledges a few writes.
    3. One of its followers, the *witness*, is left with the outsiders. In most rounds it has just
       restarted, so that the outsiders time out first.
    4. These nodes elect a leader, and clients read the last writes.
    """

    how: Literal["witness", "witness-power"]

    what = "only one node of the next majority has the last writes"
    achieved = "majorities that served with one witness: {witnesses}, restarts: {kills}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        quorum, others = majority(len(self.order)), self.followers(rng, leader.node)
        insiders, outsiders = others[:quorum], [leader.node, *others[quorum:]]
        await self.separate(context, insiders, outsiders)
        context.burst(leader.node, rng.randint(20, 30))
        await self.hops(4)
        # The log of the insiders stays shorter than the tail.
        with self.only_reads(context):
            new = await self.elected(context, leader)
            if new is None or new.node not in insiders:
                return
            # An even number of nodes needs two witnesses.
            witnesses = [it for it in insiders if it != new.node][: quorum - len(outsiders)]
            rest = [it for it in insiders if it not in witnesses]
            await self.hold(context, across(outsiders, rest))  # The outsiders learn the term.
            await self.written(context, (new.node,))
            await self.hold(context, across([*outsiders, *witnesses], rest))
        await self._restart(context, rng, witnesses)
        self.counts["witnesses"] += await self.written(context, [*outsiders, *witnesses])
        await self.hops(4)

    async def _restart(self, context: FaultContext, rng: Random, nodes: Sequence[str]) -> None:
        power = self.how == "witness-power"
        for node in nodes if power or rng.random() < 0.6 else ():
            await self.kill(context, node, power=power)
        await self.start(context, nodes)
