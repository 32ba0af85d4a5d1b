"""Chooses the trials that reduce a failed run, and divides the time among them."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from math import ceil
from statistics import median

from harness.core.plan import Plan
from harness.core.results.findings import Finding
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.course import WRITTEN, Course
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.shrink import TRIALS, failure_of
from harness.debug.shrink.trial_log import Trial, rate_of
from harness.debug.shrink.walk_needs import MOST_RUNS, REPETITIONS, Needs
from harness.debug.shrink.walk_proposals import PlanSearch
from harness.debug.shrink.walk_variations import Variations
from harness.debug.wanted import Shown, Wanted, worst_violation
from harness.reports.words import counted
from harness.runs.features import crash_states
from harness.series.crowding import Crowding
from harness.suite_results.campaign import RunSummary

SEARCH_SHARE = 0.5
"""The search ends after this share of the time. The rest is for the rate and the cause."""
TESTABLE, LAST_TRIALS = 3, 3
"""While more steps are left, it ends only when the time is down to this many trials in a row."""
CHOICE_SHARE = 0.1
"""This much later, an example that has repeated is preferred to an untried one."""
STRICT_SHARE = 0.4
"""For this share of the time, the search insists on the original's symptom and cause."""
OVERTIME = 1.6
"""A reduced run is of no use without its rate, so its repetitions may raise the limit this much."""
PLAIN, PLAIN_TRIES = "a plain fault", 2
RELIABLE = 3
"""The search ends once a plain run has failed this many times more than it has passed."""
READING = 0.15
"""Each step makes a run this much harder to read, compared with its time."""
USUAL_TRIALS = 35
_LATE = "A shorter run failed once, but there was no time to repeat it."


@dataclass(frozen=True, slots=True)
class Order:
    """A failed run, and the violation that its reduced run must have.

    Attributes:
        finding: the finding of a suite, whose id the reduced run gets.
        began: when that suite began. Its folders are named after this time.
    """

    original: RunRecord
    wanted: Wanted
    finding: Finding | None = None
    began: datetime | None = None

    @property
    def known(self) -> Finding | None:
        """The finding as the user knows it."""
        return self.finding or self.original.ending.own


@dataclass(frozen=True, slots=True)
class Effort:
    """The limits of a reduction. ``each`` and ``most`` are those of :class:`Trials`."""

    limit_s: float
    jobs: int = 0
    each: int = TRIALS
    most: int = 0
    yes: bool = False


