"""The second part of the check ``liveness``: what worked before the faults must work again.

A cluster can be ready and still take no writes. If the end of the load does not show that reads and
writes work, further calls try them. They follow the final reads and are not recorded, because
an earlier write could hide the loss of another one.

Reads of new keys can work while older data is unreadable, so failed final reads are repeated too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import cycle
from statistics import median

from harness.analysis.crash_log import quoted
from harness.analysis.service import LEAST_CALLS, READ, Service, services
from harness.core import findings
from harness.core.cluster import Supervised
from harness.core.cluster.services import called_nodes
from harness.core.history.columns import FOREVER
from harness.core.operations import FIRST_FINAL, PLAIN_READS, Call, Completion, Operation, Outcome
from harness.core.plan import RunSpec
from harness.core.protocols import Workload
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.values import Value, show
from harness.core.verdict import IDLE, UNJUDGED, Anomaly, CheckResult, Verdict
from harness.engine.clients.fresh_clients import Clients, FreshClients, at_any
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.stalls import Scope
from harness.engine.clients.worker import perform
from harness.engine.faults.injection import Injector
from harness.engine.journal import Journal
from harness.engine.liveness.outages import OUTAGES
from harness.engine.liveness.overload import Starvation
from harness.engine.liveness.recovery import LIVENESS

FIRST_PROCESS = 2 * FIRST_FINAL
PAUSE_S = 0.2
DRAWS = 1000
"""After this number of other calls in a row, a workload has no more calls of the wanted kind."""
TRIED = "further_calls"
"""The figure with the number of calls after the final reads."""
MOST_KEYS = 3
"""How many failed final reads are repeated."""
PROMPT_NS = 50 * MILLISECOND
"""An error is no time-out if it comes within this time, or as fast as a usual answer."""


@dataclass(slots=True)
class OperationLiveness:
    """Tries reads and writes. The time limit for the recovery has run since ``since_ns``."""

    fresh: FreshClients
    injector: Injector
    workload: Workload
    spec: RunSpec
    starvation: Starvation
    since_ns: int
    _tried: int = 0
    _changed: set[Value] = field(default_factory=set)

    async def result(
        self, ready: CheckResult, expected: Sequence[Service], owed: Sequence[Operation]
    ) -> CheckResult:
        """The result of ``liveness`` for a cluster that is ``ready``, and has ``owed`` reads."""
        for service in expected:
            if errors := await self._unserved(service):
                return await self._failure(service.kind, errors)
        for read in [read for read in owed if read.call.key not in self._changed][:MOST_KEYS]:
            if errors := await self._unreadable(read):
                return await self._failure(READ, errors, f" of the key {show(read.call.key)}")
        return replace(ready, figures={**ready.figures, TRIED: self._tried})

    async def _unserved(self, service: Service) -> dict[str, str]:
        """Waits until as many nodes serve as before. Else returns the errors of stuck nodes."""
        journal, faults = self.injector.journal, self.injector.records.values()
        nodes, equals = called_nodes(self.injector.cluster), service.equals(faults)
        healed_ns = max((it.ended_ns or 0 for it in faults), default=0)
        healed_ns = max(healed_ns, service.calls[-1].start - SECOND)
        last = {node: service.served(service.at(node)[-1:]) for node in nodes}
        errors = {it: "" for it in nodes if not last[it] or last[it][0].start < healed_ns}
        until_ns = self.since_ns + self.spec.recovery_timeout_s * SECOND
        calls, rounds = self._calls(service), 0
        while len(nodes) - len(errors) < max(1, len(equals)):
            is_over = rounds >= LEAST_CALLS and journal.now() > until_ns
            is_due = rounds and self.fresh.is_due(self.since_ns, self.spec.recovery_timeout_s)
            if is_over or is_due:
                question = partial(self._serves, service, [*errors], calls)
                if await self.fresh.take_over(question, Scope(service.kind, None)):
                    rounds = 0
                    is_over = False
            if is_over:
                return {it: errors[it] for it in equals if it in errors} or errors
            asked = dict(zip(errors, calls, strict=False))
            if not asked:
                break
            answers = await asyncio.gather(*(self._ask(*it) for it in asked.items()))
            for node, done in zip(asked, answers, strict=True):
                if service.is_served(done.outcome, done.error):
                    del errors[node]
                else:
                    errors[node] = (done.error or "no answer").partition("\n")[0]
            rounds += 1
            await asyncio.sleep(PAUSE_S if errors else 0)
        return {}

    async def _serves(
        self, service: Service, nodes: Sequence[str], calls: Iterator[Call], clients: Clients
    ) -> bool:
        """Whether enough of the nodes that did not serve the last calls serve these clients."""
        asked = dict(zip(nodes, calls, strict=False))
        equals = service.equals(self.injector.records.values())
        served = {*called_nodes(self.injector.cluster)} - {*nodes}

        async def is_served(node: str) -> bool:
            done = await self._ask(node, asked[node], clients=clients)
            if service.is_served(done.outcome, done.error):
                served.add(node)
            return len(served) >= max(1, len(equals))

        return await at_any(asked, is_served)

    async def _unreadable(self, read: Operation) -> dict[str, str]:
        """Repeats a read for the time of a recovery. Returns the errors if all nodes refuse it.

        Drivers report their own time-outs as errors, so most errors must come promptly.
        """
        journal, cluster = self.injector.journal, self.injector.cluster
        usual_ns = median(
            (done.end or done.start) - done.start
            for done in journal.operations
            if done.call == read.call and done.outcome is Outcome.OK
        )
        prompt_ns = min(max(PROMPT_NS, usual_ns), self.spec.operation_timeout_s * SECOND / 2)
        until_ns = read.start + self.spec.recovery_timeout_s * SECOND
        errors: dict[str, str] = {}
        rounds = slow_rounds = 0
        while self.spec.recovery_timeout_s and (rounds < LEAST_CALLS or journal.now() <= until_ns):
            tries = Journal()
            for node in called_nodes(cluster):
                done = await self._ask(node, read.call, tries)
                if done.outcome is Outcome.OK:
                    return {}
                errors[node] = quoted((done.error or "no answer").partition("\n")[0])
            rounds += 1
            slow_rounds += any(
                (one.end or FOREVER) - one.start > prompt_ns for one in tries.operations
            )
            if slow_rounds > max(1, rounds / 2):
                return {}
            await asyncio.sleep(PAUSE_S)
        # The check ``crashes`` judges a server that has exited meanwhile.
        states = {(await cluster.processes.state(node)).state for node in cluster.nodes}
        if "gone" in states:
            return {}
        question = self.fresh.repetition(read.call) if errors else None
        return {} if question and await self.fresh.take_over(question) else errors

    def _calls(self, service: Service) -> Iterator[Call]:
        """New calls, because a system may refuse a repeated one. A script has only failed ones."""
        if isinstance(self.workload, Scripted):
            failed = (it.call for it in service.calls if it.outcome is not Outcome.OK)
            yield from cycle(filter(service.is_telling, failed))
            return
        skipped, tried = 0, set[Value]()
        for thread in cycle(range(self.spec.concurrency)):
            call = self.workload.next(thread)
            if call is None or skipped > DRAWS:
                return
            # Prefers other keys, because the answer for one key may have outgrown a limit.
            is_repeated = call.f in PLAIN_READS and call.key in tried and skipped < DRAWS / 2
            if service.is_telling(call) and not is_repeated:
                tried.add(call.key)
                skipped = 0
                yield call
            else:
                skipped += 1
                self.workload.ended(call, Completion(Outcome.FAIL, error="not sent"))

    async def _ask(
        self, node: str, call: Call, journal: Journal | None = None, clients: Clients | None = None
    ) -> Completion:
        if call.function.changes:
            self._changed.add(call.key)
        self._tried += 1
        process = FIRST_PROCESS + self._tried
        client = (clients or self.fresh.usual).make(self.injector.cluster, node, process)
        try:
            timeout_s = self.spec.operation_timeout_s
            done = await perform(journal or Journal(), client, process, node, call, timeout_s)
        finally:
            await client.close()
        self.workload.ended(call, done)
        return done

    async def _failure(self, kind: str, errors: dict[str, str], of_key: str = "") -> CheckResult:
        first, some = next(iter(errors)), len(errors) < len(called_nodes(self.injector.cluster))
        what = f"{', '.join(errors)} served no" if some else "no node served a"
        problem = f"{what} {kind}{of_key} ({first}: {errors[first]})"
        now, processes = self.injector.journal.now(), self.injector.cluster.processes
        words = f"{show_ms(now - self.since_ns)} after the load, {problem}"
        excuse = await processes.disturbance() if isinstance(processes, Supervised) else None
        figures = {TRIED: self._tried}
        if excuse:
            return CheckResult(LIVENESS, Verdict.UNKNOWN, f"{words}, but {excuse}", (), figures)
        sentence = f"No fault was in force, but even {words}. This had worked before."
        anomaly = Anomaly(
            findings.NO_PROGRESS_AFTER_THE_HEAL,
            sentence,
            at_ns=now,
            nodes=(*errors,),
            unserved=kind,
        )
        result = CheckResult(LIVENESS, Verdict.INVALID, words, (anomaly,), figures)
        return self.starvation.unless_starved(
            self.fresh.evidence.unless_stuck(result), self.since_ns, now
        )


def in_hindsight(result: CheckResult, record: RunRecord) -> CheckResult:
    """Withdraws a stored pass of ``liveness`` if a long outage never ended and was not tried again.

    This is no violation, because the system did not get the whole time for its recovery.
    Likewise withdraws a stored pass of ``outages`` that had left an outage unjudged.
    """
    if result.checker == OUTAGES and result.word == IDLE and result.figures.get("longest_ms"):
        return replace(result, figures={UNJUDGED: result.reason, **result.figures})
    passed = result.checker == LIVENESS and result.verdict is Verdict.VALID
    if not passed or TRIED in result.figures or not record.plan or record.plan.simulated:
        return result
    spec = record.plan.spec
    for service in services(record.history.operations):
        for node in (None, *service.equals(record.faults)):
            for outage in service.outages(node, round(spec.operation_timeout_s * SECOND)):
                if not outage.ended and outage.length_ns > spec.max_outage_s * SECOND:
                    words = f"{outage}. The run did not wait for a recovery, so repeat it"
                    return replace(result, verdict=Verdict.UNKNOWN, reason=words)
    return result
