"""The table from which a suite chooses: kinds of runs, and their weights.

``all`` gives each fault one turn. Most real bugs need one fault many times, and a frequent bug ends
a run before a rare one shows. So most scenarios repeat a few faults that belong together.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from harness.core import checklist
from harness.core.history.payloads import LARGE, SMALL
from harness.core.modes import Mode, mode_asked_by
from harness.core.transactions import CLOSED_PREDICATE, TRANSACTION_MODELS
from harness.series.choice.search_space import WALK, SearchSpace

LOSSES = ("list-append", "append", "set", "log", "job-queue")
"""Workloads in which no later write can hide a lost one."""
PLAIN_LOSSES = ("append", "set")
"""Those in which one request is a write, and one read shows it. They give the fastest hops."""
STREAMS = ("watch", "log", "watch-latest")
"""Their readers depend on the history that a snapshot removes."""
WATCHES = ("watch", "watch-progress", "log")
"""Their servers must keep events for a reader that falls behind."""
READS = ("register",)
"""It shows stale reads best. They need several nodes."""
LARGE_FIRST = (LARGE, SMALL)


@dataclass(frozen=True, slots=True)
class Scenario:
    """A kind of run.

    Attributes:
        faults: as for ``--nemesis``. The scenario is skipped if the first fault is not possible,
            and the other faults are optional. None lets the swarm choose.
        seconds: the usual time limit.
        wants: the workloads that the scenario gets first.
        nodes: the size of the cluster, if the system can have it.
        datasets: they take turns in this order.
        lengths: a factor for the time limit of each turn. Then they repeat.
        shortest_s: the time that a verdict needs. If it is set, the scenario gets a shorter run
            when the budget has no room for a whole one.
        milder: these faults take turns when ``faults`` are no longer chosen.
        counts_like: the run counts copies if a run with this fault would, so that its findings get
            a cause.
    """

    faults: str | None
    seconds: float
    wants: tuple[str, ...] = ()
    intensity: str = "normal"
    rate: float = 200.0
    nodes: int = 3
    datasets: tuple[str, ...] = (SMALL, LARGE)
    lengths: tuple[int, ...] = (1, 1, 1, 2, 1, 4)
    shortest_s: float = 0.0
    milder: tuple[str, ...] = ()
    counts_like: str = ""

    @property
    def mode(self) -> Mode:
        return mode_asked_by(*(self.faults or "").split(","))

    @property
    def name(self) -> str:
        """Identifies the scenario in stored results."""
        return " ".join(map(str, (self.faults, self.seconds, self.nodes, *self.wants[:1])))


@dataclass(frozen=True, slots=True)
class Group:
    """Scenarios that take turns.

    Attributes:
        weight: its share of the time, among the groups that have a possible run.
        least_budget_s: a suite with a smaller budget leaves the group out.
        is_urgent: whether it gets one early run, however low its weight is.
        is_heavy: whether its runs keep a processor busy, unlike walks, which mostly wait.
        rows: those of the checklist that its runs aim at.
    """

    name: str
    weight: float
    scenarios: tuple[Scenario, ...]
    least_budget_s: float = 0.0
    is_urgent: bool = False
    is_heavy: bool = False
    rows: tuple[str, ...] = ()


ALL = Scenario("all", 20, LOSSES, shortest_s=15)
QUIET = Scenario("", 15, rate=1000.0, lengths=(*[1] * 18, 2, 4))
"""Races need many operations and no fault. Most runs are short, because there are many loads."""
TRANSACTIONS = replace(QUIET, wants=tuple(sorted(TRANSACTION_MODELS)))
STATES = Scenario("crash:every", 30, LOSSES, nodes=1, shortest_s=15)
"""It searches the crash states of one node."""

_RESTARTS = Scenario("restart,snapshot,kill", 40, LOSSES, nodes=1, datasets=LARGE_FIRST)
_POWER = Scenario("power:all,snapshot", 10, LOSSES, "brutal", nodes=1)
_LOST_SYNC = Scenario("disk:lost-sync", 10, LOSSES, "brutal", nodes=1)
_IO_ERROR = Scenario("disk:io-error", 10, LOSSES, "brutal", nodes=1)
_SLOW_READERS = Scenario(
    "awkward-clients:stop-reading,snapshot", 25, WATCHES, "brutal", 500.0, 1, LARGE_FIRST
)
_CRASH = Scenario("crash", 25, LOSSES, rate=300.0, milder=("crash:kill",))
_LATE = Scenario("delayed-packets:leader", 30, READS)
_FULL_DISK = Scenario("disk:full", 15, LOSSES, "brutal")
_AWKWARD = Scenario("awkward-clients", 15, LOSSES, "brutal")
_HOLDS = Scenario("pause:threads", 30, LOSSES, rate=500.0)
_CLOCKS = Scenario("partition,clock", 20, READS)
_CHURN = Scenario("churn,slow,lost-responses", 20, LOSSES)
_CALLS = Scenario("calls", 25, LOSSES)
_FUNCTIONS = Scenario("crash:function", 25, LOSSES, rate=300.0)
_SWARM = Scenario(None, 20)

_WALK = Scenario(
    WALK,
    40,
    LOSSES,
    rate=100.0,
    datasets=(*[SMALL] * 3, LARGE, *[SMALL] * 16),
    lengths=(1, 2, 3, 4, 3, 4),
    shortest_s=20,
    milder=("walk:servers", "walk:disks"),
)
"""Large data is rare, because such a walk makes four times as many calls. The start and the checks
of each run take time from the episodes, so only the first walk is short, for an early verdict."""
_NETWORK_WALK = replace(
    _WALK,
    faults="walk:network",
    seconds=30,
    wants=(*PLAIN_LOSSES, *READS),
    nodes=5,
    datasets=(SMALL,),
    milder=(),
    counts_like="disk:io-error",
)
"""A transaction may begin with a read, and then gives a leader that is cut off no tail."""
_SMALL_NETWORK_WALK = replace(_NETWORK_WALK, nodes=3)
"""Three nodes reach each order of leaders sooner, but some orders need five."""
_CLUSTER_STATES = Scenario("crash:every", 70, LOSSES, datasets=LARGE_FIRST, shortest_s=45)
"""Large data comes first, because only then are keys deleted, which a compaction can remove."""
COPIES = Scenario("crash:copies", 10, (*PLAIN_LOSSES, *READS), datasets=(SMALL,))
"""It takes only seconds, and tests the cause of a loss that a walk could only guess."""
FOR_COPIES = replace(COPIES, faults="power:all", seconds=20, lengths=(1,), shortest_s=10)
"""Replaces it if the servers start too slowly. It finds the plainest losses with one restart."""
_CONFLICTS = replace(TRANSACTIONS, seconds=6)
"""Walks get transactions late, and have too little load for their conflicts."""
_PHANTOMS = replace(_CONFLICTS, seconds=5, wants=(CLOSED_PREDICATE,))
_CLUSTER_SCENARIOS = (
    QUIET,
    ALL,
    replace(_WALK, wants=STREAMS),
    _CRASH,
    _LATE,
    _CLOCKS,
    _AWKWARD,
    _CALLS,
    _HOLDS,
    _CHURN,
    _FULL_DISK,
    _FUNCTIONS,
    _SWARM,
)

_OF_WALKS = tuple(name for name, row in checklist.ROWS.items() if row.least_nodes <= _WALK.nodes)
_OF_ONE_NODE = _POWER, _RESTARTS, _LOST_SYNC, _SLOW_READERS, _IO_ERROR
WALKS = Group("walk", 62, (_WALK,), rows=_OF_WALKS)
CLUSTER = (
    Group("copies", 0.3, (COPIES,), 60, is_urgent=True, rows=(checklist.ALL_LOSE_POWER,)),
    WALKS,
    Group("small network walk", 12, (_SMALL_NETWORK_WALK,), is_urgent=True),
    Group("network walk", 11, (_NETWORK_WALK,), is_urgent=True),
    Group("cluster states", 9, (_CLUSTER_STATES,), least_budget_s=120, is_heavy=True),
    Group("cluster", 3, _CLUSTER_SCENARIOS, is_heavy=True),
    Group("states", 2, (STATES,), is_heavy=True),
    Group("single node", 1.5, _OF_ONE_NODE, is_heavy=True),
)
"""For a system that can walk. The cheapest way to a needed row comes first."""
BESIDE_CLUSTER, BRIEFLY = 25, 0.5
"""The weight of a cluster's other services and of its isolation levels, and that of short runs."""

