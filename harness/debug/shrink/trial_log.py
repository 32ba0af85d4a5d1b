"""The trials of a reduction so far. Several of them can take place at a time."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from harness.core.plan import Plan
from harness.debug.rate import Rate
from harness.debug.walk_plans import rounds_in, steps_in
from harness.debug.wanted import Shown
from harness.nemesis.walk.steps import Heal, Hop, Step


@dataclass(slots=True, eq=False)
class Trial:
    """One run of a plan.

    Attributes:
        change: how the plan differs from the smallest one, for the user.
        numbers: those of its steps.
        shown: None until it has ended.
        is_chosen: whether its failure became the smallest one. It then says nothing about the rate.
        is_prompt: whether it is known to have failed in its first round.
        is_other: whether its violation may be that of another defect.
        wall_s: how long it took.
    """

    plan: Plan
    change: str
    numbers: frozenset[int]
    shown: Shown | None = None
    is_chosen: bool = False
    is_prompt: bool = False
    is_other: bool = False
    wall_s: float = 0.0


def seeded(plan: Plan, run: int) -> Plan:
    """Each further run of a plan gets another seed."""
    return replace(plan, spec=replace(plan.spec, seed=plan.spec.seed + run))


def rate_of(trials: Iterable[Trial]) -> Rate:
    """The trial that was chosen for its failure does not count."""
    return Rate.of(trial.shown for trial in trials if not trial.is_chosen)


class _Key(NamedTuple):
    steps: tuple[Step, ...]
    rounds: int
    setting: Hashable


@dataclass(slots=True)
class TrialLog:
    """All trials of the walk with the id ``walk``, in the order of their start."""

    walk: str
    every: list[Trial] = field(default_factory=list)
    _by_plan: dict[_Key, list[Trial]] = field(default_factory=dict)

    def reseeded(self, plan: Plan) -> Plan:
        """The plan with the seed of its next run."""
        return seeded(plan, len(self.of(plan)))

    def begin(self, plan: Plan, change: str) -> Trial:
        """Adds a trial with the next seed."""
        return self.add(self.reseeded(plan), change)

    def add(self, plan: Plan, change: str) -> Trial:
        """Adds a trial whose plan has its seed already."""
        numbers = frozenset(step.number for step in steps_in(plan, self.walk))
        trial = Trial(plan, change, numbers)
        self.of(plan).append(trial)
        self.every.append(trial)
        return trial

    def of(self, plan: Plan) -> list[Trial]:
        """The trials with the same faults and nodes as a plan."""
        return self._by_plan.setdefault(self.key(plan), [])

    def with_all_of(self, plan: Plan, lacking: Step | None = None) -> list[Trial]:
        """The trials with all steps of a plan, and perhaps with others, except ``lacking``."""
        wanted = self.key(plan)
        found: list[Trial] = []
        for key, trials in self._by_plan.items():
            has_all = key.setting == wanted.setting and set(wanted.steps) <= set(key.steps)
            is_excluded = lacking is not None and _as_planned(lacking) in key.steps
            if has_all and not is_excluded:
                found += trials
        return found

    def has_passed(self, plan: Plan) -> bool:
        """Whether a trial with just these steps has passed, with any number of rounds."""
        wanted = self.key(plan)
        return any(
            rate_of(trials).passed
            for key, trials in self._by_plan.items()
            if key._replace(rounds=wanted.rounds) == wanted
        )

    def counts(self, plan: Plan) -> Rate:
        """What the trials of a plan have shown."""
        return rate_of(self.of(plan))

    def key(self, plan: Plan) -> _Key:
        """Returns what identifies a plan in this log. Plans with equal keys share their trials."""
        steps = needless_heal_removed(steps_in(plan, self.walk))
        other_faults = tuple(step.id for step in plan.schedule if step.id != self.walk)
        load = () if steps else (plan.spec.nemeses, plan.spec.time_limit_s)
        return _Key(
            steps=tuple(map(_as_planned, steps)),
            rounds=rounds_in(plan, self.walk),
            setting=(other_faults, load, plan.nodes, plan.added_syncs),
        )


def needless_heal_removed(steps: list[Step]) -> list[Step]:
    """A walk heals the cluster after its last step anyway."""
    is_plain = len(steps) > 1 and isinstance(steps[-1], Heal) and not steps[-1].floods
    return steps[:-1] if is_plain else steps


def _as_planned(step: Step) -> Step:
    """Each run notes its own winners and demands, but is still a run of the same plan."""
    step = step.but(owed=())
    return step.but(winner=None) if isinstance(step, Hop) else step
