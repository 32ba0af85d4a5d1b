"""Reduces the findings of a suite one after the other, and measures how often they repeat."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from math import ceil
from pathlib import Path

from harness.core.errors import HarnessError
from harness.core.plan import VM, RunSpec
from harness.core.results.findings import Finding, leading_violation
from harness.core.results.reduction import Reduction
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.walks import walks_of
from harness.debug.confirmation import runs_needed
from harness.debug.rate import Rate
from harness.debug.wanted import Wanted
from harness.privacy.public import public, redactor_for
from harness.reports.exports.suites import title
from harness.reports.words import budget_words, counted
from harness.series.confirmation import measure_unreduced
from harness.series.job import first_sentences
from harness.series.reduction.driver import fails_by_chance, reduce_run
from harness.series.reduction.goal import Effort, Order
from harness.series.reduction.tested_run import INTERRUPTED
from harness.store.latest import point_to_latest
from harness.store.load import load_faults, load_run
from harness.store.reductions import SmallRun
from harness.store.results import Results
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import SuiteFailure

LIMIT_S = 55.0
"""The usual time for the trials of one finding."""
EMULATED_LIMIT_S = 600.0


@dataclass(slots=True)
class SmallRuns:
    """Stores a reduced run for each finding that has none yet, or else the reason why not.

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
        """Reduces each finding, or else measures its rate.

        Afterwards, the link ``latest`` names the reduced run that the summary shows first.
        """
        suite = self.results.suite(self.suite)
        began = datetime.fromisoformat(suite.began)
        unreduced = defaultdict[RunSpec, list[tuple[SuiteFailure, RunRecord]]](list)
        for failure in suite.failures:
            is_done = failure.has_rate or (failure.reduction and not failure.reduction.obstacle)
            if is_done or not failure.finding:
                continue
            if run := self._run_of(failure):
                record, finding = run
                small = self._reduce(failure, record, finding, began)
                small = public(small, redactor_for(failure.first.spec, record.secrets))
                self.results.add_small_run(self.suite, failure, small)
            elif failure.first.folder and not failure.first.beside:
                record = load_run(self.out / failure.first.folder)
                if record.plan and not fails_by_chance(record):
                    unreduced[record.plan.spec].append((failure, record))
        for found in unreduced.values():
            self._measure(found)
        for failure in self.results.suite(self.suite).failures:
            if failure.reduction and failure.reduction.folder:
                point_to_latest(self.out, self.out / failure.reduction.folder)
                break

    def _run_of(self, failure: SuiteFailure) -> tuple[RunRecord, Finding] | None:
        """Returns a kept run to reduce, with its finding. None if the cause is already tested.

        The run must fail by chance. Walks come first, because their steps explain most.
        """
        if not failure.finding or failure.finding.is_tested:
            return None
        ids = {finding.id for finding in failure.shown}
        folders = (self.out / folder for folder in failure.folders)
        for folder in sorted(folders, key=lambda folder: not walks_of(load_faults(folder))):
            record = load_run(folder)
            shown = [finding for finding in record.ending.findings if finding.id in ids]
            if shown and fails_by_chance(record):
                return record.about(shown[0]), shown[0]
        return None

    def _measure(self, found: list[tuple[SuiteFailure, RunRecord]]) -> None:
        """Measures the rate of a run that is not reduced. The findings of a search share it."""
        records = [record for _, record in found]
        plan = records[0].plan
        assert plan
        limit_s = EMULATED_LIMIT_S if plan.runtime == VM else LIMIT_S
        is_slow = not plan.simulated and records[0].duration_ns > limit_s * SECOND / 2
        if self.is_interrupted or is_slow:
            return
        first_failure, _ = found[0]
        self.say(
            f"Repeating “{title(first_failure)}”, so that `harness confirm` can test a fix. "
            f"This takes up to {budget_words(ceil(limit_s))}, and Ctrl-C skips it."
        )
        try:
            measure_unreduced(records, self.out, self.accepted, limit_s, self.jobs)
        except KeyboardInterrupt:
            self.is_interrupted = True
        except (HarnessError, OSError) as error:
            self.say(f"The repetitions could not run: {error}")
        for failure, record in found:
            if runs_needed(Rate.stored_in(load_run(record.folder))):
                self.results.add_small_run(self.suite, failure, SmallRun(None))

    def _reduce(
        self, failure: SuiteFailure, run: RunRecord, finding: Finding, began: datetime
    ) -> SmallRun:
        """Reduces a run. If that fails or is interrupted, the result has only the reason."""
        if self.is_interrupted or not (shown := leading_violation(finding, run.results)):
            return SmallRun(Reduction(INTERRUPTED))
        self.say(f"Reducing “{title(failure)}”. This takes up to a minute, and Ctrl-C skips it.")
        result, anomaly = shown
        wanted = Wanted.like(result.checker, anomaly)
        order = Order(run, wanted, failure.finding, began, keeps_calls=True)
        try:
            effort = Effort(LIMIT_S, self.jobs, yes=True)
            reduced = reduce_run(order, effort, self.out, self.accepted)
        except KeyboardInterrupt:
            self.is_interrupted = True
            return SmallRun(Reduction(INTERRUPTED))
        except (HarnessError, OSError) as error:
            return SmallRun(Reduction(f"Its trials could not run: {error}"))
        self.is_interrupted = reduced.is_interrupted
        if not (record := reduced.record):
            return SmallRun(reduced.reduction)
        reduction = reduced.reduction
        own = record.ending.own
        size = reduction.plain or counted(reduction.length or len(reduction.steps), "step")
        self.say(f"Reduced it to {size}, in {counted(reduced.trials, 'trial')}.")
        evidence = first_sentences(record, own) if own else ()
        return SmallRun(reduction, record.ending.sentence, own, evidence)
