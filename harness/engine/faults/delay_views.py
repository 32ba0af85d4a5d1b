"""Views of a cluster in which faults need not know about the delays of other faults.

Faults wait only a moment for a probe or a status. Behind a long delay, they would take a link for
cut, and a server for dead.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.core.cluster import CLIENTS, Cluster, Link, LinkBehaviour, LinkCounts
from harness.core.cluster.network import node_of
from harness.core.cluster.views import view_of
from harness.core.protocols import HasLeader, NodeStatus, Target
from harness.core.units import SECOND

STATUS_TRIPS = 6
"""The round trips that a status may need, with those of a new connection, TLS and a login."""


def _longest_s(links: Mapping[Link, LinkBehaviour], *, of_clients: bool) -> float:
    """The longest delay with its jitter, either on the clients' links or on the other links."""
    chosen = (how for link, how in links.items() if (link[0] == CLIENTS) == of_clients)
    return max((how.delay_ns + how.jitter_ns for how in chosen), default=0) / SECOND


class PatientClients:
    """Gives the harness's own questions more time while a fault delays the clients.

    Attributes:
        cluster, target: the views for all faults.
    """

    def __init__(self, cluster: Cluster, target: Target) -> None:
        self._cluster, self._target = cluster, target
        self._delays_s: dict[str, float] = {}
        network = view_of(cluster.network, shape=self._shape)
        self.cluster = view_of(cluster, network=network, dial=self._dial)
        vars(self.cluster).update(status_delay_s=self._status_delay_s)  # See ClusterTraits.
        self.target = view_of(target, statuses=self._statuses)

    @property
    def _trip_s(self) -> float:
        return 2 * sum(self._delays_s.values())

    def _status_delay_s(self) -> float:
        return STATUS_TRIPS * self._trip_s

    async def _shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        self._delays_s[owner] = _longest_s(links, of_clients=True)
        await self._cluster.network.shape(owner, links)

    async def _dial(self, node: str, port: int, timeout_s: float) -> object:
        return await self._cluster.dial(node, port, timeout_s + self._trip_s)

    async def _statuses(self, cluster: Cluster, timeout_s: float) -> Mapping[str, NodeStatus]:
        assert isinstance(self._target, HasLeader)
        return await self._target.statuses(cluster, timeout_s + self._status_delay_s())


class DelayLayer:
    """Hides one lasting delay from the faults above it, so that they measure only themselves.

    Attributes:
        own: the view for the fault that sets the delay.
        above: the view for all later faults.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._network = network = cluster.network
        self._links: Mapping[Link, LinkBehaviour] = {}
        self._delayed_above: dict[str, set[Link]] = {}
        self._latest: Mapping[Link, LinkCounts] = {}
        self._hidden = Counter[tuple[Link, str]]()
        self.own = view_of(cluster, network=view_of(network, shape=self._set_delay))
        hiding = view_of(
            network,
            shape=self._shape,
            shaped=self._shaped,
            probe=self._probe,
            round_trip=self._round_trip,
        )
        self.above = view_of(cluster, network=hiding)

    async def _set_delay(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        await self._network.shape(owner, links)
        await self._shaped()
        self._links = links

    async def _shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        """Shapes links for a later fault. If its delayed links change, updates the counts."""
        await self._network.shape(owner, links)
        delayed = {link for link, how in links.items() if how.delay_ns}
        if delayed != self._delayed_above.get(owner, set()):
            await self._shaped()
            self._delayed_above[owner] = delayed

    async def _shaped(self) -> Mapping[Link, LinkCounts]:
        """Returns the counts without the packets that only this layer has delayed.

        While no later fault delays a link of this layer, the growth of its counter is added to the
        hidden packets.
        """
        counts = await self._network.shaped()
        delayed_only_here = (self._links.keys() & counts).difference(*self._delayed_above.values())
        for link in delayed_only_here:
            counter = "requests" if link[0] == CLIENTS else "delayed"
            earlier = getattr(self._latest.get(link, LinkCounts()), counter)
            self._hidden[link, counter] += getattr(counts[link], counter) - earlier
        self._latest = counts
        return {
            link: replace(
                own,
                delayed=own.delayed - self._hidden[link, "delayed"],
                requests=own.requests - self._hidden[link, "requests"],
            )
            for link, own in counts.items()
        }

    async def _probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        delay_s = _longest_s(self._links, of_clients=False)
        return await self._network.probe(links, timeout_s + delay_s)

    async def _round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        """Measures a round trip, and subtracts this layer's shortest delay in both directions."""
        delay_s = _longest_s(self._links, of_clients=False)
        trip_ns = await self._network.round_trip(link, timeout_s + 2 * delay_s)
        if trip_ns is None:
            return None
        there = node_of(link[0]), link[1]
        back = there[::-1]
        ways = (self._links.get(way, LinkBehaviour()) for way in (there, back))
        return max(0, trip_ns - sum(how.delay_ns - how.jitter_ns for how in ways))
