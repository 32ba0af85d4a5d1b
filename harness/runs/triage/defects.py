"""The step that lists the findings of a run, and gives them their ids."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from harness.core.findings import SERVER_CRASHED
from harness.core.results.causes import EXITS, RACE, Account, Cause
from harness.core.results.crash_findings import Diagnosis, ListedFinding, listed_findings
from harness.core.results.defects import Defect, Harm, exit_key, guess_key, harm_name, id_of
from harness.core.results.titles import titled
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.runs.triage.acceptance import missing_syncs
from harness.runs.triage.cause import own_diagnosis, without_secrets
from harness.runs.triage.context import Context
from harness.runs.triage.headline import sentence_of
from harness.runs.triage.separation import Part, separate
from harness.runs.triage.sightings import as_compared, former_symptom_of
from harness.suite_results.accepted import is_specific, system_of
from harness.suite_results.grouping import Signs


def list_findings(record: RunRecord, context: Context) -> RunRecord:
    """Those of the run, and the further ones of a search. Some may still have the same id."""
    if not (worst := gravest(record.results)):
        return record
    own = Part(worst[1], record.ending.cause or Cause())
    defects = _of_run(record, own, own_diagnosis(record), context)
    for found in listed_findings(record.results):
        defects += _of_folder(record, found, context) if found.folder else []
    defects = _one_for_each_test(defects)
    ending = replace(record.ending, defects=without_secrets(tuple(map(titled, defects)), record))
    return replace(record, ending=ending)


def _one_for_each_test(defects: list[Defect]) -> list[Defect]:
    """Where the messages and the tested causes of a search disagree, the causes decide."""
    pairs = {(one.id, one.tested_id) for one in defects if one.tested_id}
    names, causes = Counter(name for name, _ in pairs), Counter(cause for _, cause in pairs)
    unclear = {cause for name, cause in pairs if names[name] > 1 or causes[cause] > 1}
    return [_renamed(one, one.tested_id) if one.tested_id in unclear else one for one in defects]


def _renamed(defect: Defect, name: str) -> Defect:
    """Entries with its previous id still cover it."""
    other_ids = {defect.id, *defect.other_ids} - {name}
    return replace(defect, id=name, other_ids=tuple(sorted(other_ids)))


def _of_folder(search: RunRecord, found: ListedFinding, context: Context) -> list[Defect]:
    from harness.store.load import is_run_folder, load_run  # Checking a file does not need them.

    cause, folder = Cause(found.cause, evidence=(found.sentence,)), search.folder / found.folder
    record = load_run(folder) if is_run_folder(folder) else None
    if record and (worst := gravest(record.results)):
        defects = _of_run(record, Part(worst[1], cause), found.diagnosis, context)
    else:  # Without its evidence, no entry covers it.
        part = Part(Anomaly(found.symptom, found.sentence), cause)
        defects = [replace(_defect(search, part, found.diagnosis), sightings=())]
    return [replace(defect, folder=found.folder) for defect in defects]


def _of_run(
    record: RunRecord, worst: Part, diagnosis: Diagnosis | None, context: Context
) -> list[Defect]:
    if record.plan and not diagnosis:
        examine_copies = partial(worst.with_withdrawn_cause, record)
        worst = record.extras.attempt("likely cause", examine_copies, worst, budgeted=False)
    own = _defect(record, worst, diagnosis)
    # In a crash state, the repair of a tested cause has removed all violations.
    if record.plan is None or (own.is_tested and record.crash):
        return [own]
    # If the others decide the exit code, a limit of time would leave it to the machine's load.
    is_accepted = bool(context.accepted.judge(own).accepted)
    examine = partial(separate, record, worst, context)
    name = "comparison of violations" if record.ending.cause else "likely cause"
    parts = record.extras.attempt(name, examine, None, budgeted=not is_accepted)
    if parts is None:
        doubt = "its other violations could not be examined"
        return [replace(own, outside=doubt) if is_accepted else own]
    defects = [_defect(record, parts[0], diagnosis)]
    for part in parts[1:]:
        defect = _defect(record, part)
        twins = [one for one in defects if one.id == defect.id]
        if part.origin is not None and not defects[part.origin].is_tested:
            defect = _as_consequence(defect, defects[part.origin])
        elif twins and (part.rule or all(_effect(one) != _effect(defect) for one in twins)):
            defect = _told_apart(record, defect, part)
        defect = replace(defect, account=Account(part.cause))
        defects.append(replace(defect, is_beside=True, sentence=sentence_of(record, part.anomaly)))
    return defects


def _effect(defect: Defect) -> tuple[str, str]:
    """The kind of harm, and the application's rule, if there is one. Or else the exit message."""
    seen = defect.sightings[0]
    return "" if seen.exit_message else harm_name(defect.symptom), seen.detail


