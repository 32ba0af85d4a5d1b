"""Messages to and from the leader that arrive seconds late, but complete and in order.

TCP allows such delays, and a stalled switch or a paused proxy can cause them. An old leader can
then mistake the answer to an earlier request for the answer to a later one. This made etcd confirm
linearizable reads that it should refuse (https://github.com/etcd-io/etcd/issues/20418).
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Mapping
from dataclasses import dataclass, replace

from harness.core.cluster import HoldsPackets, Link
from harness.core.errors import EnvironmentFailure
from harness.core.faults import Proof
from harness.core.nemeses.values import FaultValue
from harness.core.protocols import FaultContext, Resolved, Variant
from harness.core.units import MILLISECOND
from harness.core.util.reference_counts import NO_NEW_CALLS
from harness.core.values import Value
from harness.nemesis.faults import ASK_S, Times, stop
from harness.nemesis.network.links import LinkFault, Links, grown
from harness.nemesis.network.shapes import across, between
from harness.nemesis.planner import Draft
from harness.nemesis.selectors import find_leader, leader_first

BASE_MS = 60
"""The latency of all links during the whole fault, in milliseconds.

Because of this latency, many packets are on their way when the fault begins to hold packets. Later
there are few new ones, because TCP soon stops sending if it gets no acknowledgements.
"""
DRAIN_S = 0.3
"""How long clients have to finish the calls that they have already sent to the leader."""
TRICKLE = 2
"""How many held packets of a follower the fault lets through at a time.

They are enough for the leader to know that the follower is alive.
"""
ELECTION_S = 4.0
"""How long the other nodes have to elect a leader."""
SETTLE_S = 0.2
"""The time between the release of the last packets and the end of a round."""
ROUNDS = 8
"""The number of rounds for which a fault has planned durations.

