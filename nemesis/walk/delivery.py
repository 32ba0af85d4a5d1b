"""Decides which messages pass between the nodes of one hop, and when."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from typing import Literal

from harness.core.cluster import Link
from harness.core.cluster.network import GateOrder
from harness.nemesis.network.shapes import between
from harness.nemesis.walk.conditions import MOMENT_S
from harness.nemesis.walk.links import ANSWER_NS, OPEN, OneSidedLink
from harness.nemesis.walk.pauses import pause_after
from harness.nemesis.walk.walker import Walker, listed

STAR_SHARE = 0.4
"""After this share of its time, a hop opens the other links, because its centre cannot win."""
LATEST_S = 0.08
"""The longest time between two looks at the gates. A held message delays an election."""

Fate = tuple[int, Literal["kept", "lost", "overtaken"]]
"""How many old messages of a link arrive, and what becomes of the rest."""


class Delivery:
    """The links of one hop. Create it before the gates of the last hop close.

    Attributes:
        inner: the links between the nodes.
        began_ns: when the hop began.
        opened_ns: when the nodes last got a new chance to serve. ``limit_ns`` counts from then.
        one_sided: the link at which one node may only answer, until the other has won.
    """

    def __init__(
        self, walker: Walker, nodes: Sequence[str], fates: Mapping[Link, Fate], limit_ns: int
    ) -> None:
        self.inner, self.limit_ns = between(nodes, nodes), limit_ns
        self.began_ns = self.opened_ns = walker.now()
        self.one_sided: OneSidedLink | None = None
        self._walker, self._gates, self._nodes, self._fates = walker, walker.gates, nodes, fates
        self._was_open = walker.gates.opened
        self._connected: set[Link] = set()
        self._overtaken: list[Link] = []

    @property
    def until_ns(self) -> int:
        return self.opened_ns + self.limit_ns

    @property
    def star_until_ns(self) -> int:
        return self.opened_ns + round(STAR_SHARE * self.limit_ns)

    @property
    def is_star(self) -> bool:
        """Whether some of the nodes do not reach each other yet."""
        return not self._connected >= self.inner

    def restart_timer(self) -> None:
        self.opened_ns = self._walker.now()

    def favour(self, centre: str) -> frozenset[Link]:
        """Lets only this node win an election. Returns the links to connect first."""
        walker, rest = self._walker, [node for node in self._nodes if node != centre]
        if len(rest) == 1:
            self.one_sided = OneSidedLink((centre, rest[0]), self._gates, walker.now)
            walker.say(f"{centre} could call {rest[0]}, which could only answer.")
        elif rest:
            walker.say(f"{listed(rest)} reached only {centre}.")
        return frozenset(link for link in self.inner if centre in link)

    async def connect(self, links: Collection[Link], *, is_stepwise: bool) -> None:
        """Decides about the old messages of links. If ``is_stepwise``, new ones still wait."""
        orders, arriving = {}, []
        for link in sorted({*links} - self._connected):
            order = GateOrder(not (is_stepwise and link in self.inner))
            if link not in self._was_open:
                order = GateOrder(order.is_open, *self._fates.get(link, (0, "lost")))
                if self._gates.waiting.get(link) and link in self.inner:
                    arriving += [link] * (order.delivers > 0 or order.rest == "kept")
                    self._overtaken += [link] * (order.rest == "overtaken")
            orders[link] = order
        self._connected.update(links)
        await self._gates.order(orders)
        if arriving:
            self._walker.say(f"Old messages arrived {_routes(arriving)}.")

    async def deliver(self, counts: Mapping[Link, int]) -> None:
        await self._gates.order({link: GateOrder(False, count) for link, count in counts.items()})

    async def deliver_overtaken(self) -> None:
        if links := self._overtaken:
            await self._gates.order(dict.fromkeys(links, OPEN))
            self._walker.say(f"Then messages of old connections arrived {_routes(links)}.")
            await asyncio.sleep(MOMENT_S)

    async def await_centre(self) -> None:
        """Delivers messages one by one until a call succeeds, or the centre has had its chance."""
        while waiting := await self.await_messages(self.star_until_ns):
            await self.deliver(waiting)
            if any(self._walker.context.seen.answers(self.opened_ns)):
                break
        else:
            self._walker.say("That was not enough, so all messages passed.")
            self.restart_timer()
        self.one_sided = None
        await self._gates.order(dict.fromkeys(self.inner, OPEN))

    async def pass_messages(self, rounds: int, messages: int) -> int:
        """Delivers whole rounds, and then single messages. Returns the number of messages."""
        passed, receivers = 0, {self._walker.leader} & {*self._nodes}
        for turn in range(rounds + messages):
            answers = await self._await_answers(receivers) if turn < rounds else {}
            if not (waiting := answers or await self.await_messages(self.until_ns)):
                break
            if turn >= rounds:
                waiting = {[*waiting][turn % len(waiting)]: 1}
            passed += sum(waiting.values())
            receivers = {receiver for _, receiver in waiting}
            await self.deliver(waiting)
        await self._await_answers(receivers)
        return passed

    async def _await_answers(self, senders: Collection[str]) -> dict[Link, int]:
        """The next messages of these nodes, if they come soon.

        Otherwise a heartbeat would use up the round of an answer that waits for a disk.
        """
        links = [link for link in self._connected & self.inner if link[0] in senders]
        found: dict[Link, int] = {}
        until_ns = self._walker.now() + ANSWER_NS
        while links and self._walker.now() < until_ns:
            await asyncio.sleep(2 * MOMENT_S)
            before, found = found, await self._gates.look(links)
            if found and found == before:
                break
        return found

    async def await_messages(self, until_ns: int) -> dict[Link, int]:
        """The messages that wait between the nodes, as soon as there are any."""
        walker = self._walker
        since_ns = walker.now()
        while walker.now() < until_ns and not walker.is_over:
            walker.conditions.keep_calling(self._nodes, self.began_ns)
            await asyncio.sleep(min(pause_after(walker.now() - since_ns, MOMENT_S), LATEST_S))
            if walker.now() > self.star_until_ns and self.is_star:
                await self.connect(self.inner, is_stepwise=True)
            waiting = await self._gates.look(self._connected & self.inner)
            if self.one_sided and walker.now() <= self.star_until_ns:
                waiting = await self.one_sided.allowed(waiting)
            if waiting:
                return waiting
        return {}


def _routes(links: Collection[Link]) -> str:
    if len(links) > 2:
        return f"from {listed({sender for sender, _ in links})}"
    return listed(f"from {sender} at {receiver}" for sender, receiver in links)
