"""Proposes smaller plans for a failure without a walk.

The parts are tried from coarse to fine: the time after the failure, faults, clients, nodes, calls,
the steps of transactions, and at last the length of the faults. Each kind of part is reduced by
delta debugging (:func:`~harness.analysis.proposals.removals`).

Each smaller plan leads to a different run, with other messages at other times. So the result proves
that the failure is possible without the removed parts. It does not prove that these parts had no
influence on the original failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, pairwise
from typing import TypeAlias, cast

from harness.analysis.proposals import given, removals
from harness.analysis.reducer import Proposal
from harness.core.application import SET_UP
from harness.core.capabilities.calls import CALLS
from harness.core.capabilities.threads import THREADS
from harness.core.faults import FaultStep
from harness.core.history.steps import steps_of
from harness.core.operations import Call
from harness.core.plan import Plan
from harness.core.points import STEPS
from harness.core.units import MILLISECOND, SECOND, whole_ms
from harness.core.values import Value
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_edits import (
    cut_out,
    has_equal_nodes,
    replace_parts,
    script_in,
    without_node,
)

Proposals: TypeAlias = Iterator[Proposal[Plan]]

LEAST_LOAD_NS = SECOND // 2
"""The shortest load that is tried. An even shorter one would save no noticeable time."""

AFTER_NS = 100 * MILLISECOND
"""How long the load continues after the failure or after the last planned event."""

SHORTEST_FAULT_NS = 50 * MILLISECOND
SUSPECT_S = 15.0
_HELD_COUNTS = (1, 8, 64)
"""The numbers of the most suspected functions that are tried alone, before all are tried."""


def plan_proposals(failure: FailedPlan, runs: int) -> Proposals:
    """All smaller plans, from coarse to fine. Each one gets up to ``runs`` runs."""
    for stage, (name, propose) in enumerate(_STAGES):
        for proposal in propose(failure):
            yield Proposal((stage, proposal.change), proposal.make, name, runs)


def _fewer_faults(failure: FailedPlan) -> Proposals:
    plan = failure.plan
    return removals(plan.schedule, lambda kept: replace_parts(plan, schedule=kept))


def _fewer_calls(failure: FailedPlan) -> Proposals:
    plan = failure.plan
    return removals(script_in(plan).calls, lambda kept: replace_parts(plan, calls=kept))


def _fewer_final_reads(failure: FailedPlan) -> Proposals:
    plan = failure.plan
    return removals(script_in(plan).final, lambda kept: replace_parts(plan, final=kept))


def _fewer_clients(failure: FailedPlan) -> Proposals:
    threads = range(len(script_in(failure.plan).clients))
    return removals(threads, partial(_only_clients, failure.plan))


def _fewer_keys(failure: FailedPlan) -> Proposals:
    return removals(_keys(failure.plan), partial(_only_keys, failure.plan))


def _fewer_steps(failure: FailedPlan) -> Proposals:
    return removals(_steps(failure.plan), partial(_only_steps, failure.plan))


def _only_clients(plan: Plan, kept: Sequence[int]) -> Plan | None:
    """The plan with only the clients ``kept``, which get new numbers. None if ``kept`` is empty."""
    script = script_in(plan)
    numbers = {thread: number for number, thread in enumerate(kept)}
    calls = (
        replace(item, thread=numbers[item.thread])
        for item in script.calls
        if item.thread in numbers
    )
    clients = [script.clients[thread] for thread in kept]
    return replace_parts(plan, clients=clients, calls=calls) if kept else None


def _keys(plan: Plan) -> list[Value]:
    return list(dict.fromkeys(item.call.key for item in script_in(plan).calls))


def _only_keys(plan: Plan, kept: Sequence[Value]) -> Plan:
    script = script_in(plan)
    keys = set(kept)
    calls = [item for item in script.calls if item.call.key in keys]
    final = [(node, call) for node, call in script.final if call.key in keys]
    return replace_parts(plan, calls=calls, final=final)


def _calls(plan: Plan) -> list[Call]:
    """The calls of the load, and then the final reads."""
    script = script_in(plan)
    return [item.call for item in script.calls] + [call for _, call in script.final]


def _steps(plan: Plan) -> list[tuple[int, int]]:
    """The steps of all transactions, each as the place of its call and its place in this call."""
    return [
        (place, number)
        for place, call in enumerate(_calls(plan))
        for number in range(len(steps_of(call)))
    ]


def _only_steps(plan: Plan, kept: Sequence[tuple[int, int]]) -> Plan:
    """The plan with only the steps ``kept``. A transaction that has none of them is left out."""
    wanted = set(kept)
    left: dict[int, Call] = {}
    for place, call in enumerate(_calls(plan)):
        steps = steps_of(call)
        fewer = tuple(step for number, step in enumerate(steps) if (place, number) in wanted)
        if fewer:
            left[place] = replace(call, value=fewer)
        elif not steps:  # It is no transaction.
            left[place] = call
    script = script_in(plan)
    calls = [
        replace(item, call=left[place]) for place, item in enumerate(script.calls) if place in left
    ]
    final = [
        (node, left[place])
        for place, (node, _) in enumerate(script.final, start=len(script.calls))
        if place in left
    ]
    return replace_parts(plan, calls=calls, final=final)


def _one_key(failure: FailedPlan) -> Proposals:
    """Tries the key of the violation alone, because real nodes allow only few trials.

    A plan without faults also becomes a script at once, and loses its long pauses.
    """
    plan = failure.plan
    if plan.simulated or failure.key is None:
        return
    if not plan.schedule:
        plan = replace(plan, script=failure.script)
    keys = _keys(plan)
    if failure.key in keys and len(keys) > 1:
        alone = _only_keys(plan, [failure.key])
        yield given(failure.key, alone if plan.schedule else _without_long_gaps(alone))


def _one_suspect(failure: FailedPlan) -> Proposals:
    """Tries each suspected step alone. Its fault repeats it for some time."""
    faults = [step for step in failure.plan.schedule if step.fault.kind == CALLS]
    if not faults:
        return
    for suspect in failure.suspects:
        yield given(suspect, _aimed(failure.plan, faults[0], (suspect,)))


def _fewer_holds(failure: FailedPlan) -> Proposals:
    """Holds threads at fewer functions. Each then gets more holds, so the failure comes sooner."""
    plan = failure.plan
    faults = [step for step in plan.schedule if step.fault.params.get("how") == THREADS]
    planned = [cast(tuple[str, ...], step.fault.params.get(STEPS, ())) for step in faults]
    functions = tuple(dict.fromkeys(chain(failure.held, *planned)))
    if not (faults and functions):
        return

    def only(kept: tuple[str, ...]) -> Plan | None:
        return _aimed(plan, faults[0], kept) if kept else None

    is_aimed = len(plan.schedule) == 1 and not failure.held
    if is_aimed:
        yield from removals(functions, only)
        return
    for count in (*_HELD_COUNTS, len(functions)):
        yield given(count, only(functions[:count]))


def _aimed(plan: Plan, fault: FaultStep, steps: tuple[Value, ...]) -> Plan:
    """A short plan with one fault, which repeats these steps."""
    load_s = min(plan.spec.time_limit_s, SUSPECT_S)
    aimed = replace(fault.fault, params={**fault.fault.params, STEPS: steps}, aim="")
    fault_s = load_s - 2  # The first and the last second of the load have no fault.
    alone = FaultStep(fault.id, SECOND, round(fault_s * SECOND), aimed)
    return replace(plan, spec=replace(plan.spec, time_limit_s=load_s), schedule=(alone,))


def _only_proof(failure: FailedPlan) -> Proposals:
    """Tries the calls that prove the violation alone. A race without faults often needs no more."""
    if failure.plan.simulated or failure.plan.schedule or not failure.proof:
        return
    script = failure.script
    calls = [
        item
        for place, item in enumerate(script.calls)
        if place in failure.proof or item.call.function.method == SET_UP
    ]
    plan = replace_parts(replace(failure.plan, script=script), calls=calls)
    plan = _only_keys(plan, [script.calls[place].call.key for place in failure.proof])
    threads = sorted({item.thread for item in script_in(plan).calls})
    alone = _only_clients(plan, threads)
    if alone and len(script_in(alone).calls) < len(script.calls):
        yield given("proof", _without_long_gaps(alone))


def _as_script(failure: FailedPlan) -> Proposals:
    """Replaces the workload by the calls that it made, so that calls can be removed."""
    if failure.plan.script is None:
        yield given("script", replace_parts(replace(failure.plan, script=failure.script)))


def _fewer_nodes(failure: FailedPlan) -> Proposals:
    plan = failure.plan
    if has_equal_nodes(plan) and len(plan.nodes) > 1:
        for node in plan.nodes:
            yield Proposal(node, partial(without_node, plan, node))


def _earlier_end(failure: FailedPlan) -> Proposals:
    """Ends the load soon after the failure. Faults that would last longer end with it.

    Some failures are noticed only in the final reads, after the load. The time of such a failure
    does not show how long the load must be. So half and three quarters of the load are tried as
    well.
    """
    load_ns = _load_ns(failure.plan)
    ends = {
        "after the failure": whole_ms(failure.at_ns + AFTER_NS),
        "half": whole_ms(load_ns // 2),
        "three quarters": whole_ms(load_ns * 3 // 4),
    }
    for change in sorted(ends, key=ends.__getitem__):
        end_ns = ends[change]
        if LEAST_LOAD_NS <= end_ns < load_ns:
            yield Proposal(change, partial(_until, failure.plan, end_ns))


def _until(plan: Plan, end_ns: int) -> Plan:
    return cut_out(plan, 0, end_ns, end_ns, lambda time_ns: min(time_ns, end_ns))


def _later_begin(failure: FailedPlan) -> Proposals:
    """Keeps only the last seconds of a script, so that further trials are faster."""
    if failure.plan.script is None:
        return
    for back_ns in (SECOND, 3 * SECOND, 9 * SECOND):
        start_ns = whole_ms(failure.at_ns - back_ns)
        if start_ns >= LEAST_LOAD_NS and _load_ns(failure.plan) > LEAST_LOAD_NS:
            yield Proposal(back_ns, partial(_since, failure.plan, start_ns))


def _since(plan: Plan, start_ns: int) -> Plan:
    """A fault that would already be active at this time begins with the load."""
    end_ns = _load_ns(plan)
    load_ns = max(LEAST_LOAD_NS, end_ns - start_ns)
    return cut_out(plan, start_ns, end_ns, load_ns, lambda time_ns: max(0, time_ns - start_ns))


def _shorter_gaps(failure: FailedPlan) -> Proposals:
    """Shortens the times in which nothing is planned."""
    for gap_ns in (100 * MILLISECOND, 500 * MILLISECOND, 2 * SECOND):
        yield Proposal(gap_ns, partial(_with_gaps_up_to, failure.plan, gap_ns))


def _without_long_gaps(plan: Plan) -> Plan:
    return _with_gaps_up_to(plan, LEAST_LOAD_NS) or plan


def _with_gaps_up_to(plan: Plan, gap_ns: int) -> Plan | None:
    """Shortens each pause between two planned events to at most ``gap_ns``.

    Returns None if the load gets no shorter, or if the plan has no script.
    """
    if plan.script is None:
        return None
    times = {0} | {item.at_ns for item in plan.script.calls}
    for step in plan.schedule:
        times |= {step.at_ns, step.at_ns + step.duration_ns}
    new_times = {0: 0}
    for before_ns, time_ns in pairwise(sorted(times)):
        new_times[time_ns] = new_times[before_ns] + min(time_ns - before_ns, gap_ns)
    last_ns = max(times)
    load_ns = max(LEAST_LOAD_NS, whole_ms(new_times[last_ns] + AFTER_NS))
    if load_ns >= _load_ns(plan):
        return None
    return cut_out(plan, 0, last_ns + 1, load_ns, new_times.__getitem__)


def _load_ns(plan: Plan) -> int:
    return round(plan.spec.time_limit_s * SECOND)


def _shorter_faults(failure: FailedPlan) -> Proposals:
    for place, step in enumerate(failure.plan.schedule):
        yield Proposal(step.id, partial(_halved, failure.plan, place))


def _halved(plan: Plan, place: int) -> Plan | None:
    """The plan in which one fault lasts half as long. None if that would be too short."""
    schedule = list(plan.schedule)
    half_ns = whole_ms(schedule[place].duration_ns // 2)
    if half_ns < SHORTEST_FAULT_NS:
        return None
    schedule[place] = replace(schedule[place], duration_ns=half_ns)
    return replace_parts(plan, schedule=schedule)


_STAGES: Sequence[tuple[str, Callable[[FailedPlan], Proposals]]] = (
    ("one fault point", _one_suspect),
    ("holds at fewer functions", _fewer_holds),
    ("one key", _one_key),
    ("the calls of the proof", _only_proof),
    ("an earlier end", _earlier_end),
    ("fewer faults", _fewer_faults),
    ("an earlier end", _earlier_end),
    ("recorded calls", _as_script),
    ("one key", _one_key),
    ("a later beginning", _later_begin),
    ("fewer clients", _fewer_clients),
    ("fewer faults", _fewer_faults),
    ("fewer final reads", _fewer_final_reads),
    ("fewer keys", _fewer_keys),
    ("fewer calls", _fewer_calls),
    ("fewer steps", _fewer_steps),
    ("fewer nodes", _fewer_nodes),
    ("an earlier end", _earlier_end),
    ("shorter pauses", _shorter_gaps),
    ("shorter faults", _shorter_faults),
)
"""A stage comes again where the ones before it give it a new chance."""
