"""Limits a fault of links to some ports, as in ``partition:port=2380`` or ``port=7000-7005``.

The fault gets a view of the network that has only the packets from and to this port. Its probes
count as packets of the port, so it proves its effect in the usual way.

If no server uses the port, the run is inconclusive, and its output names the ports that the nodes
do use. Ports need real nodes on which ``slow`` works. They do not work with ``--maelstrom``.

A fault with several ports counts as effective if the servers use at least one of them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from typing import TypeVar

from harness.core.cluster import Link, LinkBehaviour, LinkCounts, NetworkControl
from harness.core.cluster.network import PORTS, SeesPorts, at_port
from harness.core.cluster.views import view_of
from harness.core.faults import Effect, FaultSpec, Proof
from harness.core.nemeses.values import FaultValue
from harness.core.protocols import Fault, FaultContext, Resolved
from harness.core.traits import FaultTraits
from harness.core.values import Value
from harness.nemesis.faults import REFUSED, having, until

T = TypeVar("T")


class Ports:
    """Ports and ranges, joined by ``+``. The parameter for a single port is a number."""

    def parse(self, text: str) -> Value:
        if not re.fullmatch(r"\+?[0-9]{1,5}(-[0-9]{1,5})?(\+[0-9]{1,5}(-[0-9]{1,5})?)*", text):
            return None
        text = text.removeprefix("+")
        spans = ([*map(int, part.split("-"))] for part in text.split("+"))
        if not all(1 <= span[0] <= span[-1] <= 65535 for span in spans):
            return None
        return int(text) if text.isdigit() else text

    def show(self, parameter: Value) -> str:
        return str(parameter)

    def describe(self) -> str:
        return "a number from 1 to 65535, a list (2379+2380) or a range (7000-7005)"


PORT = FaultValue(
    "hits only the packets from and to these TCP or UDP ports",
    Ports(),
    "2380",
    "port",
    needs=PORTS,
)
PACKET_LIMIT_S = 3.0
"""How long a fault waits for the servers to use its port."""


class PortNetwork:
    """Implements :class:`~harness.core.cluster.NetworkControl` for the packets of some ports.

    Attributes:
        changed: the links that were cut or shaped so far.
    """

    def __init__(self, network: NetworkControl, port: int | str) -> None:
        self._network, self._port = network, port
        self.changed: set[Link] = set()

    def _own(self, by_link: Mapping[Link, T], links: Sequence[Link]) -> dict[Link, T]:
        keys = {link: at_port(link, self._port) for link in links}
        return {link: by_link[key] for link, key in keys.items() if key in by_link}

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        assert not reject
        links = [(sender, node) for node, senders in drops.items() for sender in sorted(senders)]
        await self.shape(owner, dict.fromkeys(links, LinkBehaviour(cuts=True)))

    async def dropped(self) -> Mapping[Link, int]:
        return {link: counts.dropped for link, counts in (await self.shaped()).items()}

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        self.changed.update(links)
        at_ports = {at_port(link, self._port): behaviour for link, behaviour in links.items()}
        await self._network.shape(owner, at_ports)

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        counts = await self._network.shaped()
        suffix = at_port(("", ""), self._port)[0]
        return self._own(counts, [(sender.removesuffix(suffix), to) for sender, to in counts])

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        passed = await self._network.probe([at_port(link, self._port) for link in links], timeout_s)
        return self._own(passed, links)

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        return await self._network.round_trip(at_port(link, self._port), timeout_s)


class AtPort:
    """A fault of links that hits only some ports. It takes effect if the servers use any."""

    def __init__(self, fault: Fault, port: int | str, limit_s: float = PACKET_LIMIT_S) -> None:
        self._fault, self._port, self._limit_s = fault, port, limit_s
        self.proof_s = FaultTraits.of(fault).proof_s
        self._network: PortNetwork | None = None
        self._before: Mapping[Link, LinkCounts] = {}

    def _view(self, context: FaultContext) -> tuple[FaultContext, PortNetwork]:
        self._network = self._network or PortNetwork(context.cluster.network, self._port)
        cluster = view_of(context.cluster, network=self._network)
        return replace(context, cluster=cluster), self._network

    async def begin(self, context: FaultContext) -> Resolved:
        """Other ports stay open, so the links do not count as cut. The nodes may still stall."""
        view, network = self._view(context)
        self._before = await network.shaped()
        resolved = await self._fault.begin(view)
        effects = tuple(span for span in resolved.effects if span.kind is not Effect.CONFINED)
        if effects != resolved.effects:
            effects += having(sorted({*chain(*network.changed)}), Effect.INTERRUPTED)
        words, data = f"port {self._port}: {resolved.words}", {**resolved.data, "port": self._port}
        return replace(resolved, words=words, data=data, effects=effects)

    async def prove(self, context: FaultContext) -> Proof:
        """Also checks that the fault has hit packets of the servers, and not only its probes."""
        view, network = self._view(context)

        async def count() -> int:
            readings = await network.shaped(), self._before
            now, before = (
                sum(counts[link].seen - counts[link].probes for link in network.changed & {*counts})
                for counts in readings
            )
            return now - before

        proof = await self._fault.prove(view)
        if packets := await until(count, self._limit_s if proof.holds else 0):
            return proof.plus(f"; {packets} packets of the servers used the port", at_port=packets)
        words = f"no packet between these nodes used port {self._port}"
        if ports := await used_ports(context):
            words += f". The nodes talk to each other at {', '.join(map(str, ports))}"
        return Proof(False, words, {**proof.figures, "at_port": 0})

    async def end(self, context: FaultContext) -> Proof:
        return await self._fault.end(self._view(context)[0])


async def used_ports(context: FaultContext, listen_s: float = 0) -> list[int]:
    """The ports at which the nodes talk to each other. Empty if they are unknown."""
    with suppress(*REFUSED):
        if isinstance(network := context.cluster.network, SeesPorts):
            return await network.used_ports(context.cluster.nodes, listen_s)
    return []


def at_its_port(fault: Fault, spec: FaultSpec) -> Fault:
    """The fault, limited to the port in its parameters if they have one."""
    port = spec.params.get(PORT.parameter)
    limit_s = 0 if spec.for_ms else PACKET_LIMIT_S
    return AtPort(fault, port, limit_s) if isinstance(port, int | str) else fault
