"""Short runs with one ordinary fault, which often repeat a violation sooner than any steps."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from harness.core.errors import HarnessError
from harness.core.plan import Plan
from harness.debug.calm_run import inherits_damage
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.walk_variations import Variations
from harness.nemesis.walk.ways import CUT, HOLD, KILL, POWER, WAYS
from harness.runs.plan.prepare import prepare

LOAD_S = 5.0
RATE = 200.0
LAST_STEPS = 4
_HARSHEST = {
    POWER: "power:all",
    KILL: "kill:all",
    HOLD: "partition:leader",
    CUT: "partition:leader",
}
"""For these ways, the variant of the ordinary fault that gives a violation the most chances."""


def plain_plans(failure: FailedPlan) -> list[Plan]:
    """Returns the plain plans to try.

    A walk gets a short plan with the fault that its last steps resemble. Another run gets a short
    plan with its own faults, and its original plan.
    """
    plan = failure.plan
    # The user has allowed only the run's own faults on servers that are in use.
    may_add_faults = not (plan.spec.is_remote or inherits_damage(plan))
    if failure.walk:
        resembled = _resembled(failure)[:1]
        return list(_short(plan, resembled)) if resembled and may_add_faults else []
    if may_add_faults and plan.spec.time_limit_s > LOAD_S:
        return [*_short(plan, plan.spec.nemeses), plan]
    return [plan]


def _resembled(failure: FailedPlan) -> list[str]:
    """The ordinary faults that the last steps of a walk resemble, the latest first.

    Partitions come last, because most steps have a cut.
    """
    steps = Variations(failure).steps[-LAST_STEPS:]
    ways = [way for step in reversed(steps) for way in sorted(step.ways)]
    ways.sort(key=lambda way: WAYS[way].like.startswith("partition"))
    return [_HARSHEST.get(way, WAYS[way].like) for way in ways]


def _short(plan: Plan, nemeses: Sequence[str]) -> Iterator[Plan]:
    """Yields one short plan with these faults in quick succession, or none if it is impossible."""
    spec = replace(
        plan.spec,
        runtime=plan.runtime,
        nemeses=tuple(nemeses),
        intensity="brutal",
        time_limit_s=LOAD_S,
        rate=plan.spec.rate and max(RATE, plan.spec.rate),  # 0 means no limit, and stays.
        branches=(),
    )
    with suppress(HarnessError):  # The system may not allow this fault, or it needs more time.
        short = prepare(spec).plan.with_syncs(plan.added_syncs)
        yield replace(short, patience=plan.patience)
