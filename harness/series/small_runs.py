"""Reduces the findings that the walks of a suite have shown, one after the other."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from harness.core.errors import HarnessError
from harness.core.results.defects import Defect, leading_violation
from harness.core.results.reduction import Reduction
from harness.core.run import RunRecord
from harness.core.walks import walks_of
from harness.debug.wanted import Wanted
from harness.privacy.public import public, redactor_for
from harness.reports.exports.suites import title
from harness.reports.words import counted
from harness.series.reducer import Effort, Order
from harness.series.reduction import INTERRUPTED, is_reducible, reduce_walk
from harness.store.latest import point_to_latest
from harness.store.load import load_faults, load_run
from harness.store.reductions import SmallRun
from harness.store.results import Results
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import Failure

LIMIT_S = 60.0
"""The usual time for one finding."""


@dataclass(slots=True)
class SmallRuns:
    """Stores a small run for each finding that has none yet, or else the reason why not.

    Attributes:
        is_interrupted: if this is set, the remaining findings only get their reason.
    """

    results: Results
    suite: int
    out: Path
    accepted: Accepted
    jobs: int
    say: Callable[[str], None]
    is_interrupted: bool = False

    def make(self) -> None:
        """Afterwards, the link ``latest`` names the small run that the summary shows first."""
        suite = self.results.suite(self.suite)
        began = datetime.fromisoformat(suite.began)
        for failure in suite.failures:
            is_done = failure.reduction is not None and not failure.reduction.obstacle
            if not is_done and (walk := self._walk_of(failure)):
                small = self._reduce(failure, *walk, began)
                small = public(small, redactor_for(failure.first.spec, walk[0].secrets))
                self.results.add_small_run(self.suite, failure, small)
        reductions = (failure.reduction for failure in self.results.suite(self.suite).failures)
        if folder := next((one.folder for one in reductions if one and one.folder), ""):
            point_to_latest(self.out, self.out / folder)

    def _walk_of(self, failure: Failure) -> tuple[RunRecord, Defect] | None:
        """A kept walk with the finding. A search has already reduced what it has tested."""
        if not failure.defect or failure.defect.is_tested:
            return None
        ids = {defect.id for defect in failure.shown}
        folders = (self.out / folder for folder in failure.folders)
        for folder in (folder for folder in folders if walks_of(load_faults(folder))):
            record = load_run(folder)
            shown = [defect for defect in record.ending.defects if defect.id in ids]
            if shown and is_reducible(record):
                return record.about(shown[0]), shown[0]
        return None

    def _reduce(
        self, failure: Failure, walk: RunRecord, defect: Defect, began: datetime
    ) -> SmallRun:
        if self.is_interrupted or not (shown := leading_violation(defect, walk.results)):
            return SmallRun(Reduction(INTERRUPTED))
        self.say(f"Reducing “{title(failure)}”. This takes about a minute, and Ctrl-C skips it.")
        order = Order(walk, Wanted.like(shown[0].checker, shown[1]), failure.defect, began)
        try:
            effort = Effort(LIMIT_S, self.jobs, yes=True)
            reduced = reduce_walk(order, effort, self.out, self.accepted)
        except KeyboardInterrupt:
            self.is_interrupted = True
            return SmallRun(Reduction(INTERRUPTED))
        except (HarnessError, OSError) as error:
            return SmallRun(Reduction(f"Its trials could not run: {error}"))
        self.is_interrupted = reduced.is_interrupted
        if not (record := reduced.record):
            return SmallRun(reduced.reduction)
        steps = counted(reduced.reduction.length or len(reduced.reduction.steps), "step")
        self.say(f"Reduced it to {steps} in {counted(reduced.trials, 'trial')}.")
        return SmallRun(reduced.reduction, record.ending.sentence, record.ending.own)
