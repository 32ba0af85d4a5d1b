"""Elections in a network with constant latency.

Jitter usually decides which of two equal time-outs ends first, and which of two requests for a vote
arrives first. So it hides that a system cannot break a tie itself.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, replace
from random import Random

from harness.core.cluster import RemovesJitter
from harness.core.faults import Proof
from harness.core.protocols import FaultContext, NodeStatus, Resolved, Variant
from harness.core.units import MILLISECOND
from harness.nemesis.faults import Ms, required
from harness.nemesis.kill import KillFault
from harness.nemesis.network.links import COUNTERS
from harness.nemesis.network.shapes import around, between
from harness.nemesis.rounds.base import (
    Steering,
    SteeringFault,
    await_system,
)
from harness.nemesis.rounds.pace import (
    ASK_S,
)
from harness.nemesis.selectors import Who

SETTLE_S = 0.1
"""How long the leader has to reach all followers at the same moment, before it is killed."""
FAILOVER_S = 7.0
"""How long a fault waits for the next leader. The availability check allows less time."""


def _set_latency(context: FaultContext, latency_ms: int | None) -> None:
    cluster = required(context.cluster, RemovesJitter, "only a simulated network has no jitter")
    cluster.set_latency(None if latency_ms is None else latency_ms * MILLISECOND)


async def _is_steady(context: FaultContext, latency_ms: int) -> bool:
    """Whether a round trip over a link takes exactly twice the latency.

    Other faults may cut or delay the other links.
    """
    links = sorted(between(context.cluster.nodes, context.cluster.nodes))
    trips = await asyncio.gather(*(context.cluster.network.round_trip(it, ASK_S) for it in links))
    return 2 * latency_ms * MILLISECOND in trips


@dataclass(kw_only=True)
class FailoverFault(KillFault):
    """Removes all jitter and kills the leader, so that the followers' time-outs begin together."""

    latency_ms: Ms
    who: Who = "leader"

    steady = False

    async def begin(self, context: FaultContext) -> Resolved:
        context.take(COUNTERS["slow"], between(self.order, self.order))
        _set_latency(context, self.latency_ms)
        self.steady = await _is_steady(context, self.latency_ms)
        await asyncio.sleep(SETTLE_S)
        killed = await super().begin(context)
        words = f"all links take exactly {self.latency_ms} ms; {killed.words}"
        return replace(killed, words=words)

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for the next leader. Checks that there was no jitter."""

        async def decided() -> bool:
            self.steady = self.steady or await _is_steady(context, self.latency_ms)
            return self.steady and await context.leader(ASK_S) is not None

        await await_system(context, decided, FAILOVER_S, 0.1)
        if not self.steady:
            return Proof(False, "no link had the constant latency")
        return (await super().prove(context)).plus(f"; round trips took {2 * self.latency_ms} ms")

    async def end(self, context: FaultContext) -> Proof:
        """Restores the jitter and restarts the server."""
        _set_latency(context, None)
        context.release(COUNTERS["slow"])
        if await _is_steady(context, self.latency_ms):
            return Proof(False, "the latency is still constant")
        return await super().end(context)


class SplitFault(SteeringFault):
    """Holds all packets until the followers have timed out, and releases them at the same moment.

    Without jitter, all followers then become candidates in the same term.
    """

    what = "followers begin their elections at the same moment, on links without jitter"
    achieved = "rounds with a split vote: {ties}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        _set_latency(context, 0)  # The links already have the latency of the round.
        await self.hops(rng.uniform(0, 4))
        await self.time_out(context)
        await self.hops(2)
        await self.hold(context, around(leader.node, self.order))
        await self.hops(rng.uniform(1, 3))
        self.take(context, self.held)
        if rng.random() < 0.5:
            await self.hold(context, ())
        new = await self.elected(context, leader)
        self.counts["ties"] += new is not None and new.term > leader.term + 1
        _set_latency(context, None)

    async def end(self, context: FaultContext) -> Proof:
        """Restores the jitter and releases all links."""
        try:
            return await super().end(context)
        finally:
            _set_latency(context, None)


class SplitVote(Steering):
    """Provokes tied elections, in a network with constant latency."""

    name = "split-vote"
    capability = "steady"
    letter = "Y"
    colour = "packet"
    injection = FailoverFault
    others = {"split": SplitFault}  # noqa: RUF012
    latency_ms = (1, 4)
    variants: Mapping[str, Variant] = {
        "failover": Variant("the leader is killed, and no link or disk has jitter"),
        "split": Variant("all followers become candidates at the same moment"),
    }
