"""The protocols that targets, workloads, nemeses and checks implement, also those in plug-ins.

Abilities that only some targets have are separate protocols (:class:`HasLeader`, …), tested with
``isinstance``. Everything is async code on one event loop, so that a simulated runtime can replace
a real one.
"""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace
from math import inf
from pathlib import Path
from typing import Any, Protocol, cast, runtime_checkable

from harness.core.application import Application
from harness.core.cluster import Cluster, Link, Place, ServerSpec
from harness.core.effects import EffectLog, EffectSpan
from harness.core.faults import FaultRecord, FaultSpec, FaultStep, Proof
from harness.core.machine_clocks import MachineClock
from harness.core.observations import Observations
from harness.core.operations import Call, Completion, History, Operation
from harness.core.reference_counts import ReferenceCounts
from harness.core.values import Value
from harness.core.verdict import CheckResult

# -- the system under test ---------------------------------------------------------------------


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

    All other servers need :class:`~harness.core.process_clocks.SkewsProcesses`.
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
    """

    compose: str = ""
    names: tuple[str, ...] = ()
    upgrade: str = ""
    data: tuple[str, ...] = ()


@runtime_checkable
class ExternalContainers(Protocol):
    """A target whose servers run in containers of the user."""

    containers: Containers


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


# -- workloads ----------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class WorkloadOptions:
    """What a workload knows about the run before the run begins."""

    nodes: tuple[str, ...]
    concurrency: int
    lacking: frozenset[str] = frozenset()
    """Optional functions of the workload that the clients lack."""
    txn_length: int = 4
    txn_keys: int = 8
    txn_contention: float = 1.0
    txn_reads: float = 0.5
    """These four are the options of :class:`~harness.core.plan.RunSpec` with the same names."""
    short_keys: bool = False
    """Whether transactions have periods in which they meet mostly on new keys."""


class Workload(Protocol):
    """Chooses the calls of the clients, and names the checks for the results.

    Created with (rng, WorkloadOptions). A workload is a pure state machine. The engine asks it for
    the next call of a thread, and reports how each call ended.
    """

    name: str
    model: str | None
    """The model for the linearizability check. None if the workload does not use this check."""
    checkers: tuple[str, ...]
    """The names of the checks."""
    functions: frozenset[str]
    """The functions that the workload calls.

    Functions in the workload's attribute ``optional`` are left out if the clients lack them. Its
    attribute ``defines`` has a :class:`~harness.core.operations.Function` for each new function.
    If its attribute ``in_step`` is true, all threads call at the same moments.
    """

    def next(self, thread: int) -> Call | None:
        """The next call of a client thread (0 … concurrency-1). None ends the thread."""

    def ended(self, call: Call, completion: Completion) -> None:
        """Tells the workload that a call has ended, and how."""

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """The calls to make after the last fault, as (node, call). None stands for any node."""


# -- faults -------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class FaultContext:
    """Gives a fault access to the nodes, to the target, and to what other faults need."""

    cluster: Cluster
    target: Target
    id: str
    claims: ReferenceCounts = field(default_factory=ReferenceCounts)
    """What the active faults of the run need, such as servers that must stay down."""
    traffic: Mapping[Link, int] = field(default_factory=dict)
    """The packets on each link shortly before the fault. Empty if they were not counted."""
    left_s: Callable[[], float] = lambda: inf
    """How much longer the fault may wait for the system, so that the run ends in time."""
    burst: Callable[..., None] = lambda *_: None
    """``burst(node, clients, calls=1)`` lets additional clients call a node. It does not wait."""
    effects: EffectLog = field(default_factory=EffectLog)
    """Records what the fault does. Kills, pauses, cuts and disk faults of ``cluster`` go here."""
    seen: Observations = field(default_factory=Observations)
    """What the run has seen of the system, such as acknowledged writes and failover times."""

    def is_late(self) -> bool:
        """Whether the run's time is up, so that the fault must stop waiting for the system."""
        return self.left_s() <= 0

    @property
    def number(self) -> int:
        """The fault's place among those of its nemesis, such as 2 for ``P2``."""
        return int("".join(filter(str.isdigit, self.id)) or 0)

    @property
    def led(self) -> bool:
        """Whether the target can report its leader. If not, :meth:`leader` is only a guess."""
        # This runs at every poll for the leader, and isinstance() is slow for a protocol.
        return getattr(self.target, "statuses", None) is not None

    async def leader(self, timeout_s: float = 1.0) -> str | None:
        """The leader of the highest term among the nodes that answer. None if there is none.

        If the target cannot report its leader, this is a guess: the node that clearly sends and
        receives the most packets. If there is none, each fault gets the next node in turn.
        """
        if not self.led:
            packets: Counter[str] = Counter()
            for link, count in self.traffic.items():
                packets.update(dict.fromkeys(link, count))
            match packets.most_common(2):
                case [(busiest, most), (_, fewer)] if most > 1.25 * fewer:
                    return busiest
            return self.cluster.nodes[self.number % len(self.cluster.nodes)]
        status = await self.leading(timeout_s)
        return None if status is None else status.node

    async def leading(self, timeout_s: float = 1.0) -> NodeStatus | None:
        """The status that the leader reports. None if there is no leader.

        If the system reports no terms, ``term`` counts the leaders that the run has seen.
        """
        if not self.led:
            return None
        statuses = await cast(HasLeader, self.target).statuses(self.cluster, timeout_s)
        leaders = [status for status in statuses.values() if status.role == "leader"]
        if not any(it.term for it in statuses.values()):
            named = {node: node if it in leaders else it.leader for node, it in statuses.items()}
            terms = self.seen.succession.terms(named, len(self.cluster.nodes))
            leaders = [replace(it, term=terms[it.node]) for it in leaders]
        return max(leaders, key=lambda status: status.term, default=None)

    def take(self, what: str, things: Iterable[Any]) -> None:
        """Records that this fault needs ``things`` of the kind ``what``, until it releases them.

        For example, a fault that kills servers takes them with the kind ``down``. Then no other
        fault restarts these servers when it ends.
        """
        self.claims.of(what).take(self.id, things)

    def release(self, what: str, things: Iterable[Any] | None = None) -> None:
        """Records that this fault no longer needs ``things`` of the kind ``what``.

        None means all things of this kind.
        """
        self.claims.of(what).release(self.id, things)

    def is_first(self, queue: str) -> bool:
        """Joins a queue of faults that must take turns. Returns whether it is this fault's turn.

        The fault leaves the queue with :meth:`release`.
        """
        self.take(queue, (queue,))
        return next(iter(self.claims.of(queue).by_fault)) == self.id

    def held(self, what: str) -> frozenset[Any]:
        """The things of the kind ``what`` that other faults need."""
        return self.claims.of(what).of_others(self.id)


