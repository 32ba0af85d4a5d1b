"""A leader is deposed, and leads again at once.

Its process has then kept whatever it forgot to reset, its log may be shorter than in its first
term, and messages of that term may still be on their way.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from random import Random

from harness.core.protocols import (
    FaultContext,
    HasCompaction,
    HasTransfer,
    NodeStatus,
    Variant,
)
from harness.nemesis.faults import let_go, until
from harness.nemesis.network.shapes import across, around, between
from harness.nemesis.rounds.base import (
    Late,
    Steering,
    SteeringFault,
    compact,
    logs_of,
    successor,
    transfer,
)
from harness.nemesis.rounds.pace import (
    ELECTION_S,
    ask_s,
    patience_s,
)
from harness.nemesis.selectors import DOWN, PAUSED, majority

POLL_S = 0.005
TRANSFER_S = 0.3
"""How long a round waits before it asks for the transfer again."""
CATCH_UP_S = 0.1
RETRY_S = 0.03
"""A client repeats a request within this time after a change of the leader."""
KEEP_S = 1.5
"""For how long messages of one round are delivered again in the next round.

Systems remember requests only for a limited time, so they cannot recognise much older copies.
"""


class ReElectionFault(SteeringFault):
    """Cuts off a leader with many calls under way, and gives it the lead again.

    A round has these steps:

    1. Only a minority, the *near* followers, still hears the leader. Clients make many calls, so
       the logs of these nodes get a tail that cannot be committed.
    2. The *far* followers elect a leader. In some rounds, it writes and compacts its log.
    3. The old leader and a bare majority are connected. The new leader overwrites the tail, and
       hands the leadership back.
    4. Clients make many calls at the old leader. In some rounds, it is alone by then.
    """

    what = "leaders are cut off with many calls under way, and lead again"
    goal = "returns"
    achieved = "leaders that returned: {returns}, after a successor with a shorter log: {shorter}"
    keeps_messages = knows_logs = False

    def __post_init__(self) -> None:
        super().__post_init__()
        self.earlier: tuple[float, list[Late]] = (0.0, [])
        """When the last round ended, and the messages that it held in its second election."""

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        old, loop = leader.node, asyncio.get_running_loop()
        followers, quorum = self.followers(rng, old), majority(len(self.order))
        spare = len(followers) - quorum
        reach = rng.choice((spare, spare, rng.randint(0, spare)))
        near, far = followers[:reach], followers[reach:]
        compacts = rng.random() < 0.3
        if self.keeps_messages and rng.random() < 0.2:
            new = await self._depose_asleep(context, rng, leader, near, far)
        else:
            await self._cut_off(context, rng, old, near, far)
            # The tail has to be longer than what the next leader writes before it compacts.
            context.burst(old, 12 * compacts)
            new = await self.elected(context, leader)
        if new is None or new.node not in far:
            return
        if compacts and isinstance(context.target, HasCompaction):
            context.burst(new.node, rng.randint(6, 20))
            await self.served(context, new.node, rng.uniform(6, 9))
            await compact(context, new.node)
        twist = rng.choice(("", "", "restart", "retries", "retries")) if self.keeps_messages else ""
        if twist == "restart":  # Its counters begin again, below those in its late messages.
            await self.restart_now(context, old)
        elif twist == "retries":  # Clients repeat their requests, and send the next ones.
            await asyncio.sleep(RETRY_S)
            await self.hops(12)
        late = self.take(context, self.held)
        late = late if self.keeps_messages else []
        votes = self.earlier[1] if loop.time() < self.earlier[0] + KEEP_S else []
        voters = [new.node, *(it for it in far if it != new.node)][: quorum - 1]
        if not await self._hand_back(context, rng, new, old, voters, votes):
            return
        await self.hops(rng.choice((0, 1, 3, 5)))
        if self.keeps_messages:
            votes = self.take(context, between(followers, (old,)))
            self.earlier = loop.time(), votes
        if rng.random() < 0.5 and not twist:
            # On real nodes, the answers that were held all along are the late ones.
            await self.hold(context, between((old,), followers) | between(voters, (old,)))
        elif self.keeps_messages:
            await self.hold(context, across(near, far))
        context.burst(old, rng.randint(2, 10))
        await self.hops(rng.uniform(0.2, 1.5))
        self.counts["late"] += sum(deliver() for deliver in late)
        await self.hops(rng.uniform(3, 8))
        if (
            twist == "restart"
            and (again := await context.leading(ask_s(context)))
            and again.node == old
        ):
            await self._depose_asleep(context, rng, again, near, far)

    def outcome(self) -> str:
        return (
            super().outcome()
            if self.knows_logs
            else f"leaders that returned: {self.counts['returns']}"
        )

    async def _cut_off(
        self, context: FaultContext, rng: Random, old: str, near: Sequence[str], far: Sequence[str]
    ) -> None:
        answers = between(self.order, (old,)) if self.keeps_messages else frozenset()
        if answers:
            await self.hold(context, answers)
            context.burst(old, rng.randint(1, 6))
            # These clients send further requests before the copy of their first one arrives.
            context.burst(far[0], rng.randint(0, 4), 3)
            await self.hops(rng.uniform(1, 3))
        minority = (old, *near)
        await self.hold(context, answers | between(minority, far) | between(far, near))
        context.burst(old, rng.randint(6, 24))
        context.burst(far[-1], rng.randint(0, 4))
        await self.hops(4)
        await self.hold(context, answers | across(minority, far))

    async def _depose_asleep(
        self,
        context: FaultContext,
        rng: Random,
        leader: NodeStatus,
        near: Sequence[str],
        far: Sequence[str],
    ) -> NodeStatus | None:
        """Pauses the leader until its successor has served clients. Returns the successor.

        The old leader then finds calls waiting, and has no reason to doubt that it leads.
        """
        old, processes = leader.node, context.cluster.processes
        if old in context.held(PAUSED) | context.held(DOWN):
            return None
        context.take(PAUSED, (old,))
        try:
            await processes.pause(old)
            await self.hold(context, around(old, self.order) | across(near, far))
            if new := await self.elected(context, leader):
                context.burst(new.node, rng.randint(4, 12))
                await self.served(context, new.node, 6)
                context.burst(old, rng.randint(4, 12))
                await self.hops(1)
        finally:
            await let_go(context, PAUSED, processes.resume, old)
        await self.hops(2)
        return new

    async def _is_shorter(self, context: FaultContext, node: str, than: str) -> bool:
        logs = await logs_of(context)
        self.knows_logs |= bool(logs)
        return node in logs and than in logs and logs[node].last_index < logs[than].last_index

    async def _hand_back(
        self,
        context: FaultContext,
        rng: Random,
        new: NodeStatus,
        old: str,
        voters: Sequence[str],
        votes: Sequence[Late],
    ) -> bool:
        """Lets ``voters`` elect the old leader. Returns whether it leads again.

        ``votes`` are messages from its last election, which arrive again during this one.
        """
        target, loop = context.target, asyncio.get_running_loop()
        others = [node for node in self.order if node != old and node not in voters]
        apart = between(others, (old,)) | (self.held - around(old, self.order))
        if rng.random() < 0.5:
            apart |= between((old,), others)

        async def ask() -> float:
            """Asks for the transfer. Returns when to ask again."""
            await transfer(context, old, TRANSFER_S)
            return loop.time() + TRANSFER_S

        # The transfer comes first, because it keeps the new leader's log short.
        again = await ask()
        shorter = await self._is_shorter(context, new.node, old)
        await self.hold(context, apart)
        limit_s = 2 * TRANSFER_S
        if not isinstance(target, HasTransfer):
            await asyncio.sleep(CATCH_UP_S)
            # Now the old leader is the most likely one to reach a majority.
            star = around(old, self.order) - around(new.node, self.order)
            await self.hold(context, self.links - star)
            limit_s = ELECTION_S

        async def elected() -> NodeStatus | None:
            nonlocal again
            again = again if loop.time() < again else await ask()
            for deliver in votes:
                deliver()
            return await successor(context, new)

        leader = await until(elected, patience_s(context, limit_s), POLL_S)
        if leader is None or leader.node != old:
            return False
        self.counts.update(returns=1, shorter=shorter)
        return True


class StaleMessagesFault(ReElectionFault):
    """Like :class:`ReElectionFault`, but the messages of the first term arrive in the second.

    In some rounds, the leader is also paused until it is deposed. In others, it restarts before it
    leads again, and is then deposed a second time.

    On real nodes, a link cannot deliver new packets before old ones. So only the packets of the
    followers that the old leader does not need for its election arrive late.
    """

    what = "messages from and to deposed leaders wait until they lead again"
    achieved_late = "; messages that arrived after the return: {late}"
    keeps_messages = True


class ReElection(Steering):
    """Re-elects a leader that has lost uncommitted writes."""

    name = "re-election"
    letter = "A"
    injection = ReElectionFault
    variants: Mapping[str, Variant] = {
        "leader": Variant("a leader loses the tail of its log, and leads again at once")
    }


class StaleMessages(Steering):
    """Holds a deposed leader's messages until it leads again."""

    name = "stale-messages"
    letter = "H"
    injection = StaleMessagesFault
    variants: Mapping[str, Variant] = {
        "leader": Variant("messages from and to a deposed leader arrive when it leads again")
    }
