"""Gives the reducer the proposals for a plan, and decides which failures are smaller."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import NamedTuple

from harness.analysis.reducer import Attempt, Proposal, Reducer
from harness.core.plan import Plan
from harness.debug.shrink.failed_plan import FailedPlan, Observer
from harness.debug.shrink.plan_proposals import plan_proposals
from harness.debug.shrink.trial_log import Trial, TrialLog, seeded
from harness.debug.shrink.walk_proposals import REPETITION, WalkProposer
from harness.debug.shrink.walk_variations import Variations
from harness.debug.walk_plans import steps_in
from harness.debug.wanted import Shown

TRIALS = 3
"""The number of seeds with which a smaller plan is tried.

If no run with these seeds has the violation, the search assumes that the plan does not cause it.
"""


class SearchEnded(Exception):
    """A trial raises this at a limit of time or of runs, and after an interruption."""


class PlanSearch:
    """Begins the trials of smaller plans: first with fewer steps, and then without a walk.

    A plan gets up to ``each`` runs. If the search ``keeps_rate``, it also finds out whether the
    violation is rare, and keeps all calls, because fewer would make it rarer.

    Attributes:
        examples: the failures of trials that were the smallest one in their time.
        is_rare: whether a run with all needed steps has passed them once.
        is_closed: if this is set, it begins no more trials, and keeps the steps of its failure.
    """

    def __init__(
        self, first: FailedPlan, each: int, observer: Observer, *, keeps_rate: bool = False
    ) -> None:
        self.each = each
        self.trials = TrialLog(first.walk)
        self.examples: list[FailedPlan] = []
        self.is_rare = False
        self.is_closed = False
        self._observer = observer
        self._keeps_rate = keeps_rate
        self._reducer = Reducer(first, self._propose, _fingerprint)
        self._attempts: dict[Trial, Attempt[FailedPlan, Plan]] = {}

    @property
    def failure(self) -> FailedPlan:
        """The smallest one so far. Its plan has the steps that were really taken."""
        return self._reducer.smallest

    @property
    def has_repeated(self) -> bool:
        """Whether a trial has failed."""
        return bool(self.examples)

    @property
    def variations(self) -> Variations:
        """Nothing is known about the rate before the first trial has failed."""
        may_be_rare = self._keeps_rate and not self.has_repeated
        return Variations(self.failure, self.is_rare or may_be_rare)

    def continue_from(self, example: FailedPlan) -> None:
        """Takes another one of the examples as the smallest failure."""
        self._reducer.continue_from(example)

    def _propose(self, failure: FailedPlan) -> Iterable[Proposal[Plan]]:
        """The smaller plans for a failure. Without a walk, a search that keeps calls has none."""
        if failure.walk:
            proposer = WalkProposer(
                self.variations,
                self.trials,
                self.each,
                has_failed=self.has_repeated,
                keeps_rate=self._keeps_rate,
            )
            return proposer.proposals()
        return () if self._keeps_rate else plan_proposals(failure, self.each)

    def next(self) -> Trial | None:
        """Begins a trial. None if none is left, at least until another one has ended."""
        if self.is_closed:
            return None
        if self.failure.walk:
            self._reducer.ask_again()  # Each trial changes the chances of all steps.
        attempt = self._reducer.next()
        if attempt is None:
            return None
        trial = self.trials.add(seeded(attempt.candidate, attempt.run), attempt.proposal.name)
        self._attempts[trial] = attempt
        return trial

    def learn(self, trial: Trial, shown: Shown, found: FailedPlan | None) -> None:
        """Notes what a trial has shown, and continues from its failure if that is progress.

        ``found`` is None unless the trial's failure may replace the original. The trial may also
        be a test of a cause, which the search has not begun.
        """
        trial.shown = shown
        trial.is_prompt = found is not None and not Variations(found).is_late
        if self._keeps_rate and trial.change == REPETITION and shown is not Shown.SAME:
            self.is_rare = True
        attempt = self._attempts.pop(trial, None)
        is_variation = attempt is not None and attempt.base is self.failure
        if found and self._repeats_smallest(trial, found):
            self._keep_shorter_example(found)
        elif found and self._is_progress(found, is_variation=is_variation):
            self._choose(trial, found)
        if attempt:
            self._reducer.learn(attempt, found if trial.is_chosen else None)

    def dismiss(self, trial: Trial) -> None:
        """Ends a trial whose result does not concern the search."""
        if attempt := self._attempts.pop(trial, None):
            self._reducer.learn(attempt, None)

    def _repeats_smallest(self, trial: Trial, found: FailedPlan) -> bool:
        """Whether a trial has failed with the plan and the size of the smallest failure."""
        if not (self.has_repeated and self._compares_steps):
            return False
        has_same_plan = trial in self.trials.of(self.variations.same())
        return has_same_plan and _size(found) == _size(self.failure)

    @property
    def _compares_steps(self) -> bool:
        """Whether steps, faults and nodes tell plans apart, because no calls are removed."""
        return bool(self.failure.walk) or self._keeps_rate

    def _keep_shorter_example(self, found: FailedPlan) -> None:
        """Replaces the smallest failure by a repetition of it that has failed or ended earlier."""
        old = self.failure
        if _length(found) < _length(old):
            self.examples = [found if example is old else example for example in self.examples]
            self.continue_from(found)

    def _is_progress(self, found: FailedPlan, *, is_variation: bool) -> bool:
        """Whether a failure should replace the smallest one.

        ``is_variation`` means that its plan was derived from the smallest failure. Other trials
        began before the last progress, and may be larger.
        """
        if self.is_closed:
            return False
        if not self._compares_steps:
            return is_variation
        if self.has_repeated and not is_variation:
            return _size(found) < _size(self.failure)
        has_steps = bool(steps_in(self.failure.plan, self.failure.walk))
        gives_first_steps = not self.has_repeated and not has_steps
        return gives_first_steps or _size(found) <= _size(self.failure)

    def _choose(self, trial: Trial, found: FailedPlan) -> None:
        """Makes the failure of a trial the smallest one, and informs the observer."""
        trial.is_chosen = True
        self.examples.append(found)
        self.is_rare |= Variations(found).is_late
        self.continue_from(found)
        self._observer(trial.change, found)


def shrink(
    first: FailedPlan,
    run: Callable[[Plan], FailedPlan | None],
    each: int = 1,
    observer: Observer = lambda *_: None,
) -> FailedPlan:
    """The smallest failure that one trial at a time finds, until ``run`` raises SearchEnded."""
    search = PlanSearch(first, each, observer)
    with suppress(SearchEnded):
        while trial := search.next():
            found = run(trial.plan)
            search.learn(trial, Shown.SAME if found else Shown.PASSED, found)
    return search.failure


def _fingerprint(plan: Plan) -> int:
    return hash(repr(plan))


class _Size(NamedTuple):
    steps: int
    faults: int
    nodes: int


def _size(failure: FailedPlan) -> _Size:
    plan = failure.plan
    return _Size(len(Variations(failure).steps), len(plan.schedule), len(plan.nodes))


def _length(failure: FailedPlan) -> tuple[int, int]:
    """The numbers of steps until the violation, and until the end."""
    return len(failure.before_violation), failure.sizes().get("step", 0)
