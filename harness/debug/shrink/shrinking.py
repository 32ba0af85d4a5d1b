"""Makes a failing plan smaller until nothing more can be removed.

The parts are tried from coarse to fine: the time after the failure, faults, clients, nodes, calls,
the steps of transactions, and at last the length of the faults. Each kind of part is reduced by
delta debugging (:mod:`harness.analysis.delta_debugging`). A :data:`Trial` runs a plan and reports
whether it still fails in the same way.

Each smaller plan leads to a different run, with other messages at other times. So the result proves
that the failure is possible without the removed parts. It does not prove that these parts had no
influence on the original failure.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain
from typing import Any, TypeAlias, TypeVar, cast

from harness.analysis.delta_debugging import try_parts
from harness.core.application import SET_UP
from harness.core.capabilities.calls import CALLS
from harness.core.capabilities.threads import THREADS
from harness.core.faults import FaultSpec, FaultStep
from harness.core.history.steps import steps_of
from harness.core.nemeses.names import parse_fault
from harness.core.operations import Call
from harness.core.plan import Plan, Script
from harness.core.points import STEPS
from harness.core.units import MILLISECOND, SECOND, whole_ms
from harness.core.values import Record, Value
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.ways import WAYS
from harness.runs.plan.plugins import variant_of

T = TypeVar("T")

LEAST_LOAD_NS = SECOND // 2
"""The shortest load that is tried. An even shorter one would save no noticeable time."""

AFTER_NS = 100 * MILLISECOND
"""How long the load continues after the failure or after the last planned event."""

SHORTEST_FAULT_NS = 50 * MILLISECOND
SUSPECT_S = 15.0


@dataclass(frozen=True, slots=True)
class Failure:
    """A plan whose run failed.

    Attributes:
        at_ns: when the failure was certain, in nanoseconds since the load began.
        script: the calls that the clients made.
        key: the key of the violation, if it has one.
        proof: the places in ``script.calls`` of the calls that prove the violation.
        suspects: steps of faults, one of which may be enough. The most likely one is first.
        held: the functions at which threads were held during the failure, in the same order.
        walk: the id of the walk during which or after which the run failed, if there is one.
        before_violation: the numbers of the steps that this walk began before the violation.
        likely: parts of these that may be enough. The most likely one is first.
        orders: for each of its steps, the nodes by their place. Only repetitions have them.
        offset: what the round with the violation has added to the numbers of the plan's steps.
    """

    plan: Plan
    at_ns: int
    script: Script
    key: Value = None
    proof: frozenset[int] = field(default=frozenset(), kw_only=True)
    suspects: tuple[Value, ...] = field(default=(), kw_only=True)
    held: tuple[str, ...] = field(default=(), kw_only=True)
    walk: str = field(default="", kw_only=True)
    before_violation: tuple[int, ...] = field(default=(), kw_only=True)
    likely: tuple[tuple[int, ...], ...] = field(default=(), kw_only=True)
    orders: Mapping[int, Sequence[str]] = field(default_factory=dict, kw_only=True)
    offset: int = field(default=0, kw_only=True)

    def counts(self) -> dict[str, int]:
        """The number of each kind of part in the run."""
        return {
            "fault": len(self.plan.schedule),
            "node": len(self.plan.nodes),
            "client": len(self.script.clients),
            "call": len(self.script.calls) + len(self.script.final),
        }

    def fault_kinds(self) -> set[str]:
        """The nemeses of the faults. A step of a walk counts as the fault that it resembles."""
        kinds = {planned.fault.kind for planned in self.plan.schedule if planned.id != self.walk}
        steps = steps_in(self.plan, self.walk)
        return kinds | {parse_fault(WAYS[way].like).family for step in steps for way in step.ways}

    def sizes(self) -> dict[str, int]:
        """The counts that shrinking reduces. A walk has steps, and decides on its own calls."""
        if not self.walk:
            return self.counts()
        sizes = {
            "step": len(steps_in(self.plan, self.walk)),  # 0 if the run was cut short
            "node": len(self.plan.nodes),
            "fault": len(self.plan.schedule) - 1,
        }
        return {part: number for part, number in sizes.items() if number}


Trial: TypeAlias = Callable[[Plan], Failure | None]
"""Runs a plan. Returns the failure if it fails in the same way as the original run, else None.

