"""Proposes walks with fewer and simpler steps.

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
from dataclasses import dataclass
from math import prod
from typing import NamedTuple

from harness.analysis.proposals import given
from harness.analysis.reducer import Proposal
from harness.core.plan import Plan
from harness.debug.shrink.trial_log import TrialLog
from harness.debug.shrink.walk_variations import Variations
from harness.debug.walk_plans import rounds_in
from harness.debug.wanted import Shown
from harness.nemesis.walk.steps import Step

FEWEST_LAST = 8
"""If the likely steps are not enough, the last steps are tried: this many, twice as many, …"""
USUALLY_NEEDED = 3
"""The number of steps that a violation is expected to need."""
UNSUSPECTED = 0.3
"""A factor for the chance of a step that is not suspected."""
LOWEST_CHANCE = 0.02
HIGHEST_CHANCE = 0.9
USUAL_RATE = 0.8
"""The assumed chance that one round of all needed steps fails."""
RARE_RATE = 0.3
"""The same for a rare violation."""
GUESS = "the likely steps"
REPETITION = "a repetition"


class _Candidate(NamedTuple):
    """A plan, and the number of runs that it may have at this place of the order."""

    change: str
    plan: Plan
    runs: int


@dataclass(frozen=True, slots=True)
class WalkProposer:
    """Proposes the next trials of a failed walk, from the results of all earlier ones.

    All plans get their first run before any gets its second, because most plans that can fail do
    so at once.

    Attributes:
        each: the most runs of one plan.
        has_failed: whether any trial has failed.
        keeps_rate: whether the result must fail often. Its steps then keep the details that no
            cause can name, because these may make the violation more likely.
    """

    varied: Variations
    trials: TrialLog
    each: int
    has_failed: bool
    keeps_rate: bool

    def proposals(self) -> Iterator[Proposal[Plan]]:
        """Each plan that needs a further run, with the seed of this run."""
        for change, plan, runs in self._candidates():
            earlier = len(self.trials.of(plan))
            if earlier < runs:
                yield given((self.trials.key(plan), earlier), self.trials.reseeded(plan), change)

    @property
    def _is_rare(self) -> bool:
        """Before the first failure, the variations only assume that it is."""
        return self.has_failed and self.varied.is_rare

    def _candidates(self) -> Iterator[_Candidate]:
        """Yields the plans in the order of their trials. A plan comes again for a further run."""
        varied = self.varied
        if not varied.steps:  # A run that was cut short has none.
            yield _Candidate("recorded steps", varied.failure.plan, self.each)
            return
        if varied.failure.plan.simulated:
            yield _Candidate("no walk", varied.only(()), runs=1)
        if self.has_failed:
            yield from self._repetition()
        else:
            yield from self._guesses()
        chances = self._chances()
        for runs in range(1, self.each + 1):
            for change, plan in self._smaller(chances):
                yield _Candidate(change, plan, runs)
            for plan in self._simpler():
                yield _Candidate("a simpler step", plan, runs)

    def _repetition(self) -> Iterator[_Candidate]:
        """One repetition of each failure shows whether the violation is rare."""
        same = self.varied.same()
        if self.keeps_rate and not self._is_rare and not self.trials.counts(same).begun:
            yield _Candidate(REPETITION, same, len(self.trials.of(same)) + 1)

    def _guesses(self) -> list[_Candidate]:
        """Returns the plans with guessed steps, in the order of the time that their runs take.

        So a short guess may be repeated before a long one gets its first run.
        """
        varied = self.varied
        guesses = [
            [step for step in varied.steps if step.number in numbers]
            for numbers in self._guessed_numbers()
        ]
        turns = [(steps, runs) for runs in range(1, self.each + 1) for steps in guesses if steps]

        def steps_taken(turn: tuple[list[Step], int]) -> int:
            steps, runs = turn
            return len(steps) * varied.rounds(len(steps)) * runs

        turns.sort(key=steps_taken)
        return [_Candidate(GUESS, varied.only(steps), runs) for steps, runs in turns]

    def _guessed_numbers(self) -> Iterator[tuple[int, ...]]:
        """The likely steps, all steps, and the last 8, 16, … steps."""
        failure = self.varied.failure
        yield from failure.likely
        yield failure.before_violation
        count = FEWEST_LAST
        while count < len(failure.before_violation):
            yield failure.before_violation[-count:]
            count *= 2

    def _smaller(self, chances: dict[Step, float]) -> Iterator[tuple[str, Plan]]:
        """The plans with fewer faults, steps or nodes. The least likely steps go first."""
        varied = self.varied
        for plan in varied.fewer_faults():
            yield "fewer faults", plan
        steps = sorted(varied.steps, key=chances.__getitem__)
        count = _best_count([chances[step] for step in steps])
        if count > 1:
            yield "fewer steps", varied.without(*steps[:count])
        if len(steps) > 1:
            for step in steps:
                yield "fewer steps", varied.without(step)
        harmful = [step for step in steps if step.ways]
        has_other_faults = len(varied.failure.plan.schedule) > 1
        if len(harmful) <= 1 or has_other_faults:
            yield "no walk", varied.only(())
        for plan in varied.fewer_nodes():
            yield "fewer nodes", plan

    def _simpler(self) -> Iterator[Plan]:
        """Yields the plans in which one step is simpler.

        A rare violation gets none, because the details of its steps may make it more likely.
        """
        if self._is_rare:
            return
        forms = self.varied.softer if self.keeps_rate else self.varied.simpler
        for step in self.varied.steps:
            for _, plan in forms(step):
                yield plan

    def _chances(self) -> dict[Step, float]:
        """For each step, the chance that the violation needs it."""
        chances = self._prior_chances()
        for trial in self.trials.every:
            missing = [step for step in chances if step.number not in trial.numbers]
            if trial.shown is Shown.SAME and not trial.is_other:
                chances |= dict.fromkeys(missing, LOWEST_CHANCE)
            elif trial.plan.nodes == self.varied.failure.plan.nodes:
                # Bayes' rule. The trial has passed, or is assumed to pass.
                none_is_needed = prod(1 - chances[step] for step in missing)
                passes = 1 - none_is_needed * self._assumed_rate(trial.plan)
                chances |= {step: min(HIGHEST_CHANCE, chances[step] / passes) for step in missing}
        return chances

    def _prior_chances(self) -> dict[Step, float]:
        """The chance that each step is needed, before any trial. Suspected steps get more."""
        steps = self.varied.steps
        likely = self.varied.failure.likely
        suspected = likely[0] if likely and likely[0] else [step.number for step in steps]
        usual = min(0.5, USUALLY_NEEDED / len(suspected))
        return {step: usual if step.number in suspected else usual * UNSUSPECTED for step in steps}

    def _assumed_rate(self, plan: Plan) -> float:
        """The chance that a plan fails if it has all needed steps."""
        if not self._is_rare:
            return USUAL_RATE
        return 1 - (1 - RARE_RATE) ** rounds_in(plan, self.trials.walk)


def _best_count(chances: list[float]) -> int:
    """How many of the first steps to leave out, so that the expected gain is greatest."""

    def gain(count: int) -> float:
        return count * prod(1 - chance for chance in chances[:count])

    return max(range(1, len(chances)), key=gain, default=0)