def _as_consequence(defect: Defect, origin: Defect) -> Defect:
    """It joins its origin after each has been compared with the accepted findings.

    An exit with another message stands for itself, but 0.7.0 gave it the id of its origin.
    """
    if defect.sightings[0].exit_message and origin.sightings[0].exit_message:
        former = {*defect.other_ids, origin.id, *origin.other_ids} - {defect.id}
        return replace(defect, other_ids=tuple(sorted(former)))
    return replace(_renamed(defect, origin.id), detail=origin.detail)


def _told_apart(record: RunRecord, defect: Defect, part: Part) -> Defect:
    """Two findings can have the same cause, or none, but must not have the same id."""
    assert record.plan
    detail = _detail(part)
    return replace(
        defect,
        id=id_of(system_of(record.plan.spec), f"{part.cause.id}: {detail}"),
        detail=detail,
        # An entry of version 0.5.0 names no rule, so it would cover both.
        other_ids=() if part.rule else (defect.id, *defect.other_ids),
    )


def _detail(part: Part) -> str:
    return part.rule or former_symptom_of(part.anomaly)


def _defect(record: RunRecord, part: Part, diagnosis: Diagnosis | None = None) -> Defect:
    spec = record.plan.spec if record.plan else None
    system = system_of(spec) if spec else ""
    signs = Signs(system, record.ending.word, "", part.anomaly.kind, part.cause.id)
    key = guess_key(part.cause.id or harm_name(as_compared(record, part.anomaly).kind))
    defect = replace(signs.guess(" ".join(part.cause.evidence[:1])), id=id_of(system, key))
    if diagnosis:
        # A race has one id, whether a search has tested it, or another run has guessed it.
        key = key if diagnosis.key == RACE else diagnosis.key
        harm = Harm.NEW_NODE if diagnosis.is_of_new_node else defect.harm
        defect = Defect(
            *(id_of(system, key), "", harm, signs.symptom, diagnosis.words),
            is_tested=diagnosis.is_tested,
            faults=diagnosis.faults,
        )
    if spec is None:
        return defect
    keys = [key] if diagnosis else [key, *_other_keys(part)]
    if diagnosis and diagnosis.former_key:
        keys.append(diagnosis.former_key)
    former = {id_of(name, one) for name in (system, spec.target) for one in keys} - {defect.id}
    places = (
        (result.checker, result.anomalies.index(part.anomaly))
        for result in record.results
        if part.anomaly in result.anomalies
    )
    seen = part.sighting(record)
    defect = replace(
        defect,
        sightings=(seen,),
        other_ids=tuple(sorted(former)),
        violation=next(places, None),
        missing_syncs=missing_syncs(record, part.anomaly, diagnosis),
        tested_id=defect.id if is_specific(defect, seen) else "",
    )
    # Only traces name the same cause in each run. A test may lack the time, and guesses vary.
    is_traced = bool(record.traces) and part.cause.id not in ("", EXITS, SERVER_CRASHED)
    if seen.exit_message and not is_traced:
        return _renamed(defect, id_of(system, exit_key(seen.exit_message)))
    return defect


def _other_keys(part: Part) -> Iterator[str]:
    """The keys that a violation has beside another finding, or had in earlier versions."""
    from harness.store.old_findings import old_keys  # Checking a file does not need the store.

    yield f"{part.cause.id}: {_detail(part)}"
    causes = part.cause.id, part.former_cause, part.withdrawn_cause
    yield from old_keys(part.anomaly.kind, _detail(part), *causes)
