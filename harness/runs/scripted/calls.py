"""Records the calls of a test, and judges them with the checks of a workload."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import count
from operator import attrgetter

from harness.checker.checks.registry import TRACED
from harness.core.cluster import Cluster
from harness.core.errors import UsageError, unknown
from harness.core.faults import FaultRecord
from harness.core.operations import Call, History, Operation, Outcome, is_answer
from harness.core.plan import RunSpec, Script
from harness.core.protocols import Client, Evidence, Limits
from harness.core.transactions import TXN
from harness.core.util.tasks import cancel_all
from harness.core.values import show
from harness.core.verdict import AT_LEAST_ONCE, EVENTUAL, FRESH_READS, CheckResult, Verdict
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.worker import perform
from harness.engine.final_reads.reader import FinalReads
from harness.engine.journal import Journal
from harness.runs.judge.run_checks import run_checks
from harness.runs.plan import plugins
from harness.runs.plan.system import System
from harness.runs.plan.workload import make_workload

RETRY_S = 0.2


class CheckedCalls:
    """The calls of one cluster. A client makes further calls while it knows their outcomes."""

    def __init__(self, cluster: Cluster, system: System, spec: RunSpec, journal: Journal) -> None:
        """Raises UsageError if the test has chosen no workload that its client can run."""
        if not spec.workload:
            raise UsageError(
                "Checked calls need a workload, and a client with its methods. Start the cluster "
                "with an option such as workload='register'."
            )
        self._cluster = cluster
        self._system = system
        self._spec = spec
        self._journal = journal
        self._workload = make_workload(spec, system.target)
        self._make_client = system.wrapped(system.target.client)
        self._processes = count()
        self._idle: defaultdict[str, list[tuple[int, Client]]] = defaultdict(list)
        self._tasks: list[asyncio.Task[Operation]] = []
        self._is_checked = False

    def _allowed(self, call: Call) -> Call:
        if self._is_checked:
            raise UsageError("check() has ended the checked calls. Start a new cluster for more.")
        if call.f not in self._workload.functions:
            raise unknown(
                f"call of {self._workload.name}", call.f, sorted(self._workload.functions)
            )
        return call

    def send(self, node: str, call: Call) -> asyncio.Task[Operation]:
        """Begins a call."""
        self._tasks.append(asyncio.create_task(self._make(node, self._allowed(call))))
        return self._tasks[-1]

    async def insist(self, node: str, call: Call) -> Operation:
        """Repeats a call until it gets an answer, unless this could apply it twice.

        Raises:
            AssertionError: it has got none.
        """
        until = time.monotonic() + self._spec.recovery_timeout_s
        nodes = self._spec.called_nodes
        while True:
            done = await (self._make(node, call) if self._is_checked else self.send(node, call))
            if is_answer(done.outcome, done.error):
                return done
            is_refused = done.outcome is Outcome.FAIL
            function = call.function
            can_repeat = is_refused or function.reads or function.idempotent or self._is_checked
            if not can_repeat or time.monotonic() > until:
                raise AssertionError(
                    f"{call.f} did not succeed at {node} ({done.error or 'no answer'}), "
                    "so the test shows nothing."
                )
            if is_refused and node in nodes:
                node = nodes[(nodes.index(node) + 1) % len(nodes)]
            await asyncio.sleep(RETRY_S)

    async def _make(self, node: str, call: Call) -> Operation:
        """Makes a call with an idle or a new client. After an unknown outcome, it is closed."""
        if self._idle[node]:
            process, client = self._idle[node].pop()
        else:
            process = next(self._processes)
            client = self._make_client(self._cluster, node, process)
        is_usable = False
        timeout_s = self._spec.operation_timeout_s
        try:
            done = await perform(self._journal, client, process, node, call, timeout_s)
            is_usable = done.outcome is not Outcome.INFO
            return self._journal.operations[-1]
        finally:
            if is_usable:
                self._idle[node].append((process, client))
            else:
                await client.close()

    async def check(
        self, final: Sequence[Call], faults: Iterable[FaultRecord]
    ) -> tuple[CheckResult, ...]:
        """Waits for all calls, makes the final reads, and runs the checks.

        Raises:
            AssertionError: a check has found a violation, or too little is known for a verdict.
        """
        script = Script(
            clients=(), calls=(), final=tuple(("", self._allowed(call)) for call in final)
        )
        self._is_checked = True
        await asyncio.gather(*self._tasks)
        await self._read(script)
        operations = tuple(sorted(self._journal.operations, key=attrgetter("index")))
        evidence = Evidence(
            History(operations),
            self._cluster.nodes,
            self._workload.model,
            faults=tuple(faults),
            isolation=self._spec.isolation,
        )
        names = (name for name in self._system.checks(self._workload) if name not in TRACED)
        checkers = [*map(plugins.checker, names)]
        results = await asyncio.to_thread(run_checks, checkers, evidence, Limits())
        if problems := [*_problems(results, evidence, final)]:
            raise AssertionError("\n".join((*problems, "The calls:", *map(_line, operations))))
        writes = [done for done in operations if done.call.function.blind]
        if writes and not any(done.outcome is Outcome.OK for done in writes):
            await self.insist(self._spec.called_nodes[0], writes[-1].call)  # It is not judged.
        return results

    async def _read(self, script: Script) -> None:
        spec = self._spec
        may_lag = spec.promise not in FRESH_READS or TXN in self._workload.functions
        await FinalReads(
            self._cluster,
            self._system.target,
            Scripted(script, self._workload),
            self._journal,
            spec.called_nodes,
            spec.operation_timeout_s,
            everywhere=True,
            lag_s=spec.recovery_timeout_s if may_lag else 0,
            agree_s=spec.recovery_timeout_s if spec.promise == EVENTUAL else 0,
            recovery_s=spec.recovery_timeout_s,
            drains=spec.promise == AT_LEAST_ONCE,
            make_client=self._make_client,
        ).run()

    async def close(self) -> None:
        """Ends the calls, and closes their clients."""
        await cancel_all(self._tasks)
        idle = [client for clients in self._idle.values() for _, client in clients]
        await asyncio.gather(*(client.close() for client in idle))


def why_untested(operations: Iterable[Operation], faults: Sequence[FaultRecord]) -> str:
    """Why a script without a violation shows nothing. Empty if it has tested something."""
    if not any(is_answer(done.outcome, done.error) for done in operations):
        return "No call got an answer, so nothing was checked."
    if faults and not any(fault.took_effect.holds for fault in faults):
        return f"No fault took effect ({faults[0].words}: {faults[0].took_effect.words})."
    return ""


def _problems(
    results: Sequence[CheckResult], evidence: Evidence, final: Sequence[Call]
) -> Iterable[str]:
    """Yields a line for each violation, each check that gave up, and what was not tested."""
    for result in results:
        if result.verdict is Verdict.INVALID or result.limit:
            sentence = result.anomalies[0].sentence if result.anomalies else result.reason
            yield f"{result.checker}: {sentence}"
    operations = evidence.history.operations
    answered = (done for done in operations if is_answer(done.outcome, done.error))
    if reason := why_untested(operations, evidence.faults):
        yield reason
    elif unread := {*final} - {done.call for done in answered if done.final}:
        yield f"No node answered the final {min(call.as_method() for call in unread)}."


def _line(done: Operation) -> str:
    return f"  {done.start / 1e9:7.3f} s  {done.node}  {show(done.call.key)}: {done.words()}"
