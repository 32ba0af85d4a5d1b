"""Provides the nodes of a run or of a search of crash states, and starts their servers."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from typing import NamedTuple

from harness.analysis.exits import Exited
from harness.core.aims import NEEDS_DISKS
from harness.core.capabilities.calls import CALLS, TrapsCalls
from harness.core.capabilities.power import AddsSyncs, tracker_of
from harness.core.clients.client_watch import ClientWatch, Stuck
from harness.core.cluster import Cluster, Provision, SeesConnections
from harness.core.errors import HarnessError, NodeFailure, UsageError
from harness.core.modes import simulated_fix
from harness.core.nemeses.names import parse_fault
from harness.core.nemesis_values import needed_by_values
from harness.core.operations import Operation
from harness.core.plan import Plan
from harness.core.protocols import (
    ChecksClient,
    HoldsResources,
    Nemesis,
    Target,
    capability_of,
)
from harness.core.results.settings import Settings
from harness.core.traits import ClusterTraits, NemesisTraits
from harness.core.units import SECOND
from harness.core.util.tasks import shielded, task_group
from harness.engine.clients.client_evidence import ClientEvidence
from harness.engine.clients.fresh_clients import Clients, FreshClients
from harness.engine.hidden_files import HidesFiles
from harness.engine.journal import Journal
from harness.engine.launch import launch_all, observe_services
from harness.engine.liveness.recovery import (
    WATCH_PERIOD_S,
    check_alive,
)
from harness.engine.localhost_ports import OpenPorts, advice_after_exit
from harness.engine.prepared import PreparedRun, SingleClient
from harness.engine.settings import ask_settings
from harness.engine.wrong_ports import await_ready

STARTS_TO_RECOVER = 2
"""A recovery may take this many times as long as the first start, because it also has data."""


class SetUp(NamedTuple):
    """A cluster that serves, before its load.

    Attributes:
        run: the run, with what the start has shown about the system.
        new_plan: the plan, if the start has changed it.
        rehearsal: the calls of ``single_client``, or those of an earlier run.
    """

    run: PreparedRun
    new_plan: Plan | None
    single_client: SingleClient | None
    rehearsal: Sequence[Sequence[Operation]]
    settings: Settings | None


async def set_up(run: PreparedRun, cluster: Cluster, journal: Journal) -> SetUp:
    """Starts the servers, tries the client, and sets the time for a recovery.

    Raises:
        NodeFailure: a server exited, or not all servers serve in time.
    """
    plan, target = run.plan, run.target
    await _add_syncs(plan, cluster, journal.note)
    began_ns = journal.now()
    await start(cluster, target, plan.spec.ready_timeout_s, journal.note, settled=plan.spec.settled)
    start_s = (journal.now() - began_ns) / SECOND
    if run.on_start:
        run.on_start(start_s)
    run = run.as_started()
    new_plan = None if run.plan is plan else run.plan
    if isinstance(target, ChecksClient):
        await target.check_client(cluster)
    single_client = run.rehearsal(cluster)
    rehearsal = await single_client.run() if single_client else run.rehearsed
    settings = await ask_settings(target, cluster)
    if run.when_ready is not None:
        run = run.when_ready()
    planned = run.plan
    run = with_time_to_recover(run, start_s, journal.note)
    if run.plan is not planned:
        new_plan = run.plan
    return SetUp(run, new_plan, single_client, rehearsal, settings)


async def _add_syncs(plan: Plan, cluster: Cluster, note: Callable[[str], None]) -> None:
    disks = getattr(cluster, "disks", None)
    if (words := simulated_fix(plan)) and isinstance(disks, AddsSyncs):
        await disks.add_syncs(plan.added_syncs)
        note(words)


def with_time_to_recover(
    run: PreparedRun, start_s: float, note: Callable[[str], None]
) -> PreparedRun:
    """Gives a system that starts slowly more time to recover, unless the user has set a limit."""
    spec = run.plan.spec
    needed_s = float(round(STARTS_TO_RECOVER * start_s))
    if run.simulated or spec.promised_recovery_s is not None or needed_s <= spec.recovery_timeout_s:
        return run
    note(f"The start took {start_s:.0f} s, so a recovery may take {needed_s:.0f} s.")
    return replace(run, plan=replace(run.plan, spec=replace(spec, recovery_timeout_s=needed_s)))


def provision_for(run: PreparedRun, folder: Path, run_id: str) -> Provision:
    """What the runtime has to build for a run."""
    plan, target = run.plan, run.target
    return Provision(
        run_id=run_id,
        nodes=plan.nodes,
        folder=folder,
        firewall=plan.spec.firewall,
        target=target,
        seed=plan.spec.seed,
        disks=uses_disks(run.plan, run.nemeses),
        capabilities=frozenset(_capabilities(plan, run.nemeses)),
        shaper=plan.spec.shaper,
        fixed_homes=plan.searches_crashes,
        localhost=plan.spec.localhost_ports,
        has_only_clients=True,
    )


@asynccontextmanager
async def provisioned(
    run: PreparedRun, folder: Path, run_id: str, journal: Journal
) -> AsyncIterator[Cluster]:
    """Provides the nodes of a run. Their servers are not started yet."""
    request = replace(provision_for(run, folder, run_id), say=journal.note)
    async with (
        run.runtime.provision(request) as cluster,
        in_control(cluster),
        releasing(cluster, run.target),
    ):
        needs_calls = CALLS in _capabilities(run.plan, run.nemeses)
        if needs_calls and isinstance(cluster.network, TrapsCalls):
            await cluster.network.follow_calls(cluster.nodes)
        yield cluster


@asynccontextmanager
async def in_control(cluster: Cluster) -> AsyncIterator[None]:
    """Ends the block with an EnvironmentFailure if a node is lost, or memory runs out."""
    if (make_watches := ClusterTraits.of(cluster).watches) is None:
        yield
        return
    failure = None
    async with task_group() as group:
        watches = [group.create_task(work, name="control") for work in make_watches()]
        try:
            yield
        except Exception as error:  # The group would replace its cause.
            failure = error
        for watch in watches:
            watch.cancel()
    if failure:
        raise failure


@asynccontextmanager
async def releasing(cluster: Cluster, target: Target | None) -> AsyncIterator[None]:
    """Releases the resources of the target after the block."""
    try:
        yield
    finally:
        if isinstance(target, HoldsResources):
            await shielded(target.release_resources(cluster))


def uses_disks(plan: Plan, nemeses: Mapping[str, Nemesis]) -> bool:
    """Whether the nodes need the harness's disks."""
    return not NEEDS_DISKS.isdisjoint(_capabilities(plan, nemeses))


