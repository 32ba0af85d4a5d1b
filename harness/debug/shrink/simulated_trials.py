"""Simulates variations of a failed run in this process, to find out which faults it needs."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import DiskFull, EnvironmentFailure, UsageError
from harness.core.operations import Operation
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_search import SearchEnded
from harness.debug.shrink.shrink import failure_of
from harness.debug.wanted import Wanted
from harness.runs.deadline import Deadline
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.store.rehearsal import load_rehearsal


@dataclass(slots=True)
class SimulatedTrials:
    """Runs plans with only the check of ``wanted``, and keeps no folder.

    Attributes:
        scratch: where the runs get their temporary folders. None means the system's usual place.
        until: when the trials must end, on the monotonic clock in seconds.
        most: the maximum number of runs. 0 means no limit.
        stop: also ends a run that is under way, which ``until`` does not.
        could_not_run: the number of plans that could not be prepared, or had an internal error.
    """

    wanted: Wanted
    scratch: Path | None
    until: float
    most: int = 0
    stop: Deadline | None = None
    could_not_run: int = 0
    is_interrupted: bool = False
    _tried: int = 0
    _last_run_s: float = 0.0
    _rehearsed: Sequence[Sequence[Operation]] = ()
    """The first rehearsal of an application. It takes longer than a reduced run."""

    def is_over(self) -> bool:
        """Whether the remaining time is too short for another run."""
        return time.monotonic() + self._last_run_s > self.until

    def interrupt(self) -> None:
        """Allows no further run."""
        self.is_interrupted = True

    def once(self, plan: Plan) -> FailedPlan | None:
        """Runs a plan. Returns its failure, if it fails in the same way as the original run.

        Raises:
            SearchEnded: no more runs are allowed.
        """
        has_all_runs = 0 < self.most <= self._tried
        if self.is_interrupted or self.is_over() or has_all_runs:
            raise SearchEnded
        self._tried += 1
        began = time.monotonic()
        with TemporaryDirectory(prefix="harness-", dir=self.scratch) as folder:
            record = self._run(plan, Path(folder))
            self._last_run_s = time.monotonic() - began
            if record and self.wanted.is_in(record):
                return failure_of(self.wanted, plan, record)
        return None

    def _run(self, plan: Plan, folder: Path) -> RunRecord | None:
        """Simulates a plan in ``folder``. Returns None if the plan cannot run."""
        checkers = None if self.wanted.accepted_causes else [self.wanted.checker]
        try:
            run = prepare_again(plan)
            if self._rehearsed:
                run = replace(run, rehearsed=self._rehearsed)
            record = run_quietly(run, folder, checkers=checkers, stop=self.stop)
        except DiskFull:
            raise  # The plan must not count as one without the violation.
        except (UsageError, EnvironmentFailure):
            self.could_not_run += 1
            return None
        if record.interrupted:
            self.interrupt()
            raise SearchEnded
        if self._tried == 1 and record.ending.exit_code is ExitCode.ENVIRONMENT:
            raise EnvironmentFailure(f"The plan cannot run here: {record.ending.sentence}")
        if record.ending.exit_code is ExitCode.INTERNAL:
            self.could_not_run += 1
        self._rehearsed = self._rehearsed or load_rehearsal(record.folder)
        return record
