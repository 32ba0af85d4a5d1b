"""Reduces a failed run, for ``harness shrink`` and for the findings of a suite."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from harness.core.plan import VM
from harness.core.run import RunRecord
from harness.debug.repeats import note_shrunk, note_unreduced
from harness.debug.shrink.failed_plan import Observer
from harness.debug.shrink.plain_runs import plain_plans
from harness.debug.shrink.shrink import first_failure
from harness.series.reduction.goal import Effort, Goal, Order, Reduced
from harness.series.reduction.patience import with_less_patience
from harness.series.reduction.repeatable import RepeatableRun
from harness.series.reduction.smallest import SmallestRun
from harness.series.trials import run_trials
from harness.store.scratch import scratch_in
from harness.suite_results.accepted import Accepted


def reduce_run(
    order: Order,
    effort: Effort,
    out: Path,
    accepted: Accepted,
    observer: Observer = lambda *_: None,
) -> Reduced:
    """Stores the reduced run in ``out``, even after a Ctrl-C, and tells the original run of it."""
    goal = _goal_of(order, effort, observer)
    with scratch_in(out) as scratch:
        try:
            goal.damage = run_trials(goal, goal.first.plan, scratch, goal.trial_options(accepted))
        except KeyboardInterrupt:
            goal.is_interrupted = True
        reduced = goal.store(scratch, out, accepted)
    if reduced.record:
        is_of_suite = order.began is not None
        note_shrunk(order.original, reduced.record, reduced.rate, is_same_code=is_of_suite)
    else:
        note_unreduced(order.original, reduced.reduction)
    return reduced


def fails_by_chance(record: RunRecord) -> bool:
    """Whether a run was on real nodes, and is no search of crash states."""
    plan = record.plan
    return plan is not None and not (plan.simulated or plan.runtime == VM or plan.searches_crashes)


def _goal_of(order: Order, effort: Effort, observer: Observer) -> Goal:
    """Aims at a repeatable run if the original fails by chance and keeps its calls.

    Otherwise, aims at the smallest run. A walk makes its own calls, so it always keeps them.
    """
    first = first_failure(order.original, order.wanted)
    first = replace(first, plan=first.plan.allowed(effort.yes))
    if fails_by_chance(order.original) and (order.keeps_calls or first.walk):
        first = with_less_patience(first, order)
        return RepeatableRun(first, plain_plans(first), order, effort, observer)
    return SmallestRun(first, order, effort, observer)