@dataclass(frozen=True, slots=True)
class Resolved:
    """What a fault hit, with the names of nodes instead of roles such as "the leader".

    ``words`` is a text for reports, and ``data`` is the same as JSON data. ``at_ns`` is when the
    fault began, on the monotonic clock. None means that it began when :meth:`Fault.begin` returned.
    ``effects`` last as long as the fault, and add to those in :attr:`FaultContext.effects`.
    """

    words: str
    data: Mapping[str, Value] = field(default_factory=dict)
    at_ns: int | None = None
    effects: tuple[EffectSpan, ...] = ()


class Fault(Protocol):
    """One injected fault. The engine calls ``begin``, ``prove`` and ``end``, in this order.

    It always calls ``end``, even if ``begin`` failed.
    """

    async def begin(self, context: FaultContext) -> Resolved:
        """Injects the fault. If it raises an exception halfway, ``end`` undoes what was done."""

    async def prove(self, context: FaultContext) -> Proof:
        """Whether the fault took effect, and the evidence. Called just before ``end``."""

    async def end(self, context: FaultContext) -> Proof:
        """Undoes the fault. Returns whether that worked, and the evidence. Can be called twice."""


@dataclass(frozen=True, slots=True)
class Variant:
    """One variant of a nemesis, ``name:variant`` on the command line.

    Attributes:
        words: a description.
        needs: what the runtime must be able to do for this variant, if it differs from the
            ``capability`` of the nemesis.
        by_name: whether the variant is used only if the user names it.
        least_nodes: the smallest number of nodes for which the variant works.
        every_second: whether the variant is preferred. The preferred variants share every second
            fault, beginning with the first. The other variants share the faults in between.
        early: whether the variant has its first turn before variants that are not ``early``.
            Preferred variants and other variants are ordered separately.
    """

    words: str
    needs: str = ""
    by_name: bool = False
    least_nodes: int = 1
    every_second: bool = False
    early: bool = False


