"""The options and the plan of a run."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field, fields, replace
from pathlib import PurePath
from typing import Any

from harness.core.cluster.localhost import Localhost
from harness.core.cluster.services import Service, entry_nodes
from harness.core.faults import FaultStep
from harness.core.history.payloads import FILLING_SHARE, LARGE, SMALL
from harness.core.isolation import ASKABLE, ISOLATION_LEVELS, level_words
from harness.core.nemeses.names import is_lasting
from harness.core.operations import Call
from harness.core.promises import AUTO, MAJORITY, NEEDS_RESTART, OFF, ON, SERVES, STANDBY, Promises
from harness.core.verdict import LINEARIZABLE, OBJECT_PROMISES

REFERENCE = "raft"
"""The name of the reference target."""
VM = "vm"
"""The name of the runtime whose engine runs in an emulated machine."""

_MOST_NAMED_NEMESES = 6
_LONGEST_NEMESES = 200
"""With more nemeses or more characters, the name of a run's folder has only their number."""


@dataclass(frozen=True, slots=True)
class Option:
    """How a field of :class:`RunSpec` is written on the command line.

    Attributes:
        flag: the name of the option, with dashes. The same name without the leading dashes is the
            key in ``harness.toml``.
        least, most: the smallest and the largest allowed number.
        choices: the allowed values of a text. Empty means that there is no fixed list.
        joined: whether a list is written as one argument with commas. Otherwise the flag is
            repeated for each item.
        always: whether the command that repeats a run includes the option even if it has its
            default.
        placeholder: the word that the help shows instead of a long list of choices.
    """

    flag: str
    help: str = ""
    least: float | None = None
    most: float | None = None
    choices: tuple[str, ...] = ()
    joined: bool = False
    always: bool = False
    placeholder: str = ""


def _field(default: Any, flag: str, help: str, **more: Any) -> Any:
    return field(default=default, metadata={"option": Option(flag, help, **more)})


