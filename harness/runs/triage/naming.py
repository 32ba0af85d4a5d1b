"""The step that lists the findings of a run, gives them ids, and asks if they are accepted."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from harness.core.findings import SERVER_CRASHED
from harness.core.results.causes import EXITS, RACE, Account, Cause
from harness.core.results.crash_findings import Diagnosis, ListedCrash, listed_crashes
from harness.core.results.findings import (
    Finding,
    Harm,
    Sighting,
    exit_key,
    guessed,
    harm_name,
    id_of,
)
from harness.core.results.titles import titled
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.runs.triage.acceptance import missing_syncs
from harness.runs.triage.cause import own_diagnosis, without_secrets
from harness.runs.triage.context import Context
from harness.runs.triage.headline import sentence_of
from harness.runs.triage.separation import Part, separate
from harness.runs.triage.sightings import as_compared, readable, symptom_of
from harness.suite_results.accepted import Named, is_specific, system_of


def list_findings(record: RunRecord, context: Context) -> RunRecord:
    """Those of the run, and the further ones of a search. Some may still have the same id."""
    if not (worst := gravest(record.results)):
        return record
    own = Part(worst[1], record.ending.cause or Cause())
    named = _of_run(record, own, own_diagnosis(record), context)
    for found in listed_crashes(record.results):
        named += _of_folder(record, found, context) if found.folder else []
    findings = _one_for_each_test([one.finding for one in named])
    shared = without_secrets(tuple(map(titled, findings)), record)
    named = [replace(one, finding=finding) for one, finding in zip(named, shared, strict=True)]
    return replace(record, ending=replace(record.ending, findings=tuple(_judged(named, context))))


def _judged(named: Sequence[Named], context: Context) -> list[Finding]:
    """A finding that is already outside its scope stays so."""
    findings = [one.finding for one in named]
    if not (context.accepted.entries and named[0].record.plan):
        return findings
    from harness.store.accepted import judged  # Checking a file does not need the store.

    pairs = zip(findings, judged(context.accepted, named), strict=True)
    return [before if before.outside else after for before, after in pairs]


def _one_for_each_test(findings: list[Finding]) -> list[Finding]:
    """Where the messages and the tested causes of a search disagree, the causes decide."""
    pairs = {(one.id, one.tested_id) for one in findings if one.tested_id}
    names, causes = Counter(name for name, _ in pairs), Counter(cause for _, cause in pairs)
    unclear = {cause for name, cause in pairs if names[name] > 1 or causes[cause] > 1}
    return [_renamed(one, one.tested_id) if one.tested_id in unclear else one for one in findings]


def _renamed(finding: Finding, name: str) -> Finding:
    """Entries with its previous id still cover it."""
    other_ids = {finding.id, *finding.other_ids} - {name}
    return replace(finding, id=name, other_ids=tuple(sorted(other_ids)))


def _of_folder(search: RunRecord, found: ListedCrash, context: Context) -> list[Named]:
    from harness.store.load import is_run_folder, load_run  # Checking a file does not need them.

    cause, folder = Cause(found.cause, evidence=(found.sentence,)), search.folder / found.folder
    record = load_run(folder) if is_run_folder(folder) else None
    if record and (worst := gravest(record.results)):
        named = _of_run(record, Part(worst[1], cause), found.diagnosis, context)
    else:  # Without its evidence, no entry covers it.
        part = Part(Anomaly(found.symptom, found.sentence), cause)
        finding = replace(_defect(search, part, found.diagnosis), sightings=())
        named = [Named(finding, search, part.anomaly, found.diagnosis)]
    return [replace(one, finding=replace(one.finding, folder=found.folder)) for one in named]


def _of_run(
    record: RunRecord, worst: Part, diagnosis: Diagnosis | None, context: Context
) -> list[Named]:
    own = Named(_defect(record, worst, diagnosis), record, worst.anomaly, diagnosis)
    # In a crash state, the repair of a tested cause has removed all violations.
    if record.plan is None or (own.finding.is_tested and record.crash):
        return [own]
    # If the others decide the exit code, a limit of time would leave it to the machine's load.
    is_accepted = bool(_judged([own], context)[0].accepted)
    examine = partial(separate, record, worst, context)
    name = "comparison of violations" if record.ending.cause else "likely cause"
    parts = record.extras.attempt(name, examine, None, budgeted=not is_accepted)
    if parts is None:
        doubt = "its other violations could not be examined" if is_accepted else ""
        return [replace(own, finding=replace(own.finding, outside=doubt))]
    named = [replace(own, finding=_defect(record, parts[0], diagnosis))]
    for part in parts[1:]:
        finding, origin = _defect(record, part), None if part.origin is None else named[part.origin]
        twins = [one.finding for one in named if one.finding.id == finding.id]
        if origin and not origin.finding.is_tested:
            finding = _as_consequence(finding, origin.finding)
        elif twins and (part.rule or all(_effect(one) != _effect(finding) for one in twins)):
            finding = _told_apart(record, finding, part)
        sentence = sentence_of(record, part.anomaly)
        finding = replace(finding, account=Account(part.cause), is_beside=True, sentence=sentence)
        named.append(Named(finding, record, part.anomaly, origin=origin))
    return named


def _effect(finding: Finding) -> tuple[str, str]:
    """The kind of harm, and the application's rule, if there is one. Or else the exit message."""
    seen = finding.sightings[0]
    return "" if seen.exit_message else harm_name(finding.symptom), seen.detail


