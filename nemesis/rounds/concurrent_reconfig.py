"""Two leaders in a row each begin other changes of the members.

A change is usually committed within milliseconds, so faults at random times rarely meet one that
is open. The rules for changes matter only while the nodes disagree about the members.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from random import Random

from harness.core import operators
from harness.core.faults import Proof
from harness.core.protocols import (
    FaultContext,
    HasCompaction,
    HasMembership,
    NodeStatus,
    Target,
    Variant,
)
from harness.nemesis.admin.membership import (
    CHANGING,
    all_vote,
    announce_change,
    membership_of,
    try_all_vote,
    why_unfit,
)
from harness.nemesis.admin.rejoin import member_operator
from harness.nemesis.faults import REFUSED, until
from harness.nemesis.intact import MEMBERS, NO_VOTE, catch_up, leaves_majority
from harness.nemesis.rounds.base import (
    POLL_S,
    STEERING,
    Steering,
    SteeringFault,
    compact,
    successor,
)
from harness.nemesis.rounds.pace import (
    ask_s,
    is_paced,
    patience_s,
)
from harness.nemesis.selectors import majority

COMMIT_S = 0.2
"""How long a round waits for a change that has a majority."""
SETTLE_S = 0.08
RIVAL_S = 0.5
"""How long a round waits for a leader on the old leader's side. There may never be one."""


def _commit_s(context: FaultContext) -> float:
    return patience_s(context) if is_paced(context) else COMMIT_S


