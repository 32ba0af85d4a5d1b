"""Repeats a failed run side by side, until it is clear whether a fix has removed its violation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness import reports
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.modes import mode_of_run
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.confirmation import Tally, runs_needed
from harness.debug.recurrence import Result, recurrence
from harness.debug.repeats import add_replays, is_same_system
from harness.debug.shrink.shrink import signature_of
from harness.debug.shrink.smallest import copy_run
from harness.debug.shrink.walk_replays import skipped_steps
from harness.runs.permission import confirm_run
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runs.triage.steps import SERIES, triage
from harness.series.trials import run_trials
from harness.store.accepted import accepted_for
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary, Share


@dataclass(frozen=True, slots=True)
class Confirmed:
    """The result of a confirmation.

    Attributes:
        failed: a stored run that has the violation, or else another one, if there was any.
        doubt: why the last run without a verdict on the violation has none.
        is_unchanged: whether the runs have seen the same files and programs as the original.
    """

    tally: Tally
    failed: RunRecord | None
    doubt: str
    is_unchanged: bool
    is_interrupted: bool


def confirm(
    original: RunRecord, out: Path, jobs: int, say: Callable[[str], None], *, yes: bool = False
) -> Confirmed:
    """Makes the runs. If the system is unchanged and fails, adds them to the original's rate.

    Raises:
        HarnessError: the run has no violation, or its system does not start.
    """
    original = triage(original)
    kind = signature_of(original, task="confirm").kind
    plan = _plan(original, yes=yes)
    confirm_run(prepare_again(plan))
    accepted = _of_other_findings(original, accepted_for(plan.spec.config))
    runs = _Repetitions(original, kind, plan, Tally(runs_needed(original)), say)
    failed, is_interrupted = None, False
    with TemporaryDirectory(prefix="harness-") as scratch:
        try:
            run_trials(runs, plan, Path(scratch), accepted, jobs=jobs, say=say)
        except KeyboardInterrupt:
            is_interrupted = True
        if (example := runs.example or runs.other) and example.plan:
            failed = triage(copy_run(example.folder, example.plan, out), accepted, SERIES)
            reports.write_if_possible(failed)
    tally = runs.tally
    # Otherwise the runs ended at the first failure, or a fix may be where no run looks.
    if tally.needed is None and tally.failed and runs.is_unchanged:
        add_replays(original, Share(tally.failed, tally.failed + tally.passed))
    return Confirmed(tally, failed, runs.doubt, runs.is_unchanged, is_interrupted)


def _plan(original: RunRecord, *, yes: bool) -> Plan:
    """The stored files of a crash were written before the fix, so its search is repeated."""
    if original.plan and mode_of_run(original).restores_disks:
        seed = original.crash.seed if original.crash else original.plan.spec.seed
        return replace(original.plan, spec=replace(original.plan.spec, seed=seed)).allowed(yes)
    return plan_of(original, yes=yes)


def _of_other_findings(original: RunRecord, accepted: Accepted) -> Accepted:
    """The user may have accepted the finding until its fix."""
    own = original.ending.own
    ids = {own.id, *own.other_ids} if own else set()
    ids |= {entry.id for entry in accepted.entries if entry.guess in ids}
    return Accepted(tuple(entry for entry in accepted.entries if entry.id not in ids))


@dataclass(slots=True)
class _Repetitions:
    """Gives each run the next seed."""

    original: RunRecord
    kind: str
    plan: Plan
    tally: Tally
    say: Callable[[str], None]
    example: RunRecord | None = None
    other: RunRecord | None = None
    doubt: str = ""
    is_unchanged: bool = True
    _begun: int = 0
    _pending: int = 0

    def next(self) -> Plan | None:
        if self._pending >= self.tally.missing:
            return None
        spec = replace(self.plan.spec, seed=self.plan.spec.seed + self._begun)
        self._begun, self._pending = self._begun + 1, self._pending + 1
        return replace(self.plan, spec=spec)

    def learn(self, _plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        tally, (result, doubt) = self.tally, self._result(record)
        self._pending -= 1
        if run.exit_code is ExitCode.USAGE:
            raise UsageError(run.sentence)
        if run.exit_code is ExitCode.ENVIRONMENT and tally.unclear and not tally.passed:
            raise EnvironmentFailure(run.sentence)
        if result is Result.UNCLEAR:
            tally.unclear, self.doubt = tally.unclear + 1, doubt or run.sentence
            self.say(f"A run does not count: {self.doubt}")
            self.other = record if run.exit_code is ExitCode.VIOLATION else self.other
        elif record:
            self.is_unchanged &= is_same_system(self.original, record)
            tally.failed += result is Result.FAILED
            tally.passed += result is Result.PASSED
            self.example = self.example or (record if result is Result.FAILED else None)
            self.say(f"{tally.failed + tally.passed:>3}  {result.name.lower()}")
        return tally.missing <= 0

    def _result(self, record: RunRecord | None) -> tuple[Result, str]:
        own = self.original.ending.own
        if record and record.ending.defects and self.plan.searches_crashes and own:
            # A search tells its findings apart, and continues after each.
            if any(own.id in (one.id, *one.other_ids) for one in record.ending.defects):
                return Result.FAILED, ""
            if own.is_tested and all(one.is_tested for one in record.ending.defects):
                is_complete = record.ending.otherwise is ExitCode.VALID
                return Result.PASSED if is_complete else Result.UNCLEAR, ""
        result = recurrence(self.kind, record)
        if record and result is Result.PASSED and (skipped := skipped_steps(self.original, record)):
            return Result.UNCLEAR, f"{skipped}."
        return result, ""
