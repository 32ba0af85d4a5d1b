"""Links with delay and jitter. Measured round trips prove that the delay took effect."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import cast

from harness.core.aims import hits_clients
from harness.core.cluster import CLIENTS, Link, NetworkControl
from harness.core.cluster.network import CLIENT_DELAY
from harness.core.errors import UsageError
from harness.core.faults import FaultSpec, Proof
from harness.core.nemeses.values import FaultValue
from harness.core.protocols import Fault, FaultContext, Variant
from harness.core.units import MILLISECOND
from harness.core.values import Value
from harness.nemesis.faults import read, stop, until
from harness.nemesis.network.link_values import DELAY, GIVEN, JITTER, measured_delay
from harness.nemesis.network.links import COUNTERS, LONGEST_DRAWN_MS, LinkFault, Links, if_used
from harness.nemesis.network.ports import PORT
from harness.nemesis.network.slow_clients import SlowClients
from harness.nemesis.planner import Draft

MEASURED = 3
"""The number of links on which round trips are measured.

They are enough, because the same rules delay all other links.
"""
TRIP_LIMIT_S = 1.0
UNDO_LIMIT_S = 8.0
SAMPLES, SAMPLE_LIMIT_S = 12, 25.0
"""How many round trips measure the user's delay on a link, and how long one may take at most."""

Trips = dict[Link, int]
"""The time of a round trip over each link, in nanoseconds."""


