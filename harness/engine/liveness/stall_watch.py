"""Lets fresh clients ask the system during an outage, because afterwards it is too late."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from harness.analysis.service import AFTERMATH_NS, WRITE, Service
from harness.core.clients.client_watch import Stuck
from harness.core.faults import FaultRecord
from harness.core.operations import Call, Outcome, function
from harness.core.plan import Plan
from harness.core.units import FOREVER
from harness.engine.clients.fresh_clients import (
    POLL_S,
    QUESTION_S,
    Clients,
    FreshClients,
    Question,
    at_any,
)
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.stalls import Scope
from harness.engine.clients.worker import GRACE_S, NOT_SENT, Worker

DRAWS = 50
"""How many calls are drawn from the workload to find a write."""
FIRST_OPERATIONS = 2000
"""These show which nodes serve side by side."""


@dataclass(slots=True)
class StallWatch:
    """Asks when an outage approaches its limit, or sooner if the clients look stuck."""

    fresh: FreshClients
    plan: Plan
    faults: Mapping[str, FaultRecord]
    workers: Sequence[Worker]
    _equals: dict[str, list[str]] = field(default_factory=dict)

    async def run(self) -> None:
        """Lets fresh clients ask about each outage that is due, until it is cancelled."""
        stalls = self.fresh.evidence.stalls
        try:
            while True:
                await asyncio.sleep(POLL_S)
                stalls.update()
                self.fresh.evidence.print_news()
                if self._is_excused():
                    continue
                for scope in sorted(stalls.served_ns, key=lambda scope: scope.node or ""):
                    if self._is_due(scope) and (question := self._question(scope)):
                        await self.fresh.take_over(question, scope, partial(self._ends, scope))
        finally:
            stalls.update()

    async def write_afresh(self, nodes: Sequence[str]) -> str:
        """Implements :class:`~harness.core.protocols.nemeses.WritesAfresh`."""
        scope = Scope(WRITE, None)
        await self.fresh.take_over(partial(self._takes_write, scope, nodes), scope)
        blockage = None if self.fresh.can_ask() else self.fresh.evidence.look_stuck()
        return f"{blockage}, and no fresh client could ask" if blockage else ""

    def _is_excused(self) -> bool:
        """Whether a fault is in force, and so may explain any outage."""
        has_fault = any(not fault.ended_ns for fault in self.faults.values())
        return has_fault and not self.fresh.evidence.look_stuck()

    def _is_due(self, scope: Scope) -> bool:
        """Whether fresh clients should ask now, because a scope has not been served for long.

        The time counts from its last success or from the end of the faults, whichever is later.
        """
        spec = self.plan.spec
        served_ns = self.fresh.evidence.stalls.served_ns[scope]
        healed_ns = max((fault.ended_ns or FOREVER for fault in self.faults.values()), default=None)
        blockage = self.fresh.evidence.look_stuck()
        if blockage and blockage.how is Stuck.LOOP:  # No fault explains this, so none is awaited.
            healed_ns = None
        limit_s = spec.max_outage_s or spec.recovery_timeout_s
        if healed_ns is not None and served_ns < healed_ns + AFTERMATH_NS:
            limit_s = max(limit_s, spec.recovery_timeout_s)
        if not self.fresh.is_due(max(served_ns, healed_ns or 0), limit_s):
            return False
        return scope.node is None or scope.node in self._equal_nodes(scope.kind)

    def _equal_nodes(self, kind: str) -> list[str]:
        """The nodes that served a kind side by side at the start of the load.

        Other nodes may have become followers, which serve no client.
        """
        if kind not in self._equals:
            first = Service(kind, self.fresh.journal.operations[:FIRST_OPERATIONS])
            self._equals[kind] = first.equals(self.faults.values())
        return self._equals[kind]

    def _question(self, scope: Scope) -> Question | None:
        """A question like the calls that are not served. None if there is no outage."""
        call = self.fresh.evidence.stalls.unserved(scope)
        if call is None:
            return None
        is_free = not call.function.session and not isinstance(self._writer.workload, Scripted)
        if scope.kind == WRITE and is_free:
            nodes = [scope.node] if scope.node else self.plan.called_nodes
            return partial(self._takes_write, scope, nodes)
        if repeated := self.fresh.repetition(call, scope.node):
            return repeated
        # Readiness says little about these calls, so it needs a second sign.
        return self.fresh.readiness(QUESTION_S) if self.fresh.evidence.look_stuck() else None

    @property
    def _writer(self) -> Worker:
        """The second thread, because the first one often only reads."""
        return self.workers[1 if len(self.workers) > 1 else 0]

    async def _takes_write(self, scope: Scope, nodes: Sequence[str], clients: Clients) -> bool:
        """Makes writes of the workload. They are recorded, because they may take effect."""

        async def takes_write(node: str) -> bool:
            if (call := self._next_write(scope, node)) is None:
                return False
            process = self._writer.new_process()
            self.fresh.evidence.stalls.ignored.add(process)
            done = await self.fresh.send(clients, node, call, process)
            self._writer.workload.ended(call, done)
            return done.outcome is Outcome.OK

        return await at_any(nodes, takes_write)

    def _next_write(self, scope: Scope, node: str) -> Call | None:
        """A write, if possible one that succeeds whatever value its key has."""
        workload, thread = self._writer.workload, self._writer.thread
        has_blind = any(function(f).blind for f in workload.functions)
        for _ in range(DRAWS):
            if (call := workload.next(thread)) is None:
                break
            is_telling = call.function.blind or not has_blind
            if scope.has(call, node) and is_telling and not call.function.session:
                return call
            workload.ended(call, NOT_SENT)
        return None

    async def _ends(self, scope: Scope) -> bool:
        """Whether the usual clients are served again, after fresh ones were."""
        evidence = self.fresh.evidence
        # Their calls may still wait on connections from before the system returned. A thread
        # begins a new call after half of the time limit.
        turn_s = 0.0 if evidence.look_stuck() else evidence.timeout_s / 2
        for wait_s in (GRACE_S + turn_s, turn_s):
            await asyncio.sleep(wait_s)
            if not evidence.stalls.unserved(scope):
                return True
            evidence.excuse(scope)
        return False
