"""The system under test, its clients, and the abilities that only some targets have."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from harness.core.application import Application
from harness.core.cluster import Cluster, Place, ServerSpec
from harness.core.fresh_names import UNCHANGED, FreshNames
from harness.core.history.payloads import SMALL
from harness.core.operations import Call, Completion


class Client(Protocol):
    """The connection of one client process to the system under test.

    ``invoke`` never raises an exception for an error of the system or the network. It returns a
    :class:`Completion`. A time-out, or a reset after sending, is INFO and never FAIL.
    """

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes one call and returns its outcome."""

    async def close(self) -> None:
        """Closes the connection. Can be called twice."""


@dataclass(frozen=True, slots=True)
class TargetOptions:
    """The options of a target.

    Attributes:
        election_timeout_ms: either two numbers, which are the range for all nodes, or one number
            for each node. Empty means the target's default.
        choices: a value for each option that the target offers (:class:`HasChoices`).
        name, client, server: describe the user's own system. ``client`` is a class or a command,
            ``server`` is a command.
        workload: the name of the workload.
        host_network: whether the user's clients stay in the host's network.
        model: the model of the workload, if it has one.
        sql, sql_replica, isolation, promise, txn_pause_ms, operation_timeout_s: the options of
            :class:`~harness.core.plan.RunSpec` with the same names.
        probe: a harmless call that shows whether a node serves, if the workload has its own.
        actions, rejoin, upgrade, sql_variety: also options of :class:`~harness.core.plan.RunSpec`.
        external: whether the servers are in the user's containers or on other machines.
        outlives_run: whether the servers still run after the run.
        application: the user's own operations, if they are the workload.
        client_processes, entry, dataset: also options of :class:`~harness.core.plan.RunSpec`.
        host: gives the command of the server, if the system is an embedded library.
        shared_program: gives a client of a node the process that it shares with others, if any.
        restores_disks: whether the data of another run with the same plan may be put on the disks.
        server_flags: further arguments of the servers, for a target that sets ``takes_flags``.
        names: those of the run. All clients from :meth:`Target.client` get them automatically, so
            a target needs them only for other things that it creates in the system.
    """

    bugs: tuple[str, ...] = ()
    election_timeout_ms: tuple[int, ...] = ()
    seed: int = 0
    choices: Mapping[str, str] = field(default_factory=dict)
    name: str = ""
    client: type | str = ""
    server: str = ""
    workload: str = ""
    host_network: bool = False
    model: str | None = None
    sql: str = ""
    sql_replica: str = ""
    isolation: str = ""
    promise: str = ""
    txn_pause_ms: float = 0.0
    operation_timeout_s: float = 5.0
    probe: Call | None = None
    actions: tuple[str, ...] = ()
    rejoin: str = ""
    upgrade: str = ""
    external: bool = False
    outlives_run: bool = False
    sql_variety: tuple[str, ...] = ()
    application: Application | None = None
    client_processes: int = 0
    host: Callable[[Place], ServerSpec] | None = None
    shared_program: Callable[..., object] | None = None
    restores_disks: bool = False
    entry: tuple[str, ...] = ()
    dataset: str = SMALL
    server_flags: str = ""
    names: FreshNames = UNCHANGED
    longest_recovery_s: float = 0.0


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """What a node reports. ``role`` is ``leader``, ``follower`` or ``candidate``.

    ``wall_ns`` and ``monotonic_ns`` are the times that the node's own clocks show.
    """

    node: str
    role: str
    term: int
    leader: str | None
    wall_ns: int | None = None
    monotonic_ns: int | None = None


class Target(Protocol):
    """A system under test. Created with :class:`TargetOptions`."""

    name: str
    promise: str
    """What the target promises, as the end of the sentence "Target raft promises …"."""

    def server(self, place: Place) -> ServerSpec:
        """The command that starts a node."""

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Waits until every running node serves.

        Raises:
            NodeFailure: it took too long.
        """

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client with which process ``process`` calls ``node``. It connects at its first call."""


