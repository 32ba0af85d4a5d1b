"""Continues the load after the final reads, until each kind of call that has worked works again.

A call may need earlier ones, as a release needs its lock. So these are all calls of the workload.
They are not in the history.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import count, cycle

from harness.analysis.kinds import Kind
from harness.analysis.service import BY_CHANCE, LEAST_CALLS, called_node, name_of
from harness.core.events import OperationEnded, RunEvent
from harness.core.operations import FIRST_FINAL, MISMATCH, Call, Completion, Operation, Outcome
from harness.core.protocols import Workload
from harness.core.units import SECOND
from harness.core.util.tasks import together
from harness.core.wording import counted
from harness.engine.clients.fresh_clients import Clients
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.stalls import Scope
from harness.engine.clients.worker import Pace, Worker
from harness.engine.journal import Journal
from harness.engine.liveness.probes import PAUSE_S, Prober, error_of

FIRST_PROCESS, PROCESSES_OF_A_ROUND = 4 * FIRST_FINAL, FIRST_FINAL // 100
ROUND_S = 3.0
"""After this time, each thread moves to the next node, because threads make different calls."""
USUAL_RATE = 100.0
"""The rate of the calls, if the load had none."""
SUSPICIOUS = 0.05
"""A kind gets another round if its last failures are less likely than this."""
OVERTIME_NS = 30 * SECOND
"""How long a rare or slow kind is tried after the limit, until its failures are no chance."""


@dataclass(slots=True)
class _Owed:
    """A kind that must work at as many nodes as ``equals`` has, and at one at least."""

    kind: Kind
    nodes: Sequence[str]
    equals: Sequence[str]
    serving: set[str] = field(default_factory=set)
    errors: dict[str, str] = field(default_factory=dict)
    failures: Counter[str] = field(default_factory=Counter)

    @classmethod
    def after(cls, kind: Kind, prober: Prober) -> _Owed:
        """Returns what a kind still owes, given the last call of each node during the load.

        A node serves if its last call began after the faults and has worked. If there is such a
        node, and no last call has failed, all called nodes serve.
        """
        faults = prober.injector.records.values()
        healed_ns = max((fault.ended_ns or 0 for fault in faults), default=0)
        last = {called_node(call): call for call in kind.calls}
        worked = {node: call for node, call in last.items() if call.outcome is Outcome.OK}
        owed = cls(kind, prober.plan.called_nodes, kind.equals(faults))
        recent = {node for node, call in worked.items() if call.start >= healed_ns}
        if recent:
            owed.serving = {*worked} if len(worked) == len(last) else recent
        return owed

    def add(self, done: Operation) -> None:
        if name_of(done.call) != self.kind.name or done.error == MISMATCH:
            return
        node = called_node(done)
        self.kind.calm.append(done)
        if done.outcome is Outcome.OK:
            self.serving.add(node)
        else:
            self.errors[node] = error_of(done)
            self.failures[node] += 1

    @property
    def is_served(self) -> bool:
        return len(self.serving) >= max(1, len(self.equals))

    @property
    def stuck(self) -> list[str]:
        """The nodes that have to serve, or one of which has to."""
        return [node for node in self.equals or self.nodes if node not in self.serving]

    @property
    def is_suspicious(self) -> bool:
        has_failed = any(self.failures[node] for node in self.stuck)
        return has_failed and not self.is_served and self.kind.chance_at(self.stuck) < SUSPICIOUS

    @property
    def is_proven(self) -> bool:
        were_all_asked = all(self.failures[node] >= LEAST_CALLS for node in self.stuck)
        return were_all_asked and self.kind.chance_at(self.stuck) < BY_CHANCE


@dataclass(slots=True)
class _Repetition:
    """The calls of a script that have failed, again and again, as a workload."""

    calls: Iterator[Call]
    name: str = "repetition"
    model: str | None = None
    checkers: tuple[str, ...] = ()
    functions: frozenset[str] = frozenset()

    def next(self, thread: int) -> Call | None:  # noqa: ARG002
        return next(self.calls, None)

    def ended(self, call: Call, completion: Completion) -> None:
        pass

    def final(self) -> Sequence[tuple[str | None, Call]]:
        return ()


@dataclass(slots=True)
class KindProbes:
    """Asks for the ``kinds`` of one run."""

    prober: Prober
    kinds: Sequence[Kind]
    _rounds: Iterator[int] = field(default_factory=count)

    async def are_served(self) -> bool:
        """Whether each kind works within the time for a recovery.

        A kind gets further rounds while its failures are suspicious. After the limit, it gets
        overtime until they are proven. Fresh clients then try before the failure is recorded.
        """
        prober, now = self.prober, self.prober.injector.journal.now
        since_ns, until_ns = now(), prober.until_ns()
        owed = [_Owed.after(kind, prober) for kind in self.kinds if kind.has_worked]
        owed = [one for one in owed if not one.is_served]
        while owed:
            await self._round(owed, prober.fresh.usual)
            owed = [one for one in owed if one.is_suspicious]
            await asyncio.sleep(PAUSE_S if owed else 0)  # A workload may have run out of calls.
            if not owed or now() < until_ns:
                continue
            worst = max(owed, key=lambda one: one.is_proven)
            if not worst.is_proven and now() < until_ns + OVERTIME_NS:
                continue
            question = partial(self._serves, worst)
            if not await prober.fresh.take_over(question, Scope(worst.kind.name, None)):
                await self._record(worst, since_ns)
                return False
        return True

    async def _record(self, owed: _Owed, since_ns: int) -> None:
        errors = {node: owed.errors[node] for node in owed.stuck if node in owed.errors}
        calls = counted(owed.failures.total(), "call")
        doubt = "" if owed.is_proven else f"{calls} may have failed by chance"
        await self.prober.record(owed.kind.name, since_ns, errors, obstacle=doubt)

    async def _serves(self, owed: _Owed, clients: Clients) -> bool:
        again = _Owed(Kind(owed.kind.name), owed.nodes, owed.equals, {*owed.serving})
        await self._round([again], clients)
        return again.is_served

    async def _round(self, owed: Sequence[_Owed], clients: Clients) -> None:
        """Runs the workload for one round, or until all ``owed`` kinds are served."""

        def add(event: RunEvent) -> None:
            if isinstance(event, OperationEnded):
                for debt in owed:
                    debt.add(event.operation)

        spec, nodes = self.prober.plan.spec, self.prober.plan.called_nodes
        turn = next(self._rounds)
        journal = Journal(add)
        workload = self._workload(owed)
        pace = Pace(spec.rate or USUAL_RATE, spec.concurrency)
        workers = [
            Worker(
                thread=thread,
                node=nodes[(thread + turn) % len(nodes)],
                cluster=self.prober.fresh.cluster,
                make_client=clients.make,
                workload=workload,
                journal=journal,
                pace=pace,
                timeout_s=spec.operation_timeout_s,
                stride=spec.concurrency,
                queues=self.prober.queues,
                first_process=FIRST_PROCESS + turn * PROCESSES_OF_A_ROUND,
            )
            for thread in range(spec.concurrency)
        ]

        def are_served() -> bool:
            return all(debt.is_served for debt in owed)

        # Each thread makes a call, even at a low rate.
        round_s = max(ROUND_S, spec.concurrency / pace.rate)
        await together(*(worker.run(round_s, stopped=are_served) for worker in workers))

    def _workload(self, owed: Sequence[_Owed]) -> Workload:
        """The run's workload. For a script, one that repeats the failed calls of these kinds."""
        if not isinstance(self.prober.workload, Scripted):
            return self.prober.workload
        names = {one.kind.name for one in owed}
        calls = (call for kind in self.kinds if kind.name in names for call in kind.calls)
        failed = [done.call for done in calls if done.outcome is not Outcome.OK]
        return _Repetition(cycle([call for call in failed if not call.function.session]))