class Nemesis(Protocol):
    """A kind of fault, such as partitions. Plans when its faults happen, and creates them."""

    name: str
    capability: str
    """What the runtime must be able to do. See :meth:`Runtime.lacks`."""
    colour: str
    """The colour of its faults in the report, from ``harness.reports.palette.FAULTS``."""
    variants: Mapping[str, Variant]

    def unfit(self, target: Target, *, simulated: bool) -> str | None:
        """Why the nemesis does not work with a target, whatever the runtime. None if it works."""

    def plan(
        self,
        rng: random.Random,
        nodes: tuple[str, ...],
        duration_ns: int,
        variant: str | None,
        intensity: str = "normal",
    ) -> tuple[FaultStep, ...]:
        """Plans the faults for a load of ``duration_ns``. The last fault ends before the load does.

        ``intensity`` is calm, normal or brutal, and decides how quickly faults follow each other.

        Raises:
            UsageError: the variant or the intensity is unknown, or the variant needs more nodes.
        """

    def fault(self, spec: FaultSpec) -> Fault:
        """Creates a fault from its planned parameters.

        Raises:
            UsageError: the parameters are not valid for this nemesis.
        """


def capability_of(nemesis: Nemesis, variant: str | None) -> str:
    """What a runtime must be able to do for a nemesis, or for one of its variants."""
    needs = nemesis.variants[variant].needs if variant else ""
    return needs or nemesis.capability


# -- checks -------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Limits:
    """How much time and memory a check may use.

    The time is in wall seconds. The memory is in bytes, in addition to what the process uses when
    the check starts.

    ``until`` is the time at which all parts of the check must end, in seconds of
    ``time.perf_counter()``. Several checks can share it.
    """

    time_s: float = 60.0
    memory_bytes: int = 2 << 30
    until: float = inf

    def from_now(self) -> Limits:
        """The limits of a check that begins now."""
        return replace(self, until=min(self.until, time.perf_counter() + self.time_s))

    def at_most(self, seconds: float) -> Limits:
        """The limits of a part that may use at most this many seconds."""
        return replace(self, time_s=min(seconds, self.time_s))


@dataclass(frozen=True, slots=True)
class Evidence:
    """The data for a check. ``traces`` are the trace files of the nodes that have one.

    Times in traces are times of the host's CLOCK_MONOTONIC. ``origin_ns`` is the time of this clock
    at time zero of the history. If a node is in ``clocks``, its trace has times of another machine.
    """

    history: History
    nodes: tuple[str, ...] = ()
    model: str | None = None
    traces: Mapping[str, Path] = field(default_factory=dict)
    origin_ns: int = 0
    faults: tuple[FaultRecord, ...] = ()
    election_ms: int = 300
    """The longest election time-out of a node."""
    isolation: str = ""
    """The isolation level that the database was asked for."""
    clocks: Mapping[str, MachineClock] = field(default_factory=dict)
    """The clock of each node that ran on another machine."""
    on_violation: Callable[[CheckResult], None] | None = None
    """A check can pass a proven violation to this before it explains it, so that it is stored."""
    application: Application | None = None
    """The user's own operations, if they were the workload."""
    promised_recovery_s: float | None = None
    """The value of ``--recovery-timeout``, if the user has set it."""
    rehearsal: Sequence[Sequence[Operation]] = ()
    """The calls of each key that a single client made before and after an application's load."""


class Checker(Protocol):
    """A check. Its result depends only on its arguments and the trace files.

    Its optional attribute ``description`` says what it expects of the system, for reports.
    """

    @property
    def name(self) -> str:
        """Its name in results and workloads."""

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Checks the data.

        UsageError is the only exception that it raises, whatever the data contains.

        Raises:
            UsageError: the history has operations that the check does not understand.
        """


# Names of version 0.1 (docs/compatibility.md).
TalksInLines = StdioTarget
GivesPositions = ReportsRevision
InContainers = ExternalContainers
TakesContainers = AcceptsExternalContainers
