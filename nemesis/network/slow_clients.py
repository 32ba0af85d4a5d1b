"""A delay between the clients and some nodes. Timed attempts to connect prove it.

With ``delay=1s``, a call takes 2 s longer, or 4 s if it opens a connection. On a single node,
``slow`` with a ``delay`` means ``slow:clients``.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial

from harness.core.cluster import CLIENTS, Link, LinkBehaviour
from harness.core.cluster.network import UNUSED_PORT
from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, Resolved
from harness.core.units import MILLISECOND
from harness.core.util.clock import here
from harness.nemesis.faults import REFUSED, having, stop, until
from harness.nemesis.network.link_values import measured_delay
from harness.nemesis.network.links import CONTACT_LIMIT_S, LONGEST_DRAWN_MS, Counts, grown

SAMPLES = 4
"""How many round trips measure the delay of each node."""
TRIP_LIMIT_S = 1.0
"""How long a round trip may take besides its delay."""
QUIET_S = 0.1
"""How long the counters must stand still after the fault."""
_SLOWED = "clients slowed"


@dataclass(kw_only=True)
class SlowClients:
    """Delays the packets from clients to the nodes in ``order``, and the nodes' answers."""

    order: tuple[str, ...]
    delay_ms: int
    jitter_ms: int = 0
    for_ms: int = 0

    def __post_init__(self) -> None:
        self.nodes = tuple(sorted(self.order))
        self.longest_s = (self.delay_ms + self.jitter_ms) / 1000
        self.links: list[Link] = []
        self.before: Counts = {}
        self.usual: dict[Link, int] = {}
        self.samples: dict[Link, list[int]] = {}
        self.tasks: list[asyncio.Task[None]] = []

    async def begin(self, context: FaultContext) -> Resolved:
        """Measures the usual round trips, sets the delay, and measures it in the background."""
        network = context.cluster.network
        links = [(CLIENTS, node) for node in self.nodes]
        free = [link for link in links if link not in context.held(_SLOWED)]
        trips = await asyncio.gather(*(_round_trip(context, link, TRIP_LIMIT_S) for link in free))
        self.usual = {
            link: trip for link, trip in zip(free, trips, strict=True) if trip is not None
        }
        self.before = await network.shaped()
        # Noted before the call, so that `end` undoes a change that failed halfway.
        self.links = links
        context.take(_SLOWED, links)
        behaviour = LinkBehaviour(self.delay_ms * MILLISECOND, self.jitter_ms * MILLISECOND)
        await network.shape(context.id, dict.fromkeys(links, behaviour))
        for link in [*self.usual] * SAMPLES:
            self.tasks.append(asyncio.create_task(self._sample(context, link)))
        is_severe = self.delay_ms > LONGEST_DRAWN_MS  # All calls may then time out.
        return Resolved(
            f"clients ↔ {' '.join(self.nodes)} {self.delay_ms}±{self.jitter_ms} ms",
            {"where": CLIENTS, "nodes": self.nodes},
            effects=having(self.nodes, Effect.ANSWERS_LOST) if is_severe else (),
        )

    async def _sample(self, context: FaultContext, link: Link) -> None:
        trip = await _round_trip(context, link, TRIP_LIMIT_S + 2 * self.longest_s)
        if trip is not None:
            self.samples.setdefault(link, []).append(trip)

    async def _delayed(self, context: FaultContext) -> int:
        after = await context.cluster.network.shaped()
        return sum(grown(self.before, after, link, "requests") for link in self.links)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that the clients' own packets were delayed, and that no probe was too fast."""
        await asyncio.gather(*self.tasks)
        limit_s = 0 if self.for_ms else min(CONTACT_LIMIT_S, context.left_s())
        delayed = await until(partial(self._delayed, context), limit_s)
        if not delayed:
            return Proof(False, "no client sent a TCP packet to these nodes", {"delayed": 0})
        proof = Proof(True, "round trips were not measured, because of other faults or a firewall")
        if self.samples:
            both_ways = [*self.links, *(link[::-1] for link in self.links)]
            least_ms = self.delay_ms - self.jitter_ms
            proof = measured_delay(self.samples, self.usual, both_ways, least_ms)
        return proof.plus(f"; {delayed} packets of clients delayed", delayed=delayed)

    async def end(self, context: FaultContext) -> Proof:
        """Removes the delay, and waits until the delayed packets have arrived."""
        if not self.links:
            return Proof(True, "no link was changed")
        network = context.cluster.network
        try:
            await stop(self.tasks)
        finally:
            await network.shape(context.id, {})
            context.release(_SLOWED)
        free = {*self.links} - context.held(_SLOWED)
        before = await network.shaped()
        await asyncio.sleep(max(QUIET_S, self.longest_s))
        after = await network.shaped()
        if any(grown(before, after, link, "requests") for link in free - context.held(_SLOWED)):
            return Proof(False, "packets of clients are still delayed")
        return Proof(True, "no more packets of clients are delayed")


async def _round_trip(context: FaultContext, link: Link, limit_s: float) -> int | None:
    """How many nanoseconds a node needs to refuse a connection. None if it does not answer."""
    began_ns = here().monotonic_ns()
    try:
        _, writer = await context.cluster.dial(link[1], UNUSED_PORT, limit_s)
        writer.close()
    except ConnectionRefusedError:
        pass
    except REFUSED:
        return None
    return here().monotonic_ns() - began_ns
