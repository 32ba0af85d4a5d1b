"""The services of a system. Each is a group of nodes, to which quorums and leaders belong."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Protocol, runtime_checkable

from harness.core.cluster import Cluster, SeesConnections
from harness.core.cluster.localhost import localhost_of
from harness.core.errors import HarnessError

MOST_NODES = 32
"""The most nodes of all ``[services.NAME]`` together."""
_DIAL_S = 1.0


@dataclass(frozen=True, slots=True)
class Service:
    """Nodes that run the same program, such as the workers, or the members of a database.

    Attributes:
        serves_clients: whether clients call its nodes.
        trusted: whether its disks are left untested.
        is_default: whether a planned fault without an aim hits its nodes.
        after: the services for which the harness waits before it starts this one.
        may_end: whether it may be a job that ends when its work is done.
        has_folder: whether its nodes have a data folder.
        runs_like: the first service with the same image and program. Empty if this is unknown.
        ports: the ports on which its nodes listened after their start.
        talks_to: the nodes with which its nodes exchanged packets after their start.
    """

    name: str
    nodes: tuple[str, ...]
    serves_clients: bool = True
    trusted: bool = False
    is_default: bool = True
    after: tuple[str, ...] = ()
    may_end: bool = False
    has_folder: bool = False
    runs_like: str = ""
    ports: tuple[int, ...] = ()
    talks_to: tuple[str, ...] = ()

    @property
    def may_hold_data(self) -> bool:
        """Whether its nodes have a data folder, or talk to each other as replicas do."""
        return self.has_folder or not {*self.nodes}.isdisjoint(self.talks_to)


@runtime_checkable
class HasServices(Protocol):
    """A target whose nodes may belong to services."""

    node_services: tuple[Service, ...]

    async def find_entry(
        self, cluster: Cluster, limit_s: float, asked: Callable[[str], Collection[int]]
    ) -> str:
        """Marks the services that answer the client. Returns their names, if they were unknown.

        ``asked`` has the ports of a node for whose address the client has asked.
        """


def service_names(services: Iterable[Service]) -> dict[str, str]:
    """The name of each node's service."""
    return {node: service.name for service in services for node in service.nodes}


def replica_names(service: str, count: int) -> tuple[str, ...]:
    """The names of a service's nodes: ``db``, or ``api1`` and ``api2``."""
    return (service,) if count == 1 else tuple(f"{service}{n}" for n in range(1, count + 1))


def entry_nodes(services: Iterable[Service]) -> tuple[str, ...]:
    """The nodes of the services that clients call."""
    return tuple(node for service in services if service.serves_clients for node in service.nodes)


def data_services(services: Collection[Service]) -> list[Service]:
    """The services that hold the clients' data. All services if none shows a sign of data.

    If clients call a service that has data, the others only help it, as coordinators do.
    """
    holders = [service for service in services if service.may_hold_data]
    return [service for service in holders if service.serves_clients] or holders or [*services]


def services_of(cluster: Cluster) -> tuple[Service, ...]:
    """The services of a cluster. Its target has them, because it finds out which ones serve."""
    target = getattr(getattr(cluster, "request", None), "target", None)
    return getattr(target, "node_services", ())


def called_nodes(cluster: Cluster) -> tuple[str, ...]:
    """The nodes that clients call, even if ``cluster`` is the view of another service."""
    return entry_nodes(services_of(cluster)) or cluster.nodes


def possible_jobs(cluster: Cluster) -> list[str]:
    """The nodes that may end when their work is done."""
    return [*service_names(service for service in services_of(cluster) if service.may_end)]


async def open_ports(cluster: Cluster, node: str) -> set[int]:
    """The TCP ports on which other nodes can reach a node. Empty if they are unknown."""
    with suppress(HarnessError):
        if isinstance(cluster.network, SeesConnections):
            listening = await cluster.network.listening(node)
            localhost_ports = localhost_of(cluster).ports.get(node, ())
            return {
                port
                for host, port in listening
                if port in localhost_ports or not ip_address(host).is_loopback
            }
    return set()


async def accepts(cluster: Cluster, node: str, port: int) -> bool:
    """Whether a client can connect to a port of a node."""
    with suppress(HarnessError, OSError):
        _, writer = await cluster.dial(node, port, _DIAL_S)
        writer.close()
        return True
    return False


def tested_disks(services: Iterable[Service]) -> tuple[str, ...]:
    """The nodes of the services that are not trusted."""
    return tuple(service_names(service for service in services if not service.trusted))
