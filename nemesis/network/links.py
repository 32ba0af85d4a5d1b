"""Links that lose, duplicate, reorder or corrupt packets, or that have a limited rate.

Each link counts the affected packets, which proves that a fault took effect. Faults that delay
packets are in :mod:`harness.nemesis.network.slow`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal

from harness.core.cluster import Link, LinkBehaviour, LinkCounts, NetworkControl, SeesConnections
from harness.core.errors import UsageError
from harness.core.faults import Effect, FaultRecord, FaultSpec, Proof
from harness.core.nemeses.names import FaultName
from harness.core.nemeses.values import FaultValue
from harness.core.nemesis_values import shown_values
from harness.core.protocols import Fault, FaultContext, Resolved, Variant
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.clock import here
from harness.core.values import Value
from harness.nemesis.faults import having
from harness.nemesis.network.link_values import GIVEN, RATE, SHARE, measured_rate, measured_share
from harness.nemesis.network.ports import PORT, at_its_port
from harness.nemesis.network.shapes import across, around, between
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import LEADER_WAIT_S, bracket, patience

MAX_PROBE_ROUNDS = 8
"""How many times a fault sends probes, at most, until a packet is affected."""
PROBES_TO_PROVE_UNDONE = 120
"""The number of probes that must pass unaffected to show that a fault is undone.

With a loss of 10 %, the chance that all of them pass is 3 in a million.
"""
PROBES_TO_MEASURE = 200
"""The number of packets that a link fault wants to see before it measures the user's share."""
LONGEST_DRAWN_MS = 150
BACKLOG_S = 1.0
"""How long packets may still be under way after a heavy loss or a narrow bandwidth."""
NO_COUNTS = LinkCounts()
CONTACT_LIMIT_S = 3.0
"""How long a fault waits for evidence that the servers use its links."""

Counts = Mapping[Link, LinkCounts]
COUNTERS = {
    "slow": "delayed",
    "loss": "lost",
    "duplicate": "duplicated",
    "reorder": "reordered",
    "corrupt": "corrupted",
    "rate": "limited",
    "late": "delayed",
}
"""For each kind of change, the field of :class:`LinkCounts` that counts the affected packets.

Reports use the name of the field too, as in ``12 packets lost``.
"""


def grown(before: Counts, after: Counts, link: Link, counter: str) -> int:
    """How much a counter of a link has grown between two readings."""
    now, then = (counts.get(link, NO_COUNTS) for counts in (after, before))
    return int(getattr(now, counter) - getattr(then, counter))


async def if_used(proof: Proof, network: NetworkControl, links: frozenset[Link]) -> Proof:
    """The proof of a fault of these links, unless it has hit only probes and other programs."""
    if not proof.holds or not isinstance(network, SeesConnections):
        return proof
    if not await network.is_direct(links, CONTACT_LIMIT_S):
        words = "the servers do not use these links: they are idle, down, or behind NAT or a proxy"
        return Proof(False, words, proof.figures)
    return proof


