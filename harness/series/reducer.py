"""Chooses the trials that reduce a failed walk, and divides the time among them."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from math import ceil

from harness.core.plan import Plan
from harness.core.results.defects import Defect
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.shrink.shrink import TRIALS, failure_of
from harness.debug.shrink.shrinking import Failure
from harness.debug.shrink.walk_needs import FEWEST_PASSES, REPETITIONS, Needs
from harness.debug.shrink.walk_shrinking import GUESS, WalkSearch
from harness.debug.shrink.walk_trials import WalkTrial, rate_of
from harness.debug.wanted import Shown, Wanted, worst_violation
from harness.reports.words import counted
from harness.runs.crashes.suspects import suspected_syncs
from harness.suite_results.campaign import RunSummary

TESTS_SHARE, TESTABLE = 0.45, 4
"""The share of the time for the tests. If more steps are left by then, the tests get it on top."""
READABLE, LONG_SHARE = 8, 1.25
"""While more steps are left, the search gets this share of the time, and the tests get the rest."""
STRICT_SHARE = 0.4
"""For this share of the time, the search insists on the original's symptom and cause."""
USUAL_TRIALS = round((REPETITIONS + TESTABLE * FEWEST_PASSES) / TESTS_SHARE)


@dataclass(frozen=True, slots=True)
class Order:
    """A failed walk, and the violation that its small run must have.

    Attributes:
        finding: the finding of a suite, whose id the small run gets.
        began: when that suite began. Its folders are named after this time.
    """

    original: RunRecord
    wanted: Wanted
    finding: Defect | None = None
    began: datetime | None = None

    @property
    def known(self) -> Defect | None:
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
    """First searches, and then tests. The tests also use the processes that the search leaves.

    If a system has several defects with one symptom, fewer steps may show another of them. So a
    trial replaces the original only if it has its symptom and its likely cause, unless no trial has
    these.

    Attributes:
        wanted: the violation of the small run. It may become a related one.
    """

    def __init__(
        self,
        first: Failure,
        order: Order,
        effort: Effort,
        observer: Callable[[str, Failure], None],
    ) -> None:
        self.search = WalkSearch(first, effort.each, observer, repeats=True)
        self.wanted, self._effort, known = order.wanted, effort, order.known
        self._cause = known.cause_id if known else ""
        self._began, self._closed_s = time.monotonic(), 0.0
        self._pending: dict[int, WalkTrial] = {}
        self._failed: list[tuple[WalkTrial, RunRecord]] = []
        self._records: list[tuple[Failure, RunRecord]] = []
        self._error = ""
        self._follow(order.original)

    @property
    def smallest(self) -> RunRecord:
        return next(record for found, record in self._records if found is self.search.failure)

    def needs(self) -> Needs | None:
        """None until a trial has failed."""
        if not self.search.has_repeated:
            return None
        varied, record = self.search.variations, self.smallest
        is_at_work = varied.loses_power_at_work
        syncs = suspected_syncs(record, self.wanted.anomalies(record)[0], only_folders=is_at_work)
        return Needs(varied, self.search.trials, syncs)

    def obstacle(self) -> str:
        """Why no trial has failed."""
        if self._failed:
            return "Shorter runs showed only other violations."
        if passed := rate_of(self.search.trials.every).passed:
            return f"The violation did not show in {counted(passed, 'shorter run')}."
        return f"No shorter run had a verdict. {self._error or 'The time was too short.'}"

    def time_advice(self) -> str:
        """How long the trials would need, if a slow system has allowed only a few of them."""
        used_s, ended = time.monotonic() - self._began, len(self.search.trials.every)
        if used_s < self._effort.limit_s or ended >= USUAL_TRIALS:
            return ""
        minutes = ceil(USUAL_TRIALS * used_s / max(1, ended) / 60)
        return (
            f"There was time for only {counted(ended, 'trial')}. "
            f"`harness shrink --budget {minutes}m` would have enough for a usual reduction."
        )

    def settle_for_others(self) -> None:
        """If no trial could replace the original, accepts another cause or a related symptom."""
        if self.search.has_repeated:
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

    def next(self) -> Plan | None:
        self._keep_time()
        if self._is_over() or 0 < self._effort.most <= len(self.search.trials.every):
            return None
        if not (trial := self._next_trial()):
            return None
        self._pending[id(trial.plan)] = trial
        return trial.plan

    def _keep_time(self) -> None:
        """Lowers the demands on an example, and ends the search, when their times are over."""
        search, limit_s, used_s = self.search, self._effort.limit_s, time.monotonic() - self._began
        if used_s > STRICT_SHARE * limit_s:
            self.settle_for_others()
        if not search.is_closed and search.has_repeated and used_s > self._search_share * limit_s:
            search.is_closed, self._closed_s = True, used_s

    @property
    def _search_share(self) -> float:
        """The more steps are left, the more time the search gets."""
        steps = len(self.search.variations.steps)
        if steps <= TESTABLE:
            return 1 - TESTS_SHARE
        return 1 if steps <= READABLE else LONG_SHARE

    def _next_trial(self) -> WalkTrial | None:
        """One of the search, or else a test."""
        trial = self.search.next()
        if not (trial or self._pending):
            self.settle_for_others()
            trial = self.search.next()
        if not trial and (needs := self.needs()):
            trial = needs.next()
        return trial

    def _is_over(self) -> bool:
        limit_s, used_s = self._effort.limit_s, time.monotonic() - self._began
        if self.search.has_repeated and not self.search.is_closed:
            return False
        return used_s > max(limit_s, self._closed_s + TESTS_SHARE * limit_s)

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        trial, (shown, _, shortfall) = self._pending.pop(id(plan)), self.wanted.judge(record)
        if record and run.exit_code is ExitCode.VIOLATION:
            self._failed.append((trial, record))
        elif run.cut:
            # Failed runs end sooner, so the rate would be too high without this one.
            shown = Shown.RELATED
        elif shown is Shown.UNCLEAR:
            self._error = f"The last reason: {shortfall}." if shortfall else run.sentence
        self._count(trial, shown, record)
        # A long guess is of no use any more once the time is over.
        is_awaited = any(other.change != GUESS for other in self._pending.values())
        return self._is_over() and self.search.has_repeated and not is_awaited

    def _is_example(self, record: RunRecord) -> bool:
        return self.wanted.is_in(record) and self.wanted.has_headline_of(record)

    def _count(self, trial: WalkTrial, shown: Shown, record: RunRecord | None) -> None:
        found = None
        if record and self._is_example(record):
            causes = {"", *(defect.cause_id for defect in record.ending.defects)}
            trial.is_other = self._cause not in causes
            if not trial.is_other:
                found = failure_of(self.wanted, trial.plan, record)
                self._records.append((found, record))
        self.search.learn(trial, shown, found)
        if self.search.has_repeated and shown is Shown.SAME:
            self._follow(self.smallest)

    def _follow(self, failed: RunRecord) -> None:
        """From now on, a pass must go through the steps of this run, as far as it has them."""
        course = self.wanted.as_in(failed).course.with_any_amounts()
        self.wanted = replace(self.wanted, course=course)
