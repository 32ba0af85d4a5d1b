"""Compares the ports that servers have opened with ``--localhost``, and advises its value.

The harness does not apply this advice automatically. Servers call each other as soon as they start,
and at that time a port of one node looks like a private port that the others will open, too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from harness.core.cluster import Cluster
from harness.core.cluster.localhost import Localhost, as_option, localhost_of
from harness.core.errors import HarnessError
from harness.core.traits import ClusterTraits

_FIRST_RANDOM_PORT = 32768
_NEAR = 10
"""High ports of two nodes were hardly chosen by the kernel if they differ by at most this."""
_REACHED = ("127.0.0.1", "0.0.0.0", "::")
_LOOPBACK = ("127.0.0.1", "::1")


@dataclass(frozen=True, slots=True)
class OpenPorts:
    """``bound`` has the addresses at which each server takes connections or datagrams."""

    given: Localhost
    bound: Mapping[str, Sequence[tuple[str, int]]]

    @classmethod
    async def of(cls, cluster: Cluster) -> OpenPorts:
        """The ports at this moment. There are none if the cluster cannot have ``--localhost``."""
        bound: Mapping[str, Sequence[tuple[str, int]]] = {}
        if ask := ClusterTraits.of(cluster).bound_addresses:
            with suppress(HarnessError):
                bound = await ask()
        return cls(localhost_of(cluster), bound)

    def mistake(self) -> str:
        """Why ``--localhost`` does not fit the servers. Empty if it fits, or is not given."""
        if not self.given.ports:
            return ""
        for node, addresses in self.bound.items():
            for host, port in addresses:
                owner = self.given.node_at("localhost", port)
                if owner not in (None, node):
                    return (
                        f"--localhost gives port {port} to {owner}, but {node} listens on it. "
                        "List only ports that one node has, in the order of the nodes."
                    )
                if owner and not any((other, port) in addresses for other in _REACHED):
                    return (
                        f"{node} has opened port {port} only at {host}. With --localhost, let "
                        "the server listen on 127.0.0.1 or 0.0.0.0."
                    )
        return self._forgotten(self._own_ports(high=False))

    def advice(self) -> str:
        """What may help if the servers do not find each other. Empty if nothing points here."""
        own = self._own_ports(high=True)
        if self.given.ports:
            return self.mistake() or self._forgotten(own)
        if len(own) > 1 and all(own.values()):
            return (
                "each server listens on a different port. If they call each other at localhost, "
                f"pass {as_option(own.values())}."
            )
        return ""

    def _forgotten(self, own: Mapping[str, Sequence[int]]) -> str:
        """Advises adding the ``own`` ports that ``--localhost`` lacks. May be empty."""
        given = self.given.ports
        new = {node: [port for port in own[node] if port not in given[node]] for node in own}
        nodes_with_new_ports = [node for node, ports in new.items() if ports]
        # If only one node has such a port, the others may be about to open the same one.
        if len(nodes_with_new_ports) < 2:
            return ""
        return (
            "the servers listen on more ports than --localhost lists, and cannot reach each other "
            f"there. Pass {as_option((*given[node], *new[node]) for node in own)}."
        )

    def _own_ports(self, *, high: bool) -> dict[str, list[int]]:
        """Returns each node's fixed ports of localhost that no other node has.

        The kernel may have chosen a high port at random. With ``high``, such a port counts as fixed
        if another node has a port near it.
        """
        ports = {
            node: {port for host, port in addresses if host in (*_REACHED, *_LOOPBACK)}
            for node, addresses in self.bound.items()
        }
        node_counts = Counter(port for own in ports.values() for port in own)

        def is_fixed(node: str, port: int) -> bool:
            is_near = any(abs(port - other) <= _NEAR for other in node_counts.keys() - ports[node])
            return port < _FIRST_RANDOM_PORT or (high and is_near)

        return {
            node: sorted(port for port in own if node_counts[port] == 1 and is_fixed(node, port))
            for node, own in ports.items()
        }


def advice_after_exit(cluster: Cluster, last_words: str) -> str:
    """Advises ``--localhost`` if the last words of a server name localhost. Otherwise empty.

    The open ports cannot give this advice, because a server that cannot join its peers may exit
    before all ports are open.
    """
    can_share = ClusterTraits.of(cluster).bound_addresses and len(cluster.nodes) > 1
    names_localhost = any(host in last_words for host in ("localhost", "127.0.0.1", "[::1]"))
    if can_share and names_localhost and not localhost_of(cluster).ports:
        return (
            "If the servers call each other at localhost, pass the port of each node, as in "
            "--localhost 8001,8002,8003."
        )
    return ""
