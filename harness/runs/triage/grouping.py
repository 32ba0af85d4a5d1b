"""Groups the violations of a run into findings. No other code makes the findings of a run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial

from harness.core.results.causes import Cause
from harness.core.results.crash_findings import Diagnosis, ListedCrash, listed_crashes
from harness.core.results.finding_ids import harm_name
from harness.core.results.findings import Finding, leading_violation, ordered
from harness.core.results.harms import worst_harm
from harness.core.results.titles import titled
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.runs.judge.lost_files import lost_files
from harness.runs.triage.cause import own_diagnosis, without_secrets
from harness.runs.triage.context import Context
from harness.runs.triage.headline import sentence_of
from harness.runs.triage.naming import as_consequence, finding_of, renamed, told_apart
from harness.runs.triage.separation import Representative, separate
from harness.suite_results.accepted import Named, system_of


def group_violations(record: RunRecord, context: Context) -> tuple[Finding, ...]:
    """The findings of a run, and the further ones of a search, the worst new one first."""
    if not (worst := gravest(record.results)):
        return ()
    _, worst_anomaly = worst
    shown = Representative(worst_anomaly, record.ending.cause or Cause())
    named = _of_run(record, shown, own_diagnosis(record), context)
    for crash in listed_crashes(record.results):
        if crash.folder:
            named += _of_folder(record, crash, context)
    findings = _one_for_each_test([one.finding for one in named])
    redacted = without_secrets(tuple(map(titled, findings)), record)
    named = [replace(one, finding=finding) for one, finding in zip(named, redacted, strict=True)]
    # The user's file must cover each consequence, so they join their origins only afterwards.
    return _with_remarks(_each_id_once(_judged(named, context)), record)


def _of_run(
    record: RunRecord, worst: Representative, diagnosis: Diagnosis | None, context: Context
) -> list[Named]:
    """The finding of the most severe violation, and one for each that this does not imply."""
    sentence = record.ending.sentence
    own = Named(finding_of(record, worst, sentence, diagnosis), record, worst.anomaly, diagnosis)
    # In a crash state, the repair of a tested cause has removed all violations.
    if record.plan is None or (own.finding.is_tested and record.crash):
        return [own]
    # If the others decide the exit code, a limit of time would leave it to the machine's load.
    is_accepted = bool(_judged([own], context)[0].accepted)
    examine = partial(separate, record, worst, context)
    task = "comparison of violations" if record.ending.cause else "likely cause"
    separated = record.extras.attempt(task, examine, None, budgeted=not is_accepted)
    if separated is None:
        outside = "its other violations could not be examined" if is_accepted else ""
        return [replace(own, finding=replace(own.finding, outside=outside))]
    first, *others = separated
    named = [replace(own, finding=finding_of(record, first, sentence, diagnosis))]
    for shown in others:
        named.append(_beside(record, shown, named))
    return named


def _beside(record: RunRecord, shown: Representative, earlier: Sequence[Named]) -> Named:
    """The finding of a violation that is not the most severe one of its run."""
    assert record.plan
    finding = finding_of(record, shown, sentence_of(record, shown.anomaly))
    origin = None if shown.origin is None else earlier[shown.origin]
    with_same_id = [one.finding for one in earlier if one.finding.id == finding.id]
    has_new_effect = all(_effect(other) != _effect(finding) for other in with_same_id)
    if origin and not origin.finding.is_tested:
        finding = as_consequence(finding, origin.finding)
    elif with_same_id and (shown.rule or has_new_effect):
        finding = told_apart(finding, shown, system_of(record.plan.spec))
    witness = replace(finding.witness, is_most_severe=False, is_beside=True)
    return Named(replace(finding, witness=witness), record, shown.anomaly, origin=origin)


def _effect(finding: Finding) -> tuple[str, str]:
    """What tells findings with one id apart: harm and detail, or for an exit only the detail."""
    seen = finding.first
    harm = "" if seen.exit_message else harm_name(finding.symptom)
    return harm, seen.detail


def _of_folder(search: RunRecord, crash: ListedCrash, context: Context) -> list[Named]:
    """The findings of a further run that a search has stored."""
    from harness.store.load import is_run_folder, load_run  # Checking a file does not need them.

    cause = Cause(crash.cause, evidence=(crash.sentence,))
    folder = search.folder / crash.folder
    record = load_run(folder) if is_run_folder(folder) else None
    if record and (worst := gravest(record.results)):
        named = _of_run(record, Representative(worst[1], cause), crash.diagnosis, context)
    else:  # Without its evidence, no entry covers it.
        shown = Representative(Anomaly(crash.symptom, crash.sentence), cause)
        finding = finding_of(search, shown, crash.sentence, crash.diagnosis)
        named = [Named(replace(finding, sightings=()), search, shown.anomaly, crash.diagnosis)]
    return [replace(one, finding=in_folder(one.finding, crash.folder)) for one in named]


def in_folder(finding: Finding, folder: str) -> Finding:
    """The finding as a run sees it from which its own run is in this folder."""
    return replace(finding, witness=replace(finding.witness, folder=folder))


def _one_for_each_test(findings: list[Finding]) -> list[Finding]:
    """Renames findings after their tested causes, where ids and causes do not match one to one."""
    pairs = {(finding.id, finding.tested_id) for finding in findings if finding.tested_id}
    causes_per_id = Counter(name for name, _ in pairs)
    ids_per_cause = Counter(cause for _, cause in pairs)
    unclear = {
        cause for name, cause in pairs if causes_per_id[name] > 1 or ids_per_cause[cause] > 1
    }
    return [
        renamed(finding, finding.tested_id) if finding.tested_id in unclear else finding
        for finding in findings
    ]


def _judged(named: Sequence[Named], context: Context) -> list[Finding]:
    """Asks the user's file about each finding. One that is already outside its scope stays so."""
    findings = [one.finding for one in named]
    if not (context.accepted.entries and named[0].record.plan):
        return findings
    from harness.store.accepted import judged  # Checking a file does not need the store.

    pairs = zip(findings, judged(context.accepted, named), strict=True)
    return [before if before.outside else after for before, after in pairs]


def _each_id_once(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    by_id: dict[str, Finding] = {}
    for finding in findings:
        earlier = by_id.get(finding.id)
        by_id[finding.id] = _joined(earlier, finding) if earlier else finding
    return ordered(by_id.values())


def _joined(first: Finding, later: Finding) -> Finding:
    """Joins two findings with the same id. If only one is accepted, the other one decides."""
    if bool(first.accepted) == bool(later.accepted):
        sightings = tuple(dict.fromkeys((*first.sightings, *later.sightings)))
        return replace(first, sightings=sightings, harm=worst_harm(first.harm, later.harm))
    if later.accepted:
        return first
    if first.witness.folder != later.witness.folder:
        return later
    return replace(later, witness=replace(later.witness, is_beside=first.witness.is_beside))


def _with_remarks(findings: tuple[Finding, ...], record: RunRecord) -> tuple[Finding, ...]:
    """If a run has several findings, each takes the remarks that are only about its violation."""
    of_this_run = [one for one in findings if one.witness.check and not one.witness.folder]
    if not any(one.witness.is_beside for one in of_this_run):
        return findings

    def with_remarks(finding: Finding) -> Finding:
        shown = leading_violation(finding, record.results)
        assert shown
        remarks = without_secrets(tuple(lost_files(record, shown[1])), record)
        return replace(finding, witness=replace(finding.witness, remarks=remarks))

    return tuple(with_remarks(one) if one in of_this_run else one for one in findings)
