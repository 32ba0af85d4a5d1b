"""Makes the finding of one violation, with its id."""

from __future__ import annotations

from dataclasses import replace

from harness.core.findings import DOES_NOT_START_AGAIN, SERVER_CRASHED
from harness.core.results.causes import EXITS, RACE, CauseTest
from harness.core.results.crash_findings import Diagnosis
from harness.core.results.finding_ids import exit_key, guess_key, harm_name, id_of
from harness.core.results.findings import Finding, Witness
from harness.core.results.harms import Harm
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.runs.features import crash_states
from harness.runs.triage.separation import Representative
from harness.runs.triage.sightings import as_compared, readable, signs_of
from harness.suite_results.accepted import system_of


def finding_of(
    record: RunRecord, shown: Representative, sentence: str, diagnosis: Diagnosis | None = None
) -> Finding:
    """The finding as it would be if it were alone in its run. It has no title yet."""
    system = system_of(record.plan.spec) if record.plan else ""
    kind = shown.anomaly.kind
    guess = shown.cause.id or harm_name(as_compared(record, shown.anomaly).kind)
    finding = Finding(
        id=id_of(system, guess_key(guess)),
        title="",
        harm=Harm.of(kind),
        symptom=kind,
        likely_cause=replace(shown.cause, test=None, variant=""),
        witness=Witness(sentence),
    )
    if diagnosis:
        finding = _diagnosed(finding, diagnosis, system)
    if record.plan is None:
        return finding
    seen = shown.sighting(record)
    if kind == DOES_NOT_START_AGAIN and not diagnosis:
        seen = replace(seen, undone_syncs=crash_states().undone_before_exit(record, shown.anomaly))
    finding = replace(
        finding,
        sightings=(seen,),
        witness=_witness(record, shown.anomaly, sentence),
        other_ids=() if diagnosis else (id_of(system, _key_beside(shown)),),
    )
    # Only traces name the same cause in each run. A test may lack the time, and guesses vary.
    is_traced = bool(record.traces) and shown.cause.id not in ("", EXITS, SERVER_CRASHED)
    if seen.exit_message and not is_traced:
        return renamed(finding, id_of(system, exit_key(seen.exit_message)))
    return finding


def _diagnosed(finding: Finding, diagnosis: Diagnosis, system: str) -> Finding:
    """The finding with what a search or a reduction has found out."""
    # A race has one id, whether a search has tested it, or another run has guessed it.
    name = finding.id if diagnosis.key == RACE else id_of(system, diagnosis.key)
    cause = finding.likely_cause
    cause = replace(cause, evidence=(diagnosis.words, *cause.evidence[1:]))
    if diagnosis.is_tested:
        # No list of syncs is complete for a system that never syncs.
        syncs = diagnosis.added_syncs if diagnosis.repair else ()
        tested_id = "" if cause.id == RACE else name
        cause = replace(cause, test=CauseTest(tested_id, diagnosis.faults, syncs))
    harm = Harm.NEW_NODE if diagnosis.is_of_new_node else finding.harm
    return replace(finding, id=name, harm=harm, likely_cause=cause)


def _witness(record: RunRecord, anomaly: Anomaly, sentence: str) -> Witness:
    witness = Witness(sentence, message=readable(anomaly))
    for result in record.results:
        if anomaly in result.anomalies:
            return replace(witness, check=result.checker, position=result.anomalies.index(anomaly))
    return witness


def renamed(finding: Finding, name: str) -> Finding:
    """The finding with another id. Entries with its previous id still cover it."""
    return replace(finding, id=name, other_ids=tuple(sorted(finding.ids - {name})))


def as_consequence(finding: Finding, origin: Finding) -> Finding:
    """Gives a finding the id of its origin, unless both are exits with their own messages."""
    if finding.first.exit_message and origin.first.exit_message:
        return finding
    return _with_variant(renamed(finding, origin.id), origin.likely_cause.variant)


def told_apart(finding: Finding, shown: Representative, system: str) -> Finding:
    """Two findings can have the same cause, or none, but must not have the same id."""
    other_ids = () if shown.rule else (finding.id, *finding.other_ids)
    finding = replace(finding, id=id_of(system, _key_beside(shown)), other_ids=other_ids)
    return _with_variant(finding, _variant(shown))


def _with_variant(finding: Finding, variant: str) -> Finding:
    return replace(finding, likely_cause=replace(finding.likely_cause, variant=variant))


def _variant(shown: Representative) -> str:
    return shown.rule or signs_of(shown.anomaly).symptom


def _key_beside(shown: Representative) -> str:
    """The key of a violation beside another finding with the same cause."""
    return f"{shown.cause.id}: {_variant(shown)}"