A trial may run the plan with several seeds. The plan in the returned failure has the seed with
which it failed.
"""

Observer: TypeAlias = Callable[[str, Failure], None]
"""Called after each step that made the plan smaller.

The arguments are a description of the change, such as ``fewer faults``, and the new failure.
"""


def shrink(
    failure: Failure, trial: Trial, observer: Observer = lambda _change, _failure: None
) -> Failure:
    """The smallest failure that the search finds, starting from ``failure``.

    A trial may raise an exception to end the search, for example at a time limit. ``observer`` has
    then received the smallest failure so far.
    """
    search = _Search(failure, trial)

    def take(steps: Sequence[tuple[str, Step]]) -> None:
        for change, step in steps:
            before = search.failure
            step(search)
            if search.failure is not before:
                observer(change, search.failure)

    take(_COARSE)
    while True:
        before = size(search.failure.plan)
        take(_FINE)
        if size(search.failure.plan) == before:
            return search.failure


def size(plan: Plan) -> tuple[int, ...]:
    """The size of a plan: the numbers of faults, nodes, clients, calls and steps, and durations.

    The durations are the total length of the faults and the length of the load.
    """
    return (
        len(plan.schedule),
        len(plan.nodes),
        len(_script(plan).clients),
        len(_calls(plan)),
        len(_steps(plan)),
        sum(step.duration_ns for step in plan.schedule),
        round(plan.spec.time_limit_s * 1000),
    )


class _Search:
    """Keeps the smallest failure found so far. Call it with a plan to try this plan."""

    def __init__(self, failure: Failure, trial: Trial) -> None:
        self.failure = failure
        self._trial = trial

    @property
    def plan(self) -> Plan:
        """The plan of the smallest failure so far."""
        return self.failure.plan

    def __call__(self, plan: Plan | None) -> bool:
        """Runs a plan and returns whether it fails. If it does, it becomes the smallest failure."""
        found = None if plan is None else self._trial(plan)
        if found is not None:
            self.failure = found
        return found is not None


Step: TypeAlias = Callable[[_Search], None]
"""Tries one way to make the plan smaller, such as fewer nodes."""


def _fewer(
    parts: Callable[[Plan], Sequence[T]], only: Callable[[Plan, Sequence[T]], Plan | None]
) -> Step:
    """Creates a step that removes as many parts of one kind as possible, such as faults.

    ``parts(plan)`` returns these parts. ``only(plan, kept)`` returns a copy of the plan that has
    only the parts ``kept``, or None if there is no such plan.
    """

    def step(search: _Search) -> None:
        plan = search.plan
        try_parts(parts(plan), lambda kept: search(only(plan, kept)))

    return step


def _fewer_in(name: str) -> Step:
    """Like :func:`_fewer`, for the items of ``schedule`` or of a field of the script."""
    return _fewer(
        lambda plan: getattr(plan if name == "schedule" else _script(plan), name),
        lambda plan, kept: _replace_parts(plan, **{name: kept}),
    )


def _replace_parts(plan: Plan, **parts: Any) -> Plan:
    """A copy of the plan in which some parts are replaced.

    ``parts`` can be ``schedule`` and the fields of the script, such as ``calls``. A plan with a
    script gets the concurrency that fits it.
    """
    schedule = tuple(parts.pop("schedule", plan.schedule))
    script = replace(_script(plan), **{name: tuple(part) for name, part in parts.items()})
    if plan.script is None:
        return replace(plan, schedule=schedule)
    # The other calls of a key make no sense without its set-up.
    if gone := _set_up_keys(plan.script) - _set_up_keys(script):
        calls = tuple(it for it in script.calls if it.call.key not in gone)
        final = tuple(it for it in script.final if it[1].key not in gone)
        script = replace(script, calls=calls, final=final)
    spec = replace(plan.spec, concurrency=len(script.clients))
    return replace(plan, spec=spec, schedule=schedule, script=script)


def _set_up_keys(script: Script) -> set[Value]:
    return {it.call.key for it in script.calls if it.call.function.method == SET_UP}


def _script(plan: Plan) -> Script:
    return plan.script or Script((), ())


def _only_clients(plan: Plan, kept: Sequence[int]) -> Plan | None:
    """The plan with only the clients ``kept``, which get new numbers. None if ``kept`` is empty."""
    script = _script(plan)
    numbers = {thread: number for number, thread in enumerate(kept)}
    calls = (
        replace(item, thread=numbers[item.thread])
        for item in script.calls
        if item.thread in numbers
    )
    clients = [script.clients[thread] for thread in kept]
    return _replace_parts(plan, clients=clients, calls=calls) if kept else None


def _keys(plan: Plan) -> list[Value]:
    return [*dict.fromkeys(it.call.key for it in _script(plan).calls)]


def _only_keys(plan: Plan, kept: Sequence[Value]) -> Plan:
    script, wanted = _script(plan), set(kept)
    calls = (item for item in script.calls if item.call.key in wanted)
    return _replace_parts(
        plan, calls=calls, final=(it for it in script.final if it[1].key in wanted)
    )


def _one_key(search: _Search) -> None:
    """Tries the key of the violation alone, because real nodes allow only few trials.

    Without faults, this needs no earlier step, and no time in which the key has no calls.
    """
    plan, key = search.plan, search.failure.key
    if not plan.schedule:
        plan = replace(plan, script=search.failure.script)
    if not plan.simulated and key is not None and {key} < {*_keys(plan)}:
        alone = _only_keys(plan, [key])
        search(alone if plan.schedule else _with_gaps_up_to(alone, LEAST_LOAD_NS) or alone)


def _one_suspect(search: _Search) -> None:
    """Tries each suspected step alone. Its fault repeats it for some time."""
    plan = search.plan
    for fault in [step for step in plan.schedule if step.fault.kind == CALLS][:1]:
        any(search(_aimed(plan, fault, (suspect,))) for suspect in search.failure.suspects)


def _fewer_holds(search: _Search) -> None:
    """Holds threads at fewer functions. Each then gets more holds, so the failure comes sooner."""
    plan, held = search.plan, search.failure.held
    faults = [step for step in plan.schedule if step.fault.params.get("how") == THREADS]
    if not faults:
        return
    steps = (cast(tuple[str, ...], step.fault.params.get(STEPS, ())) for step in faults)
    every = tuple(dict.fromkeys(chain(held, *steps)))

    def fails(points: tuple[str, ...]) -> bool:
        return bool(points) and search(_aimed(plan, faults[0], points))

    for count in (1, 8, 64, len(every)):
        if fails(every[:count]):
            try_parts(every[:count], fails)
        if search.plan is not plan or count >= len(every):
            return


def _aimed(plan: Plan, fault: FaultStep, steps: tuple[Value, ...]) -> Plan:
    """A short plan with one fault, which repeats these steps."""
    load_s = min(plan.spec.time_limit_s, SUSPECT_S)
    aimed = replace(fault.fault, params={**fault.fault.params, STEPS: steps}, aim="")
    alone = FaultStep(fault.id, SECOND, round((load_s - 2) * SECOND), aimed)
    return replace(plan, spec=replace(plan.spec, time_limit_s=load_s), schedule=(alone,))


def _only_proof(search: _Search) -> None:
    """Tries the calls that prove the violation alone. A race without faults often needs no more."""
    plan, script, proof = search.plan, search.failure.script, search.failure.proof
    if plan.simulated or plan.schedule or not proof:
        return
    calls = (
        it for at, it in enumerate(script.calls) if at in proof or it.call.function.method == SET_UP
    )
    plan = _replace_parts(replace(plan, script=script), calls=calls)
    plan = _only_keys(plan, [script.calls[at].call.key for at in proof])
    alone = _only_clients(plan, sorted({it.thread for it in _script(plan).calls}))
    if alone and len(_script(alone).calls) < len(script.calls):
        search(_with_gaps_up_to(alone, LEAST_LOAD_NS) or alone)


def _calls(plan: Plan) -> list[Call]:
    script = _script(plan)
    return [*(it.call for it in script.calls), *(call for _, call in script.final)]


def _steps(plan: Plan) -> list[tuple[int, int]]:
    """The steps of all transactions, each as the place of its call and its place in this call."""
    return [
        (at, step) for at, call in enumerate(_calls(plan)) for step in range(len(steps_of(call)))
    ]


def _only_steps(plan: Plan, kept: Sequence[tuple[int, int]]) -> Plan:
    """The plan with only the steps ``kept``. A transaction that has none of them is left out."""
    script, wanted = _script(plan), set(kept)
    left: dict[int, Call] = {}
    for at, call in enumerate(_calls(plan)):
        steps = tuple(it for step, it in enumerate(steps_of(call)) if (at, step) in wanted)
        if steps or not steps_of(call):
            left[at] = replace(call, value=steps) if steps else call
    calls = (replace(it, call=left[at]) for at, it in enumerate(script.calls) if at in left)
    final = enumerate(script.final, len(script.calls))
    return _replace_parts(
        plan, calls=calls, final=((node, left[at]) for at, (node, _) in final if at in left)
    )


def _as_script(search: _Search) -> None:
    """Replaces the workload by the calls that it made, so that calls can be removed.

    If the plan does not fail with these calls, it keeps its workload.
    """
    if search.plan.script is None:
        search(_replace_parts(replace(search.plan, script=search.failure.script)))


def has_equal_nodes(plan: Plan) -> bool:
    """Whether the nodes can take each other's names. Machines, services and ports are fixed."""
    is_aimed = any(step.fault.aim for step in plan.schedule)
    is_aimed |= bool(plan.lasting.steps)  # Each of these delays has its fixed links.
    return not (plan.spec.is_remote or plan.spec.services or plan.spec.localhost or is_aimed)


