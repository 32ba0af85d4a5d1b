"""What a caller can add to a run that has its verdict, beyond the findings."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from threading import Event

from harness.core.results.findings import doubt_as_finding
from harness.core.run import RunRecord
from harness.engine import PreparedRun
from harness.runs.features import script_player
from harness.store.run import save_judgement
from harness.suite_results.accepted import Accepted

FindNeeded = Callable[[RunRecord], RunRecord]


def play_scripts(record: RunRecord, run: PreparedRun, stop: Event | None) -> RunRecord:
    """Plays the SQL scripts of the violations, and stores whether the database repeats them."""
    anomalies = (anomaly for result in record.results for anomaly in result.anomalies)
    if record.crash or not any(anomaly.transactions for anomaly in anomalies):
        return record
    record = script_player().play(run, record, stop)
    with suppress(OSError):  # The verdict itself is already stored.
        save_judgement(record.folder, record.ending, record.results, record.digest)
    return record


def add_needed_faults(record: RunRecord, find: FindNeeded | None) -> RunRecord:
    """Adds the faults without which the finding in the headline does not show."""
    if not (find and record.ending.findings):
        return record
    # A budget would stop an event loop at any line, so the search ends its runs itself.
    name = "list of needed faults"
    return record.extras.attempt(name, lambda: find(record), record, budgeted=False)


def add_absent(record: RunRecord, accepted: Accepted) -> RunRecord:
    """Adds to a conclusive run the accepted findings that it could have shown, but did not.

    This is for a single run. In a series, only all runs together show that a finding is absent.
    """
    ending = record.ending
    if record.plan is None or not record.plan.follows or ending.command_exit_code:
        return record
    shown = [*ending.findings, *map(doubt_as_finding, ending.doubts)]
    absent = accepted.absent(shown, [record.plan.spec])
    sought = tuple(one for one in absent if one.is_sought)
    return replace(record, ending=replace(ending, absent=sought))
