"""The goal of the smallest run: as few faults, nodes, clients and calls as possible."""

from __future__ import annotations

import shutil
from pathlib import Path

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import VM, Plan
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.shrink.failed_plan import FailedPlan, Observer
from harness.debug.shrink.plan_search import PlanSearch
from harness.debug.shrink.shrink import failure_of
from harness.debug.shrink.stored_result import as_result, store_result
from harness.debug.shrink.trial_log import Trial, seeded
from harness.debug.wanted import Shown
from harness.reports.words import counted, path_words
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.series.reduction.goal import Effort, Goal, Order, Reduced
from harness.series.trials import TrialOptions
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary

REPETITIONS = 5
"""How often the result is repeated on real nodes, to measure how often it fails."""
_NOT_SMALLER = "No smaller run failed, so the result is a copy of the original. Raise --budget."


class SmallestRun(Goal):
    """Keeps the last failed trial that is no larger than the original.

    On real nodes, a plan that failed once may pass the next time. So the result is the run itself.

    Attributes:
        best: the failure of this trial, or else the original one.
        folder: that of its run.
    """

    def __init__(self, first: FailedPlan, order: Order, effort: Effort, observer: Observer) -> None:
        super().__init__(PlanSearch(first, effort.each, observer), order, effort)
        self.best = first
        self.folder = order.original.folder
        self._could_not_run = 0
        self._is_simulated = prepare_again(first.plan).simulated

    @property
    def _repeats_exactly(self) -> bool:
        return self._is_simulated or self.first.plan.runtime == VM

    def trial_options(self, _accepted: Accepted, /) -> TrialOptions:
        """Runs that repeat exactly go one at a time, so that their result repeats too."""
        wanted = self.order.wanted
        needs_one_check = self._is_simulated and not wanted.accepted_causes
        return TrialOptions(
            jobs=1 if self._repeats_exactly else self.effort.jobs,
            only_check=wanted.checker if needs_one_check else "",
            shares_rehearsal=True,
        )

    def _next_trial(self) -> Trial | None:
        return self.search.next()

    def _count(self, trial: Trial, run: RunSummary, record: RunRecord | None) -> Shown:
        """Gives a trial's result to the search, and keeps only the folder of the best run."""
        is_first = trial is self.search.trials.every[0]
        if is_first and record and run.exit_code is ExitCode.ENVIRONMENT:
            raise EnvironmentFailure(f"The plan cannot run here: {run.sentence}")
        if record is None or run.exit_code is ExitCode.INTERNAL:
            self._could_not_run += 1
        wanted = self.order.wanted
        if not (record and wanted.is_in(record)):
            self.search.learn(trial, Shown.PASSED, None)
            self._discard(run.folder)
            return Shown.PASSED if run.exit_code is ExitCode.VALID else Shown.UNCLEAR
        found = failure_of(wanted, trial.plan, record)
        self.search.learn(trial, Shown.SAME, found)
        is_adopted = found is self.search.failure
        if is_adopted and not found.is_larger_than(self.first):
            self._keep(found, record.folder)
        else:
            self._discard(record.folder)
        return Shown.SAME

    def _keep(self, failure: FailedPlan, folder: Path) -> None:
        self._discard(self.folder)
        self.best = failure
        self.folder = folder

    def _discard(self, folder: Path | None) -> None:
        """Hundreds of trials could fill the disk."""
        if folder and folder != self.order.original.folder:
            shutil.rmtree(folder, ignore_errors=True)

    def store(self, scratch: Path, out: Path, accepted: Accepted) -> Reduced:
        """Copies the smallest failed run to ``out``, or the original if no smaller run has failed.

        Raises:
            UsageError: the original is a simulation that no longer fails.
        """
        is_smaller = self.best is not self.first
        has_violation = True
        if self._is_simulated and is_smaller:
            has_violation = self._fails_again(self.best.plan, scratch) or self.is_interrupted
        elif self._is_simulated:
            self._require_failure(scratch)
        return Reduced(
            record=store_result(self.folder, self._as_result(self.best.plan), out, accepted),
            failure=self.best,
            trials=self._trials_begun,
            is_interrupted=self.is_interrupted,
            missing_repetitions=self._repetitions(),
            remarks=self._remarks(is_smaller=is_smaller),
            has_violation=has_violation,
        )

    def _as_result(self, plan: Plan) -> Plan:
        return as_result(plan, path_words(self.order.original.folder))

    def _fails_again(self, plan: Plan, scratch: Path) -> bool:
        """Simulates a plan with all checks, which its trial lacked. Keeps the run if it fails."""
        record = run_quietly(prepare_again(self._as_result(plan)), scratch)
        if record.interrupted:
            self.is_interrupted = True
            return False
        if not self.order.wanted.is_in(record):
            return False
        self._keep(failure_of(self.order.wanted, plan, record), record.folder)
        return True

    def _require_failure(self, scratch: Path) -> None:
        """Raises UsageError unless the original plan still fails with one of a few seeds.

        The original may be from another version of the harness or of the system.
        """
        for run in range(self.effort.each):
            if self.is_interrupted or self._fails_again(seeded(self.first.plan, run), scratch):
                return
        if not self.is_interrupted:
            raise UsageError(
                "The run no longer fails. Run `harness replay` to see what is different."
            )

    def _repetitions(self) -> int:
        if self._repeats_exactly or self.is_interrupted or self.damage:
            return 0
        return 1 if self._is_over() else REPETITIONS

    def _remarks(self, *, is_smaller: bool) -> tuple[str, ...]:
        remarks = []
        if self._could_not_run:
            remarks.append(f"{counted(self._could_not_run, 'trial')} could not run.")
        if self.damage:
            remarks.append(self.damage)
        elif not is_smaller:
            remarks.append(_NOT_SMALLER)
        elif self._is_over():
            remarks.append("--budget is used up, so a smaller run may exist.")
        return tuple(remarks)
