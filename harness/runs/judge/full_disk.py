"""Decides what still counts of a run during which the disk of the harness was full.

The servers write to the same disk. So their exits and errors may not be their own fault, and
their traces may have gaps. The history has no gaps, so a violation in it is proven.

The harness checks the history of a run that was cut short. It does not check that run's traces,
which it renames to ``trace-incomplete.jsonl``.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from harness.checker.checks.availability import AvailabilityCheck
from harness.checker.checks.critical_errors import CriticalErrors
from harness.core.errors import DiskFull
from harness.core.results.extras import FULL_DISK
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.engine import Recording
from harness.store.load import find_traces
from harness.store.run import RunFolder

INCOMPLETE_TRACE = "trace-incomplete.jsonl"
"""The name of a trace that may have gaps. No check reads it, not even in ``harness check``."""

_OF_SERVICE = (AvailabilityCheck.name, CriticalErrors.name)


def keep_sound(folder: RunFolder, done: Recording, checkers: list[str]) -> list[str]:
    """Removes the evidence that a full disk may have caused. Returns the checks that can run."""
    if isinstance(done.error, DiskFull):
        folder.full = folder.full or done.error
    if folder.full is None:
        return checkers
    done.error = folder.full
    for trace in find_traces(folder.path).values():
        with suppress(OSError):
            trace.rename(trace.with_name(INCOMPLETE_TRACE))
    # The nodes of a search have their disks in memory, and it stores its findings at the end.
    if folder.had_room_ns < done.duration_ns and not done.searched_ns:
        folder.drop_late_events()
    return [name for name in checkers if name not in _OF_SERVICE]


def with_full_disk(record: RunRecord, full: DiskFull | None) -> RunRecord:
    """Returns the record if its verdict stands although some files of the run are missing.

    Raises:
        DiskFull: the disk was full, and the run has found no violation.
    """
    if full is None:
        return record
    if record.ending.exit_code is not ExitCode.VIOLATION:
        raise full
    record.missing[FULL_DISK] = f"The run's folder is incomplete. {full}"
    # That sentence has the place and the advice, so the ending does not repeat them.
    reason = record.ending.otherwise_sentence.replace(str(full), "The disk was full.")
    return replace(record, ending=replace(record.ending, otherwise_sentence=reason))
