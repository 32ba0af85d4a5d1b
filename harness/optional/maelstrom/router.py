"""The network between Maelstrom nodes. All messages pass through it, and it applies link faults.

Messages are datagrams: a lost message is gone, unless the node itself sends it again. A cut drops
messages where they arrive, so it also drops messages that were sent before the cut.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from random import Random
from typing import TypeAlias

from harness.core.cluster import CLIENTS, Link, LinkBehaviour, LinkCounts
from harness.core.errors import EnvironmentFailure
from harness.core.util.rng import derive
from harness.runtime.client_delays import ClientDelays
from harness.runtime.controls import LinkFaults, union_of_cuts

Arrive: TypeAlias = Callable[[], object]
"""Called when a message arrives."""

PROBES = 3
"""How many messages a probe sends at most. One is not enough, because random loss may drop it."""


class Router:
    """Passes messages between Maelstrom nodes, and applies link faults to them.

    Implements :class:`~harness.core.cluster.NetworkControl`.
    """

    def __init__(self, nodes: Sequence[str], seed: int) -> None:
        self._faults = LinkFaults(nodes)
        self.client_delays = ClientDelays(seed)
        self._cut: set[Link] = set()
        self._dropped: Counter[Link] = Counter()
        self._behaviours: dict[Link, LinkBehaviour] = {}
        self._counts: defaultdict[Link, Counter[str]] = defaultdict(Counter)
        self._rngs = {
            (source, to): derive(seed, f"maelstrom/link/{source}/{to}")
            for source in nodes
            for to in nodes
        }

    def send_message(self, link: Link, arrive: Arrive) -> None:
        """Sends a message. Calls ``arrive`` each time that it arrives.

        Depending on the link's faults, it arrives at once, later, twice or never.
        """
        behaviour = self._behaviours.get(link)
        if behaviour is None or link[0] == CLIENTS:
            self._arrive(link, arrive)
        else:
            for late_s in self._delays(link, behaviour, self._rngs[link]):
                asyncio.get_running_loop().call_later(late_s, self._arrive, link, arrive)

    def _delays(self, link: Link, behaviour: LinkBehaviour, rng: Random) -> Iterable[float]:
        """Yields a delay in seconds for each time that a message arrives.

        There is one delay, two if the message is duplicated, and none if it is lost.
        """
        counts = self._counts[link]
        counts["seen"] += 1
        rate_per_ns = 1 / max(1, behaviour.late_ns)
        loss_chance = 1 - (1 - behaviour.loss) * (1 - behaviour.drop)
        # Draw all numbers for every message, so that one fault does not change the random numbers
        # of another.
        loss_draw = rng.random()
        duplicate_draw = rng.random()
        reorder_draw = rng.random()
        jitter_draw = rng.random()
        again_ns = rng.expovariate(rate_per_ns)
        behind_ns = rng.expovariate(rate_per_ns)
        if loss_draw < loss_chance:
            counts["lost"] += 1
            return
        delay_ns = max(0.0, behaviour.delay_ns + (2 * jitter_draw - 1) * behaviour.jitter_ns)
        doubled = duplicate_draw < behaviour.duplicate
        reordered = reorder_draw < behaviour.reorder
        counts["delayed"] += bool(behaviour.delay_ns or behaviour.jitter_ns)
        counts.update(duplicated=doubled, reordered=reordered)
        yield (delay_ns + behind_ns if reordered else delay_ns) / 1e9
        if doubled:
            yield (delay_ns + again_ns) / 1e9

    def _arrive(self, link: Link, arrive: Arrive) -> None:
        if link in self._cut:
            self._dropped[link] += 1
        else:
            arrive()

    # -- faults ---------------------------------------------------------------------------------

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        """Cuts links. Replaces the earlier cuts of the fault ``owner``.

        Also sends a test message over each cut link between nodes. The cut drops and counts this
        message. This proves that the cut took effect, even if the nodes send nothing.

        Raises:
            ValueError: one of the names is not a node of this cluster.
            EnvironmentFailure: ``reject`` is set, but there are no connections to reset.
        """
        if reject:
            raise EnvironmentFailure("Maelstrom's nodes have no connections that can be reset")
        self._cut, _ = self._faults.cut(owner, drops)
        for link in union_of_cuts([drops]):
            if CLIENTS not in link:
                self._arrive(link, lambda: None)

    async def dropped(self) -> Mapping[Link, int]:
        return dict(self._dropped)

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        """Changes how links treat messages. Replaces the earlier changes of the fault ``owner``.

        Raises:
            ValueError: one of the names is not a node of this cluster.
        """
        self._behaviours = self._faults.shape(owner, links)
        self.client_delays.obey(self._behaviours)

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        of_nodes = {link: LinkCounts(**counts) for link, counts in self._counts.items()}
        return of_nodes | self.client_delays.counts()

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        passed: set[Link] = set()
        for _ in range(PROBES):
            for link in set(links) - passed:
                self.send_message(link, partial(passed.add, link))
            if passed.issuperset(links):
                break
            await asyncio.sleep(timeout_s / PROBES)
        return {link: link in passed for link in links}

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        back = asyncio.Event()
        self.send_message(link, partial(self.send_message, link[::-1], back.set))
        try:
            async with asyncio.timeout(timeout_s):
                await back.wait()
        except TimeoutError:
            return None
        return round((loop.time() - began) * 1e9)
