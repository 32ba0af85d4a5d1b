"""Adds to a failure what the record of its run says about a walk."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from harness.analysis.walk_suspects import likely_starts, scenes_before
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.core.walks import ORDERS, story_of, walks_of
from harness.debug.shrink.shrinking import Failure
from harness.engine.faults.failovers import with_visited_points


def with_walk(failure: Failure, record: RunRecord, anomaly: Anomaly) -> Failure:
    """The failure with the last walk that began before it, and the steps that this one took."""
    walks = walks_of(record.faults)
    if not walks:
        return failure
    walk = next((walk for walk in reversed(walks) if walk.asked_ns <= failure.at_ns), walks[0])
    scenes = scenes_before(record, anomaly, story_of([walk]))
    numbers = tuple(scene.step for scene in scenes)
    orders: Any = walk.took_effect.figures.get(ORDERS, ())
    return replace(
        failure,
        plan=with_visited_points(failure.plan, walks),
        walk=walk.id,
        before_violation=numbers,
        likely=tuple(numbers[start:] for start in likely_starts(record, anomaly, scenes)),
        orders=dict(orders),
    )
