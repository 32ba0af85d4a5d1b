"""The smaller plans that are tried for a failure without a walk.

The parts are tried from coarse to fine: the time after the failure, faults, clients, nodes, calls,
the steps of transactions, and at last the length of the faults. Each kind of part is reduced by
delta debugging (:mod:`harness.analysis.delta_debugging`).

Each smaller plan leads to a different run, with other messages at other times. So the result proves
that the failure is possible without the removed parts. It does not prove that these parts had no
influence on the original failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Any, TypeAlias, TypeVar, cast

from harness.analysis.delta_debugging import remainders
from harness.analysis.reducer import Search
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
from harness.debug.shrink.failed_plan import FailedPlan, Observer
from harness.debug.shrink.plan_edits import (
    cut_out,
    has_equal_nodes,
    replace_parts,
    script_in,
    without_node,
)

T = TypeVar("T")
_Search: TypeAlias = Search[FailedPlan, Any]
Plans: TypeAlias = Iterable[Plan | None]
"""The first of these that fails is kept. None stands for a change that is not possible."""
Way: TypeAlias = Callable[[_Search], Iterator[Plans]]
"""Lists the candidates for one way to make a plan smaller, such as fewer nodes."""

LEAST_LOAD_NS = SECOND // 2
"""The shortest load that is tried. An even shorter one would save no noticeable time."""

AFTER_NS = 100 * MILLISECOND
"""How long the load continues after the failure or after the last planned event."""

SHORTEST_FAULT_NS = 50 * MILLISECOND
SUSPECT_S = 15.0


def plan_candidates(search: _Search, observer: Observer) -> Iterator[Plans]:
    """Takes the coarse ways once, and then the fine ones until nothing more can be removed."""
    ways = _COARSE
    while True:
        before = search.failure
        for change, way in ways:
            base = search.failure
            yield from way(search)
            if search.failure is not base:
                observer(change, search.failure)
        if ways is _FINE and search.failure is before:
            return
        ways = _FINE


def _once(plans: Callable[[FailedPlan], Plans]) -> Way:
    return lambda search: iter([plans(search.failure)])


def _again(plans: Callable[[FailedPlan], Plans]) -> Way:
    """Repeats a change for as long as the plan still fails."""

    def way(search: _Search) -> Iterator[Plans]:
        base = None
        while search.failure is not base:
            base = search.failure
            yield plans(base)

    return way


def _parts(
    search: _Search, parts: Sequence[T], only: Callable[[Sequence[T]], Plan | None]
) -> Iterator[Plans]:
    """Removes as many parts as possible. ``only`` makes the plan that has only some of them."""
    kept = {*range(len(parts))}
    for rest in remainders(kept):
        base = search.failure
        yield [only(tuple(parts[place] for place in sorted(rest)))]
        if search.failure is not base:
            kept &= rest


def _fewer(
    parts: Callable[[Plan], Sequence[T]], only: Callable[[Plan, Sequence[T]], Plan | None]
) -> Way:
    return lambda search: _parts(
        search, parts(search.failure.plan), partial(only, search.failure.plan)
    )


def _fewer_in(name: str) -> Way:
    """Removes items of ``schedule`` or of a field of the script."""
    return _fewer(
        lambda plan: getattr(plan if name == "schedule" else script_in(plan), name),
        lambda plan, kept: replace_parts(plan, **{name: kept}),
    )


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
    return [*dict.fromkeys(it.call.key for it in script_in(plan).calls)]


def _only_keys(plan: Plan, kept: Sequence[Value]) -> Plan:
    script, wanted = script_in(plan), set(kept)
    calls = (item for item in script.calls if item.call.key in wanted)
    return replace_parts(
        plan, calls=calls, final=(it for it in script.final if it[1].key in wanted)
    )


def _calls(plan: Plan) -> list[Call]:
    script = script_in(plan)
    return [*(it.call for it in script.calls), *(call for _, call in script.final)]


def _steps(plan: Plan) -> list[tuple[int, int]]:
    """The steps of all transactions, each as the place of its call and its place in this call."""
    return [
        (at, step) for at, call in enumerate(_calls(plan)) for step in range(len(steps_of(call)))
    ]


def _only_steps(plan: Plan, kept: Sequence[tuple[int, int]]) -> Plan:
    """The plan with only the steps ``kept``. A transaction that has none of them is left out."""
    script, wanted = script_in(plan), set(kept)
    left: dict[int, Call] = {}
    for at, call in enumerate(_calls(plan)):
        steps = tuple(it for step, it in enumerate(steps_of(call)) if (at, step) in wanted)
        if steps or not steps_of(call):
            left[at] = replace(call, value=steps) if steps else call
    calls = (replace(it, call=left[at]) for at, it in enumerate(script.calls) if at in left)
    final = enumerate(script.final, len(script.calls))
    return replace_parts(
        plan, calls=calls, final=((node, left[at]) for at, (node, _) in final if at in left)
    )


def _one_key(failure: FailedPlan) -> Plans:
    """Tries the key of the violation alone, because real nodes allow only few trials.

    Without faults, this needs no earlier step, and no time in which the key has no calls.
    """
    plan, key = failure.plan, failure.key
    if not plan.schedule:
        plan = replace(plan, script=failure.script)
    if not plan.simulated and key is not None and {key} < {*_keys(plan)}:
        alone = _only_keys(plan, [key])
        yield alone if plan.schedule else _with_gaps_up_to(alone, LEAST_LOAD_NS) or alone


def _one_suspect(failure: FailedPlan) -> Plans:
    """Tries each suspected step alone. Its fault repeats it for some time."""
    for fault in [step for step in failure.plan.schedule if step.fault.kind == CALLS][:1]:
        yield from (_aimed(failure.plan, fault, (suspect,)) for suspect in failure.suspects)


def _fewer_holds(search: _Search) -> Iterator[Plans]:
    """Holds threads at fewer functions. Each then gets more holds, so the failure comes sooner."""
    base = search.failure
    faults = [step for step in base.plan.schedule if step.fault.params.get("how") == THREADS]
    steps = (cast(tuple[str, ...], step.fault.params.get(STEPS, ())) for step in faults)
    every = tuple(dict.fromkeys(chain(base.held, *steps)))

    def only(points: Sequence[str]) -> Plan | None:
        return _aimed(base.plan, faults[0], tuple(points)) if faults and points else None

    for first in dict.fromkeys((every[:1], every[:8], every[:64], every)):
        yield [only(first)]
        if search.failure is not base:
            yield from _parts(search, first, only)
            return


def _aimed(plan: Plan, fault: FaultStep, steps: tuple[Value, ...]) -> Plan:
    """A short plan with one fault, which repeats these steps."""
    load_s = min(plan.spec.time_limit_s, SUSPECT_S)
    aimed = replace(fault.fault, params={**fault.fault.params, STEPS: steps}, aim="")
    alone = FaultStep(fault.id, SECOND, round((load_s - 2) * SECOND), aimed)
    return replace(plan, spec=replace(plan.spec, time_limit_s=load_s), schedule=(alone,))


def _only_proof(failure: FailedPlan) -> Plans:
    """Tries the calls that prove the violation alone. A race without faults often needs no more."""
    plan, script, proof = failure.plan, failure.script, failure.proof
    if plan.simulated or plan.schedule or not proof:
        return
    calls = (
        it for at, it in enumerate(script.calls) if at in proof or it.call.function.method == SET_UP
    )
    plan = replace_parts(replace(plan, script=script), calls=calls)
    plan = _only_keys(plan, [script.calls[at].call.key for at in proof])
    alone = _only_clients(plan, sorted({it.thread for it in script_in(plan).calls}))
    if alone and len(script_in(alone).calls) < len(script.calls):
        yield _with_gaps_up_to(alone, LEAST_LOAD_NS) or alone


def _as_script(failure: FailedPlan) -> Plans:
    """Replaces the workload by the calls that it made, so that calls can be removed."""
    if failure.plan.script is None:
        yield replace_parts(replace(failure.plan, script=failure.script))


def _fewer_nodes(failure: FailedPlan) -> Plans:
    if has_equal_nodes(failure.plan) and len(failure.plan.nodes) > 1:
        yield from (without_node(failure.plan, node) for node in failure.plan.nodes)


def _earlier_end(failure: FailedPlan) -> Plans:
    """Ends the load soon after the failure. Faults that would last longer end with it.

    Some failures are noticed only in the final reads, after the load. The time of such a failure
    does not show how long the load must be. So half and three quarters of the load are tried as
    well.
    """
    limit_ns = _load_ns(failure.plan)
    ends = [failure.at_ns + AFTER_NS, limit_ns // 2, limit_ns * 3 // 4]
    for end_ns in sorted({whole_ms(end) for end in ends}):
        if LEAST_LOAD_NS <= end_ns < limit_ns:
            yield cut_out(failure.plan, 0, end_ns, end_ns, partial(min, end_ns))


def _later_begin(failure: FailedPlan) -> Plans:
    """Keeps only the last seconds of a script, so that further trials are faster.

    A fault that would already be active at this time begins with the load.
    """
    plan, limit_ns = failure.plan, _load_ns(failure.plan)
    for back_ns in (SECOND, 3 * SECOND, 9 * SECOND):
        start_ns = whole_ms(failure.at_ns - back_ns)
        if plan.script is not None and start_ns >= LEAST_LOAD_NS:
            load_ns = max(LEAST_LOAD_NS, limit_ns - start_ns)
            yield cut_out(plan, start_ns, limit_ns, load_ns, partial(_since, start_ns))


def _since(start_ns: int, time_ns: int) -> int:
    return max(0, time_ns - start_ns)


def _shorter_gaps(failure: FailedPlan) -> Plans:
    """Shortens the times in which nothing is planned."""
    gaps_ns = 100 * MILLISECOND, 500 * MILLISECOND, 2 * SECOND
    return (_with_gaps_up_to(failure.plan, gap_ns) for gap_ns in gaps_ns)


def _with_gaps_up_to(plan: Plan, gap_ns: int) -> Plan | None:
    """Shortens each pause between two planned events to at most ``gap_ns``.

    Returns None if the load gets no shorter, or if the plan has no script.
    """
    if plan.script is None:
        return None
    times = {0, *(item.at_ns for item in plan.script.calls)}
    for step in plan.schedule:
        times |= {step.at_ns, step.at_ns + step.duration_ns}
    new_times: dict[int, int] = {}
    before = now = 0
    for time_ns in sorted(times):
        now += min(time_ns - before, gap_ns)
        before, new_times[time_ns] = time_ns, now
    load_ns = max(LEAST_LOAD_NS, whole_ms(now + AFTER_NS))
    if load_ns >= _load_ns(plan):
        return None
    return cut_out(plan, 0, before + 1, load_ns, new_times.__getitem__)


def _load_ns(plan: Plan) -> int:
    return round(plan.spec.time_limit_s * SECOND)


def _shorter_faults(search: _Search) -> Iterator[Plans]:
    for place in range(len(search.failure.plan.schedule)):
        yield from _again(partial(_halved, place))(search)


def _halved(place: int, failure: FailedPlan) -> Plans:
    schedule = [*failure.plan.schedule]
    if (half := whole_ms(schedule[place].duration_ns // 2)) >= SHORTEST_FAULT_NS:
        schedule[place] = replace(schedule[place], duration_ns=half)
        yield replace_parts(failure.plan, schedule=schedule)


_FEWER_FAULTS = ("fewer faults", _fewer_in("schedule"))
_EARLIER_END = ("an earlier end", _once(_earlier_end))
_ONE_KEY = ("one key", _once(_one_key))
_COARSE: Sequence[tuple[str, Way]] = (
    ("one fault point", _once(_one_suspect)),
    ("holds at fewer functions", _fewer_holds),
    _ONE_KEY,
    ("the calls of the proof", _once(_only_proof)),
    _EARLIER_END,
    _FEWER_FAULTS,
    _EARLIER_END,
    ("recorded calls", _once(_as_script)),
    _ONE_KEY,
    ("a later beginning", _once(_later_begin)),
)
_FINE: Sequence[tuple[str, Way]] = (
    ("fewer clients", _fewer(lambda plan: range(len(script_in(plan).clients)), _only_clients)),
    _FEWER_FAULTS,
    ("fewer final reads", _fewer_in("final")),
    ("fewer keys", _fewer(_keys, _only_keys)),
    ("fewer calls", _fewer_in("calls")),
    ("fewer steps", _fewer(_steps, _only_steps)),
    ("fewer nodes", _again(_fewer_nodes)),
    _EARLIER_END,
    ("shorter pauses", _once(_shorter_gaps)),
    ("shorter faults", _shorter_faults),
)
