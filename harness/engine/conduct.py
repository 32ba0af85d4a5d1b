"""Executes the phases of a run.

However the run ends, its faults are undone first, and then the cluster is removed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import permutations
from pathlib import Path
from typing import Protocol

from harness.analysis.replicas import SETTLED_NS
from harness.analysis.service import owed_reads, services
from harness.core import findings
from harness.core.aims import NEEDS_DISKS
from harness.core.calls import CALLS, TrapsCalls
from harness.core.client_watch import ClientWatch, Stuck
from harness.core.cluster import Cluster, Provision, Runtime, SeesConnections
from harness.core.columns import FOREVER
from harness.core.errors import EnvironmentFailure, HarnessError, NodeFailure
from harness.core.events import Subscriber
from harness.core.fault_names import parse_fault
from harness.core.operations import Operation, function
from harness.core.plan import Plan
from harness.core.power import has_unused_disks, tracker_of
from harness.core.protocols import (
    ChecksClient,
    Client,
    ExternalContainers,
    HasLeader,
    HoldsResources,
    Nemesis,
    Target,
    Workload,
    capability_of,
)
from harness.core.reference_counts import NO_SAMPLES
from harness.core.run import RunRecord
from harness.core.services import tested_disks
from harness.core.simulation import OwnsEventLoop, ReportsExits
from harness.core.tasks import shielded, task_group
from harness.core.traits import ClusterTraits, NemesisTraits, WorkloadTraits
from harness.core.transactions import TXN
from harness.core.units import SECOND
from harness.core.verdict import EVENTUAL, LINEARIZABLE, UNJUDGED, CheckResult, Verdict
from harness.engine.backlog import BacklogWatch
from harness.engine.client_evidence import ClientEvidence
from harness.engine.clients import Pace, Pacing, ReadAfterWrite, Worker
from harness.engine.exits import Exits
from harness.engine.extra_calls import ExtraCalls, Probes
from harness.engine.final_reads import FinalReads
from harness.engine.fresh_clients import Clients, FreshClients, StartClients
from harness.engine.injection import Injector
from harness.engine.journal import Journal
from harness.engine.launch import launch_all, observe_services
from harness.engine.outages import Outages
from harness.engine.overload import Starvation
from harness.engine.process_watch import ProcessWatch, timing_logs
from harness.engine.recovery import (
    WATCH_PERIOD_S,
    all_exited,
    check_alive,
    recover,
    restart_if_all_exited,
    restart_or_give_up,
)
from harness.engine.refusals import unless_refused
from harness.engine.routes import Route
from harness.engine.scripts import Scripted
from harness.engine.serves_again import ServesAgain
from harness.engine.settings import ask_settings
from harness.engine.stall_watch import StallWatch
from harness.engine.style import REAL, SIMULATED, Style
from harness.engine.wrong_ports import await_ready

LOCAL_LOGS = ("netns", "docker", "maelstrom")
"""The runtimes whose servers write to files on this machine. Other logs arrive too late."""
SAMPLE_PERIOD_S = 0.5
STARTS_TO_RECOVER = 2
"""A recovery may take this many times as long as the first start, because it also has data."""
THOROUGH_S = 5.0
"""How long a suite reads its large data from every node. A slow system would need minutes."""
AGREE_S = 2.0
"""How long the final reads wait for replicas that differ, if this is no violation."""


@dataclass(frozen=True, slots=True)
class Load:
    """The controls of a load that is about to begin. The clients end when ``stop`` is set."""

    injector: Injector
    pace: Pacing
    stop: asyncio.Event

    def end(self) -> None:
        """Stops the clients and the faults early."""
        self.stop.set()
        self.injector.stop()


@dataclass(frozen=True, slots=True)
class PreparedRun:
    """A plan with the runtime, target, workload and nemeses that it names.

    It can be run only once, because the workload keeps its state. ``on_load`` is called before the
    first call and the first fault. ``own_style`` replaces the runtime's usual style.
    """

    plan: Plan
    runtime: Runtime
    target: Target
    workload: Workload
    nemeses: Mapping[str, Nemesis]
    on_load: Callable[[Load], None] | None = None
    own_style: Style | None = None
    rehearsed: Sequence[Sequence[Operation]] = ()
    """The rehearsal of an earlier run, which replaces that of this run."""
    when_ready: Callable[[], PreparedRun] | None = field(default=None, kw_only=True)
    """Returns the run that takes over the started servers. So seeds can share a set-up."""
    visits: Mapping[str, int] = field(default_factory=dict, kw_only=True)
    """How often the earlier runs of a suite have visited each fault point, by its name."""
    jobs: int = field(default=1, kw_only=True)
    """How many nodes search crash states side by side."""
    replays: RunRecord | None = field(default=None, kw_only=True)
    """A finding of such a search, which is repeated in the place of a new search."""

    @property
    def checkers(self) -> tuple[str, ...]:
        """The names of the checks. Plans of older versions do not have them."""
        return self.plan.checkers or self.workload.checkers

    @property
    def style(self) -> Style:
        """How the engine conducts the run."""
        return self.own_style or (SIMULATED if self.simulated else REAL)

    @property
    def simulated(self) -> bool:
        """Whether the run is simulated.

        A simulated run uses only this process, and always has the same result.
        """
        return isinstance(self.runtime, OwnsEventLoop)

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client with which process ``process`` calls ``node``."""
        return self.target.client(cluster, node, process)

    def fresh_clients(self) -> StartClients | None:
        """What starts clients in a new process. None if clients have no driver to get stuck."""
        return None

    def as_started(self) -> PreparedRun:
        """This run, planned again if the start of its services has shown more about them."""
        return self

    def rehearsal(self, cluster: Cluster) -> SingleClient | None:  # noqa: ARG002
        """What tries the user's own rules before and after the load, if there are any."""
        return None

    @asynccontextmanager
    async def connected(self, cluster: Cluster) -> AsyncIterator[None]:
        """Connects the clients for a load that runs in the block."""
        # Faults can give a script very many clients. A race does not repeat during handshakes.
        is_race = WorkloadTraits.of(self.workload).application and not self.plan.schedule
        if isinstance(self.target, HoldsResources) and (self.plan.script is None or is_race):
            await self.target.connect_clients(cluster, self.plan.clients)
        yield


