"""The triage: from the violations and doubts of a run to its findings."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from harness.core.results.extras import FULL_DISK
from harness.core.results.findings import ordered
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.runs.triage.cause import name_cause
from harness.runs.triage.context import Context
from harness.runs.triage.doubts import judged_doubts
from harness.runs.triage.grouping import group_violations, in_folder
from harness.runs.triage.headline import led_by_new
from harness.suite_results.accepted import NOTHING, Accepted


def triage(
    record: RunRecord, accepted: Accepted = NOTHING, original: RunRecord | None = None
) -> RunRecord:
    """The record with its findings. The worst one that is not accepted has the headline.

    ``original`` is the run that this one replays. The triage writes no file.

    With accepted findings, the load and ``--test-count`` continue after a violation. ``explain``,
    ``bisect`` and property tests ignore accepted findings.
    """
    context = Context(accepted, original)
    record = name_cause(record, context)
    findings = group_violations(record, context)
    ending = replace(record.ending, findings=findings)
    if ending.is_accepted and FULL_DISK in record.missing:
        words = record.missing[FULL_DISK]
        ending = replace(ending, otherwise=ExitCode.ENVIRONMENT, otherwise_sentence=words)
    ending = replace(ending, doubts=judged_doubts(record, accepted))
    return replace(record, ending=led_by_new(ending))


def with_findings(record: RunRecord) -> RunRecord:
    """The record with the findings that it has. It gets a triage only if it has had none."""
    return record if record.ending.cause and record.ending.findings else triage(record)


def store_findings(record: RunRecord) -> RunRecord:
    """Adds the result of a triage to the stored verdict, and returns the record."""
    ending = record.ending
    if ending.findings or ending.doubts or ending.absent:
        with suppress(OSError):  # The verdict itself is already stored.
            _store(record)
    return record


def _store(record: RunRecord) -> None:
    """The further runs of a search also learn what the user's file says about them."""
    from harness import reports
    from harness.store import load_run  # Checking a file does not need the store.
    from harness.store.run import save_judgement

    save_judgement(record.folder, record.ending, record.results, record.digest)
    findings = record.ending.findings
    for folder in {finding.witness.folder for finding in findings} - {""}:
        own = [in_folder(one, "") for one in findings if one.witness.folder == folder]
        other = load_run(record.folder / folder)
        other = replace(other, ending=replace(other.ending, findings=ordered(own)))
        save_judgement(other.folder, other.ending, other.results, other.digest)
        if any(one.accepted or one.outside or one.witness.is_beside for one in own):
            reports.write_if_possible(other)
