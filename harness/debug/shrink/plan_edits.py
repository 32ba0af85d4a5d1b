"""The changes that make a plan smaller."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from harness.core.application import SET_UP
from harness.core.faults import FaultSpec
from harness.core.plan import Plan, Script
from harness.core.units import SECOND
from harness.core.values import Record, Value
from harness.runs.plan.plugins import variant_of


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
        calls = tuple(item for item in script.calls if item.call.key not in gone)
        final = tuple((node, call) for node, call in script.final if call.key not in gone)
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
    successor = left[plan.nodes.index(node) % len(left)]
    next_node = names[successor]
    schedule = []
    for step in plan.schedule:
        params = {key: _renamed(value, node, names) for key, value in step.fault.params.items()}
        fault = FaultSpec(step.fault.kind, params, for_ms=step.fault.for_ms)
        schedule.append(replace(step, fault=fault))
    clients = (names.get(name, next_node) for name in script_in(plan).clients)
    final = ((names.get(name, next_node), call) for name, call in script_in(plan).final)
    spec = plan.spec
    timeouts = spec.election_timeout_ms
    # Two numbers are a range for all nodes.
    if len(timeouts) == len(plan.nodes) and len(timeouts) != 2:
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
    longer_ns = factor * load_ns
    return cut_out(
        plan, begin_ns=0, end_ns=longer_ns, load_ns=longer_ns, new_time=lambda at_ns: factor * at_ns
    )
