"""Adds its finding, its steps and its likely cause to a reduced run on real nodes."""

from __future__ import annotations

from dataclasses import replace

from harness.checker.causes.likely import known_facts, shared_guess
from harness.core.results.findings import Finding
from harness.core.results.reduction import Reduction, SmallStep
from harness.core.run import RunRecord
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.walk_variations import Variations
from harness.debug.wanted import Shown, Wanted
from harness.privacy.public import public, redactor_for
from harness.reports.model import build
from harness.reports.told_steps import proof_events, told_steps
from harness.reports.words import joined
from harness.runs.triage.steps import store_findings, triage
from harness.store.run import save_judgement
from harness.suite_results.accepted import Accepted


def with_known_id(record: RunRecord, known: Finding | None, accepted: Accepted) -> RunRecord:
    """Stores the findings of a reduced run. Its own finding gets the id that the user knows.

    Guessed causes, and so the ids, vary between runs. A tested cause or another symptom keeps its
    new id.
    """
    record = replace(record, ending=replace(record.ending, cause=None, findings=()))
    record = store_findings(triage(record, accepted))
    own = record.ending.own
    if not (own and known) or own.is_tested or not _are_alike(known, own):
        return record
    other_ids = {own.id, *own.other_ids} - {known.id}
    renamed = replace(own, id=known.id, other_ids=tuple(sorted(other_ids)))
    others = [one for one in record.ending.findings if one.id not in (own.id, known.id)]
    record = replace(record, ending=replace(record.ending, findings=(renamed, *others)))
    save_judgement(record.folder, record.ending, record.results, record.digest)
    return record


def _are_alike(known: Finding, own: Finding) -> bool:
    return Wanted("", known.symptom).shown_as(own.symptom) is Shown.SAME


def with_story(
    reduction: Reduction, record: RunRecord, failure: FailedPlan, wanted: Wanted
) -> Reduction:
    """Adds the steps before the violation, and the other facts. Each fact appears only once."""
    report = build(record)
    steps = []
    shown: set[str] = set()
    for step in told_steps(report)[: len(failure.before_violation)]:
        new_facts = tuple(fact for fact in step.facts if fact not in shown)
        shown.update(new_facts)
        steps.append(SmallStep(step.number, step.sentence, new_facts))
    facts = []
    if steps and (others := [words for _, words in proof_events(report) if words not in shown]):
        facts.append(f"Outside these steps, {joined(tuple(others), 'and')}.")
    if known := known_facts(record, wanted.anomalies(record)[0]):
        facts.append(_without_secrets(known, record))
    varied = Variations(failure)
    length = len(varied.steps) if varied.is_late else 0
    return replace(reduction, steps=tuple(steps), facts=" ".join(facts), length=length)


def with_guess(
    reduction: Reduction, record: RunRecord, wanted: Wanted, known: Finding | None
) -> Reduction:
    """Adds the likely cause, unless a test has shown the cause."""
    if reduction.cause or reduction.missing_sync:
        return reduction
    guess = shared_guess(record, wanted.anomalies(record)[0], known)
    if not guess:
        return reduction
    guess = _without_secrets(guess, record)
    return replace(reduction, guess=guess, facts=reduction.facts.replace(f"{guess} ", ""))


def _without_secrets(text: str, record: RunRecord) -> str:
    assert record.plan
    return public(text, redactor_for(record.plan.spec, record.secrets))
