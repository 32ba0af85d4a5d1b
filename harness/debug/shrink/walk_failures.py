"""Adds to a failure what the record of its run says about a walk."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from harness.analysis.operation_context import named_by
from harness.analysis.walk_suspects import likely_starts, scenes_before
from harness.core.faults import FaultRecord
from harness.core.points import STEPS
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.core.walks import ORDERS, Scene, planned_numbers, story_of, walks_of
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.walk_plans import rounds_in, steps_in, with_steps
from harness.engine.faults.failovers import with_visited_points
from harness.nemesis.walk.steps import read_steps, stride_of


def with_walk(failure: FailedPlan, record: RunRecord, anomaly: Anomaly) -> FailedPlan:
    """Adds to a failure the last walk that began before it, and the steps until the violation."""
    walks = walks_of(record.faults)
    if not walks:
        return failure
    walk = next((walk for walk in reversed(walks) if walk.asked_ns <= failure.at_ns), walks[0])
    scenes = scenes_before(record, anomaly, story_of([walk]))
    planned = planned_numbers(walk)
    numbers = tuple(planned[scene.step] for scene in scenes)
    orders: Any = walk.took_effect.figures.get(ORDERS, ())
    failure = replace(
        failure,
        plan=with_visited_points(failure.plan, walks),
        walk=walk.id,
        before_violation=numbers,
        likely=tuple(numbers[start:] for start in likely_starts(record, anomaly, scenes)),
        orders=dict(orders),
    )
    if rounds_in(failure.plan, walk.id) == 1 or not scenes:
        return failure
    proof_ns = min((call.start for call in named_by(record, anomaly)), default=scenes[-1].began_ns)
    scenes = [replace(scene, step=planned[scene.step]) for scene in scenes]
    return _of_one_round(failure, walk, scenes, proof_ns)


def _of_one_round(
    failure: FailedPlan, walk: FaultRecord, scenes: Sequence[Scene], proof_ns: int
) -> FailedPlan:
    """The failure with its given steps, as they went in the round that has led to the violation.

    That is the last round, or the one before it if the violation's first call began earlier, at
    ``proof_ns``. Each round adds a stride to the numbers of the steps.
    """
    given = steps_in(failure.plan, walk.id)
    stride = stride_of(given)
    last_round = scenes[-1].step // stride
    offset = last_round * stride
    is_late = offset > 0
    if is_late and proof_ns < min(scene.began_ns for scene in scenes if scene.step >= offset):
        offset -= stride
    taken = read_steps(walk.took_effect.figures.get(STEPS, ()))
    steps = [step for step in taken if step.number < stride]
    if is_late:
        in_round = {step.number - offset: step for step in taken}
        steps = [in_round.get(step.number, step).but(number=step.number) for step in given]
        failure = replace(failure, likely=())
    return replace(failure, plan=with_steps(failure.plan, walk.id, steps), offset=offset)