class ConcurrentReconfigFault(SteeringFault):
    """Asks a leader without a majority for changes, and its successor for other ones.

    A round has these steps:

    1. In some rounds, a node is removed or loses its vote, so that the number of voters varies.
    2. The leader reaches only some of the voters. It is asked to remove others, or itself. Its side
       may compact its logs and restart.
    3. A majority without the old leader elects a successor.
    4. The voters are split in two halves. The successor is asked to remove nodes of the other half.
       Clients call both halves.
    5. All nodes become voters again.

    In other rounds, a voter misses a promotion, and then the leader is cut off.
    """

    what = "leaders without a majority, and their successors, are asked to change the members"
    goal = "elections"
    achieved = "requests for changes: {requests}, successors: {elections}"

    def __post_init__(self) -> None:
        super().__post_init__()
        self.changed = False
        """Whether some nodes may be without a vote because of this fault."""

    async def turn(self, context: FaultContext) -> NodeStatus | None:
        """Also undoes the last round's changes, and waits for other changes and damaged disks."""
        if self.changed:
            _, done = await try_all_vote(context)
            if not done:
                return None
            self.changed = False
            context.release(CHANGING)
        if not leaves_majority(context, removed=self.order):
            for queue in (CHANGING, STEERING):
                context.release(queue)
            await catch_up(context)
            return None
        leader = await super().turn(context) if context.is_first(CHANGING) else None
        if leader is None or not leaves_majority(context, removed=self.order):
            return None
        self.changed = True
        context.claims.of(NO_VOTE).take(MEMBERS, self.order)
        announce_change(context, self.order)
        return leader

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        if rng.random() < 0.15:
            await self._miss_promotion(context, rng, leader)
            return
        membership, old = membership_of(context), leader.node
        others, spare = self.followers(rng, old), []
        if rng.random() < (0.4, 0.3, 0.7)[min(2, len(others) - 2)]:
            spare = [others.pop()]
            for change in (membership.remove_member, membership.add_learner)[: rng.randint(1, 2)]:
                with suppress(*REFUSED):
                    await change(context.cluster, spare[0], _commit_s(context))
        # A successor refuses changes unless it knows that the last one is committed.
        await asyncio.sleep(SETTLE_S)
        half = (len(others) + 1) // 2
        far, near = others[: len(others) + 1 - half], others[len(others) + 1 - half :]

        # A leader that leaves reaches one node less than a majority of the others.
        leaves = rng.random() < 0.25
        reach = majority(len(others)) - 1 if leaves else rng.choice((0, 0, len(near)))
        side = [old, *others[::-1][:reach], *spare]
        await self.separate(context, side, [it for it in self.order if it not in side])
        await self._change(context, rng, old, [old] if leaves else far)
        await self._compact_and_restart(context, rng, side)
        if len(others) < majority(len(others) + 1):
            await asyncio.sleep(rng.choice((0, RIVAL_S)))  # long enough for it to step down
            return

        group = [*far, *near[::-1]][: majority(len(others) + 1)]
        await self.separate(context, group)
        new = await self.elected(context, leader, self.latency_ms / 1000)
        if new is None:
            return
        self.counts["elections"] += 1
        friends = [it for it in others if it != new.node][: len(far) - 1]
        rivals = [it for it in (old, *others) if it != new.node and it not in friends]
        await self.separate(context, [new.node, *friends])
        await self._change(context, rng, new.node, rivals)
        await self.separate(context, [new.node, *friends], [*rivals, *spare])

        async def rival() -> bool:
            found = await context.leading(ask_s(context))
            return found is not None and found.node in rivals

        await until(rival, min(rng.choice((0, RIVAL_S, RIVAL_S)), context.left_s()), POLL_S)
        for node in (new.node, old):
            context.burst(node, rng.randint(2, 6))
        await self.hops(4)
        context.seen.read_back(self.order, 2)

    async def _miss_promotion(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        """Promotes a node while a voter is cut off. Then a bare majority with both has to elect."""
        membership, (new, outdated, *others) = (
            membership_of(context),
            self.followers(rng, leader.node),
        )
        try:
            await membership.remove_member(context.cluster, new, _commit_s(context))
            await membership.add_learner(context.cluster, new, _commit_s(context))
            await asyncio.sleep(SETTLE_S)
            await self.separate(context, [leader.node, new, *others])
            await membership.promote(context.cluster, new, _commit_s(context))
        except REFUSED:
            return
        if not (await try_all_vote(context))[1]:
            return
        group = [new, outdated, *others][: majority(len(self.order))]
        await self.separate(context, group)
        away = [it for it in self.order if it not in group]
        self.counts["elections"] += await self.require(
            context, away, partial(successor, context, leader)
        )

    async def _change(
        self, context: FaultContext, rng: Random, leader: str, away: Sequence[str]
    ) -> None:
        """Asks the leader for one or two changes, without waiting for their commit."""
        remove, round_trip_s = membership_of(context).remove_member, self.latency_ms / 400
        for node in away[: 2 if is_paced(context) else rng.randint(1, 2)]:
            with suppress(*REFUSED):
                await remove(context.cluster, node, round_trip_s)
            self.counts["requests"] += 1
            context.burst(leader, rng.randint(0, 4))
        await self.hops(rng.uniform(1, 4))

    async def _compact_and_restart(
        self, context: FaultContext, rng: Random, nodes: Sequence[str]
    ) -> None:
        """Lets nodes take snapshots and restart while their change is still open."""
        for node in nodes:
            if isinstance(context.target, HasCompaction) and rng.random() < 0.5:
                await compact(context, node)
                await self.hops(0.5)
            if rng.random() < 0.3 and await self.kill(context, node):
                await asyncio.sleep(rng.uniform(0, 0.03))
                await self.start(context, (node,))

    async def end(self, context: FaultContext) -> Proof:
        """Releases all links, restarts killed servers, and makes all nodes voters again."""
        try:
            if self.changed and is_paced(context):
                # A restarted server that is no member knows no leader, and so seems not to serve.
                await self.stop_rounds(context)
                await self.start(context, self.order)
                voting = await all_vote(context)
                released = await super().end(context)
                return released if voting.holds and not released.holds else voting
            released = await super().end(context)
            if not self.changed:
                return released
            voting = await all_vote(context)
            return voting if released.holds else released
        finally:
            context.release(CHANGING)


class ConcurrentReconfig(Steering):
    """Lets two leaders begin different membership changes."""

    name = "concurrent-reconfig"
    letter = "RI"
    colour = "membership"
    injection = ConcurrentReconfigFault
    requires = HasMembership, "its members cannot be changed"
    latency_ms = (5, 9)
    variants: Mapping[str, Variant] = {
        "halves": Variant("each half of the voters is asked to remove nodes of the other half")
    }

    def unfit(self, target: Target, *, simulated: bool) -> str | None:
        # Most changes of a round have an unknown outcome, so only the system knows its members.
        operator = member_operator(target)
        unknown = operator.lacks(operators.MEMBERS) if operator else None
        return super().unfit(target, simulated=simulated) or why_unfit(target, "race") or unknown