@dataclass(frozen=True, slots=True, kw_only=True)
class RunSpec:
    """The options of a run. Times are in seconds.

    The command line, its help, ``harness.toml``, ``harness.run()`` and the command that repeats a
    run are all made from these fields.
    """

    target: str = _field(
        REFERENCE, "--target", "The system to test (harness list targets).", always=True
    )
    compose: str = _field(
        "",
        "--compose",
        "A Compose file that starts your system. Repeat it to merge files. Needs --client or "
        "--sql.",
    )
    data: tuple[str, ...] = _field(
        (),
        "--data",
        "The folders in the containers of --compose that disk and power faults apply to, such as "
        "/var/lib/db or db1:/data. Default: each node's own volumes.",
        joined=True,
    )
    share: tuple[str, ...] = _field(
        (),
        "--share",
        "What the system of --compose or of a manifest may use outside of its project: networks, "
        "containers, volumes or paths by their names, or host for the host's network.",
        joined=True,
    )
    containers: tuple[str, ...] = _field(
        (),
        "--containers",
        "Running containers to test: their names, or a label such as app=mystore. With --hosts or "
        "--kubernetes, give one name: the container that runs the server.",
        joined=True,
    )
    hosts: tuple[str, ...] = _field(
        (),
        "--hosts",
        "Machines to test over SSH, such as db1,db2,admin@db3. Each one is a node.",
        joined=True,
    )
    unit: str = _field("", "--unit", "The systemd unit of the server on each host.")
    pid_file: str = _field("", "--pid-file", "The PID file of the server on each host.")
    start_command: str = _field(
        "",
        "--start-command",
        "With --pid-file, the shell command that starts the server again after a kill.",
    )
    ssh: str = _field("ssh", "--ssh", "The ssh command, such as 'ssh -F staging.conf'.")
    kubernetes: str = _field(
        "",
        "--kubernetes",
        "Running Pods to test (statefulset/NAME or pods/LABEL=VALUE), or a manifest file that "
        "starts them.",
    )
    namespace: str = _field(
        "", "--namespace", "The Kubernetes namespace. Default: kubectl's current one."
    )
    kubectl: str = _field(
        "kubectl", "--kubectl", "The kubectl command, such as 'kubectl --context staging'."
    )
    agent_image: str = _field(
        "",
        "--agent-image",
        "The image for the Pods that inject faults. It needs Python, and nft or iptables.",
    )
    agent_namespace: str = _field(
        "",
        "--agent-namespace",
        "The namespace for the Pods that inject faults. Default: that of --namespace.",
    )
    yes: bool = _field(False, "--yes", "Inject faults into other machines without asking.")
    upgrade: str = _field(
        "",
        "--upgrade",
        "The new version for a rolling upgrade: an image with --compose, or a command with "
        "--server.",
    )
    rejoin: str = _field(
        "",
        "--rejoin",
        "The command that restarts a removed member after its disk is wiped. {command} stands for "
        "the node's usual command.",
    )
    actions: tuple[str, ...] = _field(
        (),
        "--actions",
        "Your client's own administrative methods, such as rebalance, which --nemesis action "
        "calls. If --client is a command, also list its standard actions, such as compact.",
        joined=True,
    )
    server: str = _field(
        "",
        "--server",
        "A command that starts one node. It may contain {node}, {address}, {peers:PORT}, {data}. "
        "No shell runs it.",
    )
    server_flags: str = _field(
        "",
        "--server-flags",
        "Further arguments for the servers of a known system, such as '--snapshot-count 100'. "
        "They may contain the placeholders of --server.",
    )
    maelstrom: str = _field(
        "", "--maelstrom", "A program that speaks Maelstrom's protocol, such as ./node.py."
    )
    client: str = _field(
        "", "--client", "How to call your system: FILE.py with a class, or a command."
    )
    embedded: str = _field(
        "",
        "--embedded",
        "A library to test: FILE.py with a class that keeps its files in node.data, or a command "
        "with {data}. Replaces --server and --client.",
    )
    sql: str = _field(
        "",
        "--sql",
        "The URL of a SQL database, such as postgresql://app:secret@{address:5432}/shop or "
        "sqlite:///{data}/test.db. Replaces --client.",
    )
    sql_replica: str = _field(
        "", "--sql-replica", "The URL of a replica, which gets the transactions that only read."
    )
    sql_variety: tuple[str, ...] = _field(
        ("all",),
        "--sql-variety",
        "The kinds of SQL statements that transactions may use, such as merge,savepoints. To "
        "exclude one kind, write no- before its name. 'none' sends only upserts and plain "
        "reads.",
        joined=True,
    )
    isolation: str = _field(
        "",
        "--isolation",
        f"The isolation level that clients request: {', '.join(ASKABLE)} (the default with --sql).",
        choices=ASKABLE,
        placeholder="LEVEL",
    )
    plugins: tuple[str, ...] = _field(
        (), "--plugin", "A Python file with your own targets, workloads, nemeses or checkers."
    )
    workload: str = _field(
        "register",
        "--workload",
        "What the clients do (harness list workloads), or FILE.py with your own operations. --sql "
        "and --isolation change the default to list-append. If your client lacks the default, "
        "harness run takes one that it has.",
        always=True,
    )
    nemeses: tuple[str, ...] = _field(
        ("partition",),
        "--nemesis",
        "Faults to inject, such as partition,kill:leader or slow:delay=300ms. 'all' mixes most "
        "kinds of faults, and 'none' injects no fault (harness list nemeses).",
        joined=True,
        always=True,
    )
    promise: str = _field(
        LINEARIZABLE,
        "--promise",
        "The consistency or isolation level that the system must keep, such as sequential. "
        "--isolation changes the default to its level.",
        choices=(*OBJECT_PROMISES, *ISOLATION_LEVELS),
        placeholder="LEVEL",
    )
    runtime: str = _field(
        "auto",
        "--runtime",
        "Where the nodes run: auto, docker, netns, vm, sim, or none if the system already runs.",
        always=True,
    )
    vm_memory_mb: int = _field(
        2048,
        "--vm-memory",
        "The memory of the emulated machine of --runtime vm, in megabytes. Files written in that "
        "machine also use this memory.",
        least=256,
        most=65_536,
    )
    vm_env: tuple[str, ...] = _field(
        (),
        "--vm-env",
        "The names of environment variables to pass to the clients with --runtime vm.",
        joined=True,
    )
    bugs: tuple[str, ...] = _field(
        (), "--bug", "Switch on a deliberate bug in the reference Raft (harness list bugs)."
    )
    options: tuple[str, ...] = _field(
        (), "--option", "An option of the target, as NAME=VALUE (harness list targets)."
    )
    intensity: str = _field(
        "normal",
        "--intensity",
        "How quickly faults follow each other.",
        choices=("calm", "normal", "brutal"),
    )
    branches: tuple[str, ...] = _field(
        (),
        "--branch",
        "Choose faults with another seed from some time on: 4200:7 uses seed 7 after 4200 ms. "
        "With 4200:7:kill, kills only begin at that time, and --nemesis must include kill.",
    )
    nodes: int = _field(
        5,
        "--nodes",
        "The number of nodes, or the names of services or containers.",
        least=1,
        most=9,
    )
    names: tuple[str, ...] = ()
    """The nodes' names, if they are not ``n1 … nN``."""
    services: tuple[Service, ...] = field(default=(), repr=False)
    """Each node is in one of them. Empty if all nodes are alike."""
    entry: tuple[str, ...] = _field(
        (),
        "--entry",
        "The services that clients call. Default: all services that answer the client.",
        joined=True,
    )
    trusted: tuple[str, ...] = _field(
        (),
        "--trusted",
        "Services that you do not want to test, such as db,cache. The harness injects no disk "
        "faults into them, and fewer faults of other kinds.",
        joined=True,
    )
    concurrency: int = _field(10, "--concurrency", "The number of clients.", least=1, most=500)
    client_processes: int = _field(
        0,
        "--client-processes",
        "The number of processes that run the clients. 0 lets the harness choose. If --client is "
        "a command, this is the number per node, and each process gets concurrent requests.",
        least=0,
        most=64,
    )
    rate: float = _field(
        100.0,
        "--rate",
        "Operations per second, for all clients together. 0 means no limit.",
        least=0,
    )
    burst: int = _field(
        1,
        "--burst",
        "How many calls each client occasionally sends at once. 1 means no bursts.",
        least=1,
    )
    dataset: str = _field(
        SMALL,
        "--dataset",
        "With 'large', clients fill the store before the faults begin, write large values, and "
        "delete data.",
        choices=(SMALL, LARGE),
    )
    txn_length: int = _field(
        4, "--txn-length", "The maximum number of steps in a transaction.", least=1, most=100
    )
    txn_keys: int = _field(
        8, "--txn-keys", "How many keys transactions use at a time.", least=1, most=10_000
    )
    txn_contention: float = _field(
        1.0,
        "--txn-contention",
        "How strongly transactions prefer a few hot keys, as the exponent of a Zipf distribution. "
        "0 uses all keys equally.",
        least=0,
        most=10,
    )
    txn_reads: float = _field(
        0.5,
        "--txn-reads",
        "The share of a transaction's steps that are reads, from 0 to 1.",
        least=0,
        most=1,
    )
    txn_pause_ms: float = _field(
        10.0,
        "--txn-pause",
        "The longest pause between two steps of a transaction, in milliseconds.",
        least=0,
    )
    time_limit_s: float = _field(
        60.0,
        "--time-limit",
        "How long clients send requests, in seconds. A fault in progress is finished first. With "
        "--nemesis crash:every, this is the time for the whole search.",
    )
    operation_timeout_s: float = _field(
        5.0, "--operation-timeout", "How long a client waits for an answer, in seconds."
    )
    ready_timeout_s: float = _field(
        30.0, "--ready-timeout", "How long the nodes may take to start, in seconds."
    )
    recovery_timeout_s: float = _field(
        30.0,
        "--recovery-timeout",
        "How long a failover or the recovery after a fault may take, in seconds. Without this "
        "option, a lack of service is a violation only after four times the default.",
    )
    max_outage_s: float = _field(
        10.0,
        "--max-outage",
        "How long the system may stop serving reads or writes while there is no fault, in "
        "seconds. 0 means no limit.",
    )
    min_operations: int = _field(
        1,
        "--min-operations",
        "A run is inconclusive if fewer operations than this succeed.",
        least=1,
    )
    min_ok_during: int = _field(
        0,
        "--min-ok-during",
        "A run is inconclusive if fewer operations than this succeed during any single fault.",
        least=0,
    )
    min_ok_after: int = _field(
        1,
        "--min-ok-after",
        "A run is inconclusive if fewer operations than this succeed after the last fault.",
        least=0,
    )
    election_timeout_ms: tuple[int, ...] = _field(
        (),
        "--election-timeout",
        "The election time-outs of the servers, in milliseconds: a range such as 100,300, or one "
        "number for each node.",
        joined=True,
    )
    firewall: str = _field(
        "auto",
        "--firewall",
        "The firewall that creates partitions.",
        choices=("auto", "nft", "iptables"),
    )
    localhost: tuple[str, ...] = _field(
        (),
        "--localhost",
        "For servers that call each other at 127.0.0.1 or localhost: the port of each node, such "
        "as 8001,8002,8003. Join several ports of one node with +, as in 8001+9001.",
        joined=True,
    )
    shaper: str = _field(
        "auto",
        "--shaper",
        "What delays, loses and limits packets. tc works inside the kernel, but has fewer faults. "
        "'auto' uses tc where the kernel has no NFQUEUE.",
        choices=("auto", "nfqueue", "tc"),
    )
    host_network: bool = _field(
        False,
        "--host-network",
        "Keep the clients in this host's network, so that they can reach outside hosts. They can "
        "then reach nodes only at node.address().",
    )
    settled: bool = _field(
        False,
        "--settled",
        "Protect what the servers wrote before the load from power losses.",
    )
    failover: str = _field(
        AUTO,
        "--failover",
        "Which nodes must take writes without the others: any connected 'majority', with "
        "'standby' only the rest of a healthy cluster, or none. 'auto' means 'majority' if the "
        "promise is linearizable.",
        choices=(AUTO, MAJORITY, STANDBY, OFF),
    )
    copies: str = _field(
        AUTO,
        "--copies",
        "Whether a majority must sync each write before its acknowledgement. To count the copies, "
        "clients get values of nine or ten digits. 'auto' requires them if the promise is "
        "linearizable, and counts in runs with disk or power faults.",
        choices=(AUTO, ON, OFF),
    )
    after_disk_error: str = _field(
        AUTO,
        "--after-disk-error",
        "What a server does that keeps running after a disk error. With 'auto', the verdict asks "
        "if it needed a restart.",
        choices=(AUTO, SERVES, NEEDS_RESTART),
    )
    needs_synchronized_clocks: bool = _field(
        False,
        "--needs-synchronized-clocks",
        "State that the system is correct only while the clocks of its nodes agree. Then no fault "
        "skews a clock.",
    )
    survives_lost_volume: bool = _field(
        False,
        "--survives-lost-volume",
        "State that one member at a time may restart with an empty disk, also while it is cut "
        "off. Walks then test this. The node starts with --rejoin, if that is given.",
    )
    keep_going: bool = _field(False, "--keep-going", "Continue after a violation is found.")
    seed: int = _field(
        0, "--seed", "The seed for all random choices. Default: a new one.", least=0, always=True
    )
    given: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The names of the fields that the user has set, even if to their defaults."""
    config: str = field(default="", compare=False, repr=False)
    """The ``harness.toml`` that describes the system. Commands that repeat a run name it."""
    from_config: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The names of the fields that these commands leave to :attr:`config`."""
    stable_name: str = field(default="", compare=False, repr=False)
    """Replaces :attr:`target` in the ids of findings, if that names the checkout's folder."""
    from_all: tuple[str, ...] = field(default=(), repr=False)
    """The nemeses that ``all`` has added on real nodes. Read them through :attr:`optional`."""
    lasting: tuple[str, ...] = field(default=(), repr=False)
    """The delays with ``for=run``. They move here, so that they stay if other faults are chosen."""
    plain_keys: bool = field(default=False, compare=False, repr=False)
    """Whether a test, or stored files, rely on the keys as they are in the history."""

    def __post_init__(self) -> None:
        if lasting := tuple(filter(is_lasting, self.nemeses)):
            others = tuple(name for name in self.nemeses if name not in lasting)
            object.__setattr__(self, "lasting", lasting)
            object.__setattr__(self, "nemeses", others)

    @property
    def optional(self) -> tuple[str, ...]:
        """The nemeses that get a fault only if there is time. Empty if some were removed."""
        return self.from_all if {*self.from_all} <= {*self.nemeses} else ()

    @property
    def asked_nemeses(self) -> tuple[str, ...]:
        """The nemeses and lasting delays, with ``all`` in place of the :attr:`optional` ones."""
        named = tuple(it for it in self.nemeses if it not in self.optional) + self.lasting
        return ("all", *named) if self.optional else named

    @property
    def filling_s(self) -> float:
        """The first part of the time limit, in which a workload may fill the store."""
        return round(self.time_limit_s * FILLING_SHARE, 3) if self.dataset == LARGE else 0.0

    @property
    def is_remote(self) -> bool:
        """Whether the nodes are on other machines."""
        return bool(self.hosts or self.kubernetes)

    @property
    def patience(self) -> int:
        """See :attr:`Plan.patience`. A user who sets no limit has promised no fast recovery."""
        return 4 if self.promised_recovery_s is None else 1

    @property
    def promised_recovery_s(self) -> float | None:
        """The value of ``--recovery-timeout``, if the user has set it."""
        return self.recovery_timeout_s if "recovery_timeout_s" in self.given else None

    @property
    def is_embedded(self) -> bool:
        """Whether the system is a library that runs inside a node."""
        sql_file = self.sql.partition(":///")[2].partition("?")[0]
        return bool(self.embedded) or "{data}" in sql_file

    @property
    def node_names(self) -> tuple[str, ...]:
        """The names of the nodes: ``names`` if it is set, otherwise ``n1 … nN``."""
        return self.names or node_names(self.nodes)

    @property
    def localhost_ports(self) -> Localhost:
        """The value of ``localhost`` by node. Raises UsageError if it is wrong."""
        return Localhost.parse(self.localhost, self.node_names)

    @property
    def called_nodes(self) -> tuple[str, ...]:
        """The nodes that clients call."""
        return entry_nodes(self.services) or self.node_names

    @property
    def name(self) -> str:
        """The name of the run's folder, made of its workload and its faults."""
        nemeses = re.sub(r"[^\w.+@=-]", "-", "+".join(self.asked_nemeses)) or "none"
        if len(self.asked_nemeses) > _MOST_NAMED_NEMESES or len(nemeses) > _LONGEST_NEMESES:
            nemeses = f"{len(self.nemeses)}-nemeses"
        return f"{self.workload_name}-{nemeses}"

    @property
    def workload_name(self) -> str:
        """The workload without the path of its file: ``hotel`` for ``tests/hotel.py``."""
        file, _, class_name = self.workload.partition(":")
        if not file.endswith(".py"):
            return self.workload
        return class_name.rpartition(".")[2] or PurePath(file).stem

    def subject(self, system: str) -> str:
        """What a verdict is about, such as ``etcd`` or ``hotel on PostgreSQL at read committed``.

        An application comes first, because a violation of its rules may be its own bug.
        """
        is_from_file = self.workload_name != self.workload
        if not is_from_file or self.workload_name == self.target:
            return system
        level = f" at {level_words(self.isolation)}" if self.isolation else ""
        return f"{self.workload_name} on {system}{level}"


