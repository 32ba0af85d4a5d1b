"""Reads and changes the steps of a walk in a plan."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import cast

from harness.core.faults import FaultStep
from harness.core.plan import Plan
from harness.core.points import STEPS
from harness.core.units import SECOND
from harness.core.walks import AS_CHOSEN, ROUNDS
from harness.nemesis.walk.steps import Step, read_steps, stored_steps

HELD_NS = SECOND // 2
"""The planned duration of a walk with given steps. It and the load last until these are done."""


def planned_walk(plan: Plan, walk: str) -> FaultStep | None:
    """The planned fault with the id ``walk``."""
    return next((planned for planned in plan.schedule if planned.id == walk), None)


def steps_in(plan: Plan, walk: str) -> list[Step]:
    """The steps that a plan gives to a walk. Empty if it chooses its steps."""
    planned = planned_walk(plan, walk)
    return read_steps(planned.fault.params.get(STEPS, ())) if planned else []


def rounds_in(plan: Plan, walk: str) -> int:
    """How often a walk takes its steps at most."""
    planned = planned_walk(plan, walk)
    return cast(int, planned.fault.params.get(ROUNDS, 1)) if planned else 1


def rounds_of(plan: Plan | None) -> int:
    """Like :func:`rounds_in`, for the walk with the most rounds. 1 if there is no walk."""
    return max((rounds_in(plan, step.id) for step in plan.schedule), default=1) if plan else 1


def waiting(plan: Plan, recovery_s: float) -> Plan:
    """The plan that waits exactly this long for a recovery."""
    return replace(plan, spec=replace(plan.spec, recovery_timeout_s=recovery_s), patience=1)


def with_steps(plan: Plan, walk: str, steps: Sequence[Step], rounds: int = 1) -> Plan:
    """The plan in which a walk takes these steps. The load ends with the last step or fault."""
    schedule = [
        _taking(planned, steps, rounds) if planned.id == walk else planned
        for planned in plan.schedule
    ]
    load_s = max(planned.at_ns + planned.duration_ns for planned in schedule) / SECOND
    spec = replace(plan.spec, time_limit_s=min(round(load_s, 1), plan.spec.time_limit_s))
    return replace(plan, spec=spec, schedule=tuple(schedule))


def _taking(walk: FaultStep, steps: Sequence[Step], rounds: int) -> FaultStep:
    """Returns a copy of a planned walk that takes these steps, up to ``rounds`` times."""
    params = {name: value for name, value in walk.fault.params.items() if name != ROUNDS}
    params |= {STEPS: stored_steps(steps), AS_CHOSEN: False}
    if rounds > 1:
        params[ROUNDS] = rounds
    return replace(walk, duration_ns=HELD_NS, fault=replace(walk.fault, params=params))
