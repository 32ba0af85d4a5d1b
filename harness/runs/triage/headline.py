"""The step that gives the headline to the worst finding that is not accepted."""

from __future__ import annotations

from dataclasses import replace

from harness.checker.explain.headline import headline
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.runs.triage.context import Context


def lead_with_new(record: RunRecord, _context: Context) -> RunRecord:
    """A finding in another folder has its evidence there, so it cannot lead."""
    how = record.ending
    new = (one for one in how.defects if one.violation and not (one.accepted or one.folder))
    first = how.own if how.own and not how.own.accepted else next(new, None)
    if first is None or not first.sentence:
        return record
    defects = tuple(
        one if one.folder else replace(one, is_beside=one is not first) for one in how.defects
    )
    cause = Cause(first.cause_id, evidence=(first.cause,) if first.cause else ())
    how = replace(how, sentence=first.sentence, cause=cause, defects=defects)
    return replace(record, ending=replace(how, needed=(), plain_restarts=()))


def led_by_worst(record: RunRecord) -> RunRecord:
    """Undoes :func:`lead_with_new` in a stored run, because the user's file may have changed."""
    worst, own = gravest(record.results), record.ending.own
    if not (worst and own and own.sentence):
        return record
    how = replace(record.ending, sentence=sentence_of(record, worst[1]), cause=None, defects=())
    return replace(record, ending=replace(how, needed=(), plain_restarts=()))


def sentence_of(record: RunRecord, anomaly: Anomaly) -> str:
    """The headline that a run would have with only the violations of this kind."""
    result = next((result for result in record.results if anomaly in result.anomalies), None)
    if result is None or record.plan is None:
        return anomaly.sentence
    alike = (one for one in result.anomalies if one.kind == anomaly.kind and one is not anomaly)
    name = record.plan.spec.subject(record.plan.spec.target)
    name = f"In the simulation, {name}" if record.plan.simulated else name
    return headline(name, [replace(result, anomalies=(anomaly, *alike))], record.history)