FLAGS: Mapping[str, str] = {
    it.name: it.metadata["option"].flag for it in fields(RunSpec) if it.metadata
}
"""The flag of each field of :class:`RunSpec` that is an option."""
COMMANDS = ("server", "upgrade", "rejoin", "maelstrom", "embedded", "client")
"""The fields that can have a command with placeholders."""


@dataclass(frozen=True, slots=True)
class ScriptedCall:
    """A call that a client makes at a planned time, or later if its previous call has not ended."""

    thread: int
    at_ns: int
    call: Call


@dataclass(frozen=True, slots=True)
class Script:
    """All calls of a run, planned in advance. The workload then chooses no calls.

    ``clients[thread]`` is the node that a client thread calls. ``calls`` are in order of time.
    ``final`` has the calls after the last fault, each with its node.
    """

    clients: tuple[str, ...]
    calls: tuple[ScriptedCall, ...]
    final: tuple[tuple[str, Call], ...] = ()


@dataclass(frozen=True, slots=True)
class Lasting:
    """The planned delays with ``for=run``.

    Attributes:
        node_trip_ms, client_trip_ms: the most that they add to a round trip between two nodes, and
            between a client and a node.
    """

    steps: tuple[FaultStep, ...] = ()
    node_trip_ms: int = 0
    client_trip_ms: int = 0


