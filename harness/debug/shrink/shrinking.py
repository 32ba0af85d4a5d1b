"""A failure, and the changes that make its plan smaller."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from harness.core.application import SET_UP
from harness.core.faults import FaultSpec
from harness.core.nemeses.names import parse_fault
from harness.core.plan import Plan, Script
from harness.core.units import SECOND
from harness.core.values import Record, Value
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.ways import WAYS
from harness.runs.plan.plugins import variant_of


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


Observer: TypeAlias = Callable[[str, Failure], None]
"""Called after each step that made the plan smaller.

The arguments are a description of the change, such as ``fewer faults``, and the new failure.
"""


def replace_parts(plan: Plan, **parts: Any) -> Plan:
    """A copy of the plan in which some parts are replaced.

    ``parts`` can be ``schedule`` and the fields of the script, such as ``calls``. A plan with a
    script gets the concurrency that fits it.
    """
    schedule = tuple(parts.pop("schedule", plan.schedule))
    script = replace(script_in(plan), **{name: tuple(part) for name, part in parts.items()})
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


def script_in(plan: Plan) -> Script:
    """The plan's script, or an empty one."""
    return plan.script or Script((), ())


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
    clients = (names.get(name, next_node) for name in script_in(plan).clients)
    final = ((names.get(name, next_node), call) for name, call in script_in(plan).final)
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
    return replace_parts(smaller, schedule=schedule, clients=clients, final=final)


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


def cut_out(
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
        for item in script_in(plan).calls
        if begin_ns <= item.at_ns <= end_ns
    )
    plan = replace_parts(plan, schedule=schedule, calls=calls)
    return replace(plan, spec=replace(plan.spec, time_limit_s=load_ns / SECOND))


def stretched(plan: Plan, factor: int) -> Plan:
    """The plan in slow motion."""
    load_ns = round(plan.spec.time_limit_s * SECOND)
    return cut_out(plan, 0, factor * load_ns, factor * load_ns, lambda at_ns: factor * at_ns)
