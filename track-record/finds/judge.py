"""Decides whether a failed run is a find, and in which episode it failed."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

from harness.checker.checks.registry import TRACED
from harness.core.points import STEPS
from harness.core.results.findings import Harm
from harness.core.run import RunRecord
from harness.core.values import thaw
from harness.core.walks import planned_numbers, story_of, unmet_of, walks_of
from harness.debug.wanted import violations

FIND = "find"
NO_ACT = "the defect did not act"
OTHER_KIND = "another kind"
ONLY_TRACES = "only in traces"
AFTER_WALK = "after the walk"


@dataclass(frozen=True)
class FailedRun:
    """``outcome`` is :data:`FIND`, or the reason why the run does not count."""

    seed: int
    outcome: str
    kind: str
    episode: str


def judge(record: RunRecord, harms: Collection[Harm], *, has_acted: bool) -> FailedRun:
    """Traces do not count, because the servers of users have none."""
    assert record.plan
    every = violations(record)
    visible = [(one, at_ns) for one, at_ns in every if one.checker not in TRACED]
    fitting = [(one, at_ns) for one, at_ns in visible if Harm.of(one.kind) in harms]
    if not has_acted:
        outcome = NO_ACT
    elif fitting:
        outcome = FIND
    else:
        outcome = OTHER_KIND if visible else ONLY_TRACES
    if not every:  # A check need not name its violations.
        return FailedRun(record.plan.spec.seed, OTHER_KIND, "", "")
    first, at_ns = min(fitting or visible or every, key=lambda violation: violation[1])
    return FailedRun(record.plan.spec.seed, outcome, first.kind, episode_at(record, at_ns))


def episode_at(record: RunRecord, at_ns: int) -> str:
    """The episode in which a violation first showed. The heal of an episode belongs to it.

    Another step outside an episode has its own name, and a run without a walk that of its faults.
    """
    assert record.plan
    walks = [walk for walk in walks_of(record.faults) if story_of([walk])]
    if not walks:
        return f"--nemesis {','.join(record.plan.spec.asked_nemeses) or 'none'}"
    scenes = story_of(walks[:1])
    # An unmet demand ends the walk, so its violation may show only afterwards.
    if at_ns > scenes[-1].ended_ns and not unmet_of(walks):
        return AFTER_WALK
    taken: Any = thaw(walks[0].took_effect.figures[STEPS])
    steps = {step["number"]: step for step in taken}
    numbers = planned_numbers(walks[0])
    begun = [steps[numbers[scene.step]] for scene in scenes if scene.began_ns <= at_ns]
    for step in reversed(begun):
        if step.get("episode") or step["does"] != "heal":
            return str(step.get("episode") or f"step {step['does']}")
    return "before the walk"
