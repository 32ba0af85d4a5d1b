"""The harness decides for each message when it arrives, and how often.

The other faults in rounds each follow one story. This one has none, so it can also produce
interleavings that are not known yet.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from random import Random

from harness.core.cluster import Link, TakesHeldMessages
from harness.core.protocols import (
    FaultContext,
    HasCompaction,
    HasTransfer,
    NodeStatus,
    Resolved,
    Variant,
)
from harness.nemesis.faults import REFUSED
from harness.nemesis.network.shapes import around, between
from harness.nemesis.rounds.base import Late, Steering, SteeringFault
from harness.nemesis.rounds.pace import (
    ask_s,
    is_paced,
)

SPEEDS = (0.0, 0.0, 0.1, 0.3)
"""The probabilities that a slow link delivers a waiting message in one step."""
COPY_SPEED = 0.15
"""The probability that a waiting copy arrives in one step."""
OLDEST_COPY_S = 1.0
"""Systems remember requests only for a limited time, so they cannot recognise much older copies."""
LONG_STEP_MS = 25
"""The length of a step in the phases that last long enough for elections."""


@dataclass(frozen=True, slots=True)
class _Rates:
    """The probabilities of a round: for each message, for each phase (``replays``) or step."""

    lost: float
    copied: float
    replays: float
    transfers: float
    compactions: float
    kills: float


class ShuffleFault(SteeringFault):
    """Takes all messages from the links, and delivers them step by step in a random order.

    A round has several phases, each with other slow links. Between the steps, clients make calls,
    the leadership is transferred, logs are compacted and servers restart. Each round chooses how
    often these things happen, because one of them can hide the effect of another.

    On real nodes, TCP keeps the order on each link. So only different links overtake each other.
    """

    what = "messages arrive in a random order, twice or never, during transfers and restarts"
    achieved = (
        "messages delivered: {delivered}, copies: {copies}, "
        "transfers: {transfers}, restarts: {kills}"
    )

    def __post_init__(self) -> None:
        super().__post_init__()
        self.waiting: list[tuple[Link, Late]] = []
        self.copies: list[Late] = []
        """Copies that arrive within the next steps."""
        self.past: list[tuple[float, Link, Late]] = []
        """The messages that have left their links, each with the time of that."""

    async def begin(self, context: FaultContext) -> Resolved:
        if not isinstance(context.cluster.network, TakesHeldMessages):
            self.what = "links stall at random, during transfers and restarts"
            self.achieved = "transfers: {transfers}, restarts: {kills}"
        return await super().begin(context)

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        lost, copied = rng.choice((0, 0, 0.05, 0.2)), rng.choice((0, 0.2, 0.6))
        rates = _Rates(lost, copied, *(rng.choice((0, it)) for it in (0.6, 0.15, 0.15, 0.04)))
        victim, self.copies = rng.choice(self.order), []
        await self.hold(context, self.links)
        for _ in range(rng.randint(3, 6)):
            leader = await context.leading(ask_s(context)) or leader
            focus = rng.choice((leader.node, *self.followers(rng, leader.node)[:2]))
            speeds = self._slow_links(rng, focus)
            if rng.random() < rates.replays:
                self._replay(rng, rng.choice((leader.node, focus)))
            step_ms = LONG_STEP_MS if rng.random() < 0.15 else self.latency_ms + 1
            for _ in range(rng.randint(5, 25)):
                await asyncio.sleep(step_ms / 1000)
                self._deliver(context, rng, speeds, rates)
                if not isinstance(context.cluster.network, TakesHeldMessages):
                    await self.hold(
                        context, [it for it in sorted(speeds) if rng.random() >= speeds[it]]
                    )
                if is_paced(context) and self.over:
                    break
                heir = rng.choice((focus, rng.choice(self.order)))
                await self._act(context, rng, rates, heir, victim)
            if self.over:
                break
        self._deliver(context, rng, dict.fromkeys(self.links, 1), rates)

    def _deliver(
        self, context: FaultContext, rng: Random, speeds: Mapping[Link, float], rates: _Rates
    ) -> None:
        """Delivers the messages of one step."""
        now = asyncio.get_running_loop().time()
        new = [(link, it) for link in sorted(self.links) for it in self.take(context, (link,))]
        waiting, self.waiting = self.waiting + new, []
        for link, deliver in waiting:
            if rng.random() >= speeds[link]:
                self.waiting.append((link, deliver))
                continue
            if rng.random() >= rates.lost:
                self.counts["delivered"] += deliver()
            if rng.random() < rates.copied:
                self.copies.append(deliver)
            self.past.append((now, link, deliver))
        copies, self.copies = self.copies, []
        for deliver in copies:
            if rng.random() < COPY_SPEED:
                self.counts["copies"] += deliver()
            else:
                self.copies.append(deliver)

    def _replay(self, rng: Random, node: str) -> None:
        """Lets earlier messages to a node arrive again. Lost ones arrive for the first time."""
        since = asyncio.get_running_loop().time() - OLDEST_COPY_S
        self.past = [it for it in self.past if it[0] >= since]
        share = rng.choice((0.2, 1))
        self.copies += [it for _, link, it in self.past if link[1] == node and rng.random() < share]

    def _slow_links(self, rng: Random, node: str) -> dict[Link, float]:
        """For each link, the probability that it delivers a waiting message in one step."""
        some = [it for it in sorted(self.links) if rng.random() < 0.4]
        to, away = between(self.order, (node,)), between((node,), self.order)
        slow = rng.choice((to, away, around(node, self.order), some))
        usual, speed = rng.choice((1, 1, 0.6)), rng.choice(SPEEDS)
        return {link: speed if link in slow else usual for link in self.links}

    async def _act(
        self, context: FaultContext, rng: Random, rates: _Rates, heir: str, victim: str
    ) -> None:
        """Does what clients, operators and crashes do between two steps."""
        target = context.target
        if rng.random() < 0.2:
            context.burst(rng.choice(self.order), rng.randint(1, 5))
        kills = rates.kills
        with suppress(*REFUSED):
            if isinstance(target, HasTransfer) and rng.random() < rates.transfers:
                await target.transfer(context.cluster, heir, ask_s(context))
                self.counts["transfers"] += 1
            if isinstance(target, HasCompaction) and rng.random() < rates.compactions:
                await target.compact(context.cluster, victim, ask_s(context))
                # If the snapshot has removed too much, only a restart before the next one shows it.
                kills = 0.7 * bool(kills)
        if self.down and rng.random() < 0.3:
            await self.start(context, self.order)
        elif not self.down and rng.random() < kills:
            await self.kill(context, victim)


class Shuffle(Steering):
    """Delivers messages in a random order, while leaders change and servers restart."""

    name = "shuffle"
    letter = "SH"
    colour = "packet"
    injection = ShuffleFault
    latency_ms = (1, 3)
    variants: Mapping[str, Variant] = {
        "all": Variant("each message can be delayed, overtaken, repeated or lost")
    }
