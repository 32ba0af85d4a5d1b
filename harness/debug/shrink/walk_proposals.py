"""Reduces a failing walk to the steps that are needed.

A trial on real nodes takes seconds, and shows a race only sometimes. So the search first tries the
few steps that probably matter: those since the node that shows the violation left, those since all
nodes were last present, and the last 8, 16, … steps.

Then it estimates for each step the chance that it is needed, and leaves out as many of the least
likely ones as promise the greatest gain (after Wang et al., "Probabilistic Delta Debugging", 2021).
A trial that has not ended counts as passed, so that trials side by side try different steps.

At last it removes single steps and nodes, and makes the steps simpler. At least three nodes remain.
The load never becomes a script, because a walk makes its own calls.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import accumulate
from math import prod
from operator import mul

from harness.analysis.reducer import Search
from harness.core.plan import Plan
from harness.debug.shrink.failed_plan import FailedPlan, Observer
from harness.debug.shrink.plan_proposals import plan_candidates
from harness.debug.shrink.trial_log import Trial, TrialLog, seeded
from harness.debug.shrink.walk_variations import Variations
from harness.debug.walk_plans import rounds_in, steps_in
from harness.debug.wanted import Shown
from harness.nemesis.walk.steps import Step

FEWEST_LAST = 8
"""If the likely steps are not enough, the last steps are tried: this many, twice as many, …"""
USUALLY_NEEDED = 3
"""The number of steps that a violation is expected to need."""
UNSUSPECTED, SPARED, CERTAIN = 0.3, 0.02, 0.9
"""A factor for the chance of a step that is not suspected, and the bounds of all chances."""
USUAL_RATE, RARE_RATE = 0.8, 0.3
"""The assumed chances that one round of all needed steps fails."""
GUESS, REPETITION = "the likely steps", "a repetition"


class PlanSearch(Search[FailedPlan, Trial]):
    """Chooses smaller plans: first those with fewer steps, and then those without a walk.

    A plan gets up to ``each`` runs. All walks get their first run before any gets its second,
    because most plans that can fail do so at once. If the search ``repeats``, it also finds out
    whether the violation is rare, and keeps all calls, because fewer would make it rarer.

    Attributes:
        failure: the smallest one so far. Its plan has the steps that were really taken.
        examples: the failures of trials that were the smallest one in their time.
        is_rare: whether a run with all needed steps has passed them once.
        is_closed: if this is set, it chooses no more plans, and keeps the steps of its failure.
    """

    def __init__(
        self, first: FailedPlan, each: int, observer: Observer, *, repeats: bool = False
    ) -> None:
        super().__init__(first, self._lists())
        self.trials = TrialLog(first.walk)
        self.is_rare = self.is_closed = False
        self.each, self._observer, self._repeats = each, observer, repeats
        self._bases: dict[Trial, FailedPlan] = {}
        self.examples: list[FailedPlan] = []

    @property
    def has_repeated(self) -> bool:
        """Whether a trial has failed."""
        return bool(self.examples)

    @property
    def variations(self) -> Variations:
        """Nothing is known about the rate before the first trial has failed."""
        is_open = self._repeats and not self.has_repeated
        return Variations(self.failure, self.is_rare or is_open)

    def _lists(self) -> Iterator[Iterable[Trial | None]]:
        while self.failure.walk or self._repeats:
            yield [self._of_walk()]  # Each result changes the chances of all steps.
        for plans in plan_candidates(self, self._observer):
            runs = (seeded(plan, run) for plan in plans if plan for run in range(self.each))
            yield (Trial(plan, "", frozenset()) for plan in runs)

    def _of_walk(self) -> Trial | None:
        """Begins a trial. None if none is left, at least until another one has ended."""
        if self.is_closed or not self.failure.walk:
            return None
        for change, plan, runs in self._candidates():
            if len(self.trials.of(plan)) < runs:
                trial = self.trials.begin(plan, change)
                self._bases[trial] = self.failure
                return trial
        return None

    def learn(self, trial: Trial, shown: Shown, found: FailedPlan | None) -> None:
        """``found`` is the trial's failure, if it may replace the original one."""
        if not (self.failure.walk or self._repeats):
            self.failure = found or self.failure
            return
        trial.shown = shown
        trial.is_prompt = found is not None and not Variations(found).is_late
        is_repetition = self.has_repeated and trial in self.trials.of(self.variations.same())
        if not found:
            self.is_rare |= self._repeats and trial.change == REPETITION and shown is not Shown.SAME
        elif is_repetition and _size(found) == _size(self.failure):
            place = [one is self.failure for one in self.examples].index(True)
            self.failure = self.examples[place] = min(self.failure, found, key=_length)
        elif not self.is_closed and self._is_progress(trial, found):
            self.failure, trial.is_chosen = found, True
            self.examples.append(found)
            self.is_rare |= Variations(found).is_late
            self._observer(trial.change, found)

    def _is_progress(self, trial: Trial, found: FailedPlan) -> bool:
        if not self.has_repeated and not steps_in(self.failure.plan, self.failure.walk):
            return True
        old, new = _size(self.failure), _size(found)
        is_variation = self._bases.get(trial) is self.failure
        return new < old or (new == old and (is_variation or not self.has_repeated))

    def _candidates(self) -> Iterator[tuple[str, Plan, int]]:
        """Each change with its plan, and the number of runs that this may have had."""
        failure, varied = self.failure, self.variations
        steps = varied.steps
        if not steps:  # A run that was cut short has none.
            yield "recorded steps", failure.plan, self.each
            return
        if failure.plan.simulated:
            yield "no walk", varied.only(()), 1
        if not self.has_repeated:
            yield from self._guesses(varied)
        elif self._repeats and not (self.is_rare or self.trials.counts(varied.same()).begun):
            yield REPETITION, varied.same(), len(self.trials.of(varied.same())) + 1
        chances = self._chances(steps)
        unlikely = sorted(steps, key=chances.__getitem__)
        for runs in range(1, self.each + 1):
            for change, plan in _changes(varied, unlikely, _best_count(unlikely, chances)):
                yield change, plan, runs
            yield from (("a simpler step", plan, runs) for plan in self._simpler(varied))

    def _simpler(self, varied: Variations) -> Iterator[Plan]:
        """A detail that a violation does not need may still make it more likely."""
        forms = varied.softer if self._repeats else varied.simpler
        for step in () if self.is_rare else varied.steps:
            yield from (plan for _, plan in forms(step))

    def _guesses(self, varied: Variations) -> Iterator[tuple[str, Plan, int]]:
        """Each guess gets about the same time, so a short one is repeated before a long one."""
        before = self.failure.before_violation
        last, count = [before], FEWEST_LAST
        while count < len(before):
            last.append(before[-count:])
            count *= 2
        guesses = [
            [step for step in varied.steps if step.number in numbers]
            for numbers in (*self.failure.likely, *last)
        ]
        turns = [(steps, runs) for runs in range(1, self.each + 1) for steps in guesses if steps]
        turns.sort(key=lambda turn: len(turn[0]) * varied.rounds(len(turn[0])) * turn[1])
        for steps, runs in turns:
            yield GUESS, varied.only(steps), runs

    def _chances(self, steps: list[Step]) -> dict[Step, float]:
        """For each step, the chance that the violation needs it."""
        suspected = self.failure.likely[0] if self.failure.likely else ()
        usual = min(0.5, USUALLY_NEEDED / (len(suspected) or len(steps)))
        chances = {
            step: usual * (UNSUSPECTED if suspected and step.number not in suspected else 1)
            for step in steps
        }
        for trial in self.trials.every:
            missing = [step for step in steps if step.number not in trial.numbers]
            if trial.shown is Shown.SAME and not trial.is_other:
                chances |= dict.fromkeys(missing, SPARED)
            elif trial.plan.nodes == self.failure.plan.nodes:
                rounds = rounds_in(trial.plan, self.trials.walk)
                rate = 1 - (1 - RARE_RATE) ** rounds if self.is_rare else USUAL_RATE
                passing = 1 - rate * prod(1 - chances[step] for step in missing)
                chances |= {step: min(CERTAIN, chances[step] / passing) for step in missing}
        return chances


