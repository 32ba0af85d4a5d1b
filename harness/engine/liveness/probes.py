"""Calls after the final reads, which ask whether what worked before the faults works again.

A cluster can be ready and still take no writes. If the end of the load does not show that reads and
writes work, these calls try them. They are not in the history, and they follow the final reads,
because an earlier write could hide the loss of another one.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import cycle

from harness.analysis.crash_log import quoted
from harness.analysis.service import LEAST_CALLS, Service
from harness.core.cluster.services import called_nodes
from harness.core.operations import PLAIN_READS, Call, Completion, Operation, Outcome
from harness.core.plan import Plan
from harness.core.protocols import Workload
from harness.core.service_events import Probe, Recovery
from harness.core.units import SECOND
from harness.core.values import Value
from harness.engine.clients.fresh_clients import Clients, FreshClients, at_any
from harness.engine.clients.queues import Queues
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.stalls import Scope
from harness.engine.clients.worker import NOT_SENT
from harness.engine.faults.injection import Injector
from harness.engine.liveness.earlier_wait import time_left_s
from harness.engine.liveness.recovery import disturbance

PAUSE_S = 0.2
DRAWS = 1000
"""After this number of other calls in a row, a workload has no more calls of the wanted kind."""


@dataclass(slots=True)
class Prober:
    """Asks a cluster that has become ready in its ``recovery``."""

    fresh: FreshClients
    injector: Injector
    workload: Workload
    plan: Plan
    recovery: Recovery
    queues: Queues

    def until_ns(self) -> float:
        """Until when a call that fails now is repeated. The time has run since the load."""
        now_ns = self.injector.journal.now()
        waited_s = self.recovery.waited_s + (now_ns - self.recovery.since_ns) / SECOND
        return now_ns + time_left_s(self.plan, waited_s) * SECOND

    async def record(
        self,
        kind: str,
        since_ns: int,
        errors: dict[str, str],
        key: Value = None,
        *,
        is_request: bool = False,
        obstacle: str = "",
    ) -> None:
        """Publishes calls that have kept failing."""
        journal = self.injector.journal
        obstacle = await disturbance(self.injector.cluster) or obstacle
        journal.publish(Probe(kind, since_ns, journal.now(), errors, key, is_request, obstacle))

    async def are_served(self, service: Service) -> bool:
        """Repeats calls until as many nodes serve as before. Returns False if the time runs out.

        A node is not asked if it served its last call, and that call began after the faults and
        near the end of the load. Fresh clients try before the failure is recorded.
        """
        journal = self.injector.journal
        faults = self.injector.records.values()
        nodes = called_nodes(self.injector.cluster)
        equals = service.equals(faults)
        healed_ns = max((fault.ended_ns or 0 for fault in faults), default=0)
        recent_ns = max(healed_ns, service.calls[-1].start - SECOND)
        errors: dict[str, str] = {}  # It has the nodes that have not served yet.
        for node in nodes:
            last_served = service.served(service.at(node)[-1:])
            if not last_served or last_served[0].start < recent_ns:
                errors[node] = ""
        since_ns = self.recovery.since_ns
        limit_s = self.plan.spec.recovery_timeout_s
        until_ns = since_ns + time_left_s(self.plan, self.recovery.waited_s) * SECOND
        calls = self.calls(service)
        rounds = 0
        while len(nodes) - len(errors) < max(1, len(equals)):
            is_over = rounds >= LEAST_CALLS and journal.now() > until_ns
            if is_over or (rounds and self.fresh.is_due(since_ns, limit_s)):
                question = partial(self._serves, service, [*errors], calls)
                if await self.fresh.take_over(question, Scope(service.kind, None)):
                    rounds = 0
                    is_over = False
            if is_over:
                stuck = {node: errors[node] for node in equals if node in errors} or errors
                await self.record(service.kind, since_ns, stuck)
                return False
            asked = dict(zip(errors, calls, strict=False))
            if not asked:
                break
            answers = await asyncio.gather(*(self.ask(node, call) for node, call in asked.items()))
            for node, done in zip(asked, answers, strict=True):
                if service.is_served(done.outcome, done.error):
                    del errors[node]
                else:
                    errors[node] = error_of(done)
            rounds += 1
            await asyncio.sleep(PAUSE_S if errors else 0)
        return True

    async def _serves(
        self, service: Service, nodes: Sequence[str], calls: Iterator[Call], clients: Clients
    ) -> bool:
        """Whether enough of the nodes that did not serve the last calls serve these clients."""
        asked = dict(zip(nodes, calls, strict=False))
        equals = service.equals(self.injector.records.values())
        served = {*called_nodes(self.injector.cluster)} - {*nodes}

        async def is_served(node: str) -> bool:
            done = await self.ask(node, asked[node], clients)
            if service.is_served(done.outcome, done.error):
                served.add(node)
            return len(served) >= max(1, len(equals))

        return await at_any(asked, is_served)

    def calls(self, service: Service) -> Iterator[Call]:
        """Yields calls that test a service.

        They are new calls of the workload, because a system may refuse a repeated one. A script has
        no new calls, so its failed ones are repeated.
        """
        if isinstance(self.workload, Scripted):
            failed = (done.call for done in service.calls if done.outcome is not Outcome.OK)
            yield from cycle(filter(service.is_telling, failed))
            return
        skipped = 0
        tried = set[Value]()
        for thread in cycle(range(self.plan.spec.concurrency)):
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
                self.workload.ended(call, NOT_SENT)

    async def ask(self, node: str, call: Call, clients: Clients | None = None) -> Completion:
        """Makes one of the workload's :meth:`calls` with a new client."""
        await self.queues.await_room(node, call)
        making = self.fresh.send(clients or self.fresh.usual, node, call)
        done = await self.queues.counted(node, call, making)
        self.workload.ended(call, done)
        return done


def error_of(done: Completion | Operation) -> str:
    """The error of a call as a verdict quotes it."""
    return quoted((done.error or "no answer").partition("\n")[0])
