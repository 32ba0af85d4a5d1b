"""Plans the faults of a run.

On real nodes, a fault that hits a minority waits for a failover, up to ``--recovery-timeout``.
Unless you pass that option, the wait also ends after ``--time-limit``, and with ``all`` after 20 s.
If it gives up, the verdict says so, and later faults do not wait.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from harness.core.aims import EACH, nodes_of, sides_of, takes_turns
from harness.core.errors import UsageError, unknown
from harness.core.faults import FaultStep
from harness.core.history.payloads import SMALL
from harness.core.nemeses.names import FaultName, parse_fault
from harness.core.nemeses.periods import lay_out, shifted
from harness.core.nemesis_values import example_of, parse_values
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.traits import WorkloadTraits
from harness.core.units import SECOND
from harness.core.util.rng import derive
from harness.nemesis.combined import combined
from harness.nemesis.planner import SHORTEST_LOAD_NS, Family, thinned
from harness.nemesis.ranked import DRAWN_FOR_NS, ranked
from harness.runs.plan import plugins
from harness.runs.plan.branches import before, branched
from harness.runs.plan.durations import with_durations
from harness.runs.plan.lasting import plan_lasting
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.service_turns import ServiceTurns
from harness.runs.plan.variants import aimed_names, turns_of
from harness.runs.plan.workload import filling_share, workload_kind


def make_nemeses(names: tuple[str, ...]) -> Mapping[str, Nemesis]:
    """Creates the nemeses of a run. The keys are their names without variants.

    Raises:
        UsageError: an unknown name or variant, one that is named twice, or a wrong value.
    """
    made: dict[str, Nemesis] = {}
    for name in names:
        family, variant = variant_of(name)
        if names.count(name) > 1:
            raise UsageError(f"nemesis {name!r} is named twice")
        if family == "all" and name != family:
            raise UsageError(f"{name}: all takes no aim or variant. Name faults, such as kill.")
        if "=" in family:
            raise UsageError(
                f"{name}: A colon comes before each value, as in slow:delay=300ms:jitter=50ms."
            )
        nemesis = plugins.nemesis(family)
        if variant is not None and variant not in nemesis.variants:
            if variant.lstrip("+-")[:1].isdigit():
                example = example_of(family, nemesis)
                raise UsageError(f"{name}: A value needs its name, as in {example}.")
            known = [f"{family}:{item}" for item in nemesis.variants]
            raise unknown("nemesis", name, known)
        parse_values(parse_fault(name), nemesis)
        made[family] = nemesis
    return made


def make_schedule(
    spec: RunSpec,
    nemeses: Mapping[str, Nemesis],
    refusal: Callable[[str], str | None] = lambda _: None,
) -> tuple[FaultStep, ...]:
    """Plans the faults of all nemeses, in order of time.

    Each nemesis has its own random stream, so its random choices do not depend on the others.
    ``refusal`` says why a variant that ``all`` prefers does not work here.

    Raises:
        UsageError: a nemesis needs more nodes, or a branch is wrong.
    """
    if spec.branches:
        return branched(make_schedule(before(spec, 0), nemeses, refusal), spec, nemeses)
    if filling_share(spec):
        rest = replace(spec, dataset=SMALL, time_limit_s=spec.time_limit_s - spec.filling_s)
        if nemeses and round(rest.time_limit_s * SECOND) < SHORTEST_LOAD_NS:
            least_s = SHORTEST_LOAD_NS / SECOND / (1 - filling_share(spec))
            raise UsageError(
                f"--time-limit {spec.time_limit_s:g} leaves no time for a fault after the filling "
                f"of --dataset large. Give {least_s:.0f} s or more, or --nemesis none."
            )
        return shifted(make_schedule(rest, nemeses, refusal), round(spec.filling_s * SECOND))
    return with_durations(_planned(spec, nemeses, refusal), spec)


def _planned(
    spec: RunSpec, nemeses: Mapping[str, Nemesis], refusal: Callable[[str], str | None]
) -> tuple[FaultStep, ...]:
    """Plans the faults as one timetable or, if the harness chooses aims, in turns of services."""
    timetable = partial(_timetable, nemeses=nemeses, refusal=refusal)
    if not takes_turns(spec):
        return timetable(spec, aimed_names(spec, nemeses))
    load_ns = round(spec.time_limit_s * SECOND)
    turns = ServiceTurns(spec, nemeses, derive(spec.seed, "schedule"), timetable)
    if spec.optional or any(parse_fault(name).aim == EACH for name in spec.nemeses):
        periods = list(turns.short_turns(load_ns))
    else:
        by_aim = turns.by_aim()
        if len(by_aim) == 1:
            return timetable(spec, *by_aim.values())
        periods = list(turns.long_turns(by_aim, load_ns))
    return lay_out(periods, load_ns, spec.intensity, at_least=len(periods))


def _timetable(
    spec: RunSpec,
    names: Sequence[FaultName],
    nemeses: Mapping[str, Nemesis],
    refusal: Callable[[str], str | None],
) -> tuple[FaultStep, ...]:
    """Fills the load with these faults."""
    load_ns = round(spec.time_limit_s * SECOND)
    turns = turns_of(names, spec, nemeses)
    variants = {name: turns[name].label for name in turns}
    streams = {name: derive(spec.seed, f"nemesis/{name}") for name in variants}

    def plan(name: str, variant: str | None, load_ns: int = load_ns) -> tuple[FaultStep, ...]:
        return turns[name].plan(streams[name], load_ns, variant)

    # A plug-in that chooses the times of its faults itself keeps them.
    together = {name: variants[name] for name in turns if type(nemeses[name]).plan is Family.plan}
    rng = derive(spec.seed, "schedule")
    steps: tuple[FaultStep, ...] = ()
    if len(together) < 2 or (spec.intensity == "brutal" and not spec.optional):
        together = {}
    elif spec.optional:
        short = partial(plan, load_ns=DRAWN_FOR_NS)
        favoured = WorkloadTraits.of(workload_kind(spec)).strong_faults
        asked = (parse_fault(fault).family for fault in spec.nemeses)  # once for each named variant
        named = [name for name in asked if name in together and name not in spec.optional]
        periods = ranked(rng, together, nemeses, spec, short, refusal, named, favoured)
        steps = lay_out(periods, load_ns, spec.intensity, at_least=len(named))
    else:
        nemesis = nemeses[names[0].family]
        nodes = nodes_of(sides_of(names[0].aim, nemesis, spec), nemesis, spec)
        node_count = len(nodes if spec.services else spec.node_names)
        steps = combined(rng, together, plan, load_ns, node_count, nemeses)
    planned_alone = [
        step for name in turns if name not in together for step in plan(name, variants[name])
    ]
    steps = thinned(rng, (*steps, *planned_alone), spec.intensity) if planned_alone else steps
    for name, stream in streams.items():
        steps = turns[name].completed(steps, stream, load_ns)
    return steps


def can_plan(spec: RunSpec, names: tuple[str, ...]) -> bool:
    """Whether a run has enough nodes and time for these nemeses."""
    try:
        plan_lasting(spec, make_nemeses(spec.lasting))
        make_schedule(replace(spec, nemeses=names, branches=()), make_nemeses(names))
    except UsageError:
        return False
    return True
