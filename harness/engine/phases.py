"""What a run does in each phase, from its load to its tear-down. It records, but never judges."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import TypeVar

from harness.analysis.keys import Keys
from harness.analysis.kinds import kinds
from harness.analysis.lasting_delays import delay_doubt
from harness.analysis.service import WRITE, Service, services
from harness.core.capabilities.power import has_unused_disks
from harness.core.cluster import Cluster
from harness.core.cluster.services import tested_disks
from harness.core.faults import Effect, FaultRecord
from harness.core.history.payloads import LARGE
from harness.core.modes import mode_of
from harness.core.protocols import (
    HasLeader,
    Target,
)
from harness.core.service_events import Damage, Recovery
from harness.core.simulation import ReportsExits
from harness.core.units import SECOND
from harness.core.util.clock import is_real_time
from harness.core.util.reference_counts import MAY_EXIT_LATER, NO_SAMPLES
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.clients.queues import Queues
from harness.engine.faults.folder_use import folders_used
from harness.engine.faults.injection import Injector
from harness.engine.final_reads.phase import read_all
from harness.engine.lasting_delays import LastingDelays
from harness.engine.liveness.earlier_wait import earlier_wait_s, time_left_s
from harness.engine.liveness.exits import Exits
from harness.engine.liveness.key_writes import KeyWrites
from harness.engine.liveness.kind_probes import KindProbes
from harness.engine.liveness.overload import MachineWatch
from harness.engine.liveness.probes import Prober
from harness.engine.liveness.process_watch import ProcessWatch
from harness.engine.liveness.recovery import (
    all_exited,
    exited_nodes,
    recover,
)
from harness.engine.liveness.repairs import Repairs, recovered_after_repairs, repairs_of
from harness.engine.liveness.requests import repeat_request
from harness.engine.load import Watch, run_load
from harness.engine.set_up import SetUp

T = TypeVar("T")

SAMPLE_PERIOD_S = 0.5
WALK_SAMPLE_PERIOD_S = 1.0
"""The steps of a walk ask for the leader themselves, and tell of it."""
LOADING_NS = 3 * SECOND
"""A violation can stop the load just after a restart. The final reads then wait for this time, so
that data which is still being loaded does not count as lost for good."""


class Phases:
    """A cluster that is ready for its load, and all that watches it."""

    def __init__(self, ready: SetUp, fresh: FreshClients, faults: dict[str, FaultRecord]) -> None:
        self._ready = ready
        self._fresh = fresh
        self._faults = faults
        self._run = ready.run
        self._cluster = fresh.cluster
        self._journal = fresh.journal
        self._machine = MachineWatch()
        self._delays = LastingDelays(ready.run, fresh.cluster)
        self._during_load = AsyncExitStack()
        self._processes: ProcessWatch | None = None
        self._queues = Queues(ready.run.plan.spec.operation_timeout_s, fresh.journal.note)
        self._was_stopped = False
        self.unused_disks = False

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Starts the clock of the run, and records the servers and the machine during the block."""
        run, ready, journal = self._run, self._ready, self._journal
        async with self._during_load:
            await self._during_load.enter_async_context(self._delays.in_force(journal))
            self._injector = injector = self._new_injector()
            self._exits = Exits(injector, exact=isinstance(self._cluster.processes, ReportsExits))
            repairs = await repairs_of(self._exits, run.known_failures, run.plan.spec)
            model, addresses = run.workload.model, self._cluster.addresses
            journal.begin_load(model, run.checkers, ready.settings, ready.new_plan, addresses)
            journal.phase("warm-up" if run.plan.schedule else "load")
            observers = self._observers(repairs)
            try:
                yield
            finally:
                if isinstance(processes := self._cluster.processes, ReportsExits):
                    processes.on_exit(self._exits.add_in_tear_down)
                self._record_signs(repairs)
                await _cancel_all(observers)

    def _new_injector(self) -> Injector:
        run, delays = self._run, self._delays
        return Injector(
            delays.cluster,
            delays.target,
            run.nemeses,
            self._journal,
            paced=True,
            repeats_exactly=run.simulated,
            records=self._faults,
            visits=run.visits,
            shared_counts=run.shared_counts,
            is_delayed=bool(delay_doubt(run.plan) or run.plan.lasting.client_trip_ms),
            patience=run.plan.patience,
            promises=run.plan.promises,
            starved_ns=self._machine.starved_ns,
        )

    def _observers(self, repairs: Repairs | None) -> list[asyncio.Task[None]]:
        """Starts to watch the leader, the machine and the exits. Returns the tasks that do so."""
        run, cluster, injector = self._run, self._cluster, self._injector
        period_s = WALK_SAMPLE_PERIOD_S if mode_of(run.plan.spec).chooses_steps else SAMPLE_PERIOD_S
        work = {"sampler": _sample(cluster, self._delays.target, injector, period_s)}
        if not run.simulated:
            work["machine"] = self._machine.run(self._journal)
        if not run.plan.spec.is_remote:
            self._exits.has_lacked_memory = self._machine.has_lacked_memory
        if isinstance(cluster.processes, ReportsExits):
            cluster.processes.on_exit(self._exits.add_next)
        else:
            self._processes = ProcessWatch(self._delays.cluster, self._exits, repairs)
            injector.cluster = self._processes.cluster
            work["processes"] = self._processes.run()
        return [asyncio.create_task(coroutine, name=name) for name, coroutine in work.items()]

    def _record_signs(self, repairs: Repairs | None) -> None:
        """Publishes the repairs, the lasting damage, and the signs of stuck clients."""
        injector, publish = self._injector, self._journal.publish
        if repairs:
            for repair in repairs.made:
                publish(repair)
        for fault, nodes in injector.claims.of(MAY_EXIT_LATER).by_fault.items():
            whole_fault = fault.partition(".")[0]
            publish(Damage(fault, injector.started[whole_fault], tuple(sorted(nodes))))
        if not self._run.simulated:
            publish(self._fresh.evidence.signs())

    async def load(self, watch: Watch | None) -> None:
        """Runs the clients and the faults."""
        try:
            self._was_stopped = await run_load(
                self._run, self._cluster, self._injector, self._fresh, watch, self._queues
            )
        finally:
            self._journal.abandon("the run ended before the answer")
        await self._during_load.aclose()
        for delay in self._delays.held():
            self._journal.publish(delay)
        self._exits.require_no_shortage()

    async def recover(self) -> Recovery:
        """Waits until the cluster is ready, and publishes the result.

        If a walk has already waited for the healed cluster, that time counts towards the limit,
        unless a lasting delay or an exited server may explain the wait.
        """
        plan, injector, journal = self._run.plan, self._injector, self._journal
        journal.phase("recovery")
        self.unused_disks = await has_unused_disks(self._cluster, tested_disks(plan.spec.services))
        if self._processes:
            await self._processes.settle()
        since_ns = journal.now()
        waited_s = earlier_wait_s(injector.records.values(), self._machine.starvation, since_ns)
        if waited_s and (injector.is_delayed or await exited_nodes(self._cluster)):
            waited_s = 0
        longest_s = time_left_s(plan, waited_s)
        limit_s = min(longest_s, plan.spec.recovery_timeout_s)
        wait = partial(recover, injector, self._exits, self._fresh, limit_s, longest_s)
        recovery = await recovered_after_repairs(wait, injector.repairs)
        recovery = replace(recovery, since_ns=since_ns, waited_s=waited_s)
        journal.publish(recovery)
        self._exits.require_no_shortage()
        return recovery

    async def can_be_read(self, recovery: Recovery) -> bool:
        """Whether final reads can show anything."""
        if not all(record.undone for record in self._faults.values()):
            return False  # A node may still be cut off, and lack data that is not lost.
        if not recovery.error or recovery.obstacle:
            return True
        clients = self._fresh.evidence
        if clients.obstacle and clients.look_stuck() and not recovery.gone:
            return False
        return not await all_exited(self._injector.cluster)

    async def read(self, recovery: Recovery) -> None:
        """Makes the final reads. After an early stop, restarted servers get time to load first."""
        is_stuck = bool(recovery.error) and not recovery.obstacle
        if self._was_stopped:
            downs = (span for fault in self._faults.values() for span in fault.spans(Effect.DOWN))
            due_ns = max((span.end_ns + LOADING_NS for span in downs if span.end_ns), default=0)
            await asyncio.sleep(max(0, due_ns - self._journal.now()) / SECOND)
        await read_all(self._run, self._fresh, is_stuck=is_stuck)

    async def probe(self, recovery: Recovery) -> None:
        """Tests whether each kind of call, each key and each operator's request works again.

        The tests end at the first one that fails, and are left out if the recovery has failed.
        """
        run, plan, operations = self._run, self._run.plan, self._journal.operations
        if recovery.error:
            return
        prober = Prober(self._fresh, self._injector, run.workload, plan, recovery, self._queues)
        for service in await _compute(partial(services, operations)):
            if not await prober.are_served(service):
                return
        keys = partial(Keys, operations, has_large_values=plan.spec.dataset == LARGE)
        if not await KeyWrites(prober, await _compute(keys)).are_served():
            return
        if not plan.longest_recovery_s:
            return  # Without time for a recovery, nothing more is owed.
        called = await _compute(partial(kinds, operations, [*self._faults.values()]))
        if not await KindProbes(prober, called).are_served():
            return
        for request in self._injector.requests.values():
            if request.has_failed_since:
                await repeat_request(prober, request, prober.calls(Service(WRITE, operations)))

    async def measure_folders(self, recovery: Recovery) -> None:
        """Records which files the servers have used."""
        spec = self._run.plan.spec
        if self._run.simulated:
            return
        if used := await folders_used(self._injector, spec, recovery.since_ns):
            self._journal.publish(used)

    async def look_at_servers(self) -> None:
        """Records the last exits."""
        if self._processes:
            await self._processes.look()
            await self._exits.await_reasons()

    def require_no_shortage(self) -> None:
        """Raises EnvironmentFailure if a server has ended for lack of memory or space."""
        self._exits.require_no_shortage()


async def _compute(work: Callable[[], T]) -> T:
    """Does work that may take seconds. In real time, agents get their heartbeats meanwhile."""
    return await asyncio.to_thread(work) if is_real_time() else work()


async def _cancel_all(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    for task in tasks:
        with suppress(asyncio.CancelledError):
            await task


async def _sample(cluster: Cluster, target: Target, injector: Injector, period_s: float) -> None:
    """Records the statuses of the nodes until it is cancelled, except while a fault forbids it."""
    if not isinstance(target, HasLeader):
        return
    while True:
        if injector.claims.of(NO_SAMPLES).by_fault:
            await asyncio.sleep(SAMPLE_PERIOD_S / 10)
            continue
        injector.journal.sample(await target.statuses(cluster, SAMPLE_PERIOD_S))
        await asyncio.sleep(period_s)
