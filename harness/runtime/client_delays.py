"""The delays between clients and nodes, in runtimes that pass on each request themselves."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping

from harness.core.cluster import CLIENTS, Link, LinkBehaviour, LinkCounts
from harness.core.units import SECOND
from harness.core.util.rng import derive


class ClientDelays:
    """Draws the delay of each request and answer, and counts the delayed requests."""

    def __init__(self, seed: int) -> None:
        self._rng = derive(seed, "client delays")
        self._behaviours: dict[str, LinkBehaviour] = {}
        self._requests = Counter[str]()

    def obey(self, links: Mapping[Link, LinkBehaviour]) -> None:
        """Takes the behaviours of the clients' links from those of all links."""
        self._behaviours = {to: how for (source, to), how in links.items() if source == CLIENTS}

    def delay_ns(self, node: str) -> int:
        """The delay of one message from or to a node."""
        if (how := self._behaviours.get(node)) is None:
            return 0
        return how.delay_ns + self._rng.randint(-how.jitter_ns, how.jitter_ns)

    def request_ns(self, node: str) -> int:
        """Like :meth:`delay_ns`, and counts the request."""
        if node in self._behaviours:
            self._requests[node] += 1
        return self.delay_ns(node)

    async def round_trip(self, node: str) -> None:
        """Waits for the delays of a probe and its answer."""
        if trip_ns := self.delay_ns(node) + self.delay_ns(node):
            await asyncio.sleep(trip_ns / SECOND)

    def counts(self) -> dict[Link, LinkCounts]:
        """The counts of the links that have delayed a request."""
        return {
            (CLIENTS, node): LinkCounts(requests=count) for node, count in self._requests.items()
        }