@dataclass(frozen=True, slots=True)
class Plan:
    """Everything that is decided before a run starts.

    Attributes:
        runtime, nodes: where the run takes place.
        schedule: the planned faults. ``harness run`` derives them from the seed.
        notes: what was chosen automatically, and why.
        script: the calls of the clients. Without it the workload chooses them during the run.
        shrunk_from: the run from which ``harness shrink`` made this plan, by leaving out faults or
            calls.
        checkers: the names of the checks. Checks that need data which this target does not provide
            are left out.
        promise: what the target promises, if the harness knows it.
        promises: what the system owes besides its consistency level.
        adapts: whether faults wait for the system's failovers, so that they may last longer and
            begin later than planned.
        simulated: whether the runtime simulates the nodes and the time.
        searches_crashes: whether the run tries the crash states of a recording, without a schedule.
        counts_copies: whether the nodes get the harness's disks, which look for marked values.
        lasting: the delays that are in force beneath the faults of ``schedule``.
        added_syncs: the disks make these syncs, to simulate the fix of known defects. A search of
            all crash states runs without them, but tries them on each failure.
        patience: a server that still runs gets this many times ``--recovery-timeout``.
    """

    spec: RunSpec
    runtime: str
    nodes: tuple[str, ...]
    schedule: tuple[FaultStep, ...]
    _: KW_ONLY
    lasting: Lasting = Lasting()
    script: Script | None = None
    checkers: tuple[str, ...] = ()
    promise: str = ""
    promises: Promises = field(default_factory=Promises)
    patience: int = 1
    adapts: bool = False
    simulated: bool = False
    searches_crashes: bool = False
    counts_copies: bool = False
    added_syncs: tuple[str, ...] = ()
    shrunk_from: str = ""
    versions: Mapping[str, str] = field(default_factory=dict)
    notes: tuple[str, ...] = ()

    @property
    def called_nodes(self) -> tuple[str, ...]:
        """The nodes that clients call."""
        return entry_nodes(self.spec.services) or self.nodes

    @property
    def longest_recovery_s(self) -> float:
        """How long servers that run may take to serve, before this is a violation."""
        return self.patience * self.spec.recovery_timeout_s

    @property
    def clients(self) -> tuple[str, ...]:
        """The own node of each client thread."""
        if self.script is not None:
            return self.script.clients
        nodes = self.called_nodes
        return tuple(nodes[thread % len(nodes)] for thread in range(self.spec.concurrency))

    @property
    def follows(self) -> bool:
        """Whether the plan follows from ``spec``, so that ``harness run`` would make it again."""
        return self.script is None and not self.shrunk_from

    def with_syncs(self, names: Iterable[str]) -> Plan:
        """This plan with further :attr:`added_syncs`."""
        return replace(self, added_syncs=tuple(sorted({*self.added_syncs, *names})))

    def allowed(self, yes: bool) -> Plan:
        """This plan with or without the permission to change other machines."""
        return replace(self, spec=replace(self.spec, yes=yes))


def node_names(count: int) -> tuple[str, ...]:
    """The names of ``count`` nodes: ``n1``, ``n2`` and so on."""
    return tuple(f"n{number}" for number in range(1, count + 1))
