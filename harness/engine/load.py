"""The phase in which clients send requests, and faults are injected."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack
from functools import partial
from typing import Protocol

from harness.core.cluster import Cluster
from harness.core.operations import function
from harness.core.run import Noticed
from harness.core.traits import WorkloadTraits
from harness.core.transactions import TXN
from harness.core.util.tasks import task_group
from harness.core.verdict import FRESH_READS
from harness.engine.clients.backlog import BacklogWatch
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.clients.queues import Queues
from harness.engine.clients.routes import Route
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.worker import Pace, Pacing, ReadAfterWrite, Worker
from harness.engine.faults.extra_calls import NO_CALLS, Probes
from harness.engine.faults.first_reads import FirstReads
from harness.engine.faults.injection import Injector
from harness.engine.faults.requested_faults import RequestedFaults
from harness.engine.journal import Journal
from harness.engine.liveness.recovery import (
    restart_if_all_exited,
    restart_or_give_up,
)
from harness.engine.liveness.stall_watch import StallWatch
from harness.engine.prepared import Load, PreparedRun


class Watch(Protocol):
    """Checks the history while the load runs."""

    async def until_stop(self, journal: Journal, may_stop: Callable[[int], bool]) -> Noticed:
        """Checks the history and publishes findings in the journal.

        Returns only if the load should stop early. Otherwise the engine cancels this method when
        the load is over. ``may_stop`` says whether a violation at some time stops it at once.
        """


async def run_load(
    run: PreparedRun,
    cluster: Cluster,
    injector: Injector,
    fresh: FreshClients,
    watch: Watch | None,
    queues: Queues,
) -> bool:
    """Runs the clients and the faults until all have ended. Returns True if they were stopped."""
    journal = injector.journal
    spec = run.plan.spec
    nodes = run.plan.clients
    workload = run.workload
    traits = WorkloadTraits.of(workload)
    in_step = traits.in_step
    pace: Pacing = Pace(spec.rate, spec.concurrency, spec.burst, spec.time_limit_s, in_step=in_step)
    if isinstance(workload, Scripted):
        pace = workload
    # A script already contains the calls that faults asked for.
    is_scripted = isinstance(workload, Scripted)
    pairs = None
    transacts = TXN in workload.functions
    reads_back = any(function(f).read_by in workload.functions for f in workload.functions)
    reads_after_writes = spec.txn_reads if transacts else reads_back
    if reads_after_writes and not is_scripted:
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
            route=None if run.has_exact_script else Route(node, run.plan.called_nodes),
            only_reads=(lambda _: False) if is_scripted else injector.only_reads,
            is_avoided=injector.is_avoided,
            queues=None if is_scripted else queues,
            filling_s=0 if is_scripted else spec.filling_s,
        )
        for thread, node in enumerate(nodes)
    ]
    async with AsyncExitStack() as stack, task_group() as group:
        extra = NO_CALLS
        if not is_scripted:
            extra = Probes(workers, group, injector.records, stack, FirstReads(workers[0], group))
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
        watching = [group.create_task(work, name="watch") for work in watches]
        if watching:
            await asyncio.wait(tasks)
            for task in watching:
                task.cancel()
    return load.stop.is_set()


async def _stop_on_finding(watch: Watch, run: PreparedRun, load: Load) -> None:
    """Stops the clients and the faults after a violation, once the requested faults are tried."""
    injector = load.injector
    requested = RequestedFaults(run.plan, injector.records, injector.wholes)
    noticed = await watch.until_stop(injector.journal, requested.had_begun)
    if not noticed.stopped:
        await requested.await_ends()
        injector.journal.note("The load ends, because each requested fault has happened.")
    load.end()
