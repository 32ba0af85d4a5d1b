"""Executes the phases of a run.

However the run ends, its faults are undone first, and then the cluster is removed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from harness.core import findings
from harness.core.cluster import Cluster, HasDisks, Provision, Runtime, Supervised, last_lines
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.events import Subscriber
from harness.core.plan import Plan
from harness.core.protocols import (
    ChecksClient,
    ExternalContainers,
    HasLeader,
    Nemesis,
    Target,
    Workload,
    capability_of,
)
from harness.core.remote import CanBeLost
from harness.core.simulation import OwnsEventLoop
from harness.core.tasks import first_cause, shielded
from harness.core.transactions import TXN
from harness.core.verdict import LINEARIZABLE, Anomaly, CheckResult, Verdict
from harness.engine.clients import Pace, Pacing, ReadAfterWrite, Worker
from harness.engine.final_reads import FinalReads
from harness.engine.injection import Injector
from harness.engine.journal import Journal
from harness.engine.routes import Route
from harness.engine.scripts import Scripted
from harness.engine.settings import ask_settings

NEEDS_DISKS = frozenset({"disk", "power", "io"})
"""Faults that are possible only if the harness provides the file system for the nodes' data."""
SAMPLE_PERIOD_S = 0.5
WATCH_PERIOD_S = 0.1
RESTART_CHECKS = 50
"""How many times the engine checks whether a restarted server has exited again."""


@dataclass(frozen=True, slots=True)
class Load:
    """The controls of a load that is about to begin. The clients end when ``stop`` is set."""

    injector: Injector
    pace: Pacing
    stop: asyncio.Event


@dataclass(frozen=True, slots=True)
class PreparedRun:
    """A plan with the runtime, target, workload and nemeses that it names.

    It can be run only once, because the workload keeps its state. ``on_load`` is called before the
    first call and the first fault.
    """

    plan: Plan
    runtime: Runtime
    target: Target
    workload: Workload
    nemeses: Mapping[str, Nemesis]
    on_load: Callable[[Load], None] | None = None

    @property
    def simulated(self) -> bool:
        """Whether the run is simulated.

        A simulated run uses only this process, and always has the same result.
        """
        return isinstance(self.runtime, OwnsEventLoop)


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

    :func:`conduct` sets ``origin_ns``, ``duration_ns`` and ``liveness``. Its caller sets the
    others.

    Attributes:
        origin_ns: the start of the load on the monotonic clock, or None if there was no load.
        duration_ns: the time from the start of the load to the start of the tear-down.
        liveness: whether the cluster served again after all faults.
        error: the exception that ended the run early.
        interrupted: whether the user ended the run.
    """

    origin_ns: int | None = None
    duration_ns: int = 0
    liveness: CheckResult | None = None
    error: BaseException | None = None
    interrupted: bool = False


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
    undone.

    ``recording`` is filled in during the run, so that a caller who cancels the run has partial
    results.

    Raises:
        EnvironmentFailure: the cluster could not be built, or did not begin to serve.
        asyncio.CancelledError: the run was cancelled. All faults are undone, and the cluster is
            removed.
    """
    plan, target = run.plan, run.target
    recording = recording if recording is not None else Recording()
    journal = Journal(*subscribers)
    journal.phase("set-up")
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
    )
    async with run.runtime.provision(request) as cluster, _in_control(cluster):
        await start(cluster, target, plan.spec.ready_timeout_s)
        if isinstance(target, ChecksClient):
            await target.check_client(cluster)
        settings = await ask_settings(target, cluster, simulated=run.simulated)
        injector = Injector(cluster, target, run.nemeses, journal)
        journal.begin_load(run.workload.model, plan.checkers or run.workload.checkers, settings)
        recording.origin_ns = journal.origin_ns
        journal.phase("warm-up" if plan.schedule else "load")
        sampler = asyncio.create_task(_sample(cluster, target, journal), name="sampler")
        try:
            try:
                await _load(run, cluster, injector, journal, watch)
            finally:
                journal.abandon("the run ended before the answer")
            recording.liveness = await _recover(run, cluster, journal, injector)
            # Otherwise a node may still be cut off, and lack data that is not lost.
            if all(record.undone for record in injector.records.values()):
                journal.phase("final reads")
                weaker = plan.spec.promise != LINEARIZABLE
                # Whatever was promised, a stale read of a transaction must not look like a loss.
                lags = weaker or TXN in run.workload.functions
                await FinalReads(
                    cluster,
                    target,
                    run.workload,
                    journal,
                    plan.nodes,
                    plan.spec.operation_timeout_s,
                    exact=run.simulated and isinstance(run.workload, Scripted),
                    everywhere=weaker or not run.simulated,
                    lag_s=plan.spec.recovery_timeout_s if lags else 0.0,
                    reuse=not run.simulated,
                ).run()
        finally:
            sampler.cancel()
            with suppress(asyncio.CancelledError):
                await sampler
            recording.duration_ns = journal.now()
            journal.phase("tear-down")
            if not isinstance(target, ExternalContainers):
                await shielded(_stop(cluster))
    return recording


