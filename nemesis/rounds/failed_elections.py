"""Several elections fail, and then a bare majority has to elect a leader.

With pre-votes, an election that begins nearly always succeeds. So terms rarely differ by more than
one, and the node with the newest log rarely has the lowest term.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from random import Random

from harness.core.protocols import FaultContext, NodeStatus, Variant
from harness.nemesis.rounds.base import (
    Steering,
    SteeringFault,
    await_system,
    statuses_of,
)
from harness.nemesis.rounds.pace import (
    ELECTION_S,
    is_paced,
    patience_s,
    writes_again,
)
from harness.nemesis.selectors import majority


class FailedElectionsFault(SteeringFault):
    """Cuts off a leader with a tail, and loses the votes of the next elections."""

    what = "elections fail, and then a bare majority with different terms has to elect a leader"
    achieved = "interrupted elections: {spoiled}, leaders: {elections}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        quorum, others = majority(len(self.order)), self.followers(rng, leader.node)
        await self.separate(context, [leader.node, *others[quorum:]])
        context.burst(leader.node, rng.choice((0, 4, 8)))
        await self.hops(2)
        for _ in range(rng.randint(1, 3)):
            await self._spoil_election(context, rng, others[:quorum])
            if rng.random() < 0.3:
                await self.restart_now(context, rng.choice(self.order))
        rng.shuffle(others)
        nodes = [leader.node, *others] if rng.random() < 0.7 else [*others, leader.node]
        await self.separate(context, nodes[:quorum])

        async def has_leader() -> bool:
            statuses = await _statuses(context, nodes[:quorum])
            return any(it.role == "leader" and it.term > leader.term for it in statuses)

        done = writes_again(context, nodes[:quorum]) if is_paced(context) else has_leader
        self.counts["elections"] += await self.require(context, nodes[quorum:], done)
        await self.hops(rng.uniform(0, 6))

    async def _spoil_election(
        self, context: FaultContext, rng: Random, group: Sequence[str]
    ) -> None:
        """Connects a group until one of its nodes begins a new term.

        Without terms, an election shows only when it is won. Then the winner's first messages wait.
        """
        term = max((it.term for it in await _statuses(context, group)), default=0)

        async def has_begun() -> bool:
            now = await _statuses(context, group)
            return any(it.term > term or (not it.term and it.role == "leader") for it in now)

        await self.separate(context, group)
        limit_s = patience_s(context, ELECTION_S / 2)
        self.counts["spoiled"] += await await_system(
            context, has_begun, limit_s, self.latency_ms / 2000
        )
        await self.separate(context)
        await self.hops(rng.uniform(1, 3))


async def _statuses(context: FaultContext, nodes: Sequence[str]) -> list[NodeStatus]:
    statuses = await statuses_of(context)
    return [statuses[it] for it in nodes if it in statuses]


class FailedElections(Steering):
    """Lets elections fail, and then leaves only a bare majority with different terms."""

    name = "failed-elections"
    letter = "ST"
    injection = FailedElectionsFault
    latency_ms = (12, 16)
    variants: Mapping[str, Variant] = {
        "votes": Variant("the votes of one to three elections in a row are lost")
    }