SCENARIOS = (
    ALL,
    QUIET,
    _RESTARTS,
    _POWER,
    Scenario("pause:leader", 20, READS),
    _CRASH,
    Scenario("kill:all,partition:one", 25, LOSSES, "brutal"),
    Scenario("snapshot", 10, STREAMS, "brutal"),
    _LOST_SYNC,
    _LATE,
    _FULL_DISK,
    _AWKWARD,
    _HOLDS,
    _SLOW_READERS,
    Scenario("crash:kill", 25, LOSSES, rate=300.0, datasets=LARGE_FIRST),
    _CLOCKS,
    Scenario("restart,snapshot,action", 15),
    Scenario("membership,kill,snapshot", 20, datasets=LARGE_FIRST),
    _IO_ERROR,
    _CHURN,
    _CALLS,
    _FUNCTIONS,
    Scenario("all", 40, nodes=5, shortest_s=15),
    _SWARM,
)
"""For a system that cannot walk, and for faults that the user has named."""

SERVICE_SCENARIOS = (
    Scenario("calls", 40, LOSSES),
    Scenario("calls:hold", 25, READS, shortest_s=15),
    Scenario("all", 30, LOSSES, shortest_s=15),
    Scenario("calls", 30),
    QUIET,
    Scenario("partition@each", 15, LOSSES),
    Scenario("pause@each", 15, READS),
    Scenario("kill@each", 15, LOSSES, "brutal"),
    Scenario("power:all@each", 10, LOSSES, "brutal"),
    Scenario("partition:reject@each", 15, LOSSES),
    Scenario("restart@each,lost-responses@each", 20, LOSSES),
    Scenario("crash@each", 20, LOSSES, milder=("crash:kill@each",)),
    Scenario("pause:threads@each", 30, LOSSES),
    Scenario("slow@each", 15),
    Scenario("awkward-clients@each", 15, LOSSES),
    Scenario("all", 60, shortest_s=15),
)