@runtime_checkable
class HasLeader(Protocol):
    """A target that can report the leader and the role of each node."""

    async def statuses(self, cluster: Cluster, timeout_s: float) -> Mapping[str, NodeStatus]:
        """The status of each node that answered in time."""


@dataclass(frozen=True, slots=True)
class LogStatus:
    """The current term of a node, and the term and the index of the last entry in its log."""

    term: int
    last_term: int
    last_index: int


@runtime_checkable
class ReportsLogs(HasLeader, Protocol):
    """A target whose nodes report where their logs end."""

    async def logs(self, cluster: Cluster, timeout_s: float) -> Mapping[str, LogStatus]:
        """The end of the log of each node that answered in time."""


@dataclass(frozen=True, slots=True)
class Members:
    """The members of a system: voters, and learners, which only receive the log."""

    voters: tuple[str, ...]
    learners: tuple[str, ...] = ()


@runtime_checkable
class HasMembership(Protocol):
    """A target whose members can change while it runs.

    Each change is a request to the leader, as an operator would send it. The change is done when it
    is committed. It does no harm to repeat a change. A removed node continues to run. A node that
    lost its disk must be removed before it is added again.
    """

    async def members(self, cluster: Cluster, timeout_s: float) -> Members | None:
        """The members that the current leader has committed. None if there is no leader."""

    async def remove_member(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Removes a node from the voters, and stops sending it the log.

        Raises:
            NodeFailure: the change was not committed in time. It may still be committed later,
                unless another change comes first.
        """

    async def add_learner(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Adds a node that receives the log but does not vote.

        Raises:
            NodeFailure: see :meth:`remove_member`.
        """

    async def promote(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Turns a learner into a voter. Its log must be nearly complete.

        Raises:
            NodeFailure: see :meth:`remove_member`, or the learner is too far behind.
        """


@runtime_checkable
class HasTransfer(Protocol):
    """A target whose leader can transfer its leadership."""

    async def transfer(self, cluster: Cluster, to: str, timeout_s: float) -> None:
        """Starts to transfer the leadership to the node ``to``.

        Use :class:`HasLeader` to see whether the transfer succeeds.

        Raises:
            NodeFailure: there is no leader, or it cannot transfer its leadership.
        """


@runtime_checkable
class HasCompaction(Protocol):
    """A target whose nodes can replace their log by a snapshot."""

    async def compact(self, cluster: Cluster, node: str, timeout_s: float) -> int:
        """Asks a node to replace its log by a snapshot. Returns the snapshot's last index.

        Raises:
            NodeFailure: the node did not answer.
        """


@runtime_checkable
class NeedsMajority(Protocol):
    """A target that declares whether it needs a majority of the nodes for every answer.

    If ``needs_majority`` is true, the target never serves a read from a lease, and never
    acknowledges a write that only one node has.
    """

    needs_majority: bool


@runtime_checkable
class StaysUp(Protocol):
    """A target that declares whether its servers exit only if their disk or a resource fails.

    If ``stays_up`` is true, every other exit is a crash, even after the loss of a quorum.
    """

    stays_up: bool


@runtime_checkable
class ReportsRevision(Protocol):
    """A target whose answers contain a position in the order of its writes.

    The position can be a revision or a log index. It is stored in
    :attr:`harness.core.operations.Completion.position`.
    """

    gives_positions: bool


@runtime_checkable
class HasTrace(Protocol):
    """A target whose nodes write a trace (docs/trace-format.md)."""

    trace_file: str
    """The name of the trace in the node's home."""


@runtime_checkable
class HasClockFile(Protocol):
    """A target whose servers read the time from a file, so that the harness can change it.

    All other servers need :class:`~harness.core.capabilities.process_clocks.SkewsProcesses`.
    """

    clock_file: str
    """The name of the file with the time, in the node's home."""


def harness_files(target: Target) -> list[str]:
    """Files in the home of a node that belong to the harness, not to the server."""
    names = [target.trace_file] if isinstance(target, HasTrace) else []
    return [*names, target.clock_file] if isinstance(target, HasClockFile) else names


@runtime_checkable
class HasChoices(Protocol):
    """A target with its own options (``harness run --option NAME=VALUE``)."""

    choices: Mapping[str, tuple[str, ...]]
    """Option → its possible values. The first one is the default."""


@runtime_checkable
class StdioTarget(Protocol):
    """A target whose servers have no network.

    Their messages are lines on standard input and output, as in Maelstrom's protocol.
    """

    def greetings(self, nodes: Sequence[str]) -> Sequence[dict[str, Any]]:
        """Requests that every node receives after its start, following the message ``init``."""

    def look(self) -> dict[str, Any]:
        """A request that changes nothing. The answer shows that a node serves."""


@runtime_checkable
class ChecksClient(Protocol):
    """A target with a client by the user, which it can check before the load."""

    async def check_client(self, cluster: Cluster) -> None:
        """Calls the client.

        Raises:
            UsageError: the client has a mistake.
        """


@runtime_checkable
class HoldsResources(Protocol):
    """A target that holds connections and data for the time of a run."""

    async def connect_clients(self, cluster: Cluster, nodes: tuple[str, ...]) -> None:
        """Opens connections before the load. ``nodes`` has the node of each client."""

    async def release_resources(self, cluster: Cluster) -> None:
        """Gives up what the run holds. It is called however the run ends."""


@runtime_checkable
class Reservable(Protocol):
    """A target that already runs, and that two runs must not use at the same time."""

    def reserved(self, cluster: Cluster) -> AbstractAsyncContextManager[None]:
        """Keeps other runs out.

        Raises:
            EnvironmentFailure: another run uses the system.
        """


@runtime_checkable
class HasDrivers(Protocol):
    """A target whose clients open their connections themselves, usually through a driver."""

    in_cluster_network: bool
    """Should the clients live in the cluster's network, instead of the host's?"""


@runtime_checkable
class HasFunctions(Protocol):
    """A target that lists the functions that clients can call.

    For other targets, the harness has to call a function to find out whether it exists.
    """

    functions: frozenset[str]
    """The names of the functions, as in :class:`~harness.core.operations.Call`."""


@runtime_checkable
class HasLimits(Protocol):
    """A target that reports which of its internal limits a simulated run reached.

    An example is the maximum size of a message.
    """

    @property
    def limits(self) -> Mapping[str, bool]:
        """The limits of its servers by name, and whether the run reached each."""


@runtime_checkable
class HasHarmlessChoices(HasChoices, Protocol):
    """A target with options that do not change what it promises."""

    harmless: frozenset[str]
    """The names of the options that do not change what the target promises.

    With ``--swarm`` each seed chooses their values.
    """


@runtime_checkable
class FitsSmallRuns(Protocol):
    """A target with options that let a run with little data reach its rarely used code."""

    for_small_runs: tuple[str, ...]
    """These options, as ``NAME=VALUE``. ``--guided`` uses each of them in most of its runs."""


@dataclass(frozen=True, slots=True)
class Containers:
    """Containers of the user in which the servers of a target run.

    Attributes:
        compose: the path of a Compose file that starts them. Its services are the nodes.
        names: running containers by name, or a label ``name=value``. They keep running after the
            run.
        upgrade: the image with another version of the server, for faults that change the version.
        data: the folders in the containers that hold the data, as ``FOLDER`` or ``NODE:FOLDER``.
        share: the names of what the Compose file may use outside of its project.
    """

    compose: str = ""
    names: tuple[str, ...] = ()
    upgrade: str = ""
    data: tuple[str, ...] = ()
    share: tuple[str, ...] = ()


@runtime_checkable
class ExternalContainers(Protocol):
    """A target whose servers run in containers of the user."""

    containers: Containers
