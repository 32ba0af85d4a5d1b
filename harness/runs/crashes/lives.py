"""Takes a server through the steps of a life, and checks its answers."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from statistics import median
from typing import NoReturn, cast

from harness.analysis.crash_log import quoted
from harness.analysis.exits import CRASH, Exited, Setting, kind_of
from harness.analysis.restarts import START_PAUSE_S, STARTS, bring_back
from harness.core import findings
from harness.core.client_watch import ClientWatch
from harness.core.cluster import Cluster, DiskControl, DiskTrouble, SeesConnections
from harness.core.crash_states import RecordsFiles, SavedLog
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.node_logs import lines_since, log_size
from harness.core.operations import Call, Completion, Operation, Outcome, is_answer
from harness.core.operators import ACTION_S, COMPACT, operator_of
from harness.core.protocols import Client, Evidence, HasCompaction, Limits
from harness.core.rng import derive
from harness.core.steps import only_reads
from harness.core.tasks import task_group
from harness.core.traits import TargetTraits, WorkloadTraits
from harness.core.transactions import TXN
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import LINEARIZABLE, Anomaly, CheckResult, Verdict, gravest
from harness.engine import PreparedRun
from harness.engine.clients import FAILURE_PAUSE_S, perform
from harness.engine.final_reads import FinalReads
from harness.engine.fresh_clients import QUESTION_S, FreshClients
from harness.engine.outdated_reads import outdated_reads
from harness.engine.overload import OVERLOADED, Starvation
from harness.engine.recovery import LIVENESS
from harness.runs.crashes.timeline import (
    BESIDE,
    LISTEN,
    READ,
    START,
    STOP,
    TOGETHER,
    WRITE,
    Failure,
    Life,
    Timeline,
)
from harness.runs.judge.run_checks import run_checks
from harness.runs.plan import plugins
from harness.runs.plan.workload import make_workload
from harness.store.layout import LOG

POLL_S = 0.05
SLOW_SYNC_NS, SLOW_STEPS = 30 * MILLISECOND, 8
"""How long a slow sync takes, and how many steps at the end of a life can have such syncs."""
SHORTEST_WAIT_S, SLOWER = 0.5, 3
"""A first attempt waits this many times as long as the slowest kind of step usually takes."""
AT_ONCE = 4
"""The number of threads in the step ``TOGETHER``."""
BESIDE_THREADS, BESIDE_WRITES = 2, 8
"""How many threads write during an action, and how often each does at most."""
TURN, DRAWS = 4, 1000
"""After ``TURN`` calls without a change, the next thread tries. ``DRAWS`` limits all calls."""


class _Ended(Exception):
    """The life cannot continue."""


class Server:
    """The only node of a run.

    Attributes:
        spared: the files and folders that power losses spare, because their loss is known.
        times_s: how long the latest starts, reads and writes have taken.
        actions_s: how long each action took when it last succeeded.
        has_slow_syncs: whether the syncs of writes take time. Otherwise chance decides if an answer
            overtakes a sync in the background. The first try of a case saves this time.
        stuck_clients: why the clients cannot continue, if the server serves only fresh ones.
    """

    def __init__(self, run: PreparedRun, cluster: Cluster, fresh: FreshClients) -> None:
        disks = getattr(cluster, "disks", None)
        if not isinstance(disks, RecordsFiles):
            raise EnvironmentFailure("the disks of these nodes cannot record file operations")
        self.run, self.cluster, self.node, self.disk = run, cluster, cluster.nodes[0], disks
        self.checkers = [*map(plugins.checker, run.checkers)]
        self.rehearsal: Sequence[Sequence[Operation]] = ()
        self.spared: Collection[str] = ()
        self.starvation = Starvation()
        self.times_s = {step: deque[float](maxlen=9) for step in (START, READ, WRITE)}
        self.actions_s: dict[str, float] = {}
        self.rng = derive(run.plan.spec.seed, "writes beside actions")
        self.has_slow_syncs = True
        self.stuck_clients = ""
        self._fresh = fresh
        self._logged, self._trouble = 0, DiskTrouble()

    def actions(self) -> list[str]:
        """The steps for the operators' actions that the system has."""
        operator, compacts = (
            operator_of(self.run.target),
            isinstance(self.run.target, HasCompaction),
        )
        names = (*([COMPACT] if compacts else ()), *(operator.named if operator else ()))
        return [f"{name}()" for name in dict.fromkeys(names)]

    async def delay_syncs(self, *, on: bool) -> None:
        trouble = DiskTrouble(slow_ns=SLOW_SYNC_NS if on and self.has_slow_syncs else 0)
        if trouble != self._trouble:
            self._trouble = trouble
            await cast(DiskControl, self.disk).trouble(self.node, trouble)

    async def live(self, parent: Timeline, life: Life, log: str, *, patient: bool) -> Timeline:
        """Returns the disk to a crash state of ``parent``, and carries out a life."""
        await self.disk.return_to(self.node, parent.log, parent.in_log(life.state), self.spared)
        timeline = parent.branch(life, log)
        await self.carry_out(timeline, patient=patient)
        return timeline

    async def carry_out(self, timeline: Timeline, *, patient: bool) -> SavedLog:
        """Makes the steps of a life until one fails. Then kills the server.

        Only a ``patient`` life gives the server the whole time that the user allows.
        """
        await _Steps(self, timeline, patient=patient).run()
        asked_ns = timeline.now()
        saved = await self.disk.save_log(self.node, timeline.log, timeline.offset)
        timeline.files, timeline.ended_ns = [*saved.operations], timeline.now()
        if not asked_ns <= saved.now_ns - timeline.origin_ns <= timeline.ended_ns:
            raise EnvironmentFailure("crash:every needs a node with the clock of this machine")
        return saved

    async def ask_fresh_clients(self, limit_s: float) -> None:
        """Sets :attr:`stuck_clients` if only clients in a new process are served."""
        if await self._fresh.take_over(self._fresh.readiness(limit_s)):
            self.stuck_clients = "the server serves only fresh clients, so the driver got stuck"
            watch = ClientWatch.current()
            for blockage in watch.blockages()[:1] if watch else ():
                self.stuck_clients += f": {blockage}"

    def new_output(self) -> list[str]:
        """The lines that the server has logged since the last call."""
        log = self.cluster.home(self.node) / LOG
        before, self._logged = self._logged, log_size(log)
        return lines_since(log, before) if self._logged != before else []