Later rounds use the same durations again, in the same order.
"""


@dataclass(kw_only=True)
class DelayedPacketsFault(LinkFault):
    """Holds the packets from and to the leader until another node leads, then releases them.

    The fault repeats these steps with the current leader:

    1. Wait for ``pause_ms``. Then clients stop calling the leader and half of the followers, and
       packets from the followers to the leader are held.
    2. Wait for ``ahead_ms``. Then packets from the leader to the followers are held as well. Every
       ``trickle_ms``, a few packets still reach the leader, from just enough followers for a
       majority. So the old leader believes that it still leads, while the others elect a new one.
    3. After the election, clients call all followers again. Wait for ``after_ms``. Then they
       also call the old leader again.
    4. Wait for ``fresh_ms``. Then the old leader receives the held packets of one follower after
       the other, with ``apart_ms`` in between. In the end, all links are released.

    Clients do not call the old leader before the end of step 3, because a read of old data is a
    violation only if it began after the new leader had acknowledged a write.

    Clients avoid half of the followers during the election, so that some clients are free to write
    as soon as there is a new leader. The other clients may be blocked, because their followers
    forward writes to the old leader, which cannot commit them.
    """

    pause_ms: Times
    ahead_ms: Times
    trickle_ms: Times
    after_ms: Times
    fresh_ms: Times
    apart_ms: Times

    def __post_init__(self) -> None:
        super().__post_init__()
        self.tasks: list[asyncio.Task[None]] = []
        self.over = False
        self.leaders: list[tuple[str, str | None]] = []
        """For each round the old leader, and the leader in the highest term at the end of the
        election."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Sets the latency of all links. A background task repeats the rounds."""
        resolved = await super().begin(context)
        self.tasks.append(asyncio.create_task(self._rounds(context)))
        words = "packets from and to the leader wait until there is a new leader"
        return Resolved(words, resolved.data)

    async def _rounds(self, context: FaultContext) -> None:
        drawn = (self.pause_ms, self.ahead_ms, self.after_ms, self.fresh_ms, self.apart_ms)
        for number, times in enumerate(itertools.cycle(zip(*drawn, strict=True))):
            await self._round(context, number, *(time_ms / 1000 for time_ms in times))
            if self.over:
                return

    async def _round(self, context: FaultContext, number: int, *times_s: float) -> None:
        pause_s, ahead_s, after_s, fresh_s, apart_s = times_s
        await asyncio.sleep(pause_s)
        network, loop = context.cluster.network, asyncio.get_running_loop()
        leader = await find_leader(context)
        if leader is None or not isinstance(network, HoldsPackets):
            raise EnvironmentFailure("there is no leader whose packets could be held")
        # Each round begins with another node.
        turn = number % len(self.order)
        order = leader_first((*self.order[turn:], *self.order[:turn]), leader)
        followers = order[1:]
        few, rest = followers[: len(order) // 2], followers[len(order) // 2 :]
        trickle_s = itertools.cycle(time_ms / 1000 for time_ms in self.trickle_ms)

        async def trickle() -> None:
            await asyncio.sleep(next(trickle_s))
            for follower in few:
                await network.let_go((follower, leader), TRICKLE)

        context.take(NO_NEW_CALLS, (leader, *rest))
        await asyncio.sleep(DRAIN_S)
        context.seen.read_back(followers, 1)  # Their own clients may all wait for writes.
        await self._hold(context, between(followers, (leader,)))
        await asyncio.sleep(ahead_s)
        await self._hold(context, across(followers, (leader,)))
        until = loop.time() + ELECTION_S
        now: str | None = leader
        while now in (leader, None) and loop.time() < until:
            await trickle()
            now = await context.leader(ASK_S)
        self.leaders.append((leader, now))
        context.release(NO_NEW_CALLS, rest)
        if now in followers:
            context.seen.write(now)
        until = loop.time() + after_s
        while loop.time() < until:
            await trickle()
        if context.seen.sets_pace:
            # The packets of the new leader end the old leadership, so they come last.
            followers = tuple(sorted(followers, key=lambda it: it == now))
        context.seen.read_back((leader,), 1)
        context.release(NO_NEW_CALLS)
        await asyncio.sleep(fresh_s)
        for follower in followers:
            await network.let_go((follower, leader))
            await asyncio.sleep(apart_s)
        await asyncio.sleep(SETTLE_S)
        await self._hold(context, frozenset())

    async def _hold(self, context: FaultContext, links: frozenset[Link]) -> None:
        """Holds the packets on these links, and releases those on all other links.

        Other faults treat a link as cut while its packets are held.
        """
        context.take("cut", links)
        wanted = {link: replace(self.behaviour, holds=link in links) for link in sorted(self.links)}
        await context.cluster.network.shape(context.id, wanted)
        context.release("cut", self.links - links)

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for the last round. Checks that packets were held, and that all of them arrived."""
        self.over = True
        await asyncio.gather(*self.tasks)
        after = await context.cluster.network.shaped()
        held, released, waited_ns = (
            {link: grown(self.before, after, link, name) for link in sorted(self.links)}
            for name in ("held", "released", "waited_ns")
        )
        links = tuple(
            (*link, count, round(waited_ns[link] / MILLISECOND / max(1, released[link])))
            for link, count in held.items()
        )
        figures: dict[str, Value] = {"links": links, "leaders": tuple(self.leaders)}
        count, missing = sum(held.values()), sum(held.values()) - sum(released.values())
        if missing or not count:
            words = f"{missing} held packets did not arrive" if missing else "no packet was held"
            return Proof(False, words, figures)
        mean_s = sum(waited_ns.values()) / 1e9 / count
        words = f"{count} packets held for {mean_s:.1f} s on average, and all arrived"
        if context.led:
            pairs = (f"{old} → {new or 'none'}" for old, new in self.leaders)
            words += f"; old and new leaders: {', '.join(pairs)}"
        return Proof(True, words, figures)

    async def end(self, context: FaultContext) -> Proof:
        """Releases all held packets. Checks that no more packets are delayed."""
        await stop(self.tasks)
        context.release(NO_NEW_CALLS)
        healed = await super().end(context)
        context.release("cut")
        return healed


class DelayedPackets(Links):
    """Holds the packets from and to the leader, and releases them when there is a new leader."""

    name = "delayed-packets"
    capability = "late"
    letter = "late"  # The digests of runs include the ids of their faults.
    least_nodes = 3
    link_variants = ()
    takes: Mapping[str, FaultValue] = {}
    variants: Mapping[str, Variant] = {
        "leader": Variant("the links between the leader and the others", by_name=True)
    }
    injection = DelayedPacketsFault

    def possible(self, nodes: int) -> list[str]:  # noqa: ARG002
        """Returns the only variant, ``leader``.

        Variants with ``by_name`` are normally used only if the user names them. This one is always
        used, because there is no other.
        """
        return list(self.variants)

    def draw(self, draft: Draft) -> dict[str, Value]:
        def times(least: int, most: int) -> tuple[int, ...]:
            return tuple(draft.rng.randint(least, most) for _ in range(ROUNDS))

        return {
            "where": "all",
            "order": draft.order(),
            "delay_ms": BASE_MS,
            "pause_ms": times(500, 1500),
            "ahead_ms": times(200, 600),
            "trickle_ms": times(300, 700),
            "after_ms": times(500, 1200),
            "fresh_ms": times(30, 150),
            "apart_ms": times(10, 100),
        }
