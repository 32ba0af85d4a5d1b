"""The goal of a short run on real nodes that fails often, and whose cause is tested."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import ceil
from pathlib import Path
from statistics import median

from harness.core.plan import Plan
from harness.core.results.reduction import Reduction
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.course import WRITTEN, Course
from harness.debug.rate import Rate
from harness.debug.shrink.failed_plan import FailedPlan, Observer
from harness.debug.shrink.plan_search import PlanSearch
from harness.debug.shrink.shrink import failure_of
from harness.debug.shrink.trial_log import Trial, rate_of
from harness.debug.shrink.walk_needs import MOST_RUNS, REPETITIONS, Needs
from harness.debug.shrink.walk_variations import Variations
from harness.debug.wanted import Shown, Wanted, worst_violation
from harness.reports.words import counted
from harness.runs.features import crash_states
from harness.series.driver import Budget
from harness.series.reduction.goal import Effort, Goal, Order, Reduced
from harness.series.reduction.tested_run import INTERRUPTED, TestedRun
from harness.series.trials import TrialOptions
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary

SEARCH_SHARE = 0.5
"""The search ends after this share of the time. The rest is for the rate and the cause."""
TESTABLE = 3
"""The number of steps whose tests fit into this time."""
LAST_TRIALS = 3
"""While more steps are left, the search ends only when the time is down to this many trials."""
CHOICE_SHARE = 0.1
"""This much later, an example that has repeated is preferred to an untried one."""
STRICT_SHARE = 0.4
"""For this share of the time, the search insists on the original's symptom and cause."""
OVERTIME = 1.6
"""A reduced run is of no use without its rate, so its repetitions may raise the limit this much."""
PLAIN = "a plain fault"
PLAIN_TRIES = 2
RELIABLE = 3
"""The search ends once a plain run has failed this many times more than it has passed."""
READING = 0.15
"""Each step makes a run this much harder to read, compared with its time."""
USUAL_TRIALS = 35
_NO_WALK = "This run needs no walk. To reduce its calls too, shrink it again."
_LATE = "A shorter run failed once, but there was no time to repeat it."