def without_idle_nemeses(plan: Plan) -> Plan:
    """The plan without the nemeses that have no fault left."""
    families = {step.fault.kind for step in plan.schedule}
    nemeses = tuple(name for name in plan.spec.nemeses if variant_of(name)[0] in families)
    return replace(plan, spec=replace(plan.spec, nemeses=nemeses))


def _fewer_nodes(search: _Search) -> None:
    while has_equal_nodes(search.plan) and len(search.plan.nodes) > 1:
        plan = search.plan
        if not any(search(without_node(plan, node)) for node in plan.nodes):
            break


def without_node(plan: Plan, node: str) -> Plan:
    """The plan without ``node``. Its clients use the next node, and faults no longer name it.

    Nodes are called n1, n2, …, so the nodes after the removed one get new names.
    """
    left = [name for name in plan.nodes if name != node]
    names: dict[str, str] = dict(zip(left, plan.nodes, strict=False))
    next_node = names[left[plan.nodes.index(node) % len(left)]]
    schedule = []
    for step in plan.schedule:
        params = {key: _renamed(value, node, names) for key, value in step.fault.params.items()}
        fault = FaultSpec(step.fault.kind, params, for_ms=step.fault.for_ms)
        schedule.append(replace(step, fault=fault))
    clients = (names.get(name, next_node) for name in _script(plan).clients)
    final = ((names.get(name, next_node), call) for name, call in _script(plan).final)
    spec = plan.spec
    timeouts = spec.election_timeout_ms
    if len(timeouts) == len(plan.nodes) != 2:
        timeouts = tuple(
            time for name, time in zip(plan.nodes, timeouts, strict=True) if name != node
        )
    spec = replace(
        spec, nodes=len(left), names=spec.names[: len(left)], election_timeout_ms=timeouts
    )
    smaller = replace(plan, spec=spec, nodes=plan.nodes[: len(left)])
    return _replace_parts(smaller, schedule=schedule, clients=clients, final=final)


