"""The services of a system. Each is a group of nodes, to which quorums and leaders belong."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.core.cluster import Cluster

MOST_NODES = 32
"""The most nodes of all ``[services.NAME]`` together."""


@dataclass(frozen=True, slots=True)
class Service:
    """Nodes that run the same program, such as the workers, or the members of a database.

    Attributes:
        serves_clients: whether clients call its nodes.
        trusted: whether its disks are left untested.
        is_default: whether a named fault without an aim hits its nodes.
        after: the services for which the harness waits before it starts this one.
    """

    name: str
    nodes: tuple[str, ...]
    serves_clients: bool = True
    trusted: bool = False
    is_default: bool = True
    after: tuple[str, ...] = ()


def service_names(services: Iterable[Service]) -> dict[str, str]:
    """The name of each node's service."""
    return {node: service.name for service in services for node in service.nodes}


def replica_names(service: str, count: int) -> tuple[str, ...]:
    """The names of a service's nodes: ``db``, or ``api1`` and ``api2``."""
    return (service,) if count == 1 else tuple(f"{service}{n}" for n in range(1, count + 1))


def entry_nodes(services: Iterable[Service]) -> tuple[str, ...]:
    """The nodes of the services that clients call."""
    return tuple(node for service in services if service.serves_clients for node in service.nodes)


def services_of(cluster: Cluster) -> tuple[Service, ...]:
    """The services of a cluster. Its target has them, because it finds out which ones serve."""
    target = getattr(getattr(cluster, "request", None), "target", None)
    return getattr(target, "node_services", ())


def called_nodes(cluster: Cluster) -> tuple[str, ...]:
    """The nodes that clients call, even if ``cluster`` is the view of another service."""
    return entry_nodes(services_of(cluster)) or cluster.nodes
