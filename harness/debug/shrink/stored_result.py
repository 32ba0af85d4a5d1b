"""Stores a failed trial as the result of a reduction."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from pathlib import Path

from harness import reports
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.util.files import copy_files
from harness.debug.shrink.plan_edits import without_idle_nemeses
from harness.reports import reduction, steps
from harness.runs.triage.steps import store_findings, triage
from harness.store import load_run
from harness.store.run import RunFolder
from harness.suite_results.accepted import Accepted


def store_result(source: Path, plan: Plan, out: Path, accepted: Accepted) -> RunRecord:
    """Copies a run to a new folder in ``out``, and adds its findings and its reports."""
    record = store_findings(triage(copy_run(source, plan, out), accepted))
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
    lines = list(steps.lines(record))
    if summary := reduction.with_cause(record.repeats.reduction):
        lines = [*summary, "", *lines]
    (record.folder / "steps.txt").write_text("\n".join(lines) + "\n", encoding="utf-8")


def as_result(plan: Plan, origin: str) -> Plan:
    """The plan with the name of the original run, and without nemeses that have no fault left."""
    return replace(without_idle_nemeses(plan), shrunk_from=origin)
