"""Turns the options into a run that can start. Nothing is started or written here."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import cast

from harness.checker.checks.registry import TRACED
from harness.core.aims import takes_turns
from harness.core.cluster import Cluster
from harness.core.cluster.services import service_names
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.history.payloads import LARGE, Payloads
from harness.core.modes import mode_of, mode_of_run
from harness.core.nemeses.names import parse_fault
from harness.core.operations import FIRST_FINAL
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import Client, Nemesis, Target, Workload
from harness.core.run import RunRecord
from harness.core.traits import NemesisTraits, TargetTraits, WorkloadTraits
from harness.core.util.rng import derive
from harness.engine import PreparedRun
from harness.engine.clients.fresh_clients import Clients, StartClients
from harness.engine.clients.large_values import LargeValues
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.worker import MakeClient
from harness.engine.faults.failovers import as_it_happened
from harness.nemesis.admin.upgrade import Upgrade
from harness.runs.copies.counting import Counting
from harness.runs.plan import plugins
from harness.runs.plan.aimed import for_nodes
from harness.runs.plan.all_faults import left_out_notes, why_left_out
from harness.runs.plan.copies import counting_of, counts_copies
from harness.runs.plan.fresh_numbers import with_fresh_numbers
from harness.runs.plan.lasting import plan_lasting
from harness.runs.plan.misspellings import warn_of_misspellings
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.process_count import process_count
from harness.runs.plan.promises import promises_of
from harness.runs.plan.rehearsal import Rehearsal
from harness.runs.plan.requirements import program_versions
from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.runs.plan.services import as_found
from harness.runs.plan.system import ClientKind, System
from harness.runs.plan.workload import make_workload, workload_kind
from harness.runs.versions import versions
from harness.store.copies import save_marks
from harness.target.adapters.custom.replaceable_client import ReplaceableClient
from harness.target.adapters.custom.target import CustomTarget, Progress


@dataclass(frozen=True, kw_only=True)
class SystemRun(PreparedRun):
    """A run with the system that it tests."""

    system: System
    processes: int = 1
    is_stored: bool = False
    """Whether the plan is that of an earlier run."""
    counting: Counting = field(default_factory=Counting)
    _elsewhere: list[MakeClient] = field(default_factory=list, init=False)
    """Makes clients in other processes, while these run. The last function is the current one."""
    _progress: list[Progress] = field(default_factory=list, init=False)
    """What the target had done when the load began."""

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        return self._clients(cluster, node, process)

    def fresh_clients(self) -> StartClients | None:
        has_driver = isinstance(self.target, CustomTarget) and not self.plan.spec.is_embedded
        return self._fresh_clients if has_driver else None

    @asynccontextmanager
    async def _fresh_clients(self, cluster: Cluster) -> AsyncIterator[Clients]:
        from harness.runs.plan.fresh_process import FreshProcess  # Few runs need it.

        target = cast(CustomTarget, self.target)
        async with aclosing(FreshProcess(target, cluster)) as fresh:
            # A search of crash states has no load, before which the progress would be noted.
            await fresh.start(self.plan, (self._progress or [target.progress()])[-1])

            def take_over() -> None:
                self._elsewhere.append(fresh.client)
                fresh.take_over()

            yield Clients(self._wrapped(fresh.client), fresh.await_ready, take_over)

    def as_started(self) -> SystemRun:
        """The run with the services that their start has shown, planned again if they differ."""
        old = self.plan
        target = cast(CustomTarget, self.target)
        if (
            self.is_stored
            and old.spec.entry
            and {*service_names(target.node_services)} == {*old.nodes}
        ):
            target.node_services = old.spec.services  # The earlier run has observed them.
            return self
        if not old.spec.services:
            return self
        spec = as_found(old.spec, target.node_services)
        if spec == old.spec:
            return self
        target.node_services = spec.services
        new = prepare_on(self.system, spec)
        plan = new.plan.with_syncs(old.added_syncs)
        return replace(self, plan=plan, workload=new.workload, nemeses=new.nemeses)

    def rehearsal(self, cluster: Cluster) -> Rehearsal | None:
        if self.system.application is None or self.rehearsed:
            return None
        spec = self.plan.spec
        return Rehearsal(
            app=self.system.application,
            client=partial(self.client, cluster),
            nodes=self.plan.called_nodes,
            timeout_s=spec.operation_timeout_s,
            rng=derive(spec.seed, "rehearsal"),
            is_used=self.system.keeps_data,
        )

    @cached_property
    def _clients(self) -> MakeClient:
        """Makes clients in this process or, while other processes run, in the latest of these."""

        def current() -> MakeClient:
            return self._elsewhere[-1] if self._elsewhere else self.target.client

        def make(cluster: Cluster, node: str, process: int) -> Client:
            return current()(cluster, node, process)

        return self._wrapped(partial(ReplaceableClient, current) if self.fresh_clients() else make)

    def _wrapped(self, make: MakeClient) -> MakeClient:
        """Adds to each client the marks of the count and, if the run needs them, large values."""
        unmarked = self.system.wrapped(make)
        spec = self.plan.spec

        def wrapped(cluster: Cluster, node: str, process: int) -> Client:
            return self.counting.wrapped(unmarked(cluster, node, process))

        traits = WorkloadTraits.of(workload_kind(spec))
        if spec.dataset != LARGE or not traits.has_payloads:
            deletes = any(NemesisTraits.of(one).deletes_keys for one in self.nemeses.values())
            may_delete = deletes and traits.overwrite
            return (lambda *where: LargeValues(wrapped(*where), None)) if may_delete else wrapped
        # A client program names its type of values only after its start.
        return lambda *where: LargeValues(wrapped(*where), _payloads(spec, self.target))

    async def begin_counting(self, cluster: Cluster) -> None:
        """See :meth:`Counting.begin`."""

        def client(node: str) -> Client:
            return self.client(cluster, node, FIRST_FINAL)

        if self.plan.counts_copies:
            await self.counting.begin(cluster, self.plan, self.workload.functions, client)

    async def _end_counting(self, cluster: Cluster) -> None:
        if self.plan.counts_copies:
            save_marks(cluster.home(cluster.nodes[0]).parents[1], await self.counting.end())

    @asynccontextmanager
    async def connected(self, cluster: Cluster) -> AsyncIterator[None]:
        """Starts the count of copies and the client processes, and ends them after the block."""
        await self.begin_counting(cluster)
        if isinstance(self.target, CustomTarget):
            self._progress.append(self.target.progress())
        async with AsyncExitStack() as held:
            held.callback(self._elsewhere.clear)
            if self.processes == 1:
                await held.enter_async_context(super().connected(cluster))
            else:
                from harness.runtime.client_processes import SetUp, client_processes  # Rarely used.

                learned = cast(CustomTarget, self.target).learned
                set_up = SetUp.of(cluster, self.plan, learned, self._progress[-1])
                processes = client_processes(cluster, set_up, self.processes)
                self._elsewhere.append(await held.enter_async_context(processes))
            yield
        await self._end_counting(cluster)


def _payloads(spec: RunSpec, target: Target) -> Payloads | None:
    return None if TargetTraits.of(target).value_type is int else Payloads.of(spec.seed)


def _data_notes(spec: RunSpec, system: System) -> Iterator[str]:
    """Yields a note on what ``--dataset large`` does to the values of this run."""
    if spec.dataset != LARGE or system.client is ClientKind.SQL:
        return
    if not (workload := WorkloadTraits.of(workload_kind(spec))).has_payloads:
        unchanged = "the values of " if workload.fills else ""
        yield f"--dataset large does not change {unchanged}the workload {spec.workload_name}"
    elif payloads := _payloads(spec, system.target):
        yield str(payloads)
    elif system.client is ClientKind.CLASS:
        yield "values stay numbers (for large ones, set value_type = bytes or str in the client)"


def prepare(spec: RunSpec) -> SystemRun:
    """Creates the system, the workload, the faults and the plan of a run.

    Wrong options are reported first, and only then what this machine lacks.

    Raises:
        UsageError: an unknown name, or options that do not fit each other.
        EnvironmentFailure: the run is not possible on this machine, or with this target.
    """
    system = System(spec)
    spec = system.spec
    named = replace(spec, nemeses=tuple(it for it in spec.nemeses if it != "all"))
    nemeses = make_nemeses(named.nemeses)
    workload_kind(named)
    if system.remote:  # Finding the nodes needs a connection, so more is checked before.
        unaimed = tuple(name for name in named.nemeses if not parse_fault(name).aim)
        make_schedule(replace(named, nemeses=unaimed, branches=()), nemeses)
        system.require_functions(make_workload(named, system.target))
    return prepare_on(system, with_nemeses(system.with_nodes(), system))


def prepare_again(plan: Plan) -> SystemRun:
    """Prepares a run that repeats a stored plan, on the same runtime.

    Raises:
        UsageError: something in the plan is unknown here, or does not fit.
        EnvironmentFailure: the runtime does not work here, or cannot inject a fault of the plan.
    """
    system = System(replace(plan.spec, runtime=plan.runtime, given=()))
    if system.remote:
        if (found := system.with_nodes().names) != plan.nodes:
            raise EnvironmentFailure(
                f"The run had the nodes {' '.join(plan.nodes)}, but now there are "
                f"{' '.join(found)}. Make a new run."
            )
        plan = replace(plan, notes=tuple(system.notes(found)))
    return prepare_on(system, plan.spec, plan)


def without_marks(run: PreparedRun, refusal: str) -> SystemRun:
    """A run that has not begun its load, for new servers and with small values."""
    again = prepare_again(run.plan)
    again.counting.refusal = refusal
    return replace(
        again,
        on_start=run.on_start,
        on_load=run.on_load,
        stop_s=run.stop_s,
        checks_live=run.checks_live,
        visits=run.visits,
        shared_counts=run.shared_counts,
    )


def prepare_on(system: System, spec: RunSpec, stored: Plan | None = None) -> SystemRun:
    """Prepares a run of a system, with a new plan or with a stored one."""
    workload = make_workload(spec, system.target)
    nemeses = make_nemeses(spec.nemeses)
    for nemesis in nemeses.values():
        NemesisTraits.of(nemesis).fit_variants(system.target)
        NemesisTraits.of(nemesis).fit_promises(promises_of(system, spec))
        NemesisTraits.of(nemesis).fit_parts(system.refusal)
    processes = process_count(spec, system, workload)
    plan = stored or _plan(system, spec, workload, nemeses)
    if processes > 1 and not (stored or spec.client_processes):
        note = f"clients in {processes} processes (choose another number with --client-processes)"
        plan = replace(plan, notes=(*plan.notes, note))
    for name in plan.checkers:
        plugins.checker(name)  # This refuses an unknown check, and registers its findings.
    nemeses = {**make_nemeses(spec.lasting), **nemeses}
    names = map(parse_fault, (*spec.nemeses, *spec.lasting))
    system.require([str(for_nodes(name, nemeses[name.family], spec)) for name in names])
    counting = counting_of(system, spec, workload)
    if plan.script is not None:
        workload = Scripted(plan.script, workload)
        if system.application and (gone := workload.functions - system.application.methods.keys()):
            raise UsageError(f"The run called {min(gone)}, which no longer exists. Make a new run.")
    if system.application and system.keeps_data:
        workload = with_fresh_numbers(workload, system.application)
    return SystemRun(
        plan,
        system.runtime,
        system.target,
        workload,
        nemeses,
        system=system,
        processes=processes,
        is_stored=stored is not None,
        counting=counting,
    )


def _plan(
    system: System, spec: RunSpec, workload: Workload, nemeses: Mapping[str, Nemesis]
) -> Plan:
    """Makes the plan of a new run."""
    _check_spelling(system, workload, nemeses)
    searches = mode_of(replace(spec, runtime=system.runtime.name)).restores_disks
    schedule = () if searches else make_schedule(spec, nemeses, system.refusal)
    is_all = "all" in system.spec.asked_nemeses
    system.require_functions(workload)
    checkers = tuple(name for name in system.checks(workload) if not (searches and name in TRACED))
    plan = Plan(
        spec=spec,
        runtime=system.runtime.name,
        nodes=spec.node_names,
        schedule=schedule,
        lasting=plan_lasting(spec, make_nemeses(spec.lasting)),
        versions=versions() | program_versions(system.runtime, system.target),
        notes=(
            *system.notes(spec.names),
            *_data_notes(spec, system),
            *(left_out_notes(spec, system) if is_all else ()),
        ),
        checkers=checkers,
        promise=system.promise,
        adapts=(spec.intensity != "brutal" or bool(spec.optional) or takes_turns(spec))
        and not system.simulated,
        simulated=system.simulated,
        searches_crashes=searches,
        patience=spec.patience,
        promises=promises_of(system, spec),
    )
    all_nemeses = {**make_nemeses(spec.lasting), **nemeses}
    return replace(plan, counts_copies=counts_copies(system, plan, workload, all_nemeses))


def _check_spelling(system: System, workload: Workload, nemeses: Mapping[str, Nemesis]) -> None:
    target, application = system.target, system.application
    caller = system.caller or (target.caller if isinstance(target, CustomTarget) else "")
    operations = [method.name for method in application.methods.values()] if application else []
    warn_of_misspellings("client", caller, (*system.spec.actions, *operations))
    warn_of_misspellings("target", target)
    warn_of_misspellings("workload", workload)
    warn_of_misspellings("runtime", system.picked.runtime)
    for nemesis in nemeses.values():
        warn_of_misspellings("nemesis", nemesis)
    for name in workload.checkers:
        warn_of_misspellings("checker", plugins.checker(name))


def with_nemeses(spec: RunSpec, system: System) -> RunSpec:
    """Adds the nemesis of ``--upgrade``, and replaces ``all`` by the nemeses that work here."""
    named = tuple(it for it in spec.nemeses if it != "all")
    chosen = {name: plugins.nemesis(name) for name, _ in map(variant_of, named)}
    upgrades = any(isinstance(one, Upgrade) for one in chosen.values())
    further = [Upgrade.name] if spec.upgrade and not upgrades else []
    if "all" in spec.nemeses:
        others = sorted(plugins.found("nemeses").keys() - {*chosen, *further})
        added = tuple(one for one in others if not why_left_out(one, spec, system))
        further += added
        spec = replace(spec, from_all=() if system.simulated else added)
    return replace(
        spec, nemeses=(*named, *(one for one in dict.fromkeys(further) if one not in chosen))
    )


def plan_of(record: RunRecord, *, yes: bool = False) -> Plan:
    """The plan of a stored run, with the times that its faults really had.

    ``yes`` allows its faults on other machines.

    Raises:
        UsageError: the run has no plan, or no operation.
    """
    if record.plan is None:
        raise UsageError(f"{record.folder}: The run has no plan.json, so it cannot be repeated.")
    if not mode_of_run(record).shrinks:
        raise UsageError(
            f"{record.folder}: The search has already reduced its findings to the mildest crash. "
            "Read its report, or use harness replay."
        )
    if not record.history.operations:
        raise UsageError(
            f"{record.folder}: The run has no operations. Repeat it with its command instead."
        )
    return as_it_happened(record.plan, record.faults).allowed(yes)
