"""Two majorities in a row share a single node, which alone knows the last writes.

Usually every node has every write, so clients never notice that one node forgets data, or votes
for a node with an old log.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Literal

from harness.core.faults import Proof
from harness.core.protocols import FaultContext, NodeStatus
from harness.nemesis.disk import DamageFault
from harness.nemesis.faults import state_of
from harness.nemesis.intact import ask_non_voters, leaves_majority
from harness.nemesis.network.shapes import across
from harness.nemesis.rounds.base import SteeringFault, compact
from harness.nemesis.selectors import DOWN, majority

FLIPS = 5
"""How many places of its data are tried, if a witness refuses to start with the damage."""


@dataclass(kw_only=True)
class WitnessFault(SteeringFault):
    """Lets a bare majority commit writes. Then only one of its nodes stays with the others.

    A round has these steps:

    1. The leader and a minority, the *outsiders*, get a long tail that cannot be committed.
    2. The others elect a leader, which acknowledges a few writes.
    3. One of its followers, the *witness*, is left with the outsiders. In most rounds it has just
       restarted, so that the outsiders time out first. It may have compacted its log before.
    4. These nodes elect a leader, and clients read the last writes.
    """

    how: Literal["witness", "witness-power", "witness-flip"]

    what = "only one node of the next majority has the last writes"
    achieved = "majorities that served with one witness: {witnesses}, restarts: {kills}"

    def __post_init__(self) -> None:
        super().__post_init__()
        self.damage: DamageFault | None = None
        self.non_voters: frozenset[str] = frozenset()

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        if self.how == "witness-flip":  # Later in the round, no leader could answer.
            self.non_voters = await ask_non_voters(context)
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
            if rng.random() < 0.5:  # The outsiders learn the term.
                await self.hold(context, across(outsiders, rest))
            compacts = rng.random() < 0.3
            context.burst(new.node, 12 * compacts)
            await self.written(context, (new.node,))
            if compacts:
                await self.hops(6)
                await compact(context, witnesses[0])
            await self.separate(context, rest, outsiders)
            context.burst(new.node, rng.randint(2, 6))
        await self._restart(context, rng, witnesses[0])
        await self.separate(context, rest, [*outsiders, *witnesses])
        await self.started(context)
        context.seen.read_back(witnesses, 1)
        if await state_of(context, witnesses[0]) == "running":
            self.counts["witnesses"] += await self.written(context, [*outsiders, *witnesses])
        await self.hops(4)
        if self.damage is not None:
            await self.hold(context, ())
            await self.damage.prove(context)  # waits until the server has read its data
            await self._repair(context)

    async def _restart(self, context: FaultContext, rng: Random, node: str) -> None:
        if self.how == "witness-flip" and await self._may_damage(context, node):
            await self._flip_until_accepted(context, node)
        elif self.how == "witness-power" or rng.random() < 0.6:
            await self.kill(context, node, power=self.how == "witness-power")
            await self.start(context, (node,))

    async def _flip_until_accepted(self, context: FaultContext, node: str) -> None:
        """Tries one place after the other, because only damage that is accepted can do harm."""
        self.killed[node] = None
        self.starting.add(node)
        self.damage = DamageFault(who="one", order=(node,), how="flip", asks_voters=False)
        await self.damage.begin(context)
        self.counts["kills"] += 1
        for _ in range(FLIPS - 1):
            await self.started(context)
            if context.is_late() or await state_of(context, node) != "gone":
                return
            self.starting.add(node)
            await self.damage.move(context, node)

    async def _may_damage(self, context: FaultContext, node: str) -> bool:
        is_free = await state_of(context, node) == "running" and node not in context.held(DOWN)
        return is_free and leaves_majority(context, damaged=(node,), removed=self.non_voters)

    async def _repair(self, context: FaultContext) -> None:
        if self.damage is not None:
            await self.damage.end(context)
            self.damage = None

    async def end(self, context: FaultContext) -> Proof:
        """Also repairs the data of a witness that has refused it."""
        try:
            await self.stop_rounds(context)
            await self._repair(context)
        finally:
            ended = await super().end(context)
        return ended