def _as_consequence(finding: Finding, origin: Finding) -> Finding:
    """It joins its origin after each has been compared with the accepted findings.

    An exit with another message stands for itself.
    """
    if finding.first.exit_message and origin.first.exit_message:
        return finding
    return replace(_renamed(finding, origin.id), detail=origin.detail)


def _told_apart(record: RunRecord, finding: Finding, part: Part) -> Finding:
    """Two findings can have the same cause, or none, but must not have the same id."""
    assert record.plan
    name = id_of(system_of(record.plan.spec), _key_beside(part))
    other_ids = () if part.rule else (finding.id, *finding.other_ids)
    return replace(finding, id=name, detail=_detail(part), other_ids=other_ids)


def _detail(part: Part) -> str:
    return part.rule or symptom_of(part.anomaly)


def _key_beside(part: Part) -> str:
    """The key of a violation beside another finding with the same cause."""
    return f"{part.cause.id}: {_detail(part)}"


def _defect(record: RunRecord, part: Part, diagnosis: Diagnosis | None = None) -> Finding:
    system = system_of(record.plan.spec) if record.plan else ""
    compared = Sighting(as_compared(record, part.anomaly).kind, part.cause.id)
    name, kind = guessed(system, compared).id, part.anomaly.kind
    finding = Finding(name, "", Harm.of(kind), kind, " ".join(part.cause.evidence[:1]))
    if diagnosis:
        finding = replace(
            finding,
            # A race has one id, whether a search has tested it, or another run has guessed it.
            id=name if diagnosis.key == RACE else id_of(system, diagnosis.key),
            harm=Harm.NEW_NODE if diagnosis.is_of_new_node else finding.harm,
            cause=diagnosis.words,
            is_tested=diagnosis.is_tested,
            faults=diagnosis.faults,
        )
    if record.plan is None:
        return finding
    places = (
        (result.checker, result.anomalies.index(part.anomaly))
        for result in record.results
        if part.anomaly in result.anomalies
    )
    seen = part.sighting(record)
    finding = replace(
        finding,
        sightings=(seen,),
        other_ids=() if diagnosis else (id_of(system, _key_beside(part)),),
        violation=next(places, None),
        missing_syncs=missing_syncs(record, part.anomaly, diagnosis),
        tested_id=finding.id if is_specific(finding, seen) else "",
        message=readable(part.anomaly),
    )
    # Only traces name the same cause in each run. A test may lack the time, and guesses vary.
    is_traced = bool(record.traces) and part.cause.id not in ("", EXITS, SERVER_CRASHED)
    if seen.exit_message and not is_traced:
        return _renamed(finding, id_of(system, exit_key(seen.exit_message)))
    return finding
