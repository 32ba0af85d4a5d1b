"""The services of a system. Each is a group of nodes, to which quorums and leaders belong."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Service:
    """Nodes that run the same program, such as the workers, or the members of a database.

    Attributes:
        serves_clients: whether clients call its nodes.
        trusted: whether its disks are left untested.
        is_default: whether a named fault without an aim hits its nodes.
    """

    name: str
    nodes: tuple[str, ...]
    serves_clients: bool = True
    trusted: bool = False
    is_default: bool = True


def service_names(services: Iterable[Service]) -> dict[str, str]:
    """The name of each node's service."""
    return {node: service.name for service in services for node in service.nodes}
