"""The trials of a failed walk so far. Several of them can take place at a time."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field, replace

from harness.core.plan import Plan
from harness.debug.recurrence import Result
from harness.debug.shrink.walk_plans import rounds_in, steps_in
from harness.nemesis.walk.steps import Heal, Hop, Step


@dataclass(slots=True, eq=False)
class WalkTrial:
    """One run of a plan.

    Attributes:
        change: how the plan differs from the smallest one, for the user.
        numbers: those of its steps.
        is_chosen: whether its failure became the smallest one. It then says nothing about the rate.
    """

    plan: Plan
    change: str
    numbers: frozenset[int]
    result: Result = Result.PENDING
    is_chosen: bool = False


@dataclass(frozen=True, slots=True)
class Counts:
    """The runs of one plan by their result."""

    failed: int
    passed: int
    pending: int
    unclear: int

    @property
    def tried(self) -> int:
        return self.failed + self.passed

    @property
    def begun(self) -> int:
        return self.tried + self.pending + self.unclear


@dataclass(slots=True)
class WalkTrials:
    """All trials of the walk with the id ``walk``, in the order of their start."""

    walk: str
    every: list[WalkTrial] = field(default_factory=list)
    _by_plan: dict[Hashable, list[WalkTrial]] = field(default_factory=dict)

    def begin(self, plan: Plan, change: str) -> WalkTrial:
        """Adds a trial. Each further run of a plan gets another seed."""
        earlier = self.of(plan)
        spec = replace(plan.spec, seed=plan.spec.seed + len(earlier))
        numbers = frozenset(step.number for step in steps_in(plan, self.walk))
        trial = WalkTrial(replace(plan, spec=spec), change, numbers)
        earlier.append(trial)
        self.every.append(trial)
        return trial

    def of(self, plan: Plan) -> list[WalkTrial]:
        """The trials with the same faults and nodes as a plan."""
        steps = tuple(map(_without_winner, needless_heal_removed(steps_in(plan, self.walk))))
        faults = tuple(step.id for step in plan.schedule)
        key = steps, rounds_in(plan, self.walk), faults, plan.nodes, plan.added_syncs
        return self._by_plan.setdefault(key, [])

    def counts(self, plan: Plan) -> Counts:
        results = [trial.result for trial in self.of(plan) if not trial.is_chosen]
        return Counts(
            failed=results.count(Result.FAILED),
            passed=results.count(Result.PASSED),
            pending=results.count(Result.PENDING),
            unclear=results.count(Result.UNCLEAR),
        )


def needless_heal_removed(steps: list[Step]) -> list[Step]:
    """A walk heals the cluster after its last step anyway."""
    is_plain = steps[1:] and isinstance(steps[-1], Heal) and not steps[-1].floods
    return steps[:-1] if is_plain else steps


def _without_winner(step: Step) -> Step:
    """Each run notes its own winners, but is still a run of the same plan."""
    return step.but(winner=None) if isinstance(step, Hop) else step