@asynccontextmanager
async def _in_control(cluster: Cluster) -> AsyncIterator[None]:
    """Ends the block with an EnvironmentFailure if the harness loses control of a node."""
    if not isinstance(cluster, CanBeLost):
        yield
        return
    with first_cause():
        async with asyncio.TaskGroup() as group:
            watches = [group.create_task(it, name="control") for it in cluster.watches()]
            yield
            for watch in watches:
                watch.cancel()


def _capabilities(run: PreparedRun) -> Iterator[str]:
    for name in run.plan.spec.nemeses:
        family, _, variant = name.partition(":")
        yield capability_of(run.nemeses[family], variant)


async def start(cluster: Cluster, target: Target, limit_s: float) -> None:
    """Starts every server, and returns when all of them serve.

    Raises:
        NodeFailure: a server exited, or not all servers serve within ``limit_s``.
    """

    async def launch(node: str) -> None:
        await cluster.processes.launch(node, target.server(cluster.place(node)))

    with first_cause():
        async with asyncio.TaskGroup() as group:
            for node in cluster.nodes:
                group.create_task(launch(node))
    with first_cause():
        async with asyncio.TaskGroup() as group:
            watch = group.create_task(_fail_if_server_exits(cluster))
            await target.await_ready(cluster, limit_s)
            watch.cancel()


async def _fail_if_server_exits(cluster: Cluster) -> None:
    """Raises an exception if a server exits before the load. Runs until it is cancelled.

    There are no faults yet, so a server that exits now would never serve.

    Raises:
        NodeFailure: a server exited. The message contains the end of its log.
    """
    while True:
        await _check_alive(cluster, "does not start")
        await asyncio.sleep(WATCH_PERIOD_S)


def _last_words(cluster: Cluster, node: str) -> str:
    """A phrase for error messages that quotes the last line of the node's log."""
    lines = last_lines(cluster, node, 1)
    return f"its log ends with “{lines[0]}”" if lines else "its log is empty"


async def _load(
    run: PreparedRun,
    cluster: Cluster,
    injector: Injector,
    journal: Journal,
    watch: Watch | None,
) -> None:
    spec, nodes, workload = run.plan.spec, run.plan.clients, run.workload
    pace: Pacing = Pace(spec.rate, spec.concurrency, spec.burst, spec.time_limit_s)
    if isinstance(workload, Scripted):
        pace = workload
    by_time = not run.simulated and not isinstance(workload, Scripted)
    pairs = None
    transacts = TXN in workload.functions
    if by_time and (spec.txn_reads if transacts else "read" in workload.functions):
        pairs = ReadAfterWrite(own=spec.promise != LINEARIZABLE)
    stop = asyncio.Event()
    if run.on_load is not None:
        run.on_load(Load(injector, pace, stop))
    with first_cause():
        async with asyncio.TaskGroup() as group:
            faults = injector.run(run.plan.schedule, spec, adapts=run.plan.adapts)
            nemesis = group.create_task(faults, name="nemesis")
            clients = []
            for thread, node in enumerate(nodes):
                worker = Worker(
                    thread=thread,
                    node=node,
                    cluster=cluster,
                    target=run.target,
                    workload=workload,
                    journal=journal,
                    pace=pace,
                    timeout_s=spec.operation_timeout_s,
                    stride=len(nodes),
                    pairs=pairs,
                    route=None if run.simulated else Route(node, run.plan.nodes),
                )
                # A script already contains the calls that faults asked for.
                if thread == 0 and not isinstance(workload, Scripted):
                    injector.burst = worker.burst
                calls = worker.run(
                    spec.time_limit_s, injector.needs_load, stop.is_set, injector.is_avoided
                )
                clients.append(group.create_task(calls, name=f"client {thread}"))
            if watch is not None:
                watching = group.create_task(
                    _stop_on_finding(watch, journal, stop, injector), name="watch"
                )
                await asyncio.wait([nemesis, *clients])
                watching.cancel()