class _Steps:
    """One life in progress."""

    def __init__(self, server: Server, timeline: Timeline, *, patient: bool) -> None:
        self.server, self.timeline, self.is_patient = server, timeline, patient
        self.cluster, self.node, self.target = server.cluster, server.node, server.run.target
        self.spec = spec = server.run.plan.spec
        self.workload = make_workload(spec, self.target)
        self.application = WorkloadTraits.of(self.workload).application
        self.clients: dict[int, tuple[int, Client]] = {}
        self.wait_s = spec.recovery_timeout_s
        if not patient or timeline.life.error:
            usual_s = max(median(times or [0]) for times in server.times_s.values())
            self.wait_s = min(self.wait_s, max(SHORTEST_WAIT_S, SLOWER * usual_s))
        elif spec.is_embedded and spec.promised_recovery_s is None:
            self.wait_s = spec.operation_timeout_s  # A library has recovered when it is open.
        self.lines: list[str] = []

    async def run(self) -> None:
        timeline = self.timeline
        try:
            with suppress(_Ended):
                if not timeline.advance(self.workload):
                    self._end("", "the workload does not repeat its calls with the same seed")
                for step in timeline.life.steps:
                    if (error := timeline.life.error) and error.step == len(timeline.steps):
                        await self.server.disk.fail(self.node, error.name, error.skip, error.how)
                    is_near_end = len(timeline.life.steps) - len(timeline.steps) <= SLOW_STEPS
                    await self.server.delay_syncs(on=is_near_end and step in (WRITE, TOGETHER))
                    timeline.steps.append((timeline.now(), step))
                    await self._make(step)
                    if step in self.server.times_s and not error:
                        self.server.times_s[step].append(self._step_s())
                    self._keep_output()
            # The server dies first, because it may save its data when its clients leave.
            await self.cluster.processes.kill(self.node)
        finally:
            await self._close_clients()
        self._keep_output()
        if timeline.life.error and not timeline.failure:
            timeline.end_final_reads()
            with suppress(_Ended):
                self._check()

    async def _make(self, step: str) -> None:
        self.timeline.end_final_reads()
        if step in (START, LISTEN):
            await self._start(calls=step == START)
        elif step == READ:
            await self._read()
        elif step == WRITE:
            await self._write(range(1, self.spec.concurrency + 1))
        elif step == TOGETHER:
            threads = range(self.spec.concurrency)
            async with task_group() as group:
                for first in threads[:AT_ONCE]:
                    group.create_task(self._write(threads[first::AT_ONCE], insists=False))
        elif step == STOP:
            await self._close_clients()
            await self.cluster.processes.stop(self.node, self.spec.operation_timeout_s)
        elif not (step.startswith(BESIDE) and await self._act_beside(step.removeprefix(BESIDE))):
            await self._act(step.removeprefix(BESIDE))  # Some systems refuse it during writes.

    async def _act_beside(self, action: str) -> bool:
        """Begins to write at a random moment of an action. Returns whether the action succeeded."""

        async def write(threads: Sequence[int]) -> None:
            await asyncio.sleep(delay_s)
            for _ in range(BESIDE_WRITES):
                if not acting.done():
                    await self._write(threads, insists=False)

        delay_s = self.server.rng.uniform(0, self.server.actions_s.get(action, 0) / 2)
        async with task_group() as group:
            acting, threads = group.create_task(self._act(action)), range(self.spec.concurrency)
            for first in threads[:BESIDE_THREADS]:
                group.create_task(write(threads[first::BESIDE_THREADS]))
        return acting.result()

    def _step_s(self) -> float:
        return (self.timeline.now() - self.timeline.steps[-1][0]) / SECOND

    def _keep_output(self) -> None:
        if lines := self.server.new_output():
            self.lines += lines
            self.timeline.output.append((self.timeline.steps[-1][0], "\n".join(lines) + "\n"))

    async def _close_clients(self) -> None:
        while self.clients:
            await self.clients.popitem()[1][1].close()

    async def _has_exited(self) -> bool:
        return (await self.cluster.processes.state(self.node)).state == "gone"

    async def _start(self, *, calls: bool) -> None:
        """Starts the server. If it exits, a patient operator tries again."""
        timeline = self.timeline
        TargetTraits.of(self.target).forget_set_up(timeline.ready_ns is None)
        try:
            result = await bring_back(
                self.cluster,
                self.node,
                partial(self._serves_unless_exit, calls=calls),
                limit_s=0,  # The test has its own limit.
                starts=STARTS if self.is_patient and not timeline.life.error else 1,
                pause_s=0 if self.spec.is_embedded else START_PAUSE_S,
            )
        except NodeFailure as failure:
            # A client's set-up need not work after a part of it was done.
            words = str(failure).partition("\n")[0].partition(": ")[2]
            await self._unserved("call", words, is_judged=timeline.ready_ns is not None)
        if isinstance(result, Exited):
            self._exited(result, findings.DOES_NOT_START_AGAIN, "exits before its first answer")
        if timeline.ready_ns is None:
            timeline.ready_ns = timeline.now()

    async def _ready(self, *, calls: bool) -> None:
        network = self.cluster.network
        if (not calls or (self.is_patient and self.spec.is_embedded)) and isinstance(
            network, SeesConnections
        ):
            while self._step_s() < self.spec.recovery_timeout_s:
                if await network.listening(self.node):
                    break
                await asyncio.sleep(POLL_S)
        if calls:
            await self.target.await_ready(self.cluster, self.wait_s)

    async def _serves_unless_exit(self, *, calls: bool) -> bool:
        task = asyncio.create_task(self._ready(calls=calls))
        try:
            while not (await asyncio.wait([task], timeout=POLL_S + self._step_s() / 4))[0]:
                if await self._has_exited():
                    return False
            task.result()
            return True
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _act(self, step: str) -> bool:
        action, began_ns = step.removesuffix("()"), self.timeline.now()
        try:
            if action == COMPACT and isinstance(self.target, HasCompaction):
                await self.target.compact(self.cluster, self.node, ACTION_S)
            elif operator := operator_of(self.target):
                await operator.act(self.cluster, action, self.node, ACTION_S)
        except (NodeFailure, OSError):  # A refused action is no violation.
            return False
        self.server.actions_s[step] = (self.timeline.now() - began_ns) / SECOND
        return True

    async def _write(self, threads: Sequence[int], *, insists: bool = True) -> None:
        """Makes the workload's calls until a change has an answer."""
        for draw in range(DRAWS if insists else TURN * len(threads)):
            thread = threads[draw // TURN % len(threads)] % self.spec.concurrency
            if (call := self.workload.next(thread)) is None:
                return
            done = await self._call(thread, call)
            if is_answer(done.outcome, done.error):
                is_delete = call == Call("write", call.key, None)  # It may have changed nothing.
                if call.function.changes and not (only_reads(call) or is_delete):
                    return
                continue
            is_late = insists and draw > TURN and self._step_s() > self.wait_s
            if is_late or await self._has_exited():
                await self._unserved("write", done.error)
            if self.timeline.life.error or not insists:
                return
            await asyncio.sleep(FAILURE_PAUSE_S + self._step_s() / 4)

    async def _call(self, thread: int, call: Call) -> Completion:
        if thread not in self.clients:
            process = self.timeline.new_process(thread)
            self.clients[thread] = process, self.server.run.client(self.cluster, self.node, process)
        (process, client), timeout_s = self.clients[thread], self.spec.operation_timeout_s
        done = await perform(self.timeline, client, process, self.node, call, timeout_s)
        self.workload.ended(call, done)
        if done.outcome is Outcome.INFO:
            await self.clients.pop(thread)[1].close()
        return done

    async def _read(self) -> None:
        """Makes the final reads until all have an answer, and checks the history."""
        timeline, spec = self.timeline, self.spec
        may_lag = spec.promise != LINEARIZABLE or TXN in self.workload.functions
        catches_up = bool(WorkloadTraits.of(self.workload).catch_up)
        while True:
            if catches_up:  # It would continue after the reads of the last round.
                self.workload = make_workload(spec, self.target)
                timeline.advance(self.workload)
            gave_up = await FinalReads(
                *(self.cluster, self.target, self.workload, timeline, (self.node,)),
                timeout_s=spec.operation_timeout_s,
                lag_s=self.wait_s if may_lag and self.is_patient and not spec.is_embedded else 0,
                recovery_s=spec.recovery_timeout_s if self.is_patient else self.wait_s,
                quiet_s=0,  # Each of thousands of crash states would have to wait.
                reuse=True,
                make_client=self.server.run.client,
                is_stuck=True,
            ).run()
            last = {read.call: read for read in timeline.operations if read.final}
            errors = [
                read.error for read in last.values() if not is_answer(read.outcome, read.error)
            ]
            if not errors:
                break
            if timeline.life.error or self._step_s() > self.wait_s or await self._has_exited():
                # An application's query may fail by design.
                await self._unserved("read", errors[0], is_judged=not self.application)
            await asyncio.sleep(FAILURE_PAUSE_S + self._step_s() / 2)
            timeline.end_final_reads()
        result = self._check(may_lag=may_lag or catches_up)
        # Other histories without a verdict are only too short.
        if result.verdict is Verdict.UNKNOWN and (
            result.limit or gave_up or outdated_reads(timeline.operations)
        ):
            timeline.failure = Failure(result, self.is_patient or bool(result.limit))
            raise _Ended

    def _check(self, *, may_lag: bool = False) -> CheckResult:
        """Ends the life if its history has a violation. Otherwise returns the worst result."""
        evidence = Evidence(
            self.timeline.history(),
            (self.node,),
            self.workload.model,
            faults=self.timeline.faults,
            promised_recovery_s=self.spec.promised_recovery_s,
            isolation=self.spec.isolation,
            application=self.application,
            rehearsal=self.server.rehearsal,
        )
        results = run_checks(self.server.checkers, evidence, Limits())
        worst, _ = gravest(results) or (max(results, key=lambda result: result.verdict), None)
        if worst.verdict is Verdict.INVALID:
            self.timeline.failure = Failure(worst, self.is_patient or not may_lag)
            raise _Ended
        return worst

    async def _unserved(self, kind: str, error: str | None, *, is_judged: bool = True) -> NoReturn:
        state = await self.cluster.processes.state(self.node)
        if state.state == "gone":
            self._keep_output()
            self._exited(Exited(self.lines, state.exit_code), findings.SERVER_CRASHED, "exited")
        error = quoted((error or "no answer").removeprefix(f"{self.node}: "))
        waited = f"{round(self.wait_s, 1):g} s"
        words = f"{self.node} runs, but a {kind} still fails after {waited}: “{error}”"
        if self.server.starvation.is_mostly_starved(self.timeline.began_ns, self.timeline.now()):
            words, is_judged = f"{words}, and {OVERLOADED}", False
        is_judged = is_judged and bool(self.wait_s and self.timeline.began_ns)
        if is_judged and self.is_patient and not self.timeline.life.error:
            await self.server.ask_fresh_clients(min(self.wait_s, QUESTION_S))
        if self.server.stuck_clients:
            self._end("", self.server.stuck_clients)
        self._end(findings.NO_PROGRESS_AFTER_THE_HEAL if is_judged else "", words)

    def _exited(self, exited: Exited, kind: str, did: str) -> NoReturn:
        """Ends the life. Without a disk error, a server that never starts is always a violation."""
        error = self.timeline.life.error
        # A failed sync also discards data.
        only_refused = error is not None and not error.name.startswith("sync")
        setting = Setting(was_hit=error is not None, only_refused_writes=only_refused)
        is_crash = kind_of(exited, setting) == CRASH
        words = f"{self.node} {did} {exited.message}"
        if error and is_crash:
            self._fail(findings.SERVER_CRASHED, f"{words} ({exited.signal})")
        self._end(kind if is_crash or kind == findings.DOES_NOT_START_AGAIN else "", words)

    def _end(self, kind: str, words: str) -> NoReturn:
        """Ends a life in which the server does not serve. A disk error allows that."""
        if self.timeline.life.error:
            raise _Ended
        self._fail(kind, words)

    def _fail(self, kind: str, words: str) -> NoReturn:
        """Ends the life with a violation, or without a verdict if ``kind`` is empty."""
        result = CheckResult(LIVENESS, Verdict.UNKNOWN, words)
        if kind:
            anomaly = Anomaly(kind, f"{words}.", at_ns=self.timeline.now(), nodes=(self.node,))
            result = CheckResult(LIVENESS, Verdict.INVALID, words, (anomaly,))
        self.timeline.failure = Failure(result, self.is_patient)
        raise _Ended
