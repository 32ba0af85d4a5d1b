"""The plans that differ from a failed walk in one respect."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import combinations

from harness.core.plan import Plan
from harness.core.units import SECOND
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_edits import (
    has_equal_nodes,
    without_idle_nemeses,
    without_node,
)
from harness.debug.shrink.trial_log import needless_heal_removed
from harness.debug.walk_plans import planned_walk, steps_in, with_steps
from harness.nemesis.walk import Walk
from harness.nemesis.walk.steps import Step, Stop, stride_of
from harness.nemesis.walk.steps.crashes import CrashStep
from harness.nemesis.walk.ways import POWER

NODE_GUESSES = 3
MOST_ROUNDS = 5
STEPS_OF_TRIAL = 20


@dataclass(frozen=True)
class Variations:
    """Makes the plans. If the violation ``is_rare``, their walks take their steps several times.

    That is cheaper than more runs, because the start of a cluster costs as much as many steps.
    """

    failure: FailedPlan
    is_rare: bool = False

    @cached_property
    def _before_violation(self) -> list[Step]:
        taken = steps_in(self.failure.plan, self.failure.walk)
        return [step for step in taken if step.number in self.failure.before_violation] or taken

    @property
    def is_late(self) -> bool:
        """Whether the violation has shown only after the first round."""
        taken = steps_in(self.failure.plan, self.failure.walk)
        return max(self.failure.before_violation, default=0) >= stride_of(taken)

    def rounds(self, steps: int = 0) -> int:
        """The rounds of a trial with this number of steps, by default with all."""
        fitting = STEPS_OF_TRIAL // ((steps or len(self.steps)) + 1)
        return max(1, min(MOST_ROUNDS, fitting)) if self.is_rare else 1

    @cached_property
    def steps(self) -> list[Step]:
        """Those that began before the violation, and that a plan can leave out."""
        return needless_heal_removed(self._before_violation)

    def only(self, steps: Sequence[Step]) -> Plan:
        """The plan with these steps. Without any, it has only the load and the other faults."""
        if not steps:
            return self._without_walk()
        final_heal = self._before_violation[len(self.steps) :]
        # A test of one step needs the same rounds as the run with which it is compared.
        lacks_several = len(steps) < len(self.steps) - 1
        rounds = self.rounds(len(steps)) if lacks_several else self.rounds()
        taken = needless_heal_removed(list(steps)) + final_heal
        return with_steps(self.failure.plan, self.failure.walk, taken, rounds)

    def _without_walk(self) -> Plan:
        """The plan without the walk. Its load ends at the first full second after the violation."""
        plan = self.failure.plan
        schedule = tuple(planned for planned in plan.schedule if planned.id != self.failure.walk)
        spec = replace(plan.spec, time_limit_s=float(self.failure.at_ns // SECOND + 1))
        return without_idle_nemeses(replace(plan, spec=spec, schedule=schedule))

    def same(self) -> Plan:
        """The plan that repeats the failure."""
        return self.only(self.steps) if self.steps else self.failure.plan

    def without(self, *left_out: Step) -> Plan:
        return self.only([step for step in self.steps if step not in left_out])

    def simpler(self, step: Step) -> Iterator[tuple[Step, Plan]]:
        """Each simpler step that the walk allows, and the plan with it in the place of ``step``."""
        walk = planned_walk(self.failure.plan, self.failure.walk)
        allowed = walk.fault.params.get("ways") if walk else ()
        for simpler in step.simpler():
            if isinstance(allowed, tuple) and simpler.ways <= set(allowed):
                steps = [simpler if other == step else other for other in self.steps]
                yield simpler, self.only(steps)

    def softer(self, step: Step) -> Iterator[tuple[Step, Plan]]:
        """Those of :meth:`simpler` whose difference a cause can name."""
        subject = self.subject(step)
        return (pair for pair in self.simpler(step) if self.subject(pair[0]) != subject)

    def subject(self, step: Step) -> str:
        """What a step is, with the names that its nodes had in the round with the violation."""
        failure = self.failure
        return step.subject(failure.orders.get(failure.offset + step.number, failure.plan.nodes))

    @property
    def loses_power_at_work(self) -> bool:
        """Whether a power loss may undo a write whose sync was about to come."""
        return any(POWER in step.ways and not _is_idle(step) for step in self.steps)

    def fewer_faults(self) -> Iterator[Plan]:
        """Yields the plan with only the walk, and then the plans that lack one other fault each."""
        plan = self.failure.plan
        others = [planned for planned in plan.schedule if planned.id != self.failure.walk]
        if not others:
            return
        choices = [others] + [[planned] for planned in others]
        for left_out in choices:
            schedule = tuple(planned for planned in plan.schedule if planned not in left_out)
            yield replace(plan, schedule=schedule)

    def fewer_nodes(self) -> Iterator[Plan]:
        """Yields plans with three nodes: the first leader, and two that keep the most steps."""
        plan = self.failure.plan
        if not has_equal_nodes(plan) or len(plan.nodes) <= Walk.least_nodes:
            return
        leader, *followers = range(len(plan.nodes))
        choices = combinations(followers, Walk.least_nodes - 1)
        guesses = [_moved(self._before_violation, (leader, *kept)) for kept in choices]
        guesses.sort(key=len, reverse=True)
        while len(plan.nodes) > Walk.least_nodes:
            plan = without_node(plan, plan.nodes[-1])
        for steps in filter(None, guesses[:NODE_GUESSES]):
            yield with_steps(plan, self.failure.walk, steps, self.rounds())


def _is_idle(step: Step) -> bool:
    if isinstance(step, CrashStep):
        return step.point == "" and not step.writers
    return isinstance(step, Stop) and not step.writes


def _moved(steps: Sequence[Step], kept: Sequence[int]) -> list[Step]:
    """The steps that are possible with only the nodes at the places ``kept``."""
    places = {old: new for new, old in enumerate(kept)}
    return [*filter(None, (step.moved(places) for step in steps))]