async def _stop_on_finding(
    watch: Watch, journal: Journal, stop: asyncio.Event, injector: Injector
) -> None:
    """Runs the watch. When it returns, stops the clients and the faults."""
    await watch.until_stop(journal)
    stop.set()
    injector.stop()


async def _sample(cluster: Cluster, target: Target, journal: Journal) -> None:
    if not isinstance(target, HasLeader):
        return
    while True:
        journal.sample(await target.statuses(cluster, SAMPLE_PERIOD_S))
        await asyncio.sleep(SAMPLE_PERIOD_S)


async def _recover(
    run: PreparedRun, cluster: Cluster, journal: Journal, injector: Injector
) -> CheckResult:
    """Waits until the cluster serves again, and returns the result of the liveness check.

    The result is unknown if the cluster does not serve and a fault could not be undone, or if a
    system such as Kubernetes may be the cause.
    """
    journal.phase("recovery")
    supervised = cluster.processes if isinstance(cluster.processes, Supervised) else None
    if supervised:
        await supervised.await_restarts()
    limit_s = run.plan.spec.recovery_timeout_s
    began_ns = journal.now()
    records = injector.records.values()
    try:
        await _start_again(cluster, {node for record in records for node in record.not_back})
        await run.target.await_ready(cluster, limit_s)
        await _check_alive(cluster, "exited on its own")
        for record in records:
            if record.refused:
                raise NodeFailure(f"after {record.kind} {record.id}, {record.healed.words}")
    except NodeFailure as failure:
        kind, words = findings.NO_PROGRESS_AFTER_THE_HEAL, str(failure).splitlines()[0]
        steps: tuple[str, ...] = ()
        active = [record.id for record in records if not record.undone]
        excuse = f"{' '.join(active)} could not be undone" if active else None
        if supervised and not excuse:
            excuse = await supervised.disturbance()
        if excuse:
            return CheckResult(
                checker="liveness",
                verdict=Verdict.UNKNOWN,
                reason=f"not serving, but {excuse}: {words}",
            )
        sentence = f"All faults were undone, but the cluster does not serve as before: {words}"
        for node in cluster.nodes:
            if await _exits_again(cluster, node):
                kind = findings.DOES_NOT_START_AGAIN
                hit = [f"{it.kind} {it.id}" for it in records if node in it.hit]
                after = f" after {hit[-1]}" if hit else ""
                sentence = f"{node} {kind}{after}"
                steps = (f"{sentence}.", _last_words(cluster, node))
                break
        return CheckResult(
            checker="liveness",
            verdict=Verdict.INVALID,
            reason=f"no recovery within {limit_s:.0f} s after all faults were undone: {words}",
            anomalies=(Anomaly(kind=kind, sentence=sentence, at_ns=journal.now(), steps=steps),),
        )
    waited_ms = round((journal.now() - began_ns) / 1e6)
    return CheckResult(
        checker="liveness",
        verdict=Verdict.VALID,
        reason=f"every node served {waited_ms} ms after the load ended",
        figures={"recovery_ms": waited_ms},
    )


async def _start_again(cluster: Cluster, nodes: Iterable[str]) -> None:
    """Restarts servers that are still down after a fault.

    Repairs their disks first. Otherwise data that the fault damaged could keep the servers from
    starting.
    """
    for node in sorted(nodes):
        if (await cluster.processes.state(node)).state == "gone":
            if isinstance(cluster, HasDisks):
                with suppress(EnvironmentFailure):
                    await cluster.disks.repair(node)
            await cluster.processes.start(node)


async def _exits_again(cluster: Cluster, node: str) -> bool:
    """Restarts a server if it has exited. Returns whether the restarted server exits, too."""
    if (await cluster.processes.state(node)).state != "gone":
        return False
    await cluster.processes.start(node)
    for _ in range(RESTART_CHECKS):
        await asyncio.sleep(WATCH_PERIOD_S)
        if (await cluster.processes.state(node)).state == "gone":
            return True
    return False


async def _check_alive(cluster: Cluster, problem: str) -> None:
    """Raises NodeFailure if a server has exited. The message contains the end of its log."""
    for node in cluster.nodes:
        if (await cluster.processes.state(node)).state == "gone":
            raise NodeFailure(f"{node} {problem}: {_last_words(cluster, node)}")


async def _stop(cluster: Cluster) -> None:
    """Stops servers with SIGTERM, so that their logs and traces are complete."""

    async def stop(node: str) -> None:
        with suppress(EnvironmentFailure, OSError, TimeoutError):
            await cluster.processes.resume(node)
            await cluster.processes.stop(node, 2.0)

    await asyncio.gather(*(stop(node) for node in cluster.nodes))