def groups_for(space: SearchSpace, budget_s: float) -> list[Group]:
    """The rows of the table that apply to a system."""
    has_levels = len(space.levels) > 1
    transactions = len({*space.workloads} & {*TRANSACTION_MODELS}) / len(space.workloads)
    if space.walks:
        has_predicates = CLOSED_PREDICATE in space.workloads
        groups = [
            Group("conflicts", BRIEFLY if transactions else 0, (_CONFLICTS,), is_urgent=True),
            Group("phantoms", BRIEFLY if has_predicates else 0, (_PHANTOMS,), is_urgent=True),
            *CLUSTER,
            Group("services", BESIDE_CLUSTER if space.services else 0, SERVICE_SCENARIOS),
            Group("transactions", BESIDE_CLUSTER if has_levels else 0, (TRANSACTIONS,)),
        ]
    else:
        is_simple = space.sizes == [1] and not has_levels
        states = Group("states", (36 if is_simple else 12) * (1 + transactions), (STATES,))
        others = [
            Group("themes", 50 if space.has_cluster else 0, SCENARIOS),
            Group("services", 50 if space.services else 0, SERVICE_SCENARIOS),
            Group("transactions", 50 * transactions, (TRANSACTIONS,)),
        ]
        # Only a search tests causes, so even the short suite of a library needs one.
        groups = [states, *others] if space.spec.is_embedded else [*others, states]
    return [group for group in groups if group.weight and budget_s >= group.least_budget_s]