class RepeatableRun(Goal):
    """Tries plain runs and fewer steps, keeps what repeats fastest, and then tests its cause.

    If a system has several defects with one symptom, a trial may show another of them. So it
    replaces the original only if it has its symptom and its likely cause, unless none has these.

    Attributes:
        wanted: the violation of the reduced run. It may become a related one.
    """

    def __init__(
        self,
        first: FailedPlan,
        plain: Sequence[Plan],
        order: Order,
        effort: Effort,
        observer: Observer,
    ) -> None:
        super().__init__(PlanSearch(first, effort.each, observer, keeps_rate=True), order, effort)
        self.wanted = order.wanted
        self._plain = plain
        self._observer = observer
        self._cause = order.known.cause_id if order.known else ""
        self._failed: list[tuple[Trial, RunRecord]] = []
        self._examples: list[_Example] = []
        self._plain_examples: list[FailedPlan] = []
        self._error = ""
        self._is_choosing = False
        self._follow(order.original)

    def trial_options(self, accepted: Accepted) -> TrialOptions:
        """The trials continue after accepted findings, and end with the overtime."""
        budget = Budget(time.time() + OVERTIME * self.effort.limit_s)
        return TrialOptions(accepted=accepted, jobs=self.effort.jobs, budget=budget)

    @property
    def best(self) -> Variations | None:
        """The failed trial that repeats fastest. None until a trial has failed."""
        plain = [Variations(failure) for failure in self._plain_examples]
        walks = [Variations(failure, self.search.is_rare) for failure in self.search.examples]
        return min(plain + walks[::-1], key=self._cost, default=None)

    def _cost(self, example: Variations) -> float:
        """The expected time until an example fails again, with a penalty for each of its steps.

        Until the final choice begins, an untried example counts as certain to fail.
        """
        trials = self.search.trials.of(example.same())
        times = [trial.wall_s for trial in trials if trial.shown]
        run_s = median(times) if times else self._example_of(example.failure).trial.wall_s
        rate = rate_of(trials)
        ended = rate.begun - rate.pending
        if self._is_choosing:
            chance = (rate.failed + 1 / 2) / (ended + 2)
        else:
            chance = (rate.failed + 1) / (ended + 1)
        return (1 + run_s) * (1 + READING * len(example.steps)) / chance

    def _example_of(self, failure: FailedPlan) -> _Example:
        return next(example for example in self._examples if example.failure is failure)

    def needs(self) -> Needs | None:
        """The tests of the best example. None until a trial has failed."""
        best = self.best
        if best is None:
            return None
        record = self._example_of(best.failure).record
        is_at_work = best.loses_power_at_work or not best.steps
        syncs = crash_states().suspected_syncs(
            record, self.wanted.anomalies(record)[0], only_folders=is_at_work
        )
        return Needs(best, self.search.trials, syncs)

    def next(self) -> Plan | None:
        """Returns the next plan. As time passes, it accepts other examples and ends the search."""
        used_share = (self._used_s + self._trial_s / 2) / self.effort.limit_s
        if used_share > STRICT_SHARE:
            self._settle_for_others()
        is_late = used_share > self._search_share
        self.search.is_closed = self._has_reliable_plain_run() or (is_late and self._is_settled())
        self._is_choosing = used_share > self._search_share + CHOICE_SHARE
        self._return_to_best()
        return super().next()

    @property
    def _search_share(self) -> float:
        if len(self.search.variations.steps) <= TESTABLE:
            return SEARCH_SHARE
        return max(SEARCH_SHARE, 1 - LAST_TRIALS * self._trial_s / self.effort.limit_s)

    def _has_reliable_plain_run(self) -> bool:
        """Whether a plain plan has failed so often that the search can end."""
        for example in self._plain_examples:
            rate = self.search.trials.counts(example.plan)
            failures = rate.failed + 1  # The rate leaves out the example itself.
            passes = rate.tried - rate.failed
            if failures - passes >= RELIABLE:
                return True
        return False

    def _is_settled(self) -> bool:
        """Whether the best example has failed again, or has had too few runs to be given up."""
        needs = self.needs()
        return needs is not None and (needs.rate.failed > 0 or needs.rate.tried < RELIABLE)

    def _return_to_best(self) -> None:
        """Continues the search from the example that repeats fastest, even if it is larger.

        A step that a violation does not need may still make it far more likely.
        """
        best = self.best
        if best is None or not best.steps:
            return
        trials = self.search.trials
        is_smallest_tried = trials.counts(self.search.variations.same()).tried > 0
        if is_smallest_tried and trials.counts(best.same()).failed:
            self.search.continue_from(best.failure)

    def _settle_for_others(self) -> None:
        """If no trial could replace the original, accepts another cause or a related symptom."""
        if self.best:
            return
        if not any(self._is_example(record) for _, record in self._failed):
            related = self._related_violation()
            if related is None:
                return
            self.wanted = replace(related, course=self.wanted.course)
        self._cause = ""
        for trial, record in self._failed:
            self._note(trial, self.wanted.shown_in(record), record)

    def _related_violation(self) -> Wanted | None:
        """The first violation of a trial that may stand for the wanted one."""
        for _, record in self._failed:
            other = worst_violation(record)
            if other and self.wanted.may_give_way_to(other):
                return other
        return None

    def _is_over(self) -> bool:
        """Whether time is up. There is overtime while the best example lacks repetitions."""
        if not super()._is_over():
            return False
        if self._used_s + self._trial_s > OVERTIME * self.effort.limit_s:
            return True
        best = self.best
        return best is None or self.search.trials.counts(best.same()).begun >= REPETITIONS

    def _abandons_trials(self) -> bool:
        """Whether the time is over, and no pending trial is a repetition of the best example."""
        if self._used_s <= self.effort.limit_s or not self._is_over():
            return False
        best = self.best
        return best is not None and not self.search.trials.counts(best.same()).pending

    def _next_trial(self) -> Trial | None:
        """Begins a plain run, or else a trial of the search, or else a test of the best example."""
        trial = self._plain_trial() or self.search.next()
        if trial is None and not self._pending:
            self._settle_for_others()
            if self.best is None:  # There is time left.
                self.search.each = MOST_RUNS
            trial = self._plain_trial() or self.search.next()
        if trial:
            return trial
        needs = self.needs()
        return needs.next() if needs else None

    def _plain_trial(self) -> Trial | None:
        """Begins a run of a plain plan. Each gets a few, and more while half of them fail."""
        if self.search.is_closed:
            return None
        trials = self.search.trials
        fewest = PLAIN_TRIES if self.search.failure.walk else self.search.each + 1
        for plan in self._plain:
            made = trials.of(plan)
            failed = sum(trial.shown is Shown.SAME for trial in made)
            due = max(fewest, 2 * failed + 2)
            if len(made) < min(due, REPETITIONS + 1):
                return trials.begin(plan, PLAIN)
        return None

    def _count(self, trial: Trial, run: RunSummary, record: RunRecord | None) -> Shown:
        """Notes the run of a trial, and returns what it has shown."""
        # A trial that has no steps of a walk needs only one write to count as a pass.
        course = self.wanted.course if trial.numbers else Course({WRITTEN: 1})
        judged = replace(self.wanted, course=course).judge(record)
        shown = judged.shown
        if record and run.exit_code is ExitCode.VIOLATION:
            self._failed.append((trial, record))
        elif run.cut:
            # Failed runs end sooner, so the rate would be too high without this one.
            shown = Shown.RELATED
        elif shown is Shown.UNCLEAR and judged.shortfall:
            self._error = f"The last reason: {judged.shortfall}."
        elif shown is Shown.UNCLEAR:
            self._error = run.sentence
        self._note(trial, shown, record)
        return judged.shown

    def _note(self, trial: Trial, shown: Shown, record: RunRecord | None) -> None:
        """Keeps a trial's result. The search learns it, except for plain runs and added syncs."""
        found = self._add_example(trial, record) if record else None
        trial.shown = shown
        is_plain = any(trial in self.search.trials.of(plan) for plan in self._plain)
        tests_a_sync = trial.plan.added_syncs != self.search.failure.plan.added_syncs
        if is_plain and found:
            self._add_plain_example(trial, found)
        if is_plain or tests_a_sync:
            self.search.dismiss(trial)
            return
        self.search.learn(trial, shown, found)
        if self.search.has_repeated and shown is Shown.SAME:
            self._follow(self._example_of(self.search.failure).record)

    def _is_example(self, record: RunRecord) -> bool:
        return self.wanted.is_in(record) and self.wanted.has_headline_of(record)

    def _add_example(self, trial: Trial, record: RunRecord) -> FailedPlan | None:
        """Keeps and returns the failure of a trial if it may replace the original. Else None."""
        if not self._is_example(record):
            return None
        causes = {finding.cause_id for finding in record.ending.findings}
        trial.is_other = bool(self._cause) and self._cause not in causes
        if trial.is_other:
            return None
        found = failure_of(self.wanted, trial.plan, record)
        self._examples.append(_Example(found, trial, record))
        return found

    def _add_plain_example(self, trial: Trial, found: FailedPlan) -> None:
        """The first failure of a plan is its example, and the later ones give its rate."""
        if not any(other.is_chosen for other in self.search.trials.of(trial.plan)):
            trial.is_chosen = True
            self._plain_examples.append(found)
            self._observer(PLAIN, found)

    def _follow(self, failed: RunRecord) -> None:
        """From now on, a pass must go through the steps of this run, as far as it has them."""
        course = self.wanted.as_in(failed).course.with_any_amounts()
        self.wanted = replace(self.wanted, course=course)

    def close(self) -> None:
        """Makes the final choice."""
        self._settle_for_others()
        self._is_choosing = True

    def store(self, _scratch: Path, /, out: Path, accepted: Accepted) -> Reduced:
        """Copies the best example to ``out``, if it has failed again or had no chance to."""
        self.close()
        needs = self.needs()
        if needs is None or not self._is_worth_storing(needs.rate):
            return self._without_result()
        tested = TestedRun(
            needs=needs,
            source=self._example_of(needs.failure).record.folder,
            order=self.order,
            wanted=self.wanted,
            damage=self.damage,
            is_interrupted=self.is_interrupted,
            time_advice=self.time_advice(),
        )
        record = tested.store(out, accepted)
        assert record.repeats.reduction
        return Reduced(
            record=record,
            failure=needs.failure,
            trials=self._trials_begun,
            is_interrupted=self.is_interrupted,
            reduction=record.repeats.reduction,
            rate=Rate() if self.damage else needs.rate,
            remarks=() if needs.failure.walk else (_NO_WALK,),
        )

    def _is_worth_storing(self, rate: Rate) -> bool:
        """Whether the example has failed again, or the trials ended early without repeating it."""
        is_ended_early = self.is_interrupted or bool(self.damage) or self._has_all_trials
        return rate.failed > 0 or (is_ended_early and not rate.tried)

    def _without_result(self) -> Reduced:
        if self.is_interrupted:
            obstacle = INTERRUPTED
        else:
            obstacle = self.damage or f"{self.obstacle()} {self.time_advice()}".rstrip()
        return Reduced(
            record=None,
            failure=self.first,
            trials=self._trials_begun,
            is_interrupted=self.is_interrupted,
            reduction=Reduction(obstacle),
            remarks=(f"{obstacle} So the result is a copy of the original.",),
        )

    def obstacle(self) -> str:
        """Why no trial has failed twice."""
        if needs := self.needs():
            again = counted(needs.rate.tried, "repetition")
            return f"A shorter run failed once, but not in {again}." if needs.rate.tried else _LATE
        if self._failed:
            return "Shorter runs showed only other violations."
        if passed := rate_of(self.search.trials.every).passed:
            return f"The violation did not show in {counted(passed, 'shorter run')}."
        return f"No shorter run had a verdict. {self._error or 'The time was too short.'}"

    def time_advice(self) -> str:
        """How long the trials would need, if a slow system has allowed only a few of them."""
        has_time_left = self._used_s + self._trial_s < self.effort.limit_s
        if has_time_left or self._trials_begun >= USUAL_TRIALS:
            return ""
        minutes = ceil(USUAL_TRIALS * self._used_s / max(1, self._trials_begun) / 60)
        return (
            f"There was time for only {counted(self._trials_begun, 'trial')}. "
            f"`harness shrink --budget {minutes}m` would have enough for a usual reduction."
        )


@dataclass(frozen=True, slots=True)
class _Example:
    """A failed trial that may replace the original."""

    failure: FailedPlan
    trial: Trial
    record: RunRecord