def _renamed(value: Value, node: str, names: dict[str, str]) -> Value:
    """Adapts a fault's parameter to the removal of ``node``.

    Removes the node and its links from the value, and gives the other nodes their new names.
    """
    match value:
        case str():
            return names.get(value, value)
        case tuple():
            items = (_renamed(item, node, names) for item in value if not _names(item, node))
            return tuple(items)
        case Record():
            return Record(
                tuple(
                    (names.get(key, key), _renamed(item, node, names))
                    for key, item in value.items
                    if key != node and not _names(item, node)
                )
            )
        case _:
            return value


def _names(value: Value, node: str) -> bool:
    """Whether the value is the name ``node``, or a link from or to this node."""
    match value:
        case (str() as one, other):
            return node in (one, other) and one != other
    return value == node


def _cut_out(
    plan: Plan, begin_ns: int, end_ns: int, load_ns: int, new_time: Callable[[int], int]
) -> Plan:
    """The part of a plan from ``begin_ns`` to ``end_ns``, with new times.

    ``new_time`` converts an old time to the new one. ``load_ns`` is the new length of the load.
    """
    schedule = (
        replace(
            step,
            at_ns=new_time(step.at_ns),
            duration_ns=new_time(step.at_ns + step.duration_ns) - new_time(step.at_ns),
        )
        for step in plan.schedule
        if step.at_ns < end_ns and step.at_ns + step.duration_ns > begin_ns
    )
    calls = (
        replace(item, at_ns=new_time(item.at_ns))
        for item in _script(plan).calls
        if begin_ns <= item.at_ns <= end_ns
    )
    plan = _replace_parts(plan, schedule=schedule, calls=calls)
    return replace(plan, spec=replace(plan.spec, time_limit_s=load_ns / SECOND))


