"""The steps of a triage in their order, and which of them each kind of caller wants.

A step returns a record, and only :func:`triage` stores it. The plain verdict is stored before, so
it survives a step that fails.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from harness.core import optional
from harness.core.results.defects import ordered
from harness.core.run import RunRecord
from harness.runs.triage.acceptance import accept, accept_doubts, note_absent
from harness.runs.triage.cause import name_cause
from harness.runs.triage.context import Context
from harness.runs.triage.defects import list_findings
from harness.runs.triage.headline import give_accounts, lead_with_new
from harness.suite_results.accepted import NOTHING, Accepted

if TYPE_CHECKING:
    from threading import Event

    from harness.engine import PreparedRun

Step = Callable[[RunRecord, Context], RunRecord]


def _play_scripts(record: RunRecord, context: Context) -> RunRecord:
    anomalies = (anomaly for result in record.results for anomaly in result.anomalies)
    if not context.run or record.crash or not any(anomaly.transactions for anomaly in anomalies):
        return record
    return optional.with_played_scripts(context.run, record, context.stop)


def _find_needed(record: RunRecord, context: Context) -> RunRecord:
    if not ((find := context.find_needed) and record.ending.defects):
        return record
    # A budget would stop an event loop at any line, so the search ends its runs itself.
    name = "list of needed faults"
    return record.extras.attempt(name, lambda: find(record), record, budgeted=False)


STEPS: tuple[Step, ...] = (
    _play_scripts,
    name_cause,
    list_findings,
    accept,
    accept_doubts,
    give_accounts,
    lead_with_new,
    _find_needed,
    note_absent,
)


@dataclass(frozen=True, slots=True)
class Policy:
    """Which steps are left out, whether the result is stored, and whether stored findings stay."""

    without: tuple[Step, ...] = (note_absent,)
    stores: bool = False
    keeps_findings: bool = False


SINGLE = Policy(without=(), stores=True)
"""For a run that no other one follows."""
SERIES = Policy(stores=True)
"""For one of many runs, as in a suite. Only all of them show that a finding is absent."""
STORED = Policy()
"""For a stored run that is compared with today's accepted findings."""
VIEW = Policy(keeps_findings=True)
"""For a run that is only shown, with the findings that it has had."""
SCRIPTS = Policy(without=STEPS[1:], stores=True)
"""Only the step that needs the thread of the run. The caller makes the others later."""


def triage(
    record: RunRecord,
    accepted: Accepted = NOTHING,
    policy: Policy = VIEW,
    *,
    run: PreparedRun | None = None,
    stop: Event | None = None,
    find_needed: Callable[[RunRecord], RunRecord] | None = None,
    original: RunRecord | None = None,
) -> RunRecord:
    """The record with its findings. The worst one that is not accepted has the headline.

    SQL scripts are played only if the ``run`` is given, and ``stop`` ends them. ``find_needed``
    adds the faults that the violation needs. ``original`` is the run that this one replays.
    """
    if policy.keeps_findings and record.ending.cause and record.ending.defects:
        return record
    context, before = Context(accepted, run, stop, find_needed, original), record
    for step in STEPS:
        record = record if step in policy.without else step(record, context)
    if policy.stores and (record.ending, record.results) != (before.ending, before.results):
        with suppress(OSError):  # The verdict itself is already stored.
            _store(record)
    return record


def _store(record: RunRecord) -> None:
    """The further runs of a search also learn what the user's file says about them."""
    from harness import reports
    from harness.store import load_run  # Checking a file does not need the store.
    from harness.store.run import save_judgement

    save_judgement(record.folder, record.ending, record.results, record.digest)
    for folder in {defect.folder for defect in record.ending.defects} - {""}:
        own = [replace(one, folder="") for one in record.ending.defects if one.folder == folder]
        other = load_run(record.folder / folder)
        other = replace(other, ending=replace(other.ending, defects=ordered(own)))
        save_judgement(other.folder, other.ending, other.results, other.digest)
        if any(one.accepted or one.outside or one.is_beside for one in own):
            reports.write_if_possible(other)
