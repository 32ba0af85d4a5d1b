"""Takes a server through the steps of a life, and checks its answers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import NoReturn

from harness.analysis.crash_log import quoted
from harness.analysis.exits import CRASH, Exited, kind_of
from harness.analysis.overload import OVERLOADED
from harness.analysis.restarts import START_PAUSE_S, STARTS, bring_back
from harness.core import findings
from harness.core.capabilities.crash_states import FileOperation
from harness.core.cluster import SeesConnections
from harness.core.errors import NodeFailure
from harness.core.history.steps import only_reads
from harness.core.operations import Call, Completion, Outcome, is_answer
from harness.core.operators import ACTION_S, actions_of
from harness.core.protocols import Client, Evidence, Limits
from harness.core.service_events import Setting
from harness.core.traits import TargetTraits, WorkloadTraits
from harness.core.transactions import TXN
from harness.core.units import SECOND
from harness.core.util.tasks import task_group
from harness.core.verdict import (
    AT_LEAST_ONCE,
    EVENTUAL,
    FRESH_READS,
    LIVENESS,
    UNJUDGED,
    Anomaly,
    CheckResult,
    Verdict,
    gravest,
)
from harness.engine.clients.fresh_clients import QUESTION_S
from harness.engine.clients.worker import FAILURE_PAUSE_S, perform
from harness.engine.final_reads.outdated_reads import outdated_reads
from harness.engine.final_reads.reader import FinalReads
from harness.optional.crashes import filling
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import (
    BESIDE,
    FILL,
    LISTEN,
    READ,
    START,
    STOP,
    TOGETHER,
    WRITE,
    Failure,
    Output,
    Timeline,
)
from harness.runs.judge.run_checks import run_checks
from harness.runs.plan.workload import make_workload

POLL_S = 0.05
SLOW_STEPS = 8
"""How many steps at the end of a life can have slow syncs."""
SHORTEST_WAIT_S, SLOWER = 0.5, 3
"""A first attempt waits this many times as long as the slowest kind of step usually takes."""
AT_ONCE = 4
"""The number of threads in the step ``TOGETHER``."""
BESIDE_THREADS, BESIDE_WRITES = 2, 8
"""How many threads write during an action, and how often each does at most."""
TURN, DRAWS = 4, 1000
"""After ``TURN`` calls without a change, the next thread tries. ``DRAWS`` limits all calls."""


class Ended(Exception):
    """The life cannot continue."""


Test = Callable[[Sequence[str]], Awaitable[Sequence[str]]]
"""Returns those of some started nodes that have passed."""


class Steps:
    """One life of a single server in progress.

    Attributes:
        running: the nodes whose servers should run. Clients call the first.
        wait_s: how long a step waits for the servers. ``short_wait_s`` is that of a first attempt.
    """

    def __init__(self, servers: Servers, timeline: Timeline, *, patient: bool) -> None:
        self.servers = servers
        self.timeline = timeline
        self.is_patient = patient
        self.cluster = servers.cluster
        self.target = servers.run.target
        self.running = [timeline.node]
        self.spec = spec = servers.run.plan.spec
        self.workload = make_workload(spec, self.target)
        traits = WorkloadTraits.of(self.workload)
        self.application = traits.application
        self.catches_up = bool(traits.catch_up)
        self.may_lag = spec.promise not in FRESH_READS or TXN in self.workload.functions
        self.clients: dict[tuple[int, str], tuple[int, Client]] = {}
        self.wait_s = spec.recovery_timeout_s
        self.short_wait_s = self.wait_s
        if servers.times_s[START] or not servers.are_cluster:  # An election may be slow.
            self.short_wait_s = min(self.wait_s, max(SHORTEST_WAIT_S, SLOWER * servers.usual_s()))
        if not patient or timeline.life.error:
            self.wait_s = self.short_wait_s
        elif spec.is_embedded and spec.promised_recovery_s is None:
            self.wait_s = spec.operation_timeout_s  # A library has recovered when it is open.
        else:
            self.wait_s *= servers.patience
        self.lines: dict[str, list[str]] = {node: [] for node in servers.nodes}

    @property
    def _service_s(self) -> float:
        """How long the running servers may take to serve."""
        return self.wait_s

    async def run(self) -> None:
        """Makes the planned steps until one ends the life, and then kills the servers.

        After a disk error the history is checked at the end, because the life may have ended before
        a read.
        """
        timeline = self.timeline
        planned = self.timeline.life.steps
        try:
            with suppress(Ended):
                if not timeline.life.is_alone:
                    has_same_calls = timeline.advance(self.workload)
                    if not has_same_calls:
                        self._end("", "the workload does not repeat its calls with the same seed")
                for number, step in enumerate(planned):
                    await self._follow(step, is_near_end=len(planned) - number <= SLOW_STEPS)
            # The servers die first, because they may save their data when their clients leave.
            await asyncio.gather(*map(self.cluster.processes.kill, self.running))
        finally:
            await self._close_clients()
        self._keep_output()
        if timeline.life.error and not timeline.failure:
            timeline.end_final_reads()
            with suppress(Ended):
                self._check()

    async def _follow(self, step: str, *, is_near_end: bool) -> None:
        """Makes a step of the plan, which may stand for several."""
        if step == FILL:
            await self._fill()
        else:
            slow_syncs = is_near_end and step in (WRITE, TOGETHER)
            subjects = (self.timeline.node,) if step.endswith("()") else ()
            await self._take(step, subjects, slow_syncs=slow_syncs)

    async def _take(
        self, step: str, subjects: tuple[str, ...] = (), *, slow_syncs: bool = False
    ) -> None:
        """Makes a step, and records it."""
        timeline = self.timeline
        servers = self.servers
        if (error := timeline.life.error) and error.step == len(timeline.steps):
            await servers.disk.fail(timeline.node, error.name, error.skip, error.how)
        await servers.delay_syncs(on=slow_syncs)
        self._begin(step, subjects)
        await self._make(step)
        if step in servers.times_s and not error:
            servers.times_s[step].append(self._step_s())
        self._keep_output()

    def _begin(self, step: str, subjects: tuple[str, ...] = ()) -> None:
        timeline = self.timeline
        timeline.end_final_reads()
        if subjects:
            timeline.subjects[len(timeline.steps)] = subjects
        timeline.steps.append((timeline.now(), step))

    async def _make(self, step: str) -> None:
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
            await self.cluster.processes.stop(self.timeline.node, self.spec.operation_timeout_s)
        elif step.startswith(BESIDE):
            action = step.removeprefix(BESIDE)
            has_succeeded = await self._act_beside(action)
            if not has_succeeded:  # Some systems refuse it during writes.
                await self._act(action)
        else:
            await self._act(step)

    async def _fill(self) -> None:
        """Writes until no new file operations appear."""
        timeline = self.timeline
        disk = self.servers.disk
        progress = filling.Filling()
        began_ns = timeline.now()
        limit_s = filling.TIME_SHARE * self.spec.time_limit_s
        seen = {node: timeline.logs[node].offset for node in self.running}

        async def new_changes() -> list[FileOperation]:
            changes: list[FileOperation] = []
            for node, since in seen.items():
                saved = await disk.save_log(node, timeline.log, since)
                seen[node] += len(saved.operations)
                changes += saved.operations
            return changes

        await self._take(WRITE)  # Many servers create their log only for the first write.
        await new_changes()
        while not progress.is_done and self._since_s(began_ns) < limit_s:
            await self._take(WRITE)
            progress.writes += 1
            if progress.writes % filling.ROUND == 0:
                progress.add(await new_changes())
        progress.add(await new_changes())
        if remark := progress.remark():
            self.servers.remarks.append(remark)

    async def _act_beside(self, action: str) -> bool:
        """Begins to write at a random moment of an action. Returns whether the action succeeded."""

        async def write(threads: Sequence[int]) -> None:
            await asyncio.sleep(delay_s)
            for _ in range(BESIDE_WRITES):
                if not acting.done():
                    await self._write(threads, insists=False)

        delay_s = self.servers.rng.uniform(0, self.servers.actions_s.get(action, 0) / 2)
        async with task_group() as group:
            acting = group.create_task(self._act(action))
            threads = range(self.spec.concurrency)
            for first in threads[:BESIDE_THREADS]:
                group.create_task(write(threads[first::BESIDE_THREADS]))
        return acting.result()

    def _since_s(self, began_ns: int) -> float:
        return (self.timeline.now() - began_ns) / SECOND

    def _step_s(self) -> float:
        return self._since_s(self.timeline.steps[-1][0])

    def _keep_output(self) -> None:
        timeline = self.timeline
        for node in self.servers.nodes:
            if lines := self.servers.new_output(node):
                self.lines[node] += lines
                timeline.output.append(Output(timeline.steps[-1][0], node, "\n".join((*lines, ""))))

    async def _close_clients(self) -> None:
        while self.clients:
            _, (_, client) = self.clients.popitem()
            await client.close()

    async def _gone(self) -> list[str]:
        """The nodes whose servers have exited."""
        processes = self.cluster.processes
        return [node for node in [*self.running] if (await processes.state(node)).state == "gone"]

    async def _exit_of(self, node: str) -> Exited:
        self._keep_output()
        return Exited(self.lines[node], (await self.cluster.processes.state(node)).exit_code)

    async def _start(self, *, calls: bool) -> None:
        """Starts the server. If it exits, a patient operator tries again."""
        timeline = self.timeline
        TargetTraits.of(self.target).forget_set_up(timeline.ready_ns is None)
        try:
            result = await bring_back(
                self.cluster,
                timeline.node,
                partial(self._unless_exit(partial(self._ready, calls=calls)), self.running),
                limit_s=0,  # The test has its own limit.
                starts=STARTS if self.is_patient and not timeline.life.error else 1,
                pause_s=0 if self.spec.is_embedded else START_PAUSE_S,
            )
        except NodeFailure as failure:
            await self._not_ready(failure)
        if isinstance(result, Exited):
            self._does_not_start(timeline.node, result)
        if timeline.ready_ns is None:
            timeline.ready_ns = timeline.now()

    async def _ready(self, nodes: Sequence[str], *, calls: bool) -> Sequence[str]:
        """Waits until the server answers calls, or without ``calls`` only until it listens."""
        if not calls or (self.is_patient and self.spec.is_embedded):
            await self._listens(self.timeline.node, self.spec.recovery_timeout_s)
        if calls:
            await self.target.await_ready(self.cluster, self.wait_s)
        return nodes

    async def _listens(self, node: str, limit_s: float) -> None:
        """Waits until a server has an open port, or the step has lasted ``limit_s``."""
        network = self.cluster.network
        while isinstance(network, SeesConnections) and self._step_s() < limit_s:
            if await network.listening(node):
                return
            await asyncio.sleep(POLL_S)

    def _unless_exit(self, test: Test) -> Test:
        """Wraps a test so that it is cancelled, and passes no node, as soon as a server exits."""

        async def watched(nodes: Sequence[str]) -> Sequence[str]:
            task = asyncio.ensure_future(test(nodes))
            try:
                while True:
                    done, _ = await asyncio.wait([task], timeout=POLL_S + self._step_s() / 8)
                    if done:
                        return task.result()
                    if await self._gone():
                        return ()
            finally:
                task.cancel()
                await asyncio.gather(task, return_exceptions=True)

        return watched

    async def _act(self, step: str) -> bool:
        """Makes an action at the node of the current step. Returns False if it is refused."""
        timeline = self.timeline
        began_ns = self.timeline.now()
        (node,) = timeline.subjects[len(timeline.steps) - 1]
        try:
            if action := actions_of(self.target, self.cluster).get(step.removesuffix("()")):
                await action(node, ACTION_S)
        except (NodeFailure, OSError):  # A refused action is no violation.
            return False
        self.servers.actions_s[step] = self._since_s(began_ns)
        return True

    async def _write(self, threads: Sequence[int], *, insists: bool = True) -> None:
        """Makes the workload's calls until a change has an answer. The threads take turns.

        After a call without an answer, the next node is asked. The writes end there instead if
        ``insists`` is false or the life has a disk error.
        """
        began_ns = self.timeline.now()
        failures = 0
        for draw in range(DRAWS if insists else TURN * len(threads)):
            thread = threads[draw // TURN % len(threads)] % self.spec.concurrency
            if (call := self.workload.next(thread)) is None:
                return
            node = self.running[0]
            done = await self._call(thread, call, node, self.spec.operation_timeout_s)
            if is_answer(done.outcome, done.error):
                is_delete = call == Call("write", call.key, None)  # It may have changed nothing.
                if call.function.changes and not (only_reads(call) or is_delete):
                    return
                continue
            if node == self.running[0]:  # The followers of many systems refuse all calls.
                self.running = [*self.running[1:], node]
            failures += 1
            has_asked_all = draw > TURN and failures >= len(self.running)
            is_late = insists and has_asked_all and self._since_s(began_ns) > self._service_s
            if is_late or await self._gone():
                await self._unserved("write", done.error)
            if self.timeline.life.error or not insists:
                return
            await asyncio.sleep(FAILURE_PAUSE_S + self._since_s(began_ns) / 4)

    async def _call(self, thread: int, call: Call, node: str, timeout_s: float) -> Completion:
        """Makes a call with the thread's client for a node, which an unknown outcome closes."""
        if (thread, node) not in self.clients:
            process = self.timeline.new_process(thread)
            client = self.servers.run.client(self.cluster, node, process)
            self.clients[thread, node] = process, client
        process, client = self.clients[thread, node]
        done = await perform(self.timeline, client, process, node, call, timeout_s)
        self.workload.ended(call, done)
        if done.outcome is Outcome.INFO and (thread, node) in self.clients:
            del self.clients[thread, node]
            await client.close()
        return done

    async def _read(self) -> None:
        """Makes the final reads until all have an answer, and checks the history."""
        timeline = self.timeline
        spec = self.spec
        may_lag = self.may_lag
        lag_s = self.wait_s if may_lag and self.is_patient and not spec.is_embedded else 0
        while True:
            if self.catches_up:  # It would continue after the reads of the last round.
                self.workload = make_workload(spec, self.target)
                timeline.advance(self.workload)
            gave_up = await FinalReads(
                self.cluster,
                self.target,
                self.workload,
                timeline,
                sorted(self.running),
                timeout_s=spec.operation_timeout_s,
                everywhere=self.servers.are_cluster,
                lag_s=lag_s,
                agree_s=lag_s if spec.promise == EVENTUAL else 0,
                settles=True,
                recovery_s=spec.recovery_timeout_s if self.is_patient else self.wait_s,
                quiet_s=0,  # Each of thousands of crash states would have to wait.
                drains=spec.promise == AT_LEAST_ONCE,
                make_client=self.servers.run.client,
                is_stuck=True,
            ).run()
            if not (errors := self._errors_of_reads()):
                break
            if timeline.life.error or self._step_s() > self._service_s or await self._gone():
                # An application's query may fail by design.
                await self._unserved("read", errors[0], is_proof=not self.application)
            await asyncio.sleep(FAILURE_PAUSE_S + self._step_s() / 2)
            timeline.end_final_reads()
        result = self._check(may_lag=may_lag or self.catches_up)
        # Other histories without a verdict are only too short.
        if result.verdict is Verdict.UNKNOWN and (
            result.limit or gave_up or outdated_reads(timeline.operations)
        ):
            timeline.failure = Failure(result, is_certain=self.is_patient or bool(result.limit))
            raise Ended

    def _errors_of_reads(self) -> list[str | None]:
        """The errors of the final reads whose last attempt has failed at every node."""
        finals = (read for read in self.timeline.operations if read.final)
        last = {(read.call, read.node): read for read in finals}.values()
        answered = {read.call for read in last if is_answer(read.outcome, read.error)}
        return [read.error for read in last if read.call not in answered]

    def _check(self, *, may_lag: bool = False) -> CheckResult:
        """Ends the life if its history has a violation. Otherwise returns the worst result."""
        evidence = Evidence(
            self.timeline.history(),
            self.servers.nodes,
            self.workload.model,
            faults=self.timeline.faults,
            promised_recovery_s=self.spec.promised_recovery_s,
            isolation=self.spec.isolation,
            application=self.application,
            rehearsal=self.servers.rehearsal,
        )
        results = run_checks(self.servers.checkers, evidence, Limits())
        worst, _ = gravest(results) or (max(results, key=lambda result: result.verdict), None)
        if worst.verdict is Verdict.INVALID and self._ends_life(worst):
            self.timeline.failure = Failure(worst, is_certain=self.is_patient or not may_lag)
            raise Ended
        return worst

    def _ends_life(self, violation: CheckResult) -> bool:  # noqa: ARG002
        return True

    async def _not_ready(self, failure: NodeFailure) -> NoReturn:
        first_line, _, _ = str(failure).partition("\n")
        _, _, words = first_line.partition(": ")
        # A client's set-up need not work after a part of it was done.
        await self._unserved("call", words, is_judged=self.timeline.ready_ns is not None)

    async def _unserved(
        self, kind: str, error: str | None, *, is_judged: bool = True, is_proof: bool = True
    ) -> NoReturn:
        """Ends a life in which a ``kind`` of call still fails with ``error``.

        A server that has exited is blamed first. Without ``is_judged``, the result is marked as
        unjudged, as on an overloaded machine or with stuck clients. Without ``is_proof``, it is no
        violation.
        """
        for node in await self._gone():
            self._exited(node, await self._exit_of(node), findings.SERVER_CRASHED, "exited")
        timeline = self.timeline
        error = error or "no answer"
        subject = "all servers run"
        if not self.servers.are_cluster:
            node = self.timeline.node
            error = error.removeprefix(f"{node}: ")
            subject = f"{node} runs"
        waited = f"{round(self.wait_s, 1):g} s"
        words = f"{subject}, but a {kind} still fails after {waited}: “{quoted(error)}”"
        if self.servers.machine.starvation.is_mostly_starved(
            self.timeline.began_ns, self.timeline.now()
        ):
            words = f"{words}, and {OVERLOADED}"
            is_judged = False
        follows_fault = bool(timeline.began_ns or timeline.faults)
        is_judged = is_judged and bool(self.wait_s) and follows_fault
        if is_judged and self.is_patient and not self.timeline.life.error:
            self.servers.patience = 1
            await self.servers.ask_fresh_clients(min(self.wait_s, QUESTION_S))
        if self.servers.stuck_clients:
            words = self.servers.stuck_clients
            is_judged = False
        if is_judged or timeline.life.error:
            self._end(findings.NO_PROGRESS_AFTER_THE_HEAL if is_proof else "", words)
        result = CheckResult(LIVENESS, Verdict.UNKNOWN, words, figures={UNJUDGED: words})
        timeline.failure = Failure(result, is_certain=self.is_patient)
        raise Ended

    def _does_not_start(self, node: str, exited: Exited) -> NoReturn:
        self._exited(node, exited, findings.DOES_NOT_START_AGAIN, "exits before its first answer")

    def _exited(self, node: str, exited: Exited, kind: str, did: str) -> NoReturn:
        """Ends the life after the exit of a server. ``did`` has the words for that exit.

        A crash is always a violation. A server that does not start is one, unless the life has a
        disk error.
        """
        error = self.timeline.life.error
        # A failed sync also discards data, and a failed read of a mapped page causes SIGBUS.
        only_refused = error is not None and not error.name.startswith(("sync", "read"))
        is_cluster = self.servers.are_cluster
        setting = Setting(
            was_hit=error is not None,
            only_refused_writes=only_refused,
            was_disturbed=is_cluster,
            may_be_cut_off=is_cluster,
        )
        is_crash = kind_of(exited, setting) == CRASH
        words = f"{node} {did} {exited.message}"
        if error and is_crash:
            signal = f" ({exited.signal})" if exited.signal else ""
            self._fail(findings.SERVER_CRASHED, words + signal, node, exited)
        is_violation = is_crash or kind == findings.DOES_NOT_START_AGAIN
        self._end(kind if is_violation else "", words, node, exited)

    def _end(self, kind: str, words: str, node: str = "", exited: Exited | None = None) -> NoReturn:
        """Ends a life in which the server does not serve. A disk error allows that."""
        if self.timeline.life.error:
            raise Ended
        self._fail(kind, words, node, exited)

    def _fail(self, kind: str, words: str, node: str, exited: Exited | None) -> NoReturn:
        """Ends the life with a violation, or without a verdict if ``kind`` is empty."""
        result = CheckResult(LIVENESS, Verdict.UNKNOWN, words)
        if kind:
            nodes = (node or self.timeline.node,)
            anomaly = Anomaly(kind, f"{words}.", at_ns=self.timeline.now(), nodes=nodes)
            anomaly = exited.known_by(anomaly) if exited else anomaly
            result = CheckResult(LIVENESS, Verdict.INVALID, words, (anomaly,))
        quote = exited.line if exited and not self.timeline.life.error else ""
        self.timeline.failure = Failure(
            result, is_certain=self.is_patient, exited=node, message=quote
        )
        raise Ended
