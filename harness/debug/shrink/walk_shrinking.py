"""Reduces a failing walk to the steps that are needed.

A trial on real nodes takes seconds, and shows a race only sometimes. So the search first tries the
few steps that probably matter. Then it removes steps by delta debugging, and then nodes. At last it
makes the steps simpler. The load never becomes a script, because a walk makes its own calls.

The first candidates are the steps since the node that shows the violation left, those since all
nodes were last present, and the last 8, 16, … steps. At least three nodes remain. Each trial ends
with its last step.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations

from harness.analysis.delta_debugging import try_parts
from harness.core.plan import Plan
from harness.core.units import SECOND
from harness.debug.shrink.shrinking import (
    Failure,
    Observer,
    Trial,
    has_equal_nodes,
    without_idle_nemeses,
    without_node,
)
from harness.debug.shrink.walk_plans import (
    planned_walk,
    steps_in,
    with_steps,
)
from harness.nemesis.walk import Walk
from harness.nemesis.walk.steps import Heal, Step

NODE_GUESSES = 3
FEWEST_LAST = 8
"""If the likely steps are not enough, the last steps are tried: this many, twice as many, …"""


def shrink_walk(failure: Failure, trial: Trial, each: int, observer: Observer) -> Failure:
    """Like :func:`~harness.debug.shrink.shrinking.shrink`. The result may need no walk at all.

    ``trial`` makes one run. A plan gets up to ``each`` runs, but all get their first run before any
    gets its second, because most plans that can fail do so at once.
    """
    search = _WalkSearch(failure, trial, observer)
    if not search.steps:  # A run that was cut short has none, and one of 0.5.0 has others.
        any(search.attempt("recorded steps", failure.plan, runs) for runs in range(1, each + 1))
    if failure.plan.simulated:
        search.no_walk()
    search.likely_steps(each)
    while search.steps and search.runs <= each:
        before = search.failure
        search.fewer_faults()
        search.fewer_steps(keep=search.failure.likely[0] if search.failure.likely else ())
        search.fewer_steps()
        search.no_walk()
        search.fewer_nodes()
        search.simpler_steps()
        if search.failure is before:
            search.runs += 1
    return search.failure


@dataclass(slots=True)
class _WalkSearch:
    """Keeps the smallest failure so far. Its plan has the steps that were really taken.

    Attributes:
        runs: how many runs a plan gets for now, including those that it has had.
    """

    failure: Failure
    trial: Trial
    observer: Observer
    runs: int = 1
    _tried: list[Plan] = field(default_factory=list)

    @property
    def steps(self) -> list[Step]:
        return steps_in(self.failure.plan, self.failure.walk)

    def attempt(self, change: str, plan: Plan, runs: int = 0) -> bool:
        """Runs a plan, unless it has had its runs. Returns whether it is the new smallest one."""
        seedless, steps = _with_seed(plan, 0), self.steps
        for number in range(self._tried.count(seedless), runs or self.runs):
            self._tried.append(seedless)
            found = self.trial(_with_seed(plan, plan.spec.seed + number))
            # A walk adds a last step that heals, so it can be longer than its plan.
            if found and not 0 < len(steps) < len(steps_in(found.plan, found.walk)):
                self.failure = found
                self.observer(change, found)
                return True
        return False

    def _attempt_steps(self, change: str, steps: Sequence[Step], runs: int = 0) -> bool:
        plan, walk = self.failure.plan, self.failure.walk
        return bool(steps and walk) and self.attempt(change, with_steps(plan, walk, steps), runs)

    def likely_steps(self, each: int) -> None:
        """Tries the suspected steps, and ever more of the last steps before the violation.

        Each guess gets about the same time, so a short one is repeated before a long one is tried.
        """
        before = self.failure.before_violation
        last = [before]
        count = FEWEST_LAST
        while count < len(before):
            last.append(before[-count:])
            count *= 2
        guesses = [
            [step for step in self.steps if step.number in numbers]
            for numbers in (*self.failure.likely, *last)
        ]
        turns = [(steps, runs) for runs in range(1, each + 1) for steps in guesses]
        turns.sort(key=lambda turn: len(turn[0]) * turn[1])
        any(self._attempt_steps("the likely steps", steps, runs) for steps, runs in turns)

    def fewer_steps(self, keep: Collection[int] = ()) -> None:
        """Removes steps, except those with the numbers in ``keep``."""
        steps = self.steps
        if steps and isinstance(steps[-1], Heal):  # The walk would add it again.
            steps.pop()
        parts = [step for step in steps if step.number not in keep]

        def fails(kept: Sequence[Step]) -> bool:
            removed = {step.number for step in parts if step not in kept}
            # A trial leaves out steps that are not possible, or that follow the violation.
            if removed.isdisjoint(step.number for step in self.steps):
                return True
            rest = [step for step in self.steps if step.number not in removed]
            return self._attempt_steps("fewer steps", rest)

        try_parts(parts, fails)

    def fewer_faults(self) -> None:
        """Removes the faults beside the walk."""
        plan, walk = self.failure.plan, planned_walk(self.failure.plan, self.failure.walk)
        others = [planned for planned in plan.schedule if planned is not walk]

        def fails(kept: Sequence[object]) -> bool:
            schedule = tuple(one for one in plan.schedule if one is walk or one in kept)
            return self.attempt("fewer faults", replace(plan, schedule=schedule))

        if walk:
            try_parts(others, fails)

    def no_walk(self) -> None:
        """Tries the load without the walk. On real nodes, only if little else is left to try."""
        plan, walk = self.failure.plan, self.failure.walk
        is_short = sum(bool(step.ways) for step in self.steps) <= 1
        if walk and (is_short or plan.simulated or plan.schedule[1:]):
            schedule = tuple(planned for planned in plan.schedule if planned.id != walk)
            spec = replace(plan.spec, time_limit_s=float(self.failure.at_ns // SECOND + 1))
            rest = replace(plan, spec=spec, schedule=schedule)
            self.attempt("no walk", without_idle_nemeses(rest))

    def fewer_nodes(self) -> None:
        """Tries three nodes. The first leader stays, with the two that keep the most steps."""
        plan, steps = self.failure.plan, self.steps
        if not (steps and has_equal_nodes(plan)) or len(plan.nodes) <= Walk.least_nodes:
            return
        others = combinations(range(1, len(plan.nodes)), Walk.least_nodes - 1)
        guesses = sorted((_moved(steps, (0, *kept)) for kept in others), key=len, reverse=True)
        while len(plan.nodes) > Walk.least_nodes:
            plan = without_node(plan, plan.nodes[-1])
        plans = (with_steps(plan, self.failure.walk, guess) for guess in guesses[:NODE_GUESSES])
        any(self.attempt("fewer nodes", smaller) for smaller in plans)

    def simpler_steps(self) -> None:
        for number in [step.number for step in self.steps]:
            while any(self._attempt_steps("a simpler step", one) for one in self._simpler(number)):
                pass

    def _simpler(self, number: int) -> Iterator[list[Step]]:
        """All steps, with a simpler one in the place of the step with this number."""
        steps, walk = self.steps, planned_walk(self.failure.plan, self.failure.walk)
        allowed = walk.fault.params.get("ways") if walk else ()
        for step in (step for step in steps if step.number == number):
            for simpler in step.simpler():
                if isinstance(allowed, tuple) and simpler.ways <= {*allowed}:
                    yield [simpler if other is step else other for other in steps]


def _with_seed(plan: Plan, seed: int) -> Plan:
    return replace(plan, spec=replace(plan.spec, seed=seed))


def _moved(steps: Sequence[Step], kept: Sequence[int]) -> list[Step]:
    places = {old: new for new, old in enumerate(kept)}
    return [*filter(None, (step.moved(places) for step in steps))]
