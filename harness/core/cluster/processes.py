"""The server processes of the nodes, their resources and their clocks."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Protocol, runtime_checkable


@dataclass(frozen=True, slots=True)
class ServerSpec:
    """The command of a node's server. Its output goes to ``log.txt`` in the node's home."""

    argv: tuple[str, ...]
    env: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ProcessState:
    """The state of a node's server process.

    ``state`` is ``running``, ``stopped`` (by SIGSTOP) or ``gone`` (there is no process). ``pid`` is
    None if the server is gone. ``starts`` is the number of times that the server was started.
    ``exit_code`` is that of a server that is gone, if it is known. It can be a negated signal.
    ``inner_exits`` has the exit codes of the serving processes that have ended since the last
    start. Their start script may still run, and may have started them again.
    """

    state: str
    pid: int | None
    starts: int
    exit_code: int | None = field(default=None, compare=False)
    inner_exits: tuple[int | None, ...] = field(default=(), compare=False, kw_only=True)


class ProcessControl(Protocol):
    """Starts, stops and pauses the server process of each node.

    The node's address, disk and firewall rules stay when its server ends.
    """

    async def launch(self, node: str, spec: ServerSpec) -> None:
        """Starts a server for the first time. ``start`` uses the same command again."""

    async def start(self, node: str) -> None:
        """Starts the server, unless it is running."""

    async def kill(self, node: str) -> None:
        """Sends SIGKILL, and waits until the process is gone."""

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        """Sends SIGTERM, and SIGKILL after the timeout. True if SIGTERM was enough."""

    async def pause(self, node: str) -> None:
        """Sends SIGSTOP to all processes of the server."""

    async def resume(self, node: str) -> None:
        """Sends SIGCONT to all processes of the server."""

    async def state(self, node: str) -> ProcessState:
        """The state of the server, read from /proc."""


BeforeStart = Callable[[str], Mapping[str, str]]
"""Gets a node whose server is about to start, and returns further environment variables."""


@runtime_checkable
class AnnouncesStarts(Protocol):
    """A :class:`ProcessControl` that calls a function before each start of a server."""

    before_start: BeforeStart | None


def announced(spec: ServerSpec, node: str, before_start: BeforeStart | None) -> ServerSpec:
    """Calls ``before_start``, and returns the command with its variables."""
    return replace(spec, env={**spec.env, **before_start(node)}) if before_start else spec


@runtime_checkable
class ExplainsExits(Protocol):
    """A :class:`ProcessControl` that can ask a supervisor, such as Kubernetes, about exits."""

    async def why_ended(self, node: str) -> str:
        """The supervisor's reason for an exit that has just happened. Empty if it gives none."""


@runtime_checkable
class AwaitsExits(Protocol):
    """A :class:`ProcessControl` that need not be asked often whether its servers still run."""

    async def await_exit(self, nodes: Collection[str], limit_s: float) -> None:
        """Waits until a process that ``state`` has seen in a node ends. It may return earlier."""


@runtime_checkable
class Supervised(Protocol):
    """A :class:`ProcessControl` whose servers are restarted by another system, such as Kubernetes.

    That system decides when a server returns, and may end servers for its own reasons.

    Attributes:
        start_limit_s: the longest time for which ``start`` waits for the other system.
        keeps_down: whether a killed server stays down until ``start``.
    """

    start_limit_s: float
    keeps_down: bool

    async def await_restarts(self) -> None:
        """Waits until every server has been restarted that is down.

        Raises:
            EnvironmentFailure: a server did not return, or cannot be controlled any more.
        """

    async def disturbance(self) -> str | None:
        """What the other system did that can explain why servers do not serve, or None.

        Restarts before :meth:`await_restarts` returned do not count.
        """


@runtime_checkable
class PowerControl(Protocol):
    """A :class:`ProcessControl` that can simulate a power failure of a node."""

    async def power_off(self, node: str) -> int:
        """Simulates a power failure: ends the server and discards data that it had not synced.

        Like a real disk, the node may lose all, some or none of this data. The method first waits a
        short time for the server to begin a sync, so that the power fails during the sync. Returns
        the number of lost bytes.
        """


@runtime_checkable
class WipesData(Protocol):
    """A :class:`ProcessControl` that can delete all stored data of a node."""

    async def wipe(self, node: str, keep: Collection[str]) -> int:
        """Empties the home of a node whose server is not running.

        The server's log and the files in ``keep`` stay, because they belong to the harness. Returns
        the number of removed bytes.
        """


@runtime_checkable
class ChangesVersion(Protocol):
    """A :class:`ProcessControl` that can run another version of a server."""

    async def change_version(self, node: str, *, new: bool) -> str:
        """Restarts a server in the ``new`` version, or in the original one.

        The server keeps its data. Returns the name of the version.
        """


@dataclass(frozen=True, slots=True)
class Limit:
    """How much of each resource a server may use. The default is no limit.

    Attributes:
        cpu: the number of processors. 0.1 is a tenth of one.
        memory: how many bytes the server may use in addition to those that it already uses.
        files: whether the server can open no more files than it has open now.
    """

    cpu: float | None = None
    memory: int | None = None
    files: bool = False


@dataclass(frozen=True, slots=True)
class Hits:
    """How often a server reached its limits since they were set.

    ``throttled`` counts periods of 100 ms in which the server had to wait for a processor.
    ``refused`` counts failed requests for memory. ``exhausted`` is the number of processes that
    cannot open another file now.
    """

    throttled: int = 0
    refused: int = 0
    exhausted: int = 0


class ResourceControl(Protocol):
    """Limits the resources of the servers."""

    async def limit(self, node: str, limit: Limit) -> None:
        """Limits what the server's current processes can use. ``Limit()`` removes the limit."""

    async def hits(self, node: str) -> Hits:
        """How often the server reached its limits. All zero if it has no limits."""


@runtime_checkable
class HasResources(Protocol):
    """A :class:`Cluster` that can limit its servers' processor time, memory and open files."""

    resources: ResourceControl


@dataclass(frozen=True, slots=True)
class ClockSkew:
    """How the clocks of a node differ from the true time.

    Attributes:
        offset_ns: the error of the wall clock, without the drift that ``rate`` causes.
        rate: the speed of both clocks. 1 is the correct speed.
        strobe_ns: how far the wall clock jumps back and forth. 0 means that it does not jump.
        strobe_period_ns: the time between these jumps.
        monotonic_rate: an additional factor for the speed of the monotonic clock. This clock never
            jumps.
    """

    offset_ns: int = 0
    rate: float = 1.0
    strobe_ns: int = 0
    strobe_period_ns: int = 0
    monotonic_rate: float = 1.0


class ClockControl(Protocol):
    """Changes the clocks that the servers read. The clock of the host never changes."""

    async def skew(self, node: str, skew: ClockSkew) -> None:
        """Sets the skew of a node's clocks. ``ClockSkew()`` removes it.

        The server sees the change when it reads its clock next.
        """
