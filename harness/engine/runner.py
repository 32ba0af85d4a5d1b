"""Executes the phases of a run.

However the run ends, its faults are undone first, and then the cluster is removed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Protocol

from harness.analysis.lasting_delays import delay_doubt, unless_delayed
from harness.analysis.replicas import SETTLED_NS
from harness.analysis.service import owed_reads, services
from harness.core import findings
from harness.core.capabilities.power import has_unused_disks
from harness.core.cluster import Cluster
from harness.core.cluster.services import tested_disks
from harness.core.errors import EnvironmentFailure
from harness.core.events import Subscriber
from harness.core.faults import FaultRecord
from harness.core.history.columns import FOREVER
from harness.core.operations import Operation, function
from harness.core.protocols import (
    ExternalContainers,
    HasLeader,
    Target,
)
from harness.core.run import Noticed
from harness.core.simulation import ReportsExits
from harness.core.traits import NemesisTraits, WorkloadTraits
from harness.core.transactions import TXN
from harness.core.units import SECOND
from harness.core.util.reference_counts import NO_SAMPLES
from harness.core.util.tasks import shielded, task_group
from harness.core.verdict import EVENTUAL, FRESH_READS, UNJUDGED, CheckResult, Verdict
from harness.engine.assertions.check import Assertions
from harness.engine.clients.backlog import BacklogWatch
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.clients.routes import Route
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.worker import Pace, Pacing, ReadAfterWrite, Worker
from harness.engine.faults.data_reach import data_reach
from harness.engine.faults.extra_calls import ExtraCalls, Probes
from harness.engine.faults.injection import Injector
from harness.engine.faults.requested_faults import RequestedFaults
from harness.engine.final_reads.reader import FinalReads
from harness.engine.journal import Journal
from harness.engine.lasting_delays import LastingDelays
from harness.engine.liveness.earlier_wait import earlier_wait_s, time_left_s, with_earlier_wait
from harness.engine.liveness.exits import Exits
from harness.engine.liveness.operations import OperationLiveness
from harness.engine.liveness.outages import Outages
from harness.engine.liveness.overload import Starvation
from harness.engine.liveness.process_watch import ProcessWatch, timing_logs
from harness.engine.liveness.recovery import (
    all_exited,
    exited_nodes,
    recover,
    restart_if_all_exited,
    restart_or_give_up,
)
from harness.engine.liveness.refusals import unless_refused
from harness.engine.liveness.repairs import recovered_after_repairs, repairs_of
from harness.engine.liveness.stall_watch import StallWatch
from harness.engine.liveness.unmet_demands import with_unmet_demand
from harness.engine.prepared import Load, PreparedRun
from harness.engine.set_up import fresh_clients, provisioned, set_up, watching_clients
from harness.engine.style import REAL, Style

LOCAL_LOGS = ("netns", "docker", "maelstrom")
"""The runtimes whose servers write to files on this machine. Other logs arrive too late."""
SAMPLE_PERIOD_S = 0.5
THOROUGH_S = 5.0
"""How long a suite reads its large data from every node. A slow system would need minutes."""
AGREE_S = 2.0
"""How long the final reads wait for replicas that differ, if this is no violation."""


class Watch(Protocol):
    """Checks the history while the load runs."""

    async def until_stop(self, journal: Journal, may_stop: Callable[[int], bool]) -> Noticed:
        """Checks the history and publishes findings in the journal.

        Returns only if the load should stop early. Otherwise the engine cancels this method when
        the load is over. ``may_stop`` says whether a violation at some time stops it at once.
        """


@dataclass(slots=True)
class Recording:
    """The results of a run that are not published as events.

    :func:`run_phases` sets ``origin_ns``, ``duration_ns``, and the results of checks. Its caller
    sets the others.

    Attributes:
        origin_ns: the start of the load on the monotonic clock, or None if there was no load.
        duration_ns: the time from the start of the load to the start of the tear-down.
        searched_ns: the duration of a search, of whose timelines the run has only one.
        liveness: whether the cluster served again after all faults.
        error: the exception that ended the run early.
        interrupted: whether the user ended the run.
        crashes: the result of the check for servers that exit. None if none has exited.
        outages: the result of the check for outages. None in a simulation.
        assertions, data_folders, delays, repairs: the results of these checks, if they have any.
        rehearsal: the calls of the :class:`SingleClient`.
        unused_disks: whether no tested service has written to its data folder.
    """

    origin_ns: int | None = None
    duration_ns: int = 0
    searched_ns: int = field(default=0, kw_only=True)
    liveness: CheckResult | None = None
    error: BaseException | None = None
    interrupted: bool = False
    crashes: CheckResult | None = None
    outages: CheckResult | None = None
    rehearsal: Sequence[Sequence[Operation]] = ()
    data_folders: CheckResult | None = field(default=None, kw_only=True)
    delays: CheckResult | None = field(default=None, kw_only=True)
    assertions: CheckResult | None = field(default=None, kw_only=True)
    repairs: CheckResult | None = field(default=None, kw_only=True)
    unused_disks: bool = field(default=False, kw_only=True)

    @property
    def results(self) -> list[CheckResult]:
        """The results of the checks that need the live cluster. The most telling one is first."""
        found = [it for it in (self.crashes, self.liveness) if it is not None]
        anomalies = [anomaly for result in found for anomaly in result.anomalies]
        dead = [one for one in anomalies if one.kind == findings.DOES_NOT_START_AGAIN]
        # If another node has crashed before, the dead one may only have suffered from that.
        if dead and dead[0].nodes == anomalies[0].nodes:
            found.reverse()
        if self.repairs:  # It explains a crash with its message, but tells less than a dead server.
            found.insert(len(found) if dead else 0, self.repairs)
        ordered = self.assertions, *found, self.outages, self.data_folders, self.delays
        return [*filter(None, ordered)]


async def run_phases(
    run: PreparedRun,
    folder: Path,
    run_id: str,
    subscribers: tuple[Subscriber, ...] = (),
    recording: Recording | None = None,
    watch: Watch | None = None,
) -> Recording:
    """Executes a run and removes the cluster. The home of each node stays in ``folder/<node>``.

    ``watch`` can end the load early. The calls in progress are then completed, faults are undone,
    and recovery and final reads follow as usual. There are no final reads if a fault could not be
    undone, or if no real server starts again.

    ``recording`` is filled in during the run, so that a caller who cancels the run has partial
    results.

    Raises:
        EnvironmentFailure: the cluster could not be built, or did not begin to serve.
        asyncio.CancelledError: the run was cancelled. All faults are undone, and the cluster is
            removed.
    """
    plan, target, style = run.plan, run.target, run.style
    recording = recording if recording is not None else Recording()
    journal = Journal(*subscribers)
    journal.phase("set-up")
    faults: dict[str, FaultRecord] = {}
    async with (
        _checking_assertions(recording, faults.values()) as assertions,
        watching_clients(run, journal),
        provisioned(run, folder, run_id, journal) as cluster,
        AsyncExitStack() as held,
    ):
        if plan.runtime in LOCAL_LOGS and not isinstance(target, ExternalContainers):
            journal.subscribe(held.enter_context(timing_logs([*map(cluster.home, cluster.nodes)])))
        held.enter_context(
            assertions.collecting(cluster) if plan.runtime in LOCAL_LOGS else nullcontext()
        )
        ready = await set_up(run, cluster, journal)
        run = ready.run
        plan = run.plan
        recording.rehearsal = ready.rehearsal
        await held.enter_async_context(run.connected(cluster))
        fresh = await held.enter_async_context(aclosing(fresh_clients(run, cluster, journal)))
        delays = LastingDelays(run, cluster)
        during_load = await held.enter_async_context(AsyncExitStack())
        await during_load.enter_async_context(delays.in_force(journal))
        doubt = delay_doubt(plan, is_promised="max_outage_s" in plan.spec.given)
        injector = Injector(
            delays.cluster,
            delays.target,
            run.nemeses,
            journal,
            style.paced,
            faults,
            visits=run.visits,
        )
        injector.is_delayed = bool(delay_doubt(plan) or plan.lasting.client_trip_ms)
        exits = Exits(injector, exact=style.exact)
        repairs = await repairs_of(exits, run.known_failures, plan.spec)
        journal.begin_load(
            run.workload.model, run.checkers, ready.settings, ready.new_plan, cluster.addresses
        )
        recording.origin_ns = journal.origin_ns
        journal.phase("warm-up" if plan.schedule else "load")
        observers = [asyncio.create_task(_sample(cluster, delays.target, injector), name="sampler")]
        processes, starvation, unfinished_ns = None, Starvation(), None
        if style.real_time:
            observers.append(asyncio.create_task(starvation.watch(journal), name="starvation"))
        if isinstance(cluster.processes, ReportsExits):
            cluster.processes.on_exit(exits.add_next)
        else:
            processes = ProcessWatch(delays.cluster, exits, repairs)
            injector.cluster = processes.cluster
            observers.append(asyncio.create_task(processes.run(), name="processes"))
        try:
            try:
                await _load(run, cluster, injector, fresh, watch)
            finally:
                journal.abandon("the run ended before the answer")
            await during_load.aclose()
            recording.delays = delays.result()
            journal.phase("recovery")
            tested = tested_disks(plan.spec.services)
            recording.unused_disks = await has_unused_disks(cluster, tested)
            if processes is not None:
                await processes.settle()
            if style.checks_service:
                expected = await style.compute(services, journal.operations)
                exit_ns = min((it.at_ns for it in exits.found), default=FOREVER)
                outages = Outages(
                    plan,
                    [*injector.records.values()],
                    starvation,
                    exit_ns,
                    fresh.evidence,
                    repairs.spans if repairs else (),
                )
                recording.outages = await style.compute(outages.result, expected)
            since_ns = journal.now()
            waited_s = earlier_wait_s(injector.records.values(), starvation, since_ns)
            if waited_s and (injector.is_delayed or await exited_nodes(cluster)):
                waited_s = 0
            limit_s = time_left_s(plan.spec.recovery_timeout_s, waited_s)
            recovered = await recovered_after_repairs(
                partial(recover, injector, limit_s, exits, fresh), injector.repairs
            )
            recovery_ns = since_ns, journal.now()
            recording.liveness = starvation.unless_starved(recovered, *recovery_ns)
            if await _can_be_read(injector, recovered, style):
                reads_ns = unfinished_ns = journal.now()
                gave_up = await _final_reads(run, cluster, fresh, recovered)
                if not (gave_up and starvation.is_mostly_starved(reads_ns, journal.now())):
                    unfinished_ns = None
                if style.checks_service and recording.liveness.verdict is Verdict.VALID:
                    spec = replace(plan.spec, recovery_timeout_s=limit_s)
                    again = OperationLiveness(
                        fresh, injector, run.workload, spec, starvation, since_ns
                    )
                    owed = await style.compute(owed_reads, journal.operations, plan.spec)
                    recording.liveness = await again.result(recording.liveness, expected, owed)
                if ready.single_client:
                    wrong = await ready.single_client.repeat(journal.operations)
                    recording.rehearsal = [*recording.rehearsal, *wrong]
                if style.real_time:
                    recording.data_folders = await data_reach(injector, plan.spec, since_ns)
            recording.liveness = with_earlier_wait(recording.liveness, waited_s)
            if style.checks_service and fresh.evidence.taken_over_ns:
                recording.outages = await style.compute(outages.result, expected)
            recording.outages = recording.outages and await style.compute(
                outages.with_waits, recording.outages, journal.operations, recovery_ns
            )
            if processes is not None:
                await processes.look()
                await exits.await_reasons()
        finally:
            recording.crashes = exits.result()
            recording.repairs = repairs.result() if repairs else None
            if liveness := recording.liveness:
                liveness = with_unmet_demand(liveness, injector.records.values(), starvation, doubt)
                liveness = unless_refused(liveness, injector) or liveness
                liveness = starvation.with_figures(liveness, unfinished_ns)
                recording.liveness = fresh.evidence.with_remark(liveness)
            recording.outages = unless_refused(recording.outages, injector, plan.spec.max_outage_s)
            recording.outages = recording.outages and unless_delayed(recording.outages, doubt)
            await _cancel_all(observers)
            recording.duration_ns = journal.now()
            journal.phase("tear-down")
            await stop_servers(cluster, target, style.stop_s)
    return recording


@asynccontextmanager
async def _checking_assertions(
    recording: Recording, faults: Collection[FaultRecord]
) -> AsyncIterator[Assertions]:
    assertions = Assertions()
    try:
        yield assertions
    finally:
        recording.assertions = assertions.result(recording.origin_ns, faults)


async def _cancel_all(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    for task in tasks:
        with suppress(asyncio.CancelledError):
            await task


async def _can_be_read(injector: Injector, liveness: CheckResult, style: Style) -> bool:
    if not all(record.undone for record in injector.records.values()):
        return False  # A node may still be cut off, and lack data that is not lost.
    if UNJUDGED in liveness.figures:
        return False  # The clients are stuck.
    if not style.checks_service or liveness.verdict is not Verdict.INVALID:
        return True
    return not await all_exited(injector.cluster)


async def _final_reads(
    run: PreparedRun, cluster: Cluster, fresh: FreshClients, recovered: CheckResult
) -> bool:
    plan, target, style = run.plan, run.target, run.style
    journal = fresh.journal
    journal.phase("final reads")
    if plan.spec.promise == EVENTUAL:
        await asyncio.sleep(SETTLED_NS / SECOND)
    weaker = plan.spec.promise not in FRESH_READS
    # Whatever was promised, a stale read of a transaction must not look like a loss.
    lags = weaker or TXN in run.workload.functions
    # Outdated lists are not recognised, so a loss at one node would look like a total one.
    is_thorough = lags or "append" in run.workload.functions or "dataset" in plan.spec.given
    may_hurry = plan.spec.filling_s and style.reads_everywhere and not is_thorough
    is_stuck = style.real_time and recovered.verdict is Verdict.INVALID
    # A driver may need seconds for each call to a server that does not start.
    gone = await exited_nodes(cluster) if is_stuck else ()
    return await FinalReads(
        cluster,
        target,
        run.workload,
        journal,
        [node for node in plan.called_nodes if node not in gone] or plan.called_nodes,
        plan.spec.operation_timeout_s,
        exact=style.exact and isinstance(run.workload, Scripted),
        everywhere=weaker or style.reads_everywhere,
        hurry_ns=journal.now() + THOROUGH_S * SECOND if may_hurry else FOREVER,
        lag_s=plan.spec.recovery_timeout_s if lags else 0.0,
        agree_s=plan.spec.recovery_timeout_s if plan.spec.promise == EVENTUAL else AGREE_S,
        settles=style.reads_everywhere,
        recovery_s=plan.spec.recovery_timeout_s,
        reuse=style.reads_everywhere,
        at_once=style.reads_everywhere,
        make_client=run.client,
        is_stuck=is_stuck,
        fresh=fresh,
    ).run()


async def _load(
    run: PreparedRun,
    cluster: Cluster,
    injector: Injector,
    fresh: FreshClients,
    watch: Watch | None,
) -> None:
    journal = injector.journal
    spec, nodes, workload = run.plan.spec, run.plan.clients, run.workload
    in_step = (traits := WorkloadTraits.of(workload)).in_step
    pace: Pacing = Pace(spec.rate, spec.concurrency, spec.burst, spec.time_limit_s, in_step=in_step)
    if isinstance(workload, Scripted):
        pace = workload
    # A script already contains the calls that faults asked for.
    is_scripted = isinstance(workload, Scripted)
    asks = any(NemesisTraits.of(nemesis).needs_probes for nemesis in run.nemeses.values())
    probes = (run.style.probes or asks) and not is_scripted
    pairs = None
    transacts = TXN in workload.functions
    reads_back = any(function(f).read_by in workload.functions for f in workload.functions)
    if probes and (spec.txn_reads if transacts else reads_back):
        pairs = ReadAfterWrite(own=spec.promise not in FRESH_READS)
    load = Load(injector, pace, asyncio.Event(), cluster)
    injector.end_load = load.end
    restart = restart_or_give_up if spec.optional else restart_if_all_exited
    repair = partial(restart, injector, load.end)
    if run.on_load is not None:
        run.on_load(load)
    workers = [
        Worker(
            thread=thread,
            node=node,
            cluster=cluster,
            make_client=run.client,
            workload=workload,
            journal=journal,
            pace=pace,
            timeout_s=spec.operation_timeout_s,
            stride=len(nodes),
            pairs=pairs,
            route=Route(node, run.plan.called_nodes) if run.style.routes else None,
            only_reads=(lambda _: False) if is_scripted else injector.only_reads,
            is_avoided=injector.is_avoided,
            filling_s=0 if is_scripted else spec.filling_s,
        )
        for thread, node in enumerate(nodes)
    ]
    async with AsyncExitStack() as stack, task_group() as group:
        extra = ExtraCalls(() if is_scripted else workers)
        if probes:
            extra = Probes(workers, group, injector.records, stack)
        faults = injector.run(run.plan.schedule, spec, extra, repair, adapts=run.plan.adapts)
        tasks = [group.create_task(faults, name="nemesis")]
        for worker in workers:
            calls = worker.run(spec.time_limit_s, injector.needs_load, load.stop.is_set)
            tasks.append(group.create_task(calls, name=f"client {worker.thread}"))
        watches = [_stop_on_finding(watch, run, load)] if watch else []
        if (app := traits.application) and app.rules and spec.rate and isinstance(pace, Pace):
            client = partial(run.client, cluster)
            backlog = BacklogWatch(app, journal, client, spec.operation_timeout_s)
            watches.append(backlog.run(pace, run.plan.called_nodes, traits.leave_keys))
        if fresh.start is not None:
            stall_watch = StallWatch(fresh, run.plan, injector.records, workers)
            injector.write_afresh = stall_watch.write_afresh
            watches.append(stall_watch.run())
        if watching := [group.create_task(work, name="watch") for work in watches]:
            await asyncio.wait(tasks)
            for task in watching:
                task.cancel()


async def _stop_on_finding(watch: Watch, run: PreparedRun, load: Load) -> None:
    """Stops the clients and the faults after a violation, once the requested faults are tried."""
    injector = load.injector
    requested = RequestedFaults(run.plan, injector.records, injector.wholes)
    may_stop = requested.had_begun if run.style.awaits_faults else lambda _: True
    if not (await watch.until_stop(injector.journal, may_stop)).stopped:
        await requested.await_ends()
        injector.journal.note("The load ends, because each requested fault has happened.")
    load.end()


async def _sample(cluster: Cluster, target: Target, injector: Injector) -> None:
    if not isinstance(target, HasLeader):
        return
    while True:
        if injector.claims.of(NO_SAMPLES).by_fault:
            await asyncio.sleep(SAMPLE_PERIOD_S / 10)
            continue
        injector.journal.sample(await target.statuses(cluster, SAMPLE_PERIOD_S))
        await asyncio.sleep(SAMPLE_PERIOD_S)


async def stop_servers(cluster: Cluster, target: Target, limit_s: float = REAL.stop_s) -> None:
    """Stops the harness's own servers with SIGTERM, so that their logs and traces are complete."""

    async def stop(node: str) -> None:
        with suppress(EnvironmentFailure, OSError, TimeoutError):
            await cluster.processes.resume(node)
            await cluster.processes.stop(node, limit_s)

    async def stop_all() -> None:
        await asyncio.gather(*map(stop, cluster.nodes))

    if not isinstance(target, ExternalContainers):
        await shielded(stop_all())
