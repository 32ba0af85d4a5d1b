"""What a reduction is asked for, what it returns, and what its two goals have in common."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from statistics import median

from harness.core.plan import Plan
from harness.core.results.findings import Finding
from harness.core.results.reduction import Reduction
from harness.core.run import RunRecord
from harness.debug.rate import Rate
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_search import TRIALS, PlanSearch
from harness.debug.shrink.trial_log import Trial
from harness.debug.wanted import Shown, Wanted
from harness.series.crowding import Crowding
from harness.series.trials import TrialOptions
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary

RECENT_TRIALS = 5
"""The time of the next trial is estimated from this many earlier ones."""


@dataclass(frozen=True, slots=True)
class Order:
    """A failed run, and the violation that its reduced run must have.

    Attributes:
        finding: the finding of a suite, whose id the reduced run gets.
        began: when that suite began. Its folders are named after this time.
        keeps_calls: whether to keep all calls, because fewer would make the violation rarer.
    """

    original: RunRecord
    wanted: Wanted
    finding: Finding | None = None
    began: datetime | None = None
    keeps_calls: bool = False

    @property
    def known(self) -> Finding | None:
        """The finding as the user knows it."""
        return self.finding or self.original.ending.own


@dataclass(frozen=True, slots=True)
class Effort:
    """The limits of a reduction.

    Attributes:
        jobs: the number of trials at a time, or 0 to choose it.
        each: the most runs of one plan.
        most: the most runs of all plans, or 0 for no limit.
        yes: whether trials may change other machines.
    """

    limit_s: float
    jobs: int = 0
    each: int = TRIALS
    most: int = 0
    yes: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Reduced:
    """The result of a reduction.

    Attributes:
        record: the stored result, if there is one.
        failure: that of the result, or else of the original run.
        trials: the number of runs that were begun.
        reduction: what the tests of its cause have shown, or why there is no result.
        rate: how often the result has failed again.
        missing_repetitions: how many runs the caller should make to measure this rate.
        remarks: sentences for the user.
        has_violation: False if a simulation has passed although its trial failed, which is a bug.
    """

    record: RunRecord | None
    failure: FailedPlan
    trials: int
    is_interrupted: bool
    reduction: Reduction = field(default_factory=Reduction)
    rate: Rate = field(default_factory=Rate)
    missing_repetitions: int = 0
    remarks: tuple[str, ...] = ()
    has_violation: bool = True


class Goal(ABC):
    """The experiment of a reduction. It keeps the limits, and decides which run is the result.

    Attributes:
        first: the failure of the original run.
        damage: why the trials have ended, if the servers are damaged.
    """

    def __init__(self, search: PlanSearch, order: Order, effort: Effort) -> None:
        self.search = search
        self.first = search.failure
        self.order = order
        self.effort = effort
        self.is_interrupted = False
        self.damage = ""
        self._began = time.monotonic()
        self._pending: dict[int, Trial] = {}
        self._running = Crowding()

    @abstractmethod
    def trial_options(self, accepted: Accepted, /) -> TrialOptions:
        """How the trials are made."""

    @abstractmethod
    def store(self, scratch: Path, /, out: Path, accepted: Accepted) -> Reduced:
        """Copies the result to a new folder in ``out``, after all trials have ended."""

    @abstractmethod
    def _next_trial(self) -> Trial | None:
        """Begins a trial. None if there is none, at least until another one has ended."""

    @abstractmethod
    def _count(self, trial: Trial, run: RunSummary, record: RunRecord | None) -> Shown:
        """Notes the run of a trial, and returns what it has shown."""

    def _is_over(self) -> bool:
        """Whether a further trial would end too late."""
        return self._used_s + self._trial_s > self.effort.limit_s

    def _abandons_trials(self) -> bool:
        """Whether the pending trials are no longer worth the wait."""
        return False

    def next(self) -> Plan | None:
        """The plan of the next trial."""
        if self._is_over() or self._has_all_trials or not self._running.has_room:
            return None
        trial = self._next_trial()
        if trial is None:
            return None
        self._pending[id(trial.plan)] = trial
        self._running.begin(id(trial.plan))
        return trial.plan

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        """Receives the run of a trial. Returns True to stop the other ones."""
        trial = self._pending.pop(id(plan))
        trial.wall_s = run.wall_s
        shown = self._count(trial, run, record)
        self._running.end(id(plan), record, is_unclear=shown is Shown.UNCLEAR)
        return self._abandons_trials()

    @property
    def _trials_begun(self) -> int:
        return len(self.search.trials.every)

    @property
    def _has_all_trials(self) -> bool:
        return 0 < self.effort.most <= self._trials_begun

    @property
    def _used_s(self) -> float:
        return time.monotonic() - self._began

    @property
    def _trial_s(self) -> float:
        """How long the latest trials took."""
        times = [trial.wall_s for trial in self.search.trials.every if trial.shown]
        return median(times[-RECENT_TRIALS:]) if times else 0
