"""Shows a finding with the flat fields of 0.9.0, to compare it with stored values."""

from types import SimpleNamespace

from harness.core.results.findings import Finding


def flat(finding: Finding, then: dict) -> SimpleNamespace:
    """``then`` says which of the fields that were optional the finding had."""
    witness = finding.witness
    account = SimpleNamespace(
        cause=finding.likely_cause,
        sentence=witness.sentence if (then.get("account") or {}).get("sentence") else "",
        remarks=witness.remarks,
    )
    return SimpleNamespace(
        id=finding.id,
        title=finding.title,
        harm=finding.harm,
        symptom=finding.symptom,
        cause=finding.cause,
        is_tested=finding.is_tested,
        accepted=finding.accepted,
        folder=witness.folder,
        faults=finding.faults,
        sightings=finding.sightings,
        outside=finding.outside,
        is_beside=witness.is_beside,
        sentence="" if witness.is_most_severe else witness.sentence,
        violation=(witness.check, witness.position) if witness.check else None,
        other_ids=finding.other_ids,
        detail=finding.likely_cause.variant,
        missing_syncs=finding.missing_syncs,
        tested_id=finding.tested_id,
        account=account if then.get("account") else None,
        is_doubt=bool(finding.doubt),
        message=witness.message,
        evidence=then.get("evidence"),  # The examples of a suite have it.
        answers=finding.doubt.answers if finding.doubt else (),
    )
