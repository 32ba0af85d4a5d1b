"""Keeps the smallest run that failed during a search, and stores it as the search's result.

On real nodes, a plan that failed once may pass the next time. So the result is the run itself.
"""

from __future__ import annotations

import shutil
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from tempfile import mkdtemp

from harness import reports
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.util.files import copy_files
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_edits import without_idle_nemeses
from harness.reports import reduction, steps
from harness.runs.triage.steps import store_findings, triage
from harness.store import load_run
from harness.store.run import RunFolder
from harness.suite_results.accepted import NOTHING, Accepted


@dataclass(slots=True)
class Smallest:
    """The last failure that is no larger than ``original``, and the folder of its run.

    A smaller plan can give a larger run, because clients make more calls without a fault.
    """

    original: FailedPlan
    failure: FailedPlan
    folder: Path
    scratch: Path

    def offer(self, failure: FailedPlan, folder: Path) -> None:
        """Takes over the folder of a failed trial, unless its run is larger than the original."""
        most = self.original.sizes()
        if any(number > most.get(part, number) for part, number in failure.sizes().items()):
            return
        before, kept = self.folder, Path(mkdtemp(dir=self.scratch))
        self.failure, self.folder = failure, folder.replace(kept)
        if before.parent == self.scratch:
            shutil.rmtree(before)

    def store(self, origin: str, out: Path, accepted: Accepted = NOTHING) -> RunRecord:
        """Copies the run to a new folder in ``out``, and adds its report and ``steps.txt``."""
        copy = copy_run(self.folder, as_result(self.failure.plan, origin), out)
        record = store_findings(triage(copy, accepted))
        write_views(record)
        return record


def copy_run(source: Path, plan: Plan, out: Path, began: datetime | None = None) -> RunRecord:
    """Copies a run to a new folder in ``out``, with another plan. ``began`` names the folder."""
    folder = RunFolder.create(out, plan.spec, began)
    copy_files(source, folder.path)
    folder.save_plan(plan)
    return load_run(folder.path)


def write_views(record: RunRecord) -> None:
    """Writes the report of a reduced run, and its ``steps.txt``."""
    reports.write(record, record.folder)
    few = reduction.with_cause(record.repeats.reduction)
    content = "\n".join([*few, "", *steps.lines(record)]).lstrip("\n") + "\n"
    (record.folder / "steps.txt").write_text(content, encoding="utf-8")


def as_result(plan: Plan, origin: str) -> Plan:
    """The plan with the name of the original run, and without nemeses that have no fault left."""
    return replace(without_idle_nemeses(plan), shrunk_from=origin)