def _capabilities(plan: Plan, nemeses: Mapping[str, Nemesis]) -> Iterator[str]:
    """Yields the capabilities that the plan needs from the runtime. Some may repeat."""
    if plan.counts_copies:
        yield "disk"
    for name in (*plan.spec.nemeses, *plan.spec.lasting):
        parts = parse_fault(name)
        family, variant, *_ = parts
        yield from needed_by_values(parts, nemeses[family])
        yield capability_of(nemeses[family], variant)
        yield from NemesisTraits.of(nemeses[family]).also_needs
    for step in plan.schedule:
        yield from NemesisTraits.of(nemeses[step.fault.kind]).needs_of(step.fault)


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
        UsageError: ``--localhost`` does not fit the servers.
    """
    try:
        await launch_all(cluster, target, limit_s, note)
        async with task_group() as group:
            watch = group.create_task(_fail_if_server_exits(cluster, note))
            await await_ready(cluster, target, limit_s, note)
            watch.cancel()
    except NodeFailure as failure:
        _name_hidden_file(cluster, failure)
        raise
    ports = await OpenPorts.of(cluster)
    if mistake := ports.mistake():  # Servers that cannot replicate would be blamed for it.
        raise UsageError(mistake)
    await observe_services(cluster, target, limit_s, note)
    if disks := tracker_of(cluster):
        await disks.end_set_up(settled=settled)
    if isinstance(network := getattr(cluster, "network", None), SeesConnections):
        # A server that a fault has killed no longer shows how it reaches the others.
        with suppress(HarnessError):  # A run without faults of links may have no firewall.
            have_met = await network.is_direct([*permutations(cluster.nodes, 2)])
            if not have_met and (advice := ports.advice()):
                note(f"No connection between the nodes was seen yet, and {advice}")


def _name_hidden_file(cluster: Cluster, failure: NodeFailure) -> None:
    """Extends the first line of a failure if its server may have missed a file of the host."""
    if not isinstance(cluster, HidesFiles):
        return
    node = (failure.nodes or cluster.nodes)[0]
    if reason := cluster.why_hidden(Exited.at(cluster, node).lines):
        first, newline, rest = str(failure).partition("\n")
        failure.args = (f"{first.removesuffix('.')}. {reason}{newline}{rest}",)


async def _fail_if_server_exits(cluster: Cluster, note: Callable[[str], None]) -> None:
    """Raises an exception if a server exits before the load. Runs until it is cancelled.

    There are no faults yet, so a server that exits now would never serve.

    Raises:
        NodeFailure: a server exited. The message contains the end of its log.
    """
    while True:
        try:
            await check_alive(cluster, "does not start")
        except NodeFailure as failure:
            if advice := advice_after_exit(cluster, str(failure)):
                note(advice)
            raise
        await asyncio.sleep(WATCH_PERIOD_S)


@asynccontextmanager
async def watching_clients(run: PreparedRun, journal: Journal) -> AsyncIterator[None]:
    """Watches the drivers during the block. After a NodeFailure, notes one that may be stuck."""
    if run.simulated or not run.fresh_clients():
        yield
        return
    with (watch := ClientWatch(run.plan.spec.operation_timeout_s)).watching():
        try:
            yield
        except NodeFailure:
            stuck = (found for found in watch.blockages() if found.how is not Stuck.READS)
            if blockage := next(stuck, None):
                journal.note(f"The client or its driver may be stuck: {blockage}.")
            raise


def fresh_clients(run: PreparedRun, cluster: Cluster, journal: Journal) -> FreshClients:
    """Returns the run's clients, which those of a new process can replace if they are stuck."""

    async def await_ready(cluster: Cluster, limit_s: float) -> None:
        await run.target.await_ready(cluster, limit_s)  # Fresh clients replace this method.

    start_clients = None if run.simulated else run.fresh_clients()
    evidence = ClientEvidence(journal, run.plan.spec.operation_timeout_s, ClientWatch.current())
    return FreshClients(cluster, Clients(run.client, await_ready), evidence, start_clients)
