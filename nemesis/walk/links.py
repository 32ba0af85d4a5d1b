"""The links during a walk. Gates hold their messages, or the firewall drops them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import cast

from harness.core.cluster import Link, LinkBehaviour, SeesConnections
from harness.core.cluster.network import GateOrder, HasGates
from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, Resolved
from harness.core.units import MILLISECOND, SECOND
from harness.nemesis.faults import until
from harness.nemesis.network.links import if_used
from harness.nemesis.network.shapes import Cut, across, between
from harness.nemesis.walk.ways import CUT, HOLD, RESET

CLOSED, OPEN = GateOrder(is_open=False), GateOrder(is_open=True)
LOSING = GateOrder(False, 0, "lost")
"""Closes a gate, and resets the connections whose messages wait there."""
FIRST_PACKET_S = 1.0
"""How long the first separation in each way waits for a packet that proves its effect."""
ANSWER_NS = 60 * MILLISECOND
"""How long a node may take to react to a message."""
RECONNECT_S = 0.03
"""The time in which a node usually replaces a connection that was reset."""


class Gates:
    """The gates of all links between the nodes. If the runtime has none, nothing ever waits.

    Attributes:
        opened: the links whose gates are open.
        waiting: the number of messages at each gate, after the last order.
    """

    def __init__(self, context: FaultContext, *, are_allowed: bool) -> None:
        self._context = context
        self.exist = are_allowed and isinstance(context.cluster.network, HasGates)
        self.links = sorted(between(context.cluster.nodes, context.cluster.nodes))
        self.opened = frozenset(self.links)
        self.waiting: Mapping[Link, int] = {}

    async def install(self) -> None:
        await self._install_at(self.links)

    async def _install_at(self, links: Iterable[Link]) -> None:
        if self.exist:
            gated = dict.fromkeys(links, LinkBehaviour(gated=True))
            await self._context.cluster.network.shape(self._context.id, gated)

    @asynccontextmanager
    async def bypassed(self, links: Collection[Link]) -> AsyncIterator[None]:
        """Removes the gates of open links during the block."""
        await self._install_at(link for link in self.links if link not in links)
        yield
        await self.install()

    async def remove(self) -> None:
        """Delivers all messages that still wait."""
        if self.exist:
            await self._context.cluster.network.shape(self._context.id, {})
            self._context.release("cut")

    async def order(self, orders: Mapping[Link, GateOrder]) -> None:
        if not self.exist:
            return
        opening = {link for link, order in orders.items() if order.is_open}
        self.opened = self.opened.difference(orders) | opening
        self._context.release("cut")
        self._context.take("cut", {*self.links} - self.opened)
        network = cast(HasGates, self._context.cluster.network)
        self.waiting = await network.set_gates(dict(sorted(orders.items())))

    async def close(self) -> None:
        await self.order(dict.fromkeys(self.links, CLOSED))

    async def look(self, links: Collection[Link]) -> dict[Link, int]:
        """Those of the links on which messages wait now, each with their number."""
        await self.order({})
        return {link: count for link in sorted(links) if (count := self.waiting.get(link))}


@dataclass(slots=True)
class OneSidedLink:
    """Lets only the sender of a link begin an exchange, so that only it can win an election.

    A message of the receiver counts as an answer if it comes soon after one of the sender. Its
    other messages are lost.
    """

    link: Link
    gates: Gates
    now: Callable[[], int]
    _answers_until_ns: int = 0

    async def allowed(self, waiting: dict[Link, int]) -> dict[Link, int]:
        """Those of the waiting messages that may arrive. The caller delivers them at once."""
        back = self.link[1], self.link[0]
        if self.now() >= self._answers_until_ns:
            if self.link not in waiting:
                return {}
            if back in waiting:
                await self.gates.order({back: LOSING})
                await asyncio.sleep(RECONNECT_S)
            waiting = {self.link: waiting[self.link]}
        if self.link in waiting:
            self._answers_until_ns = self.now() + ANSWER_NS
        elif waiting:  # Only the rest of this answer may follow.
            self._answers_until_ns = min(self._answers_until_ns, self.now() + ANSWER_NS // 4)
        return waiting


@dataclass(kw_only=True)
class Separation:
    """The fault that separates two sides. If its way is to hold, the walker moves the gates.

    Attributes:
        proven: the ways that have stopped a packet in this walk. A short hop may meet none.
        is_thorough: whether to look for NAT and proxies that bypass the links. This takes time.
    """

    sides: tuple[tuple[str, ...], tuple[str, ...]]
    way: str
    leader: str
    gates: Gates
    proven: set[str]
    is_thorough: bool = False

    def __post_init__(self) -> None:
        self.links = across(*self.sides)
        self._dropped = self._began_ns = 0

    async def begin(self, context: FaultContext) -> Resolved:
        if self.way == HOLD:
            context.effects.begin(Effect.CUT, links=self.links)
        else:
            self._dropped = await self._stopped(context)
            context.take("cut", self.links)
            drops = Cut(fronts=(self.links,)).drops
            await context.cluster.network.cut(context.id, drops, reject=self.way == RESET)
        self._began_ns = context.seen.now()
        picture = " | ".join(" ".join(sorted(side)) for side in self.sides)
        return Resolved(Cut(picture=picture).words(self.leader or None), {"groups": self.sides})

    async def _stopped(self, context: FaultContext) -> int:
        """The messages that wait on the links, or the packets that were dropped there."""
        if self.way == HOLD:
            return sum((await self.gates.look(self.links)).values())
        dropped = await context.cluster.network.dropped()
        return sum(dropped.get(link, 0) for link in self.links) - self._dropped

    async def prove(self, context: FaultContext) -> Proof:
        network, is_first = context.cluster.network, self.way not in self.proven
        if self.way == CUT and HOLD in self.proven:
            is_first = False  # The gates are closed too, and the nodes may have given up sending.
        stopped = await until(lambda: self._stopped(context), FIRST_PACKET_S if is_first else 0)
        words = f"messages held: {stopped}" if self.way == HOLD else f"packets dropped: {stopped}"
        proof = Proof(True, words, {"dropped": stopped})
        if is_first and not stopped:
            return Proof(False, "the partition dropped no packets")
        if is_first and not (proof := await if_used(proof, network, self.links)).holds:
            return proof
        if (is_first or self.is_thorough) and isinstance(network, SeesConnections):
            lasted_s = (context.seen.now() - self._began_ns) / SECOND
            if detour := await network.detour(self.links, lasted_s / 2):
                self.proven.clear()
                return Proof(False, f"NAT or a proxy bypasses the cut: {detour}")
        self.proven.add(self.way)
        return proof

    async def end(self, context: FaultContext) -> Proof:
        if self.way != HOLD:
            await context.cluster.network.cut(context.id, {})
            context.release("cut")
        return Proof(True, "the next step took over the links")
