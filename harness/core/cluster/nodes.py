"""A cluster of nodes, and the runtime that builds it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from harness.core.cluster.localhost import Localhost
from harness.core.cluster.network import NetworkControl
from harness.core.cluster.node_logs import lines_since
from harness.core.cluster.processes import ClockControl, ProcessControl

if TYPE_CHECKING:
    import asyncio  # It loads slowly, and checking a file does not need it.

SHARED = ".shared"
"""The folder beside the nodes' homes that all nodes can use. No node can have this name."""


@dataclass(frozen=True, slots=True)
class Place:
    """The paths and addresses that a node's server uses. Targets build its command line from them.

    ``home`` is a directory of the node that survives restarts. A server must store its data in the
    folder ``data`` of this directory, because disk and power faults apply only to that folder.
    ``code`` holds the Python packages of the project. ``home`` and ``code`` are paths as the node
    sees them. ``homes`` has the home of each node, if their paths differ. ``shared`` is a folder
    that all nodes can use, and is empty if the runtime has none.
    """

    node: str
    addresses: Mapping[str, str]
    python: str
    code: str
    home: str
    homes: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    shared: str = field(default="", kw_only=True)


def _silently(words: str) -> None:
    """Ignores progress messages."""


@dataclass(frozen=True, slots=True)
class Provision:
    """What a runtime has to build.

    Attributes:
        run_id: short, unique on this machine, and safe in names of networks, tables and containers.
        folder: the folder on this host that has the nodes' homes, as ``folder/<node>``.
        target, seed: the system under test and the seed of the run, for runtimes that need them.
        disks: whether disk and power faults must be possible.
        say: is called with a message for each automatic choice and each slow step, in the loop's
            thread.
        capabilities: what the run's faults need, such as ``partition``. None means anything.
        fixed_homes: whether the servers must see the same paths in every run.
        localhost: the ports of 127.0.0.1 that must lead to each node.
        has_only_clients: whether no test calls the nodes beside the harness's clients.
    """

    run_id: str
    nodes: tuple[str, ...]
    folder: Path
    firewall: str = "auto"
    target: object = None
    seed: int = 0
    disks: bool = False
    say: Callable[[str], None] = _silently
    capabilities: frozenset[str] | None = None
    fixed_homes: bool = False
    localhost: Localhost = field(default_factory=Localhost)
    shaper: str = "auto"
    has_only_clients: bool = False


class Cluster(Protocol):
    """The nodes of a run, and everything that controls them.

    The nodes exist only inside the context of :meth:`Runtime.provision`. They are removed
    completely when the context ends.
    """

    @property
    def runtime(self) -> str:
        """The name of the runtime."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the nodes."""

    @property
    def addresses(self) -> Mapping[str, str]:
        """The addresses at which the nodes reach each other, by name."""

    @property
    def network(self) -> NetworkControl:
        """Controls the links between the nodes."""

    @property
    def processes(self) -> ProcessControl:
        """Starts, stops and pauses the nodes' servers."""

    @property
    def clocks(self) -> ClockControl:
        """Skews the clocks that the servers read."""

    def place(self, node: str) -> Place:
        """The paths and addresses that the node's server uses."""

    def home(self, node: str) -> Path:
        """The path of the node's home on this host. It contains the node's logs and traces."""

    def address(self, node: str, port: int) -> tuple[str, int]:
        """The host and port at which any program on this machine reaches a port of a node.

        The connection is refused while no server listens. Can be called from any thread.

        Raises:
            EnvironmentFailure: programs on this machine cannot reach the port.
        """

    async def dial(
        self, node: str, port: int, timeout_s: float
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Opens a TCP connection to a node, as a client.

        Raises:
            OSError, TimeoutError: there was no connection, and nothing was sent.
        """


@runtime_checkable
class RemovesJitter(Protocol):
    """A :class:`Cluster` in which equal actions can take exactly the same time on all nodes."""

    def set_latency(self, constant_ns: int | None) -> None:
        """Gives all links this latency, and all syncs the same duration. None undoes this."""


def client_loop(cluster: Cluster) -> asyncio.AbstractEventLoop | None:
    """The event loop that runs in the cluster's network. None if clients use the host's network.

    The threads and processes that this loop starts are in the cluster's network, too.
    """
    network = getattr(cluster, "client_network", None)
    return None if network is None else network.loop


class Runtime(Protocol):
    """A way to run nodes, such as Docker containers, network namespaces or a simulation."""

    name: str

    def missing(self) -> str | None:
        """Why this runtime does not work on this machine, and how to fix that. None if it works."""

    def lacks(self, capability: str) -> str | None:
        """Why a capability (``partition``, ``pause``, ``loss``, …) does not work, or None."""

    def provision(self, request: Provision) -> AbstractAsyncContextManager[Cluster]:
        """Builds the nodes, but does not start their servers.

        Raises:
            EnvironmentFailure: the nodes cannot be built. This is raised on entering the context.
        """

    def leftovers(self) -> Sequence[str]:
        """Describes what earlier runs did not remove from this machine, such as containers.

        Ignores active runs.
        """

    def clean(self) -> Sequence[str]:
        """Removes what :meth:`leftovers` describes, and returns the descriptions."""


@runtime_checkable
class HasImages(Protocol):
    """A :class:`Runtime` that keeps images between runs."""

    def old_images(self) -> Sequence[str]:
        """Describes the images that only other versions of the harness use."""

    def remove_old_images(self) -> Sequence[str]:
        """Removes these images unless they are in use. Describes those that it removed."""


def last_lines(cluster: Cluster, node: str, count: int = 5) -> list[str]:
    """The last lines of a node's log.

    Leaves out the lines of ``^`` and ``~`` with which Python underlines code in a traceback.
    """
    return [line.strip() for line in lines_since(cluster.home(node) / "log.txt", 0)[-count:]]
