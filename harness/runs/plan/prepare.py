"""Turns the options into a run that can start. Nothing is started or written here.

The steps are in this order: plug-ins, target, runtime, nodes, workload, faults, checks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from harness.checker.checks.availability import AvailabilityCheck
from harness.checker.checks.critical_errors import CriticalErrors
from harness.checker.checks.registry import TRACED, checks_for_promise
from harness.checker.checks.revisions import RevisionCheck
from harness.checker.checks.without_quorum import QuorumCheck
from harness.checker.models.registry import parse_model
from harness.core.cluster import Runtime
from harness.core.errors import EnvironmentFailure, UsageError, unknown
from harness.core.faults import FaultStep
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import (
    AcceptsExternalContainers,
    ExplainsNodes,
    ExternalContainers,
    HasFunctions,
    HasTrace,
    NeedsMajority,
    Nemesis,
    ReportsRevision,
    Target,
    Workload,
    WorkloadOptions,
)
from harness.core.remote import OnOtherMachines
from harness.core.rng import derive
from harness.core.run import RunRecord
from harness.core.simulation import OwnsEventLoop
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.units import SECOND
from harness.engine import PreparedRun
from harness.engine.failovers import as_it_happened
from harness.engine.scripts import Scripted
from harness.nemesis.combined import combined
from harness.nemesis.planner import Family, thinned
from harness.runs.plan import plugins
from harness.runs.plan.branches import before, branched
from harness.runs.plan.other_machines import remote_runtime
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.requirements import (
    Picked,
    as_asked,
    check_functions,
    check_runtime,
    lacks,
    pick_runtime,
    program_versions,
)
from harness.runs.plan.system import make_target
from harness.runs.plan.transaction_options import (
    check_isolation,
    isolation_notes,
    with_database,
    with_isolation,
)
from harness.runs.versions import versions
from harness.target.adapters.sql.target import SqlTarget
from harness.workloads import maelstrom


def prepare(spec: RunSpec) -> PreparedRun:
    """Creates the target, the runtime, the workload, the faults and the plan of a run.

    Wrong options are reported first, and only then what this machine lacks.

    Raises:
        UsageError: an unknown name, or options that do not fit each other.
        EnvironmentFailure: the run is not possible on this machine, or with this target.
    """
    spec, target, picked = prepare_system(spec)
    spec = replace(spec, nemeses=nemeses_of(spec, picked.runtime, target))
    workload = make_workload(spec, target)
    nemeses = make_nemeses(spec.nemeses)
    schedule = make_schedule(spec, nemeses)
    picked.require()
    check_functions(workload, target)
    check_runtime(picked.runtime, nemeses, target, spec.nemeses)
    plan = Plan(
        spec=spec,
        runtime=picked.runtime.name,
        nodes=spec.node_names,
        schedule=schedule,
        versions=versions() | program_versions(picked.runtime, target),
        notes=tuple(_notes(spec, picked, target)),
        checkers=checks_for_promise(
            spec.promise, chosen_checkers(workload, target, picked.runtime)
        ),
        promise="" if spec.client or spec.sql else target.promise,
        adapts=spec.intensity != "brutal" and not isinstance(picked.runtime, OwnsEventLoop),
    )
    return PreparedRun(plan, picked.runtime, target, workload, nemeses)


def _notes(spec: RunSpec, picked: Picked, target: Target) -> Iterator[str]:
    yield f"runtime {picked.why}"
    yield from isolation_notes(spec)
    if isinstance(picked.runtime, OnOtherMachines):
        yield from picked.runtime.affected()
    elif isinstance(target, ExternalContainers):
        why = picked.runtime.why_nodes if isinstance(picked.runtime, ExplainsNodes) else ""
        yield f"nodes {' '.join(spec.names)}{why and ': '}{why} (choose others with --nodes)"


def prepare_system(spec: RunSpec) -> tuple[RunSpec, Target, Picked]:
    """Creates the target and picks the runtime. The returned options name the target and its nodes.

    Raises:
        UsageError, EnvironmentFailure: as for :func:`prepare`.
    """
    spec = with_plugins(spec)
    remote = remote_runtime(spec)
    spec = with_isolation(with_database(with_maelstrom(spec)))
    target = make_target(spec, remote)
    check_isolation(spec, target)
    if remote:  # Finding the nodes may need a connection, so wrong options are reported first.
        named = tuple(it for it in spec.nemeses if it != "all")
        make_schedule(replace(spec, nemeses=named, branches=()), make_nemeses(named))
        if spec.workload:
            check_functions(make_workload(spec, target), target)
    picked = as_asked(remote) if remote else pick_runtime(spec.runtime, target)
    if remote or isinstance(target, ExternalContainers) or "all" in spec.nemeses:
        picked.require()
    return replace(spec, target=target.name, **_nodes(spec, picked.runtime, target)), target, picked


def prepare_again(plan: Plan) -> PreparedRun:
    """Prepares a run that repeats a stored plan, on the same runtime.

    Raises:
        UsageError: something in the plan is unknown here, or does not fit.
        EnvironmentFailure: the runtime does not work here, or cannot inject a fault of the plan.
    """
    spec = with_plugins(plan.spec)
    remote = remote_runtime(replace(spec, runtime=plan.runtime))
    target, nemeses = make_target(spec, remote), make_nemeses(spec.nemeses)
    picked = as_asked(remote) if remote else pick_runtime(plan.runtime)
    picked.require()
    if isinstance(remote, OnOtherMachines):
        if (found := remote.node_names()) != plan.nodes:
            raise EnvironmentFailure(
                f"The run had the nodes {' '.join(plan.nodes)}, but now there are "
                f"{' '.join(found)}. Make a new run."
            )
        plan = replace(plan, notes=tuple(_notes(spec, picked, target)))
    check_runtime(picked.runtime, nemeses, target, spec.nemeses)
    for name in plan.checkers:
        plugins.checker(name)
    workload = make_workload(spec, target)
    if plan.script is not None:
        workload = Scripted(plan.script, workload)
    return PreparedRun(plan, picked.runtime, target, workload, nemeses)


def plan_of(record: RunRecord, *, yes: bool = False) -> Plan:
    """The plan of a stored run, with the times that its faults really had.

    ``yes`` allows its faults on other machines.

    Raises:
        UsageError: the run has no plan, or no operation.
    """
    if record.plan is None:
        raise UsageError(f"{record.folder}: The run has no plan.json, so it cannot be repeated.")
    if not record.history.operations:
        raise UsageError(
            f"{record.folder}: The run has no operations. Repeat it with its command instead."
        )
    return as_it_happened(record.plan, record.faults).allowed(yes)


# -- plug-ins and nodes -------------------------------------------------------------------------


def with_plugins(spec: RunSpec) -> RunSpec:
    """Loads the plug-ins. If the target is a file, replaces it by the name of its target class.

    Raises:
        UsageError: a file cannot be loaded, or has no target.
    """
    for file in spec.plugins:
        plugins.plug_in(file)
    if not spec.target.endswith(".py"):
        return spec
    found = plugins.plug_in(spec.target).get("targets")
    if found is None:
        raise UsageError(f"{spec.target}: The file has no target class.")
    return replace(spec, target=found.name, plugins=(*spec.plugins, spec.target))


def with_maelstrom(spec: RunSpec) -> RunSpec:
    """Sets target, runtime, workload and node names for a program that speaks Maelstrom's protocol.

    Raises:
        UsageError: another runtime was given.
    """
    if not spec.maelstrom:
        return spec
    if spec.runtime not in ("auto", "maelstrom"):
        raise UsageError("--maelstrom has its own runtime. Remove --runtime.")
    # Such programs expect these names.
    names = spec.names or tuple(f"n{number}" for number in range(spec.nodes))
    workload = "lin-kv" if spec.workload == RunSpec().workload else spec.workload
    return replace(spec, target="maelstrom", runtime="maelstrom", names=names, workload=workload)


def _nodes(spec: RunSpec, runtime: Runtime, target: Target) -> dict[str, Any]:
    """Finds the nodes of a system that runs in the user's own containers or on other machines.

    Returns the specification's fields ``nodes`` and ``names``. For any other system, the result is
    empty.

    Raises:
        UsageError: there are no such containers, or the runtime cannot use them.
    """
    if isinstance(runtime, OnOtherMachines):
        names = runtime.node_names()
        return {"nodes": len(names), "names": names}
    if not isinstance(target, ExternalContainers):
        return {}
    if not isinstance(runtime, AcceptsExternalContainers):
        raise UsageError(f"Runtime {runtime.name} cannot use containers. Pass --runtime docker.")
    if spec.nodes != RunSpec().nodes and not spec.names:
        raise UsageError("--nodes takes names here, for example --nodes a,b,c.")
    names = runtime.nodes_of(target.containers, spec.names)
    return {"nodes": len(names), "names": names}


# -- workload -----------------------------------------------------------------------------------


def make_workload(spec: RunSpec, target: Target | None = None) -> Workload:
    """Creates the workload. The workload does not call optional functions that the target lacks.

    Raises:
        UsageError: the workload, its model or one of its checks is unknown.
    """
    kind: Any = (
        maelstrom.WORKLOADS[spec.workload]
        if spec.maelstrom
        else plugins.load("workloads", spec.workload)
    )
    functions = target.functions if isinstance(target, HasFunctions) else kind.functions
    lacking = kind.functions - functions
    shape = spec.txn_length, spec.txn_keys, spec.txn_contention, spec.txn_reads
    options = WorkloadOptions(spec.node_names, spec.concurrency, lacking, *shape)
    made: Workload = kind(derive(spec.seed, f"workload/{spec.workload}"), options)
    try:
        if made.model is not None and made.model not in TRANSACTION_MODELS:
            parse_model(made.model)
        for name in made.checkers:
            plugins.checker(name)
    except UsageError as error:
        raise UsageError(f"workload {spec.workload}: {error}") from error
    return made


# -- faults -------------------------------------------------------------------------------------


def nemeses_of(spec: RunSpec, runtime: Runtime, target: Target) -> tuple[str, ...]:
    """The names of the nemeses of a run.

    ``all`` stands for every nemesis that works here. It leaves out those that are used only if the
    user names them.
    """
    names = spec.nemeses
    if spec.upgrade and "upgrade" not in dict(map(variant_of, names)):
        names = (*names, "upgrade")
    if "all" not in names:
        return names
    named = {variant_of(name)[0] for name in names}
    able = [
        family
        for family in plugins.found("nemeses")
        if family not in named and _works(spec, family, runtime, target)
    ]
    return (*(name for name in names if name != "all"), *sorted(able))


def _works(spec: RunSpec, family: str, runtime: Runtime, target: Target) -> bool:
    nemesis = plugins.nemesis(family)
    if all(it.by_name for it in nemesis.variants.values()) or lacks(runtime, nemesis, target):
        return False
    if getattr(nemesis, "by_name_on_real_nodes", False) and not isinstance(runtime, OwnsEventLoop):
        return False
    try:
        make_schedule(replace(spec, nemeses=(family,), branches=()), {family: nemesis})
    except UsageError:  # it needs more nodes
        return False
    return True


def make_nemeses(names: tuple[str, ...]) -> Mapping[str, Nemesis]:
    """Creates the nemeses of a run. The keys are their names without variants.

    Raises:
        UsageError: an unknown name or variant, or a nemesis that is named twice.
    """
    made: dict[str, Nemesis] = {}
    for name in names:
        family, variant = variant_of(name)
        if family in made:
            raise UsageError(f"nemesis {family!r} is named twice")
        nemesis = plugins.nemesis(family)
        if variant is not None and variant not in nemesis.variants:
            raise unknown("nemesis", name, [f"{family}:{item}" for item in nemesis.variants])
        made[family] = nemesis
    return made


def make_schedule(spec: RunSpec, nemeses: Mapping[str, Nemesis]) -> tuple[FaultStep, ...]:
    """Plans the faults of all nemeses, in order of time.

    Each nemesis has its own random stream, so its random choices do not depend on the others.

    Raises:
        UsageError: a nemesis needs more nodes, or a branch is wrong.
    """
    if spec.branches:
        return branched(make_schedule(before(spec, 0), nemeses), spec, nemeses)
    load_ns = round(spec.time_limit_s * SECOND)
    variants = dict(map(variant_of, spec.nemeses))
    streams = {name: derive(spec.seed, f"nemesis/{name}") for name in variants}

    def plan(name: str, variant: str | None) -> tuple[FaultStep, ...]:
        return nemeses[name].plan(streams[name], spec.node_names, load_ns, variant, spec.intensity)

    # A plug-in that chooses the times of its faults itself keeps them.
    shared = {name: it for name, it in variants.items() if type(nemeses[name]).plan is Family.plan}
    rng = derive(spec.seed, "schedule")
    if len(shared) < 2 or spec.intensity == "brutal":
        shared = {}
    steps = combined(rng, shared, plan, load_ns, len(spec.node_names)) if shared else ()
    own = [step for name, it in variants.items() if name not in shared for step in plan(name, it)]
    return thinned(rng, (*steps, *own), spec.intensity) if own else steps


# -- checks -------------------------------------------------------------------------------------


def chosen_checkers(workload: Workload, target: Target, runtime: Runtime) -> tuple[str, ...]:
    """The names of the checks for a run: those of the workload, and those that fit the target.

    Checks of traces are left out if the target writes no traces.
    """
    names = [
        name for name in workload.checkers if isinstance(target, HasTrace) or name not in TRACED
    ]
    if isinstance(target, NeedsMajority) and target.needs_majority:
        names.append(QuorumCheck.name)
        # On real nodes a busy machine can look like a cluster that does not serve.
        if isinstance(runtime, OwnsEventLoop):
            names.append(AvailabilityCheck.name)
    if isinstance(target, ReportsRevision) and target.gives_positions:
        names.append(RevisionCheck.name)
    if isinstance(target, SqlTarget):
        names.append(CriticalErrors.name)
    return tuple(names)
