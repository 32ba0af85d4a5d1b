"""The servers of a search, and what their lives have shown about them."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Sequence
from statistics import median
from typing import cast

from harness.analysis.service import called_node
from harness.core.capabilities.crash_states import CrashState, RecordsFiles
from harness.core.clients.client_watch import ClientWatch
from harness.core.cluster import Cluster, DiskControl, DiskTrouble
from harness.core.cluster.node_logs import lines_since, log_size
from harness.core.errors import EnvironmentFailure
from harness.core.operations import Operation, is_answer
from harness.core.operators import actions_of
from harness.core.units import MILLISECOND
from harness.core.util.rng import derive
from harness.engine import PreparedRun
from harness.engine.assertions.collector import Assertions
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.liveness.overload import MachineWatch
from harness.optional.crashes.timeline import READ, START, WRITE, Failure, Timeline
from harness.runs.plan import plugins
from harness.store.layout import LOG

SLOW_SYNC_NS = 30 * MILLISECOND


class Servers:
    """The nodes of a run.

    Attributes:
        first_position: the first one of the recording at which a crash may come.
        templates: the patterns of the names that have a random part.
        times_s: how long the latest starts, reads and writes have taken.
        actions_s: how long each action took when it last succeeded.
        has_slow_syncs: whether the syncs of writes take time. Otherwise chance decides if an answer
            overtakes a sync in the background. The first try of a case saves this time.
        stuck_clients: why the clients cannot continue, if the servers serve only fresh ones.
        needs_all: whether the cluster has failed to serve in its tour while a node was away.
        readers: the nodes that answered all their reads at the start of this tour.
        stale_read: one that this tour has seen without a fault.
        skips_stale_reads: whether lives continue after them, because they would hide a loss.
        slowest_return_s: the longest time that a node has needed in this tour to serve again.
        exits_s: how long the latest servers that started alone have taken to exit.
        with_ports: the nodes of a cluster whose servers listen on TCP ports.
        patience: that of the plan, until the servers have once used up that time.
        reports: those of detectors in lives that have passed, whose logs are not stored.
        remarks: sentences about what the recording has not reached.
    """

    def __init__(self, run: PreparedRun, cluster: Cluster, fresh: FreshClients) -> None:
        disks = getattr(cluster, "disks", None)
        if not isinstance(disks, RecordsFiles):
            raise EnvironmentFailure("the disks of these nodes cannot record file operations")
        self.run = run
        self.cluster = cluster
        self.nodes = cluster.nodes
        self.disk = disks
        self.checkers = [*map(plugins.checker, run.checkers)]
        self.rehearsal: Sequence[Sequence[Operation]] = ()
        self.first_position = 0
        self.templates: Collection[str] = ()
        self.assertions = Assertions()
        self.first_assertion = ""
        """Why the check of the assertions has failed in the first state in which it did."""
        self.machine = MachineWatch()
        self.patience = run.plan.patience
        self.times_s = {step: deque[float](maxlen=9) for step in (START, READ, WRITE)}
        self.actions_s: dict[str, float] = {}
        self.rng = derive(run.plan.spec.seed, "writes beside actions")
        self.has_slow_syncs = True
        self.stuck_clients = ""
        self.needs_all = False
        self.readers: Collection[str] = ()
        self.stale_read: Failure | None = None
        self.skips_stale_reads = False
        self.slowest_return_s = 0.0
        self.exits_s = deque[float](maxlen=9)
        self.with_ports: Collection[str] = ()
        self.remarks: list[str] = []
        self.reports: dict[str, str] = {}
        self._fresh = fresh
        self._logged = dict.fromkeys(self.nodes, 0)
        self._trouble = DiskTrouble()

    @property
    def are_cluster(self) -> bool:
        return len(self.nodes) > 1

    def note_readers(self, reads: Collection[Operation]) -> None:
        """Sets :attr:`readers` from reads before the first fault."""
        refused = (read for read in reads if not is_answer(read.outcome, read.error))
        self.readers = {*map(called_node, reads)} - {*map(called_node, refused)}

    def actions(self) -> list[str]:
        """The steps for the operators' actions that the system has."""
        return [f"{name}()" for name in actions_of(self.run.target, self.cluster)]

    async def states(self, timeline: Timeline, since: int, until: int) -> list[CrashState]:
        """The crash states of a life between two positions."""
        offset = timeline.offset
        span = offset + since, offset + until
        states = await self.disk.crash_states(timeline.node, timeline.log, *span)
        return [state._replace(position=state.position - offset) for state in states]

    def usual_s(self) -> float:
        """How long the slowest kind of step usually takes."""
        medians = (median(times or [0]) for times in self.times_s.values())
        return max(*medians, self.slowest_return_s / 2)

    async def delay_syncs(self, *, on: bool) -> None:
        """Makes the syncs of all disks slow, if :attr:`has_slow_syncs` allows it, or normal."""
        trouble = DiskTrouble(slow_ns=SLOW_SYNC_NS if on and self.has_slow_syncs else 0)
        if trouble != self._trouble:
            self._trouble = trouble
            for node in self.nodes:
                await cast(DiskControl, self.disk).trouble(node, trouble)

    async def ask_fresh_clients(self, limit_s: float) -> None:
        """Sets :attr:`stuck_clients` if only clients in a new process are served."""
        if await self._fresh.take_over(self._fresh.readiness(limit_s)):
            self.stuck_clients = "the server serves only fresh clients, so the driver got stuck"
            watch = ClientWatch.current()
            if watch and (blockages := watch.blockages()):
                self.stuck_clients += f": {blockages[0]}"

    def new_output(self, node: str) -> list[str]:
        """The lines that a server has logged since the last call."""
        log = self.cluster.home(node) / LOG
        before = self._logged[node]
        self._logged[node] = log_size(log)
        return lines_since(log, before) if self._logged[node] != before else []