class SingleClient(Protocol):
    """Makes calls that are not in the history. Both methods return the calls of each key."""

    async def run(self) -> Sequence[Sequence[Operation]]:
        """Is called before the load."""

    async def repeat(self, load: Sequence[Operation]) -> Sequence[Sequence[Operation]]:
        """Is called after all other calls."""


class Watch(Protocol):
    """Checks the history while the load runs."""

    async def until_stop(self, journal: Journal) -> None:
        """Checks the history and publishes findings in the journal.

        Returns only if the load should stop early. Otherwise the engine cancels this method when
        the load is over.
        """


@dataclass(slots=True)
class Recording:
    """The results of a run that are not published as events.

    :func:`conduct` sets ``origin_ns``, ``duration_ns``, and the results of checks. Its caller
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
    unused_disks: bool = field(default=False, kw_only=True)

    @property
    def results(self) -> list[CheckResult]:
        """The results of the checks that need the live cluster. The most telling one is first."""
        found = [it for it in (self.crashes, self.liveness) if it is not None]
        kinds = [anomaly.kind for it in found for anomaly in it.anomalies]
        found = found[::-1] if findings.DOES_NOT_START_AGAIN in kinds else found
        return [*found, self.outages] if self.outages else found


async def conduct(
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
    async with (
        watching_clients(run, journal),
        provisioned(run, folder, run_id, journal) as cluster,
        AsyncExitStack() as held,
    ):
        if plan.runtime in LOCAL_LOGS and not isinstance(target, ExternalContainers):
            held.enter_context(timing_logs([*map(cluster.home, cluster.nodes)]))
        began_ns = journal.now()
        await start(
            cluster, target, plan.spec.ready_timeout_s, journal.note, settled=plan.spec.settled
        )
        run, start_s = run.as_started(), (journal.now() - began_ns) / SECOND
        changed, plan = None if run.plan is plan else run.plan, run.plan
        if isinstance(target, ChecksClient):
            await target.check_client(cluster)
        alone = run.rehearsal(cluster)
        recording.rehearsal = await alone.run() if alone else run.rehearsed
        settings = await ask_settings(target, cluster, simulated=not style.real_time)
        if run.when_ready is not None:
            run = run.when_ready()
        run = with_time_to_recover(run, start_s, journal.note)
        plan = run.plan
        await held.enter_async_context(run.connected(cluster))
        fresh = await held.enter_async_context(aclosing(_fresh_clients(run, cluster, journal)))
        injector = Injector(cluster, target, run.nemeses, journal, style.paced, visits=run.visits)
        journal.begin_load(run.workload.model, run.checkers, settings, changed)
        recording.origin_ns = journal.origin_ns
        journal.phase("warm-up" if plan.schedule else "load")
        observers = [asyncio.create_task(_sample(cluster, target, injector), name="sampler")]
        exits = Exits(injector, exact=style.exact)
        processes, starvation, unfinished_ns = None, Starvation(), None
        if style.real_time:
            observers.append(asyncio.create_task(starvation.watch(journal), name="starvation"))
        if isinstance(cluster.processes, ReportsExits):
            cluster.processes.on_exit(exits.add_next)
        else:
            processes = ProcessWatch(cluster, exits)
            injector.cluster = processes.cluster
            observers.append(asyncio.create_task(processes.run(), name="processes"))
        try:
            try:
                await _load(run, cluster, injector, fresh, watch)
            finally:
                journal.abandon("the run ended before the answer")
            journal.phase("recovery")
            tested = tested_disks(plan.spec.services)
            recording.unused_disks = await has_unused_disks(cluster, tested)
            if processes is not None:
                await processes.settle()
            if style.checks_service:
                expected = await style.compute(services, journal.operations)
                exit_ns = min((it.at_ns for it in exits.found), default=FOREVER)
                outages = Outages(
                    plan, [*injector.records.values()], starvation, exit_ns, fresh.evidence
                )
                recording.outages = await style.compute(outages.result, expected)
            limit_s, since_ns = plan.spec.recovery_timeout_s, journal.now()
            recovered = await recover(injector, limit_s, exits.expected(), fresh)
            recording.liveness = starvation.unless_starved(recovered, since_ns, journal.now())
            if await _can_be_read(injector, recovered, style):
                reads_ns = unfinished_ns = journal.now()
                gave_up = await _final_reads(run, cluster, fresh, recovered)
                if not (gave_up and starvation.is_mostly_starved(reads_ns, journal.now())):
                    unfinished_ns = None
                if style.checks_service and recording.liveness.verdict is Verdict.VALID:
                    again = ServesAgain(
                        fresh, injector, run.workload, plan.spec, starvation, since_ns
                    )
                    owed = await style.compute(owed_reads, journal.operations, plan.spec)
                    recording.liveness = await again.result(recording.liveness, expected, owed)
                wrong = await alone.repeat(journal.operations) if alone else ()
                recording.rehearsal = [*recording.rehearsal, *wrong]
            if style.checks_service and fresh.evidence.taken_over_ns:
                recording.outages = await style.compute(outages.result, expected)
            if processes is not None:
                await processes.look()
                await exits.await_reasons()
        finally:
            recording.crashes = exits.result()
            recording.liveness = unless_refused(recording.liveness, injector)
            if recording.liveness:
                recording.liveness = starvation.with_figures(recording.liveness, unfinished_ns)
                recording.liveness = fresh.evidence.with_remark(recording.liveness)
            recording.outages = unless_refused(recording.outages, injector, plan.spec.max_outage_s)
            await _cancel_all(observers)
            recording.duration_ns = journal.now()
            journal.phase("tear-down")
            await stop_servers(cluster, target, style.stop_s)
    return recording


@asynccontextmanager
async def watching_clients(run: PreparedRun, journal: Journal) -> AsyncIterator[None]:
    """Watches the drivers. If the cluster is never ready, they may be the reason."""
    if not (run.style.real_time and run.fresh_clients()):
        yield
        return
    with (watch := ClientWatch(run.plan.spec.operation_timeout_s)).watching():
        try:
            yield
        except NodeFailure:
            stuck = (one for one in watch.blockages() if one.how is not Stuck.READS)
            if blockage := next(stuck, None):
                journal.note(f"The client or its driver may be stuck: {blockage}.")
            raise


def _fresh_clients(run: PreparedRun, cluster: Cluster, journal: Journal) -> FreshClients:
    async def await_ready(cluster: Cluster, limit_s: float) -> None:
        await run.target.await_ready(cluster, limit_s)  # Fresh clients replace this method.

    start_clients = run.fresh_clients() if run.style.real_time else None
    evidence = ClientEvidence(journal, run.plan.spec.operation_timeout_s, ClientWatch.current())
    return FreshClients(cluster, Clients(run.client, await_ready), evidence, start_clients)


async def _cancel_all(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    for task in tasks:
        with suppress(asyncio.CancelledError):
            await task


def with_time_to_recover(
    run: PreparedRun, start_s: float, note: Callable[[str], None]
) -> PreparedRun:
    """Gives a system that starts slowly more time to recover, unless the user has set a limit."""
    spec, needed_s = run.plan.spec, float(round(STARTS_TO_RECOVER * start_s))
    if run.simulated or spec.promised_recovery_s is not None or needed_s <= spec.recovery_timeout_s:
        return run
    note(f"The start took {start_s:.0f} s, so a recovery may take {needed_s:.0f} s.")
    return replace(run, plan=replace(run.plan, spec=replace(spec, recovery_timeout_s=needed_s)))


@asynccontextmanager
async def provisioned(
    run: PreparedRun, folder: Path, run_id: str, journal: Journal
) -> AsyncIterator[Cluster]:
    """Provides the nodes of a run. Their servers are not started yet."""
    plan, target = run.plan, run.target
    request = Provision(
        run_id,
        plan.nodes,
        folder,
        plan.spec.firewall,
        target,
        plan.spec.seed,
        disks=not NEEDS_DISKS.isdisjoint(_capabilities(run)),
        say=journal.note,
        capabilities=frozenset(_capabilities(run)),
        fixed_homes=plan.searches_crashes,
    )
    async with (
        run.runtime.provision(request) as cluster,
        in_control(cluster),
        releasing(cluster, target),
    ):
        if CALLS in _capabilities(run) and isinstance(cluster.network, TrapsCalls):
            await cluster.network.follow_calls(cluster.nodes)
        yield cluster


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
    weaker = plan.spec.promise != LINEARIZABLE
    # Whatever was promised, a stale read of a transaction must not look like a loss.
    lags = weaker or TXN in run.workload.functions
    # Outdated lists are not recognised, so a loss at one node would look like a total one.
    is_thorough = lags or "append" in run.workload.functions or "dataset" in plan.spec.given
    may_hurry = plan.spec.filling_s and style.reads_everywhere and not is_thorough
    return await FinalReads(
        cluster,
        target,
        run.workload,
        journal,
        plan.called_nodes,
        plan.spec.operation_timeout_s,
        exact=style.exact and isinstance(run.workload, Scripted),
        everywhere=weaker or style.reads_everywhere,
        hurry_ns=journal.now() + THOROUGH_S * SECOND if may_hurry else FOREVER,
        lag_s=plan.spec.recovery_timeout_s if lags else 0.0,
        agree_s=plan.spec.recovery_timeout_s if plan.spec.promise == EVENTUAL else AGREE_S,
        recovery_s=plan.spec.recovery_timeout_s,
        reuse=style.reads_everywhere,
        make_client=run.client,
        is_stuck=style.real_time and recovered.verdict is Verdict.INVALID,
        fresh=fresh,
    ).run()


@asynccontextmanager
async def in_control(cluster: Cluster) -> AsyncIterator[None]:
    """Ends the block with an EnvironmentFailure if the harness loses control of a node."""
    if (make_watches := ClusterTraits.of(cluster).watches) is None:
        yield
        return
    async with task_group() as group:
        watches = [group.create_task(it, name="control") for it in make_watches()]
        yield
        for watch in watches:
            watch.cancel()


@asynccontextmanager
async def releasing(cluster: Cluster, target: Target | None) -> AsyncIterator[None]:
    """Releases the resources of the target after the block."""
    try:
        yield
    finally:
        if isinstance(target, HoldsResources):
            await shielded(target.release_resources(cluster))


def _capabilities(run: PreparedRun) -> Iterator[str]:
    for name in run.plan.spec.nemeses:
        family, variant, _ = parse_fault(name)
        yield capability_of(run.nemeses[family], variant)
        yield from NemesisTraits.of(run.nemeses[family]).also_needs


async def start(
    cluster: Cluster,
    target: Target,
    limit_s: float,
    note: Callable[[str], None] = lambda _: None,
    *,
    settled: bool = False,
) -> None:
    """Starts every server, and returns when all of them serve. ``note`` gets hints meanwhile.

    Raises:
        NodeFailure: a server exited, or not all servers serve within ``limit_s``.
    """
    await launch_all(cluster, target, limit_s, note)
    async with task_group() as group:
        watch = group.create_task(_fail_if_server_exits(cluster))
        await await_ready(cluster, target, limit_s, note)
        watch.cancel()
    await observe_services(cluster, target, limit_s, note)
    if disks := tracker_of(cluster):
        await disks.end_set_up(settled=settled)
    if isinstance(network := getattr(cluster, "network", None), SeesConnections):
        # A server that a fault has killed no longer shows how it reaches the others.
        with suppress(HarnessError):  # A run without faults of links may have no firewall.
            await network.is_direct([*permutations(cluster.nodes, 2)])


async def _fail_if_server_exits(cluster: Cluster) -> None:
    """Raises an exception if a server exits before the load. Runs until it is cancelled.

    There are no faults yet, so a server that exits now would never serve.

    Raises:
        NodeFailure: a server exited. The message contains the end of its log.
    """
    while True:
        await check_alive(cluster, "does not start")
        await asyncio.sleep(WATCH_PERIOD_S)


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
    probes = run.style.probes and not is_scripted
    pairs = None
    transacts = TXN in workload.functions
    reads_back = any(function(f).read_by in workload.functions for f in workload.functions)
    if probes and (spec.txn_reads if transacts else reads_back):
        pairs = ReadAfterWrite(own=spec.promise != LINEARIZABLE)
    load = Load(injector, pace, asyncio.Event())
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
    async with task_group() as group:
        extra = ExtraCalls(() if is_scripted else workers)
        if probes:
            extra = Probes(workers, group, injector.records)
        faults = injector.run(run.plan.schedule, spec, extra, repair, adapts=run.plan.adapts)
        tasks = [group.create_task(faults, name="nemesis")]
        for worker in workers:
            calls = worker.run(spec.time_limit_s, injector.needs_load, load.stop.is_set)
            tasks.append(group.create_task(calls, name=f"client {worker.thread}"))
        watches = [_stop_on_finding(watch, journal, load)] if watch else []
        if (app := traits.application) and app.rules and spec.rate and isinstance(pace, Pace):
            client = partial(run.client, cluster)
            backlog = BacklogWatch(app, journal, client, spec.operation_timeout_s)
            watches.append(backlog.run(pace, run.plan.called_nodes, traits.leave_keys))
        if fresh.start is not None:
            watches.append(StallWatch(fresh, run.plan, injector.records, workers).run())
        if watching := [group.create_task(work, name="watch") for work in watches]:
            await asyncio.wait(tasks)
            for task in watching:
                task.cancel()


async def _stop_on_finding(watch: Watch, journal: Journal, load: Load) -> None:
    """Runs the watch. When it returns, stops the clients and the faults."""
    await watch.until_stop(journal)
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