@dataclass(kw_only=True)
class LinkFault:
    """Changes how links treat packets.

    Attributes:
        kind: what the links do, as the capability of the nemesis.
        where: which links are affected.
        order: all nodes in a random order. The fault chooses the first one that is not cut off.
        is_given: whether the user has chosen the strength. The proof then measures it.

    The other attributes say how strong the fault is. They are 0 if the nemesis does not use them.
    """

    kind: Literal["slow", "loss", "duplicate", "reorder", "corrupt", "rate", "late"]
    where: Literal["all", "one", "leader", "one-way"]
    order: tuple[str, ...]
    percent: float = 0
    late_ms: int = 0
    kbit_per_s: int = 0
    delay_ms: int = 0
    jitter_ms: int = 0
    is_given: bool = False
    for_ms: int = 0

    def __post_init__(self) -> None:
        self.counter = COUNTERS[self.kind]
        share: dict[str, Any] = {self.kind: self.percent / 100} if self.percent else {}
        self.behaviour = LinkBehaviour(
            delay_ns=self.delay_ms * MILLISECOND,
            jitter_ns=self.jitter_ms * MILLISECOND,
            late_ns=self.late_ms * MILLISECOND,
            bytes_per_s=self.kbit_per_s * 125,
            **share,
        )
        if self.behaviour == LinkBehaviour(late_ns=self.behaviour.late_ns):
            raise UsageError(f"fault {self.kind}: the amount is missing")
        self.links: frozenset[Link] = frozenset()
        self.before: Counts = {}
        self.bursts = self.since_ns = 0
        self.sides: tuple[tuple[str, ...], ...] = ()

    def what(self) -> str:
        """The change as text: ``50±20 ms``, ``64 kbit/s``, ``12 % lost``."""
        if self.kind == "slow":
            return f"{self.delay_ms}±{self.jitter_ms} ms"
        if self.kind == "rate":
            return f"{self.kbit_per_s} kbit/s"
        late = f", {self.late_ms} ms later" if self.late_ms else ""
        return f"{self.percent:g} % {self.counter}{late}"

    @property
    def is_severe(self) -> bool:
        """Whether the user's value exceeds all drawn ones. Probes and servers may then time out."""
        is_narrow = 0 < self.kbit_per_s < Bandwidth.on_one[0]
        is_lossy = self.percent > Loss.on_one[1]
        return self.is_given and (is_narrow or is_lossy or self.delay_ms > LONGEST_DRAWN_MS)

    def links_of(self, node: str) -> frozenset[Link]:
        """The links that the fault affects if it chooses ``node``."""
        if self.sides:
            return between(*self.sides) if self.where == "one-way" else across(*self.sides)
        if self.where == "one-way":
            return between((node,), self.order)
        return between(self.order, self.order) if self.where == "all" else around(node, self.order)

    async def begin(self, context: FaultContext) -> Resolved:
        """Chooses links that are not cut, changes them, and waits until packets were affected.

        If no packet was affected, another fault has cut the links meanwhile. Then this fault
        chooses again.
        """
        network, loop = context.cluster.network, asyncio.get_running_loop()
        deadline = loop.time() + LEADER_WAIT_S
        if len(context.aim) == 2:
            self.sides, self.order = context.aim, context.cluster.nodes
        while True:
            node, leader = await self._choose(context, deadline)
            links = self.links_of(node)
            await self.measure(context, links)
            self.before = await network.shaped()
            # Noted before the call, so that `end` undoes a change that failed halfway.
            self.links = links
            context.take(self.counter, links)
            if self.is_severe:
                context.take("cut", links)
            await network.shape(context.id, dict.fromkeys(sorted(links), self.behaviour))
            self.since_ns = here().monotonic_ns()
            await self.send_probes(network)
            if loop.time() >= deadline or await self.has_begun(network):
                break
            # Another fault has cut these links meanwhile, so choose again.
            await self.withdraw(context)
        resolved = self._resolved(context, node, leader)
        if self.is_severe:
            ends = sorted({end for link in links for end in link})
            resolved = replace(resolved, effects=having(ends, Effect.INTERRUPTED))
        return replace(resolved, at_ns=self.since_ns) if self.is_given or self.for_ms else resolved

    async def has_begun(self, network: NetworkControl) -> bool:
        """Whether packets have met the fault. A small share may not have hit one yet."""
        if self.is_given and await self.grown(network, "seen"):
            return True
        return await self.affected(network) > 0

    def _resolved(self, context: FaultContext, node: str, leader: str | None) -> Resolved:
        data: dict[str, Value] = {"where": self.where}
        if self.sides:
            ends = (" → " if self.where == "one-way" else " ↔ ").join(map(" ".join, self.sides))
            return Resolved(f"{ends} {self.what()}", {**data, "nodes": self.sides[0]})
        if self.where != "all":
            data["nodes"] = (node,)
        if self.where == "leader" and context.led:
            data["leader"] = leader
        hit = "all links" if self.where == "all" else node
        one_way = "only what it sends" if self.where == "one-way" else ""
        return Resolved(
            f"{hit} {self.what()}" + bracket(one_way, leader=leader if context.led else None), data
        )

    async def _choose(self, context: FaultContext, deadline: float) -> tuple[str, str | None]:
        """Waits for a node that is not cut off. With ``where="leader"`` it must be the leader.

        Returns the node, and the leader if the fault needs it. After the deadline, returns a node
        even if it is cut off.
        """
        leader: str | None = None
        for ask_s in patience():
            candidates = self.order
            if self.where == "leader":
                leader = await context.leader(ask_s)
                candidates = (leader,) if leader else ()
            every = tuple(sorted(between(self.order, self.order)))
            passed = await context.cluster.network.probe(every, 0.3)
            for node in candidates:
                if any(passed.get(link) for link in self.links_of(node)):
                    return node, leader
            if asyncio.get_running_loop().time() >= deadline:
                break
            await asyncio.sleep(0.1)
        return leader or self.order[0], leader

    async def measure(self, context: FaultContext, links: frozenset[Link]) -> None:
        """Called before the fault changes the links, so that subclasses can measure them.

        Does nothing by default.
        """

    async def send_probes(self, network: NetworkControl) -> None:
        """Sends probes until a packet was affected.

        They are needed because the system under test may send too few packets itself.
        """
        self.bursts = 0
        while self.bursts < MAX_PROBE_ROUNDS and not await self.has_begun(network):
            await network.probe(tuple(sorted(self.links)), 0.2)
            self.bursts += 1

    async def withdraw(self, context: FaultContext) -> None:
        """Undoes the change. Changes by other faults stay."""
        await context.cluster.network.shape(context.id, {})
        context.release(self.counter)
        if self.is_severe:
            context.release("cut")

    async def grown(self, network: NetworkControl, counter: str) -> int:
        """How much a counter of the fault's links has grown since the fault began."""
        after = await network.shaped()
        return sum(grown(self.before, after, link, counter) for link in self.links)

    async def affected(self, network: NetworkControl) -> int:
        """The number of packets that were affected since the fault began."""
        return self.count(self.before, await network.shaped(), self.links)

    def count(self, before: Counts, after: Counts, links: Iterable[Link]) -> int:
        """The number of packets that were affected between two readings of the counters."""
        return sum(grown(before, after, link, self.counter) for link in links)

    async def unaffected(self, context: FaultContext) -> bool:
        """Sends :data:`PROBES_TO_PROVE_UNDONE` probes. Returns whether none was affected.

        Links that another fault of this kind has changed are left out.
        """
        network = context.cluster.network
        free = self.links - context.held(self.counter)
        before, open_links, sent = await network.shaped(), free, 0
        while open_links and sent < PROBES_TO_PROVE_UNDONE:
            passed = await network.probe(tuple(sorted(open_links)), 0.3)
            sent += len(open_links)
            # Probes on links that another fault has cut would only cost time.
            open_links = frozenset(link for link in open_links if passed.get(link))
        after = await network.shaped()
        return self.count(before, after, free - context.held(self.counter)) == 0

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that packets were affected, and measures the user's value."""
        measured = await self._measured(context) if self.is_given else None
        count, links = await self.affected(context.cluster.network), len(self.links)
        figures: dict[str, Value] = {self.counter: count, "links": links, "bursts": self.bursts}
        proof = Proof(count > 0, f"{count or 'no'} packets {self.counter}", figures)
        if measured:
            proof = Proof(
                proof.holds and measured.holds, measured.words, figures | {**measured.figures}
            )
        return await if_used(proof, context.cluster.network, self.links)

    async def _measured(self, context: FaultContext) -> Proof:
        network = context.cluster.network
        if self.kind == "rate":
            after = await network.shaped()
            carried = [grown(self.before, after, link, "carried") for link in self.links]
            seconds = (here().monotonic_ns() - self.since_ns) / SECOND
            return measured_rate(carried, seconds, self.kbit_per_s)
        # A small share needs many packets before it certainly hits one.
        wanted = max(PROBES_TO_MEASURE, round(10 * 100 / self.percent))
        for _ in range(MAX_PROBE_ROUNDS + wanted // PROBES_TO_MEASURE):
            seen = await self.grown(network, "seen")
            if seen >= wanted or (seen >= PROBES_TO_MEASURE and await self.affected(network)):
                break
            probes = range(PROBES_TO_MEASURE // len(self.links) + 1)
            await asyncio.gather(*(network.probe(sorted(self.links), 0.06) for _ in probes))
        after = await network.shaped()
        hit, seen, lost = (
            sum(grown(self.before, after, link, counter) for link in self.links)
            for counter in (self.counter, "seen", "lost")
        )
        return measured_share(hit, seen - lost * (self.kind != "loss"), self.percent, self.counter)

    async def end(self, context: FaultContext) -> Proof:
        """Undoes the change, and checks the result."""
        if not self.links:
            return Proof(True, "no link was changed")
        await self.withdraw(context)
        if self.is_severe:  # The fault lasts until the packets that it has held up have arrived.
            await asyncio.sleep((self.delay_ms + self.jitter_ms) / 1000 or BACKLOG_S)
        return await self.prove_undone(context)

    async def prove_undone(self, context: FaultContext) -> Proof:
        """Checks that no more packets are affected."""
        # The first check may count packets that were already on their way.
        if await self.unaffected(context) or await self.unaffected(context):
            return Proof(True, f"no more packets are {self.counter}")
        return Proof(False, f"packets are still {self.counter}")


class Links(Family):
    """Base class of the nemeses that change how links treat packets.

    The variant determines which links are affected. ``amount`` names the parameter for the strength
    of the fault, such as ``percent``. Its value is drawn from the range ``on_all`` if all links are
    affected, and otherwise from ``on_one``. Faults on the links of one node can be stronger,
    because the other nodes can work without it.
    """

    colour = "packet"
    least_nodes = 2
    injection: type[Fault] = LinkFault
    variants: Mapping[str, Variant] = {
        "all": Variant("every link", mild=True),
        "one": Variant("every link of one node", mild=True),
        "leader": Variant("every link of the leader", mild=True),
        "one-way": Variant("the links from one node to the others", mild=True),
    }
    link_variants: tuple[str, ...] = ("all", "one", "one-way")
    amount = "percent"
    on_all: tuple[int, int]
    on_one: tuple[int, int]
    late = False
    """Whether the nemesis also delays the affected packets, by 10 ms to 2 s."""
    takes: Mapping[str, FaultValue] = {"share": SHARE, "port": PORT}

    def fault(self, spec: FaultSpec) -> Fault:
        return at_its_port(super().fault(replace(spec, kind=self.capability)), spec)

    def names_of(self, spec: FaultSpec, record: FaultRecord) -> Iterable[FaultName]:
        if self.amount in spec.params:
            where = str(spec.params["where"])
            variant = where if where in ("one-way", self.client_variant) else None
            aim = "+".join(record.hit) if record.hit and "/" not in spec.aim else spec.aim
            yield FaultName(self.name, variant, aim, shown_values(spec.params, self))

    def with_values(
        self, drawn: Mapping[str, Value], given: Mapping[str, Value]
    ) -> Mapping[str, Value]:
        return {**drawn, **given, **({GIVEN: True} if self.amount in given else {})}

    def draw(self, draft: Draft) -> dict[str, Value]:
        wanted: dict[str, Value] = {"where": draft.variant, "order": draft.order()}
        wanted[self.amount] = draft.rng.randint(
            *(self.on_all if draft.variant == "all" else self.on_one)
        )
        if self.late:
            wanted["late_ms"] = round(10 ** draft.rng.uniform(1, 3.3))
        return wanted


class Loss(Links):
    """Loses packets on links at random."""

    name = capability = "loss"
    letter = "L"
    on_all, on_one = (5, 20), (10, 40)


class Duplicate(Links):
    """Delivers some packets twice, the second time late."""

    name = capability = "duplicate"
    letter = "D"
    on_all = on_one = (10, 40)
    # The copy may arrive after the next election, when it is out of date.
    late = True


class Reorder(Links):
    """Lets later packets overtake earlier ones."""

    name = capability = "reorder"
    letter = "O"
    on_all, on_one = (5, 20), (5, 40)
    late = True


class Corrupt(Links):
    """Flips bits in some packets. A receiver that notices drops the packet or the connection."""

    name = capability = "corrupt"
    letter = "X"
    on_all, on_one = (1, 5), (5, 20)


class Bandwidth(Links):
    """Limits the bandwidth, so that queues grow under load."""

    name = "bandwidth"
    capability = "rate"
    letter = "R"
    amount = "kbit_per_s"
    takes: Mapping[str, FaultValue] = {"rate": RATE, "port": PORT}
    on_all, on_one = (256, 1024), (64, 256)
