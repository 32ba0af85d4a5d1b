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

from collections.abc import Iterator
from itertools import accumulate
from math import prod
from operator import mul

from harness.core.plan import Plan
from harness.debug.recurrence import Result
from harness.debug.shrink.shrinking import Failure, Observer, Trial
from harness.debug.shrink.walk_plans import steps_in
from harness.debug.shrink.walk_trials import WalkTrial, WalkTrials
from harness.debug.shrink.walk_variations import Variations
from harness.nemesis.walk.steps import Step

FEW = 8
"""A reader can follow this number of steps."""
USUALLY_NEEDED = 3
"""The number of steps that a violation is expected to need."""
UNSUSPECTED, SPARED, CERTAIN = 0.3, 0.02, 0.9
"""A factor for the chance of a step that is not suspected, and the bounds of all chances."""
USUAL_RATE = 0.8
"""The assumed chance that a run with all needed steps fails."""
DOUBTS = 2
"""If a plan passes in this number of repetitions, and fails in none, it has failed by luck."""
GUESS, REPETITION = "the likely steps", "a repetition"


def shrink_walk(failure: Failure, trial: Trial, each: int, observer: Observer) -> Failure:
    """Like :func:`~harness.debug.shrink.shrinking.shrink`. The result may need no walk at all.

    ``trial`` makes one run.
    """
    search = WalkSearch(failure, each, observer)
    while attempt := search.next():
        found = trial(attempt.plan)
        search.learn(attempt, Result.FAILED if found else Result.PASSED, found)
    return search.failure


class WalkSearch:
    """Chooses smaller plans, and keeps the smallest failure.

    A plan gets up to ``each`` runs, but all get their first run before any gets its second, because
    most plans that can fail do so at once. If the search ``repeats``, it makes sure that a plan of
    few steps fails again, and otherwise returns to the previous one.

    Attributes:
        is_closed: if this is set, it chooses no more plans, and keeps its failure.
    """

    def __init__(
        self, first: Failure, each: int, observer: Observer, *, repeats: bool = False
    ) -> None:
        self.trials = WalkTrials(first.walk)
        self.is_closed = False
        self._each, self._observer, self._repeats = each, observer, repeats
        self._found = [first]
        self._chosen: list[WalkTrial] = []
        self._bases: dict[WalkTrial, Failure] = {}
        self._lucky: list[WalkTrial] = []

    @property
    def failure(self) -> Failure:
        """The smallest failure so far. Its plan has the steps that were really taken."""
        return self._found[-1]

    @property
    def has_repeated(self) -> bool:
        """Whether :attr:`failure` is that of a trial."""
        return len(self._found) > 1

    @property
    def is_small(self) -> bool:
        return self.has_repeated and _is_small(self.failure)

    def next(self) -> WalkTrial | None:
        """Begins a trial. None if none is left, at least until another one has ended."""
        if self.is_closed or not self.failure.walk:
            return None
        for change, plan, runs in self._candidates():
            earlier = self.trials.of(plan)
            if len(earlier) < runs and not any(one in self._lucky for one in earlier):
                trial = self.trials.begin(plan, change)
                self._bases[trial] = self.failure
                return trial
        return None

    def learn(self, trial: WalkTrial, result: Result, found: Failure | None) -> None:
        """``found`` is the trial's failure, if it may replace the original one."""
        trial.result = result
        if found and self._is_shorter_example(trial, found):
            self._found[-1] = found
        elif self.is_closed:
            return
        elif found and self._is_progress(trial, found):
            trial.is_chosen = True
            self._found.append(found)
            self._chosen.append(trial)
            self._observer(trial.change, found)
        elif self._is_doubted():
            counts = self.trials.counts(Variations(self.failure).same())
            if counts.passed >= DOUBTS and not counts.failed:
                self._give_up_last()

    def _is_shorter_example(self, trial: WalkTrial, found: Failure) -> bool:
        """Whether it has the same steps, but fewer of those that only follow the violation."""
        same = self.trials.of(Variations(self.failure).same()) if self.has_repeated else []
        is_same = trial in same and self.trials.of(Variations(found).same()) is same
        return is_same and found.sizes().get("step", 0) < self.failure.sizes().get("step", 0)

    def _is_progress(self, trial: WalkTrial, found: Failure) -> bool:
        if not self.has_repeated and not steps_in(self.failure.plan, self.failure.walk):
            return True
        old, new = _size(self.failure), _size(found)
        is_variation = self._bases.get(trial) is self.failure and trial.change != REPETITION
        return new < old or (new == old and (is_variation or not self.has_repeated))

    def _is_doubted(self) -> bool:
        """Whether the smallest failure has to fail again, because the previous one would do."""
        return self._repeats and len(self._found) > 2 and _is_small(self._found[-2])

    def _give_up_last(self) -> None:
        self._lucky.append(self._chosen.pop())
        self._found.pop()
        self._observer("back to a plan that fails more often", self.failure)

    def _candidates(self) -> Iterator[tuple[str, Plan, int]]:
        """Each change with its plan, and the number of runs that this may have had."""
        failure, varied = self.failure, Variations(self.failure)
        steps = varied.steps
        if not steps:  # A run that was cut short has none, and one of 0.5.0 has others.
            yield "recorded steps", failure.plan, self._each
            return
        if failure.plan.simulated:
            yield "no walk", varied.only(()), 1
        if not self.has_repeated:
            yield from self._guesses(varied)
        elif self._is_doubted():
            counts = self.trials.counts(varied.same())
            if not (counts.failed or counts.pending) and counts.begun < DOUBTS:
                yield REPETITION, varied.same(), len(self.trials.of(varied.same())) + 1
        chances = self._chances(steps)
        unlikely = sorted(steps, key=chances.__getitem__)
        for runs in range(1, self._each + 1):
            for change, plan in _changes(varied, unlikely, _best_count(unlikely, chances)):
                yield change, plan, runs

    def _guesses(self, varied: Variations) -> Iterator[tuple[str, Plan, int]]:
        """Each guess gets about the same time, so a short one is repeated before a long one."""
        before = self.failure.before_violation
        last, count = [before], FEW
        while count < len(before):
            last.append(before[-count:])
            count *= 2
        guesses = [
            [step for step in varied.steps if step.number in numbers]
            for numbers in (*self.failure.likely, *last)
        ]
        turns = [(steps, runs) for runs in range(1, self._each + 1) for steps in guesses if steps]
        for steps, runs in sorted(turns, key=lambda turn: len(turn[0]) * turn[1]):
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
            if trial.result is Result.FAILED and trial not in self._lucky:
                chances |= dict.fromkeys(missing, SPARED)
            elif trial.plan.nodes == self.failure.plan.nodes:
                passing = 1 - USUAL_RATE * prod(1 - chances[step] for step in missing)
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
    for step in varied.steps:
        yield from (("a simpler step", simpler) for _, simpler in varied.simpler(step))


def _best_count(unlikely: list[Step], chances: dict[Step, float]) -> int:
    """How many of the first steps to leave out, so that the expected gain is greatest."""
    unneeded = accumulate((1 - chances[step] for step in unlikely[:-1]), mul)
    gains = {count: count * chance for count, chance in enumerate(unneeded, 1)}
    return max(gains, key=gains.__getitem__, default=0)


def _is_small(failure: Failure) -> bool:
    return len(Variations(failure).steps) < FEW  # The walk adds a step that heals.


def _size(failure: Failure) -> tuple[int, int, int]:
    return len(Variations(failure).steps), len(failure.plan.schedule), len(failure.plan.nodes)