def _changes(varied: Variations, unlikely: list[Step], count: int) -> Iterator[tuple[str, Plan]]:
    """``unlikely`` has all steps, and the first ``count`` of them are left out together."""
    plan = varied.failure.plan
    yield from (("fewer faults", fewer) for fewer in varied.fewer_faults())
    if count > 1:
        yield "fewer steps", varied.without(*unlikely[:count])
    if unlikely[1:]:
        yield from (("fewer steps", varied.without(step)) for step in unlikely)
    if sum(bool(step.ways) for step in unlikely) <= 1 or plan.schedule[1:]:
        yield "no walk", varied.only(())
    yield from (("fewer nodes", fewer) for fewer in varied.fewer_nodes())


def _best_count(unlikely: list[Step], chances: dict[Step, float]) -> int:
    """How many of the first steps to leave out, so that the expected gain is greatest."""
    unneeded = accumulate((1 - chances[step] for step in unlikely[:-1]), mul)
    gains = {count: count * chance for count, chance in enumerate(unneeded, 1)}
    return max(gains, key=gains.__getitem__, default=0)


def _length(failure: FailedPlan) -> tuple[int, int]:
    """Of runs with the same steps, the best example has the earliest violation and end."""
    return len(failure.before_violation), failure.sizes().get("step", 0)


def _size(failure: FailedPlan) -> tuple[int, int, int]:
    return len(Variations(failure).steps), len(failure.plan.schedule), len(failure.plan.nodes)
