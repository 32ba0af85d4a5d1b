"""The steps of a cluster's life: its nodes start one after another, and some stay away."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from statistics import median
from typing import NoReturn

from harness.analysis.exits import CRASH, Exited, kind_of
from harness.analysis.restarts import START_PAUSE_S, STARTS, NotStarted, bring_all_back
from harness.analysis.service import LEAST_CALLS, called_node
from harness.core import findings
from harness.core.errors import NodeFailure
from harness.core.operations import is_answer
from harness.core.service_events import Setting
from harness.core.verdict import CheckResult, gravest
from harness.engine.clients.worker import FAILURE_PAUSE_S
from harness.optional.crashes import fault_records
from harness.optional.crashes.causes import has_severity, has_wrong_data
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.steps import Ended, Steps
from harness.optional.crashes.timeline import (
    ALONE,
    ASK_ALL,
    JOIN,
    READ,
    RESTART,
    START,
    Failure,
    Timeline,
)

READING_S = 0.1
"""The least time that a server gets for its files after it has opened a port."""
STOP_S = 1.0
"""The time for a shutdown. A leader may wait much longer for a successor that is leaving too."""


def is_only_stale(results: Sequence[CheckResult]) -> bool:
    """Whether the worst violation is that old data was returned."""
    worst = gravest(results)
    return worst is not None and findings.kind_of(worst[1].kind).severity is findings.Severity.OLD


class Stalled(Exception):
    """The cluster does not serve while a node is away. Not every system promises that."""


class ClusterSteps(Steps):
    """One life of a cluster in progress.

    A server is blamed only after all its peers have started, because many need a quorum.
    """

    def __init__(self, servers: Servers, timeline: Timeline, *, patient: bool) -> None:
        super().__init__(servers, timeline, patient=patient)
        self.running = []
        self._absences: dict[str, tuple[int, str]] = {}
        """Since when each node is away, and why."""

    async def run(self) -> None:
        await super().run()
        self._end_absences(self.servers.nodes)

    async def _follow(self, step: str, *, is_near_end: bool) -> None:
        """Makes a step. Starts the absent nodes if reads need them, or if the cluster stalls."""
        if step == READ and self._must_skip_reads and JOIN not in self.timeline.life.steps:
            await self._take(JOIN)
        try:
            await super()._follow(step, is_near_end=is_near_end)
        except Stalled:
            await self._take(JOIN)

    async def _make(self, step: str) -> None:
        if step == ALONE:
            await self._start_alone()
        elif step == START:
            await self._start_majority()
        elif step == JOIN:
            await self._blame_crashes()
            await self._start_all()
        elif step == RESTART:
            await self._take_away((self.timeline.node,))
            await self._start_all()
        elif step == READ:
            if not self._must_skip_reads:
                await self._read()
                await self._await_readers()
                await self._blame_crashes()
        else:
            await super()._make(step)

    async def _read(self) -> None:
        """Data counts as lost only if the absent nodes do not bring it back."""
        try:
            await super()._read()
        except Ended:
            if not (self.away and has_severity(self.timeline, findings.Severity.LOST)):
                raise
            await self._ask_all()

    async def _ask_all(self) -> None:
        """Starts the absent nodes and reads again, after the running ones have lacked data."""
        timeline = self.timeline
        timeline.failure = None
        try:
            self._begin(ASK_ALL)
            await self._start_all()
            self._begin(ASK_ALL)  # The reads have their own time limit.
            await self._read()
        except Ended:
            if not has_wrong_data(timeline):  # The earlier reads were wrong in any case.
                timeline.end_final_reads()
                self._check()
            raise

    async def _await_readers(self) -> None:
        """Repeats the reads until as many nodes answer as at the start of the tour.

        It gives up without a failure if a node is away or has exited, or the life has a disk error.
        """
        readers = self.servers.readers
        rounds = 1
        while True:
            errors = self._silent()
            answering = len(self.running) - len(errors)
            if answering >= len(readers):
                return
            if self.away or self.timeline.life.error or await self._gone():
                return
            if self._step_s() > self.wait_s and rounds >= LEAST_CALLS:
                if self.timeline.life.is_tour:  # Each crash state would show it again.
                    self.servers.readers = ()
                node = min(errors.keys() & readers)
                await self._unserved(
                    f"read at {node}", errors[node], is_judged=not self.application
                )
            await asyncio.sleep(min(FAILURE_PAUSE_S + self._step_s() / 2, self.wait_s / 4))
            self.timeline.end_final_reads()
            await self._read()
            rounds += 1

    def _silent(self) -> dict[str, str | None]:
        """The nodes that have answered none of the current reads, each with its first error."""
        reads = [read for read in reversed(self.timeline.operations) if read.final]
        answered = {called_node(read) for read in reads if is_answer(read.outcome, read.error)}
        return {
            called_node(read): read.error for read in reads if called_node(read) not in answered
        }

    def _ends_life(self, violation: CheckResult) -> bool:
        """Returns whether a violation ends the life. Only a stale read may let it continue.

        If the tour sees a stale read without a fault, it notes that read for a finding. From then
        on, stale reads end no life.
        """
        servers = self.servers
        timeline = self.timeline
        if not is_only_stale([violation]):
            return True
        if timeline.life.is_tour and not (timeline.faults or self.away):
            servers.stale_read = Failure(violation, is_certain=True)
            servers.skips_stale_reads = True
        return not servers.skips_stale_reads

    @property
    def away(self) -> list[str]:
        return [node for node in self.servers.nodes if node not in self.running]

    @property
    def _service_s(self) -> float:
        """How long the running servers may take to serve.

        No server is blamed while others are away, so patience would then only cost time.
        """
        if not self.away:
            return self.wait_s
        if self.servers.run.plan.promises.owes_failover:
            return min(self.wait_s, self.spec.recovery_timeout_s)
        return self.short_wait_s

    @property
    def _must_skip_reads(self) -> bool:
        """With a weaker promise, data that only an absent node has would look lost."""
        return bool(self.away) and (self.may_lag or self.catches_up)

    async def _unserved(
        self, kind: str, error: str | None, *, is_judged: bool = True, is_proof: bool = True
    ) -> NoReturn:
        if self.away:
            await self._blame_crashes()
            raise Stalled
        await super()._unserved(kind, error, is_judged=is_judged, is_proof=is_proof)

    async def _blame_crashes(self) -> None:
        """Ends the life if a running server has crashed. Other kinds of exits are allowed."""
        for node in await self._gone():
            exited = await self._exit_of(node)
            if kind_of(exited, Setting(was_disturbed=True, may_be_cut_off=True)) == CRASH:
                self._exited(node, exited, findings.SERVER_CRASHED, "exited")

    async def _start_alone(self) -> None:
        """Gives the victim the time to read its files. An exit is only a suspicion."""
        node = self.timeline.node
        times_s = self.servers.times_s[START] or [self.wait_s]

        async def survives(nodes: Sequence[str]) -> Sequence[str]:
            await self._listens(node, median(times_s))
            # Many servers open their ports first, and then read their files.
            usual_exit_s = median(self.servers.exits_s or [0])
            await asyncio.sleep(max(READING_S, self._step_s(), 2 * usual_exit_s - self._step_s()))
            return nodes

        self.running = [node]
        returns = await bring_all_back(self.cluster, [node], self._unless_exit(survives), limit_s=0)
        result = returns[node]
        if isinstance(result, NotStarted):
            raise result.error
        if isinstance(result, Exited):
            self.servers.exits_s.append(self._step_s())
            self._does_not_start(node, result)

    async def _start_majority(self) -> None:
        """Starts the victim with the peers that know least, so that its own data decides."""
        timeline = self.timeline
        needed_peers = len(self.servers.nodes) // 2
        if not self.servers.needs_all:
            for node in timeline.peers[needed_peers:]:
                self._absences[node] = timeline.began_ns, "starts later"
            majority = timeline.node, *timeline.peers[:needed_peers]
            does_serve = await self._serve_with(majority, self.short_wait_s)
            if does_serve:
                return
        await self._start_all()

    async def _start_all(self) -> None:
        """Starts the nodes that do not run. A patient operator tries again if one exits."""
        gone = await self._gone()  # Some servers exit when they have no quorum.
        self.running = [node for node in self.running if node not in gone]
        try:
            exits = await self._bring(self.away, self.wait_s)
            retries = STARTS - 1 if self.is_patient else 0
            for _ in range(retries):
                if exits:
                    await self._await_quorum()
                    exits = await self._bring(self.away, self.wait_s)
        except NodeFailure as failure:
            await self._not_ready(failure)
        for node, exited in exits.items():
            self._does_not_start(node, exited)

    async def _await_quorum(self) -> None:
        """Lets the other servers get ready, in case that an exit was due to their absence."""
        pause = asyncio.sleep(START_PAUSE_S)
        ready = [self.target.await_ready(self.cluster, self.wait_s)] if self.running else []
        await asyncio.gather(pause, *ready, return_exceptions=True)

    async def _serve_with(self, nodes: Collection[str], limit_s: float) -> bool:
        """Starts servers while others stay away. Returns whether the running ones serve."""
        try:
            return not await self._bring(nodes, limit_s)
        except NodeFailure:
            return False

    async def _bring(self, nodes: Collection[str], limit_s: float) -> dict[str, Exited]:
        """Starts servers, and waits until all running ones serve, or one exits. Returns the exits.

        Raises:
            NodeFailure: they did not serve in time.
        """

        async def serve(started: Sequence[str]) -> Sequence[str]:
            # A client that knows all nodes is served before the last one has started.
            for node in {*started}.intersection(self.servers.with_ports):
                await self._listens(node, until_s)
            await self.target.await_ready(self.cluster, limit_s)
            return started

        if not nodes:
            return {}
        until_s = self._step_s() + limit_s
        self._end_absences(nodes)
        self._keep_output()
        self.lines |= {node: [] for node in nodes}
        self.running = [*dict.fromkeys((*self.running, *nodes))]
        returns = await bring_all_back(self.cluster, nodes, self._unless_exit(serve), limit_s=0)
        for result in returns.values():
            if isinstance(result, NotStarted):
                raise result.error
        exits = {node: await self._exit_of(node) for node in await self._gone()}
        self.running = [node for node in self.running if node not in exits]
        return exits

    async def _take_away(self, nodes: Collection[str], *, orderly: bool = False) -> None:
        """Kills or shuts down the servers of these nodes, and notes when their absence began."""
        await self._close_clients()
        processes = self.cluster.processes
        for node in nodes:
            self._absences[node] = self.timeline.now(), "SIGTERM" if orderly else "SIGKILL"
        self.running = [node for node in self.running if node not in nodes]
        await asyncio.gather(
            *(processes.stop(node, STOP_S) if orderly else processes.kill(node) for node in nodes)
        )

    def _end_absences(self, nodes: Collection[str]) -> None:
        """Records a fault for each of these nodes that has been away until now."""
        timeline = self.timeline
        for node in [node for node in nodes if node in self._absences]:
            since_ns, words = self._absences.pop(node)
            fault = fault_records.absence(timeline.faults, node, words, (since_ns, timeline.now()))
            timeline.faults = (*timeline.faults, fault)
