"""The steps that compare the findings of a run with those that the user has accepted.

With accepted findings, the load and ``--test-count`` continue after a violation. A suite chooses
other faults after two such runs in a row, and says so. GitHub's annotation is a notice.
``explain``, ``bisect`` and property tests ignore accepted findings.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.core.findings import DOES_NOT_START_AGAIN
from harness.core.results.crash_findings import Diagnosis
from harness.core.results.extras import FULL_DISK
from harness.core.results.findings import Finding, ordered
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, Doubt, ExitCode
from harness.runs.features import crash_states
from harness.runs.triage.cause import without_secrets
from harness.runs.triage.context import Context
from harness.runs.triage.sightings import lasting_words
from harness.suite_results.accepted import with_id


def accept(record: RunRecord, _context: Context) -> RunRecord:
    """Joins the parts of each finding. The user's file has judged them separately."""
    ending = replace(record.ending, findings=_each_once(record.ending.findings))
    if ending.is_accepted and FULL_DISK in record.missing:
        words = record.missing[FULL_DISK]
        ending = replace(ending, otherwise=ExitCode.ENVIRONMENT, otherwise_sentence=words)
    return replace(record, ending=ending)


def accept_doubts(record: RunRecord, context: Context) -> RunRecord:
    """Gives each doubt its id, and the user's reason if it is accepted."""
    if not (record.plan and record.ending.doubts):
        return record
    spec, doubts = record.plan.spec, dict[str, Doubt]()
    for doubt in record.ending.doubts:
        detail = lasting_words(without_secrets(doubt.detail, record))
        named = with_id(replace(doubt, detail=detail), spec)
        reason = context.accepted.reason_for(named, spec)
        doubts.setdefault(named.id, replace(named, accepted=reason))
    return replace(record, ending=replace(record.ending, doubts=tuple(doubts.values())))


def missing_syncs(
    record: RunRecord, anomaly: Anomaly, diagnosis: Diagnosis | None
) -> tuple[str, ...]:
    """See :class:`~harness.core.results.findings.Finding`."""
    if diagnosis:
        # No list of syncs is complete for a system that never syncs.
        return diagnosis.added_syncs if diagnosis.repair else ()
    if anomaly.kind != DOES_NOT_START_AGAIN:
        return ()
    return crash_states().undone_before_exit(record, anomaly)


def _each_once(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """The part that is not accepted decides."""
    joined: dict[str, Finding] = {}
    for finding in findings:
        first = joined.setdefault(finding.id, finding)
        if first.accepted and not finding.accepted:
            is_beside = first.is_beside if first.folder == finding.folder else finding.is_beside
            joined[finding.id] = replace(finding, is_beside=is_beside)
        elif bool(first.accepted) == bool(finding.accepted):
            sightings = tuple(dict.fromkeys((*first.sightings, *finding.sightings)))
            harm = min(first.harm, finding.harm, key=lambda harm: harm.rank)
            joined[finding.id] = replace(first, sightings=sightings, harm=harm)
    return ordered(joined.values())