class SlowFault(LinkFault):
    """Delay and jitter on links."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.trips: Trips = {}
        self.slow_trips: Trips = {}

    async def measure(self, context: FaultContext, links: frozenset[Link]) -> None:
        """Measures round trips before the links are changed."""
        self.trips = await _round_trips(context.cluster.network, links - self._slowed(context))

    async def send_probes(self, network: NetworkControl) -> None:
        """Measures the same round trips again, now with the delay."""
        self.slow_trips = await _round_trips(network, frozenset(self.trips))

    def _extra(self, link: Link) -> int:
        """The delay that a round trip over ``link`` should have on average, in nanoseconds."""
        ways = (link in self.links) + (link[::-1] in self.links)
        return ways * self.delay_ms * MILLISECOND

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that packets were delayed, and that round trips take longer than before.

        Every round trip must now take at least a third of the planned delay. This alone is not
        enough, because on a busy host round trips may have been slow before. So at least one round
        trip must also have become longer by this amount.
        """
        network = context.cluster.network
        delayed = await self.affected(network)
        trips = self.slow_trips | await _round_trips(network, frozenset(self.trips))
        pairs = {link: (self.trips[link], trip) for link, trip in trips.items()}
        quick = [link for link, (_, trip) in pairs.items() if trip < self._extra(link) // 3]
        # Left out: round trips that took longer than the planned delay even before. Another fault
        # delayed them then.
        fair = {link: pair for link, pair in pairs.items() if pair[0] < self._extra(link)}
        grown = [now - before >= self._extra(link) // 3 for link, (before, now) in fair.items()]
        if fair and not any(grown):
            quick = sorted(fair)
        figures: dict[str, Value] = {
            "delayed": delayed,
            "round_trips_ms": tuple(
                (*link, _ms(before), _ms(after)) for link, (before, after) in sorted(pairs.items())
            ),
        }
        if quick:
            (start, end), (before, after) = min(quick), pairs[min(quick)]
            words = f"a round trip {start}→{end} took {_ms(before)} ms before, {_ms(after)} ms now"
            return Proof(False, f"links are hardly slower: {words}", figures)
        if not delayed:
            return Proof(False, "no packet was delayed", figures)
        words = f"{delayed} packets delayed (round trips not measured: the links are cut)"
        if pairs:
            before, after = max(pairs.values(), key=lambda pair: pair[1] - pair[0])
            words = f"{delayed} packets delayed, round trip {_ms(before)} → {_ms(after)} ms"
        return await if_used(Proof(True, words, figures), network, self.links)

    async def prove_undone(self, context: FaultContext) -> Proof:
        """Checks that round trips are short again."""
        now: Trips = {}

        async def still_slow() -> list[Link]:
            now.clear()
            free = frozenset(self.trips) - self._slowed(context)
            now.update(await _round_trips(context.cluster.network, free))
            return [it for it in now if now[it] - self.trips[it] >= self._extra(it) // 3]

        for start, end in await until(still_slow, UNDO_LIMIT_S, none=True):
            words = f"a round trip {start}→{end} still takes {_ms(now[start, end])} ms"
            return Proof(False, words)
        if now:
            return Proof(True, f"round trips take {_ms(max(now.values()))} ms again")
        # Another fault has cut the links, so there are no round trips. The counters are enough.
        if await until(partial(self.unaffected, context), UNDO_LIMIT_S):
            return Proof(True, "no more packets are delayed")
        return Proof(False, "packets are still delayed")

    def _slowed(self, context: FaultContext) -> frozenset[Link]:
        """Links that another fault slows, in either direction."""
        others = context.held(self.counter) | context.held(COUNTERS["rate"])
        return others | frozenset(link[::-1] for link in others)


class GivenDelay(SlowFault):
    """A delay that the user has chosen. It may be long, so it is measured in the background."""

    sampling: asyncio.Task[None] | None = None

    async def send_probes(self, network: NetworkControl) -> None:
        """Begins many round trips at once."""

        async def sample(link: Link) -> None:
            limit_s = min(SAMPLE_LIMIT_S, TRIP_LIMIT_S + (self.delay_ms + self.jitter_ms) / 500)
            if (trip := await network.round_trip(link, limit_s)) is not None:
                samples.setdefault(link, []).append(trip)

        async def sample_all() -> None:
            await asyncio.gather(*map(sample, [*self.trips] * SAMPLES))

        await stop([self.sampling] if self.sampling else [])
        samples: dict[Link, list[int]] = {}
        self.samples, self.sampling = samples, asyncio.create_task(sample_all())
        await LinkFault.send_probes(self, network)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that no round trip was faster than the delay and the jitter allow."""
        network = context.cluster.network
        await asyncio.gather(*([self.sampling] if self.sampling else []))
        delayed = await self.affected(network)
        proof = Proof(delayed > 0, "round trips were not measured, because of other faults")
        if self.samples:
            least_ms = self.delay_ms - self.jitter_ms
            proof = measured_delay(self.samples, self.trips, self.links, least_ms)
        proof = proof.plus(f"; {delayed} packets delayed", delayed=delayed)
        return await if_used(proof, network, self.links)

    async def end(self, context: FaultContext) -> Proof:
        try:
            await stop([self.sampling] if self.sampling else [])
        finally:
            ended = await super().end(context)
        return ended

    async def prove_undone(self, context: FaultContext) -> Proof:
        """Only the counters can show the end of a delay that is shorter than a busy host's."""
        if self.delay_ms < Slow.on_all[0]:
            return await LinkFault.prove_undone(self, context)
        return await super().prove_undone(context)


async def _round_trips(network: NetworkControl, links: frozenset[Link]) -> Trips:
    """Measures some of the links: for each one, the shortest of three round trips.

    Links that are cut are left out.
    """
    chosen = sorted(links)[:: max(1, len(links) // MEASURED)][:MEASURED]

    async def measure(link: Link) -> int | None:
        first = await network.round_trip(link, TRIP_LIMIT_S)
        if first is None:
            return None
        more = [await network.round_trip(link, TRIP_LIMIT_S) for _ in range(2)]
        return min(trip for trip in (first, *more) if trip is not None)

    trips = await asyncio.gather(*(measure(link) for link in chosen))
    return {link: trip for link, trip in zip(chosen, trips, strict=True) if trip is not None}


def _ms(nanoseconds: int) -> float:
    return round(nanoseconds / MILLISECOND, 1)


class Slow(Links):
    """Delays packets on links, with jitter (which reorders them)."""

    name = capability = "slow"
    letter = "S"
    injection = SlowFault
    amount = "delay_ms"
    # With these delays, most round trips stay below common election timeouts.
    on_all, on_one = (30, 70), (40, LONGEST_DRAWN_MS)
    variants: Mapping[str, Variant] = {
        **Links.variants,
        CLIENTS: Variant(
            "the links between the clients and the nodes", CLIENT_DELAY, by_name=True, mild=True
        ),
    }
    client_variant = CLIENTS
    takes: Mapping[str, FaultValue] = {
        "delay": DELAY,
        "jitter": JITTER,
        "port": replace(PORT, variants=(*Links.variants,)),
    }
    others: Mapping[str, type[Fault]] = {"measured": GivenDelay}

    def fault(self, spec: FaultSpec) -> Fault:
        return read(spec, SlowClients) if hits_clients(spec, self) else super().fault(spec)

    def needs_of(self, spec: FaultSpec) -> Iterable[str]:
        return (CLIENT_DELAY,) if hits_clients(spec, self) else ()

    def variant_for_one_node(self, given: Mapping[str, Value]) -> str | None:
        return CLIENTS if DELAY.parameter in given and PORT.parameter not in given else None

    def added_trip_ms(self, spec: FaultSpec) -> int:
        if GIVEN not in spec.params:
            return 0
        ways = 1 if spec.params["where"] == "one-way" else 2
        return ways * sum(cast(int, spec.params[key]) for key in ("delay_ms", "jitter_ms"))

    def draw(self, draft: Draft) -> dict[str, Value]:
        wanted = super().draw(draft)
        delay_ms = cast(int, wanted["delay_ms"])
        return {**wanted, "jitter_ms": draft.rng.randint(delay_ms // 5, delay_ms // 2)}

    def with_values(
        self, drawn: Mapping[str, Value], given: Mapping[str, Value]
    ) -> Mapping[str, Value]:
        """The user's delay has no jitter unless that is given, too."""
        delay_ms, jitter_ms = (cast(int, given.get(key, 0)) for key in ("delay_ms", "jitter_ms"))
        if jitter_ms > delay_ms or ("jitter_ms" in given and not delay_ms):
            raise UsageError(
                "slow: jitter needs a delay that is at least as long, as in "
                "slow:delay=300ms:jitter=50ms."
            )
        exact: dict[str, Value] = {"how": "measured", "jitter_ms": 0} if delay_ms else {}
        return super().with_values({**drawn, **exact}, given)