class Reducer:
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
        observer: Callable[[str, FailedPlan], None],
    ) -> None:
        self.search = PlanSearch(first, effort.each, observer, repeats=True)
        self.wanted, self._effort, known = order.wanted, effort, order.known
        self._plain, self._observer = plain, observer
        self._cause = known.cause_id if known else ""
        self._began = time.monotonic()
        self._pending: dict[int, Trial] = {}
        self._running = Crowding()
        self._failed: list[tuple[Trial, RunRecord]] = []
        self._records: list[tuple[FailedPlan, Trial, RunRecord]] = []
        self._plain_examples: list[FailedPlan] = []
        self._error, self._is_choosing = "", False
        self._follow(order.original)

    @property
    def best(self) -> Variations | None:
        """The failed trial that repeats fastest. None until a trial has failed."""
        walks = (Variations(one, self.search.is_rare) for one in reversed(self.search.examples))
        return min((*map(Variations, self._plain_examples), *walks), key=self._cost, default=None)

    def _cost(self, example: Variations) -> float:
        """The expected time until it fails again. At first, an untried one counts as certain."""
        trials = self.search.trials.of(example.same())
        rate, own = rate_of(trials), self._made(example.failure)[0]
        times = [trial.wall_s for trial in trials if trial.shown] or [own.wall_s]
        ended = rate.begun - rate.pending
        chance = (rate.failed + 1) / (ended + 1)
        if self._is_choosing:
            chance = (rate.failed + 1 / 2) / (ended + 2)
        return (1 + median(times)) * (1 + READING * len(example.steps)) / chance

    def _made(self, failure: FailedPlan) -> tuple[Trial, RunRecord]:
        return next((trial, record) for found, trial, record in self._records if found is failure)

    def record_of(self, failure: FailedPlan) -> RunRecord:
        """The run of a failed trial."""
        return self._made(failure)[1]

    def needs(self) -> Needs | None:
        """The tests of the best example. None until a trial has failed."""
        if not (best := self.best):
            return None
        record = self.record_of(best.failure)
        is_at_work = best.loses_power_at_work or not best.steps
        syncs = crash_states().suspected_syncs(
            record, self.wanted.anomalies(record)[0], only_folders=is_at_work
        )
        return Needs(best, self.search.trials, syncs)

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
        used_s, ended = self._used_s, len(self.search.trials.every)
        if used_s + self._trial_s < self._effort.limit_s or ended >= USUAL_TRIALS:
            return ""
        minutes = ceil(USUAL_TRIALS * used_s / max(1, ended) / 60)
        return (
            f"There was time for only {counted(ended, 'trial')}. "
            f"`harness shrink --budget {minutes}m` would have enough for a usual reduction."
        )

    def close(self) -> None:
        """Makes the final choice."""
        self.settle_for_others()
        self._is_choosing = True

    def settle_for_others(self) -> None:
        """If no trial could replace the original, accepts another cause or a related symptom."""
        if self.best:
            return
        shown = (worst_violation(record) for _, record in self._failed)
        related = (other for other in shown if other and self.wanted.may_give_way_to(other))
        if not any(self._is_example(record) for _, record in self._failed):
            if not (other := next(related, None)):
                return
            self.wanted = replace(other, course=self.wanted.course)
        self._cause = ""
        for trial, record in self._failed:
            self._count(trial, self.wanted.shown_in(record), record)

    @property
    def _used_s(self) -> float:
        return time.monotonic() - self._began

    @property
    def _trial_s(self) -> float:
        """How long the latest trials took."""
        return median([one.wall_s for one in self.search.trials.every if one.shown][-5:] or [0])

    def next(self) -> Plan | None:
        self._keep_time()
        if self._is_over() or 0 < self._effort.most <= len(self.search.trials.every):
            return None
        if not (self._running.has_room and (trial := self._next_trial())):
            return None
        self._pending[id(trial.plan)] = trial
        self._running.begin(id(trial.plan))
        return trial.plan

    def _keep_time(self) -> None:
        """Lowers the demands on an example, and ends the search, when their times are over."""
        share = (self._used_s + self._trial_s / 2) / self._effort.limit_s
        if share > STRICT_SHARE:
            self.settle_for_others()
        rates = (self.search.trials.counts(one.plan) for one in self._plain_examples)
        is_reliable = any(2 * rate.failed - rate.tried >= RELIABLE - 1 for rate in rates)
        needs = self.needs() if share > self._search_share else None
        # While no example fails again, the search may still find one that does.
        is_settled = needs is not None and (needs.rate.failed > 0 or needs.rate.tried < RELIABLE)
        self.search.is_closed = is_reliable or is_settled
        self._is_choosing = share > self._search_share + CHOICE_SHARE
        # A step that a violation does not need may still make it far more likely.
        best, search = self.best, self.search
        if best and best.steps and search.trials.counts(best.same()).failed:
            is_tried = search.trials.counts(search.variations.same()).tried
            search.failure = best.failure if is_tried else search.failure

    @property
    def _search_share(self) -> float:
        if len(self.search.variations.steps) <= TESTABLE:
            return SEARCH_SHARE
        return max(SEARCH_SHARE, 1 - LAST_TRIALS * self._trial_s / self._effort.limit_s)

    def _is_over(self) -> bool:
        """Whether a further trial would end too late."""
        ends_s, limit_s = self._used_s + self._trial_s, self._effort.limit_s
        if ends_s <= limit_s:
            return False
        best = self.best
        is_due = best and self.search.trials.counts(best.same()).begun < REPETITIONS
        return not (is_due and ends_s <= OVERTIME * limit_s)

    def _next_trial(self) -> Trial | None:
        """A plain run, one of the search, or else a test."""
        search = self.search
        trial = self._plain_trial() or search.next()
        if not (trial or self._pending):
            self.settle_for_others()
            search.each = search.each if self.best else MOST_RUNS  # There is time left.
            trial = self._plain_trial() or search.next()
        return trial or ((needs := self.needs()) and needs.next()) or None

    def _plain_trial(self) -> Trial | None:
        """Each plan gets a few runs, and more while at least half of them fail."""
        trials = self.search.trials
        tries = PLAIN_TRIES if self.search.failure.walk else self.search.each + 1
        for plan in () if self.search.is_closed else self._plain:
            made = trials.of(plan)
            failed = sum(trial.shown is Shown.SAME for trial in made)
            if len(made) < min(max(tries, 2 * failed + 2), REPETITIONS + 1):
                return trials.begin(plan, PLAIN)
        return None

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        trial = self._pending.pop(id(plan))
        course = self.wanted.course if trial.numbers else Course({WRITTEN: 1})
        shown, _, shortfall, _ = replace(self.wanted, course=course).judge(record)
        self._running.end(id(plan), record, is_unclear=shown is Shown.UNCLEAR)
        trial.wall_s = run.wall_s
        if record and run.exit_code is ExitCode.VIOLATION:
            self._failed.append((trial, record))
        elif run.cut:
            # Failed runs end sooner, so the rate would be too high without this one.
            shown = Shown.RELATED
        elif shown is Shown.UNCLEAR:
            self._error = f"The last reason: {shortfall}." if shortfall else run.sentence
        self._count(trial, shown, record)
        # When the time is over, only the repetitions of the reduced run are worth the wait.
        if not (self._is_over() and (best := self.best)):
            return False
        rate = self.search.trials.counts(best.same())
        return self._used_s > self._effort.limit_s and not rate.pending

    def _is_example(self, record: RunRecord) -> bool:
        return self.wanted.is_in(record) and self.wanted.has_headline_of(record)

    def _count(self, trial: Trial, shown: Shown, record: RunRecord | None) -> None:
        found = None
        if record and self._is_example(record):
            causes = {"", *(finding.cause_id for finding in record.ending.findings)}
            trial.is_other = self._cause not in causes
            if not trial.is_other:
                found = failure_of(self.wanted, trial.plan, record)
                self._records.append((found, trial, record))
        if any(trial in self.search.trials.of(plan) for plan in self._plain):
            trial.shown = shown
            if found and not any(one.is_chosen for one in self.search.trials.of(trial.plan)):
                trial.is_chosen = True
                self._plain_examples.append(found)
                self._observer(PLAIN, found)
        elif trial.plan.added_syncs != self.search.failure.plan.added_syncs:
            trial.shown = shown  # It only tests a cause.
        else:
            self.search.learn(trial, shown, found)
            if self.search.has_repeated and shown is Shown.SAME:
                self._follow(self.record_of(self.search.failure))

    def _follow(self, failed: RunRecord) -> None:
        """From now on, a pass must go through the steps of this run, as far as it has them."""
        course = self.wanted.as_in(failed).course.with_any_amounts()
        self.wanted = replace(self.wanted, course=course)
