"""The step that names the likely cause of the most severe violation."""

from __future__ import annotations

from dataclasses import replace
from typing import TypeVar

from harness.checker.causes.choice import Basis, Row
from harness.checker.causes.likely import diagnosed, likely_cause
from harness.checker.causes.separate_nodes import separate_nodes
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.results.causes import SEPARATE_NODES, UNKNOWN, Cause
from harness.core.results.crash_findings import Diagnosis, listed_crashes
from harness.core.results.findings import Finding
from harness.core.results.likeness import Likeness, is_repetition
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.privacy.public import public, redactor_for
from harness.runs.triage.context import Context
from harness.runs.triage.headline import led_by_worst

T = TypeVar("T")


def name_cause(record: RunRecord, context: Context) -> RunRecord:
    """Adds the likely cause of the most severe violation to the record.

    A stored cause is kept. If the search fails, the record says so, and the verdict stands.
    """
    if not (worst := gravest(record.results)):
        return record
    _, anomaly = worst
    record = led_by_worst(record)
    diagnosis = own_diagnosis(record)
    # The cause gives the id, so a limit of time would let the machine's load decide the exit code.
    may_be_accepted = bool(record.plan and context.accepted.concerns(record.plan.spec))
    cause = record.ending.cause or record.extras.attempt(
        "likely cause",
        lambda: cause_of(record, anomaly, context, diagnosis),
        diagnosed(record, diagnosis) if diagnosis else None,
        budgeted=not may_be_accepted,
    )
    return replace(record, ending=replace(record.ending, cause=without_secrets(cause, record)))


def cause_of(
    record: RunRecord, anomaly: Anomaly, context: Context, diagnosis: Diagnosis | None = None
) -> Cause:
    """Finds the likely cause of a violation.

    A replay that repeats a violation without evidence has the cause of its original.
    """
    rows: list[Row] = []
    if record.plan and not record.plan.simulated:
        rows.append(Row(Basis.TESTED, _separate_nodes))
    if diagnosis:
        rows.append(Row(Basis.TESTED, lambda _record, _anomaly: diagnosed(record, diagnosis)))
    cause = likely_cause(record, anomaly, *rows)
    if cause.id or context.original is None:
        return cause
    for finding in context.original.ending.findings:
        is_same = is_repetition(finding.symptom, anomaly.kind, Likeness.SAME_KIND)
        if is_same and finding.cause_id and not finding.witness.folder:
            return _inherited(finding, cause)
    return cause


def _inherited(original: Finding, own: Cause) -> Cause:
    """The cause of the original run, followed by the facts of its replay."""
    evidence = [f"In the original run: {original.cause or original.title}"]
    if own.evidence:
        first, *rest = own.evidence
        evidence += [f"In this run: {first.removeprefix(UNKNOWN).strip()}", *rest]
    return Cause(original.cause_id, evidence=tuple(evidence))


def _separate_nodes(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    from harness.store.layout import NODES  # Checking a file does not need the store.

    return separate_nodes(record, anomaly, SetUpSigns.read(record.folder / NODES))


def own_diagnosis(record: RunRecord) -> Diagnosis | None:
    """What a search, or the tests of a reduced run, have found out about this run's violation."""
    if record.ending.cause and record.ending.cause.id == SEPARATE_NODES:
        return None  # The search has assumed that the nodes are one cluster.
    if record.plan and record.plan.shrunk_from and record.repeats.reduction:
        return record.repeats.reduction.missing_sync
    own = (found.diagnosis for found in listed_crashes(record.results) if not found.folder)
    return next(own, None) or (record.crash.diagnosis if record.crash else None)


def without_secrets(found: T, record: RunRecord) -> T:
    """Causes and findings may quote a server's log."""
    return public(found, redactor_for(record.plan.spec, record.secrets)) if record.plan else found