def stretched(plan: Plan, factor: int) -> Plan:
    """The plan in slow motion."""
    load_ns = _load_ns(plan)
    return _cut_out(plan, 0, factor * load_ns, factor * load_ns, lambda at_ns: factor * at_ns)


def _load_ns(plan: Plan) -> int:
    return round(plan.spec.time_limit_s * SECOND)


def _earlier_end(search: _Search) -> None:
    """Ends the load soon after the failure. Faults that would last longer end with it.

    Some failures are noticed only in the final reads, after the load. The time of such a failure
    does not show how long the load must be. So half and three quarters of the load are tried as
    well.
    """
    plan, limit_ns = search.plan, _load_ns(search.plan)
    ends = [search.failure.at_ns + AFTER_NS, limit_ns // 2, limit_ns * 3 // 4]
    for end_ns in sorted({whole_ms(end) for end in ends}):
        if LEAST_LOAD_NS <= end_ns < limit_ns and search(
            _cut_out(plan, 0, end_ns, end_ns, partial(min, end_ns))
        ):
            break


def _later_begin(search: _Search) -> None:
    """Keeps only the last seconds before the failure, so that further trials are faster.

    The load then starts later. A fault that would already be active at this time begins with the
    load. Does nothing if the plan has no script.
    """
    plan, limit_ns = search.plan, _load_ns(search.plan)
    for back_ns in (SECOND, 3 * SECOND, 9 * SECOND):
        start_ns = whole_ms(search.failure.at_ns - back_ns)
        if plan.script is None or start_ns < LEAST_LOAD_NS:
            break
        load_ns = max(LEAST_LOAD_NS, limit_ns - start_ns)

        def new_time(time_ns: int, start_ns: int = start_ns) -> int:
            return max(0, time_ns - start_ns)

        if search(_cut_out(plan, start_ns, limit_ns, load_ns, new_time)):
            break


def _shorter_gaps(search: _Search) -> None:
    """Shortens the times in which nothing is planned."""
    for gap_ns in (100 * MILLISECOND, 500 * MILLISECOND, 2 * SECOND):
        if search(_with_gaps_up_to(search.plan, gap_ns)):
            break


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
    return _cut_out(plan, 0, before + 1, load_ns, new_times.__getitem__)


def _shorter_faults(search: _Search) -> None:
    """Halves the length of each fault until the plan no longer fails."""
    for place in range(len(search.plan.schedule)):
        while True:
            schedule = list(search.plan.schedule)
            half = whole_ms(schedule[place].duration_ns // 2)
            schedule[place] = replace(schedule[place], duration_ns=half)
            if half < SHORTEST_FAULT_NS or not search(
                _replace_parts(search.plan, schedule=schedule)
            ):
                break


_FEWER_FAULTS = ("fewer faults", _fewer_in("schedule"))
_EARLIER_END = ("an earlier end", _earlier_end)
_ONE_KEY = ("one key", _one_key)
_COARSE: Sequence[tuple[str, Step]] = (
    ("one fault point", _one_suspect),
    ("holds at fewer functions", _fewer_holds),
    _ONE_KEY,
    ("the calls of the proof", _only_proof),
    _EARLIER_END,
    _FEWER_FAULTS,
    _EARLIER_END,
    ("recorded calls", _as_script),
    _ONE_KEY,
    ("a later beginning", _later_begin),
)
_FINE: Sequence[tuple[str, Step]] = (
    ("fewer clients", _fewer(lambda plan: range(len(_script(plan).clients)), _only_clients)),
    _FEWER_FAULTS,
    ("fewer final reads", _fewer_in("final")),
    ("fewer keys", _fewer(_keys, _only_keys)),
    ("fewer calls", _fewer_in("calls")),
    ("fewer steps", _fewer(_steps, _only_steps)),
    ("fewer nodes", _fewer_nodes),
    _EARLIER_END,
    ("shorter pauses", _shorter_gaps),
    ("shorter faults", _shorter_faults),
)
