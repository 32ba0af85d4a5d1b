"""The abilities of runtimes that use the containers of the user."""

from __future__ import annotations

from typing import Protocol, runtime_checkable

from harness.core.protocols.targets import Containers


@runtime_checkable
class AcceptsExternalContainers(Protocol):
    """A runtime that can use containers of the user as nodes."""

    def nodes_of(self, containers: Containers, wanted: tuple[str, ...]) -> tuple[str, ...]:
        """Chooses the containers that become nodes, and returns their names.

        ``wanted`` has the names of the containers that the user chose. If it is empty, the runtime
        chooses the containers that look like one cluster.

        Raises:
            UsageError: there is no such file, service or container.
            EnvironmentFailure: no program here can read the Compose file.
        """


@runtime_checkable
class ExplainsNodes(Protocol):
    """A runtime that explains the last result of :meth:`AcceptsExternalContainers.nodes_of`."""

    why_nodes: str
    """The reasons for the choice. Empty if the user chose the nodes."""
