"""Chooses the trials that reduce a failed walk, and divides the time among them."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from harness.core.plan import Plan
from harness.core.results.defects import Defect, Sighting
from harness.core.results.likeness import Likeness, is_milder, likeness
from harness.core.run import RunRecord
from harness.debug.recurrence import Result, are_related, recurrence
from harness.debug.shrink.shrink import TRIALS, Signature, worst_violation
from harness.debug.shrink.shrinking import Failure
from harness.debug.shrink.walk_needs import Needs
from harness.debug.shrink.walk_shrinking import GUESS, WalkSearch
from harness.debug.shrink.walk_trials import WalkTrial
from harness.reports.words import counted
from harness.runs.crashes.suspects import suspected_syncs
from harness.suite_results.campaign import RunSummary

TESTS_SHARE, TESTABLE = 0.45, 4
"""The share of the time for the tests. If more steps are left by then, the tests get it on top."""
READABLE, LONG_SHARE = 8, 1.25
"""While more steps are left, the search gets this share of the time, and the tests get the rest."""
STRICT_SHARE = 0.4
"""For this share of the time, the search insists on the original's symptom and cause."""


@dataclass(frozen=True, slots=True)
class Order:
    """A failed walk, and the violation that its small run must have.

    Attributes:
        finding: the finding of a suite, whose id the small run gets.
        began: when that suite began. Its folders are named after this time.
    """

    original: RunRecord
    wanted: Signature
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


def is_example(record: RunRecord, wanted: Signature) -> bool:
    """Whether a run has the wanted violation, and its report is about the same defect.

    The worst violation may follow from it: a server that does not start has also crashed.
    """
    if not (wanted.anomalies(record) and (worst := worst_violation(record))):
        return False
    near = likeness(Sighting(wanted.kind), Sighting(worst.kind), in_one_run=True)
    return near >= Likeness.FOLLOWS or are_related(worst.kind, wanted.kind)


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
        self._others: list[tuple[WalkTrial, Signature, Failure]] = []
        self._began, self._closed_s = time.monotonic(), 0.0
        self._pending: dict[int, WalkTrial] = {}
        self._records: list[tuple[Failure, RunRecord]] = []
        self._error = ""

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
        results = [trial.result for trial in self.search.trials.every]
        if Result.FAILED in results:
            return "Shorter runs showed only other violations."
        if passed := results.count(Result.PASSED):
            return f"The violation did not show in {counted(passed, 'shorter run')}."
        return f"No shorter run had a verdict. {self._error or 'The time was too short.'}"

    def settle_for_others(self) -> None:
        """Takes the failures with another cause, or else with a related symptom, if need be."""
        if self.search.has_repeated or not self._others:
            return
        shown = [signature for _, signature, _ in self._others]
        self.wanted = self.wanted if self.wanted in shown else shown[0]
        self._cause = ""
        for trial, signature, found in self._others:
            if signature == self.wanted:
                trial.is_other = False
                self.search.learn(trial, Result.FAILED, found)

    def _shown_in(self, record: RunRecord) -> Signature | None:
        """The violation of which a failed run is an example. A milder one would hide the harm."""
        if is_example(record, self.wanted):
            return self.wanted
        worst = None if self.search.has_repeated else worst_violation(record)
        if not worst or is_milder(Sighting(self.wanted.kind), Sighting(worst.kind)):
            return None
        return worst if are_related(worst.kind, self.wanted.kind) else None

    def next(self) -> Plan | None:
        search, effort, used_s = self.search, self._effort, time.monotonic() - self._began
        if used_s > STRICT_SHARE * effort.limit_s:
            self.settle_for_others()
        steps = len(search.variations.steps)
        share = 1 - TESTS_SHARE if steps <= TESTABLE else 1 if steps <= READABLE else LONG_SHARE
        search_s = share * effort.limit_s
        if not search.is_closed and search.has_repeated and used_s > search_s:
            search.is_closed, self._closed_s = True, used_s
        if self._is_over() or 0 < effort.most <= len(search.trials.every):
            return None
        trial = search.next()
        if not (trial or self._pending):
            self.settle_for_others()
            trial = search.next()
        if not trial and (needs := self.needs()):
            trial = needs.next()
        if not trial:
            return None
        self._pending[id(trial.plan)] = trial
        return trial.plan

    def _is_over(self) -> bool:
        limit_s, used_s = self._effort.limit_s, time.monotonic() - self._began
        if self.search.has_repeated and not self.search.is_closed:
            return False
        return used_s > max(limit_s, self._closed_s + TESTS_SHARE * limit_s)

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        trial, found = self._pending.pop(id(plan)), None
        result = recurrence(self.wanted.kind, record)
        if result is Result.PASSED and run.cut:
            result = Result.UNCLEAR
        elif result is Result.UNCLEAR and not run.cut:
            self._error = run.sentence
        if record and result is Result.FAILED and (shown := self._shown_in(record)):
            found = shown.failure(plan, record)
            self._records.append((found, record))
            causes = {"", *(defect.cause_id for defect in record.ending.defects)}
            if shown != self.wanted or self._cause not in causes:
                self._others.append((trial, shown, found))
                trial.is_other, found = True, None
        self.search.learn(trial, result, found)
        # A long guess is of no use any more once the time is over.
        is_awaited = any(other.change != GUESS for other in self._pending.values())
        return self._is_over() and self.search.has_repeated and not is_awaited
