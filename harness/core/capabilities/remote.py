"""Nodes on other machines: the protocol that their runtimes implement."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, runtime_checkable

from harness.core.plan import RunSpec


@runtime_checkable
class OnOtherMachines(Protocol):
    """A :class:`~harness.core.cluster.Runtime` whose nodes are on the user's machines.

    Call :meth:`use` first. Before that, the runtime knows no machine and has no leftovers.
    """

    def use(self, spec: RunSpec) -> None:
        """Takes the options that name the machines and the servers. Connects to nothing.

        Raises:
            UsageError: the options do not fit each other.
        """

    def node_names(self) -> tuple[str, ...]:
        """The names of the nodes.

        Raises:
            UsageError, EnvironmentFailure: the nodes cannot be found.
        """

    def starts_servers(self) -> bool:
        """Whether the servers begin and end with the run. Otherwise they run before and after."""

    def affected(self) -> Sequence[str]:
        """Looks at the machines, and describes in a line for each node what faults can touch.

        Changes nothing on the machines.

        Raises:
            UsageError, EnvironmentFailure: a machine cannot be reached, or has no such server.
        """
