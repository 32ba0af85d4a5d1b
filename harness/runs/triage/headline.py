"""The steps that give each finding a headline, and the run that of its worst new finding."""

from __future__ import annotations

from dataclasses import replace

from harness.checker.explain.headline import headline
from harness.core.results.causes import Account, Cause
from harness.core.results.findings import Finding, leading_violation
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.privacy.public import public, redactor_for
from harness.runs.judge.lost_files import lost_files
from harness.runs.triage.context import Context


def give_accounts(record: RunRecord, _context: Context) -> RunRecord:
    """Each of several findings keeps what its page says, whichever of them leads the run."""
    how = record.ending
    if not (how.beside and record.plan):
        return record
    redactor = redactor_for(record.plan.spec, record.secrets)

    def with_account(finding: Finding) -> Finding:
        shown = leading_violation(finding, record.results)
        if finding.folder or not (finding.violation and shown):
            return finding
        cause = finding.account.cause if finding.account else how.cause or Cause()
        remarks = public(tuple(lost_files(record, shown[1])), redactor)
        sentence = finding.sentence or public(how.sentence, redactor)
        return replace(finding, account=Account(cause, sentence, remarks))

    findings = tuple(map(with_account, how.findings))
    return replace(record, ending=replace(how, findings=findings))


def lead_with_new(record: RunRecord, _context: Context) -> RunRecord:
    """A finding in another folder has its evidence there, so it cannot lead."""
    how = record.ending
    new = (one for one in how.findings if one.violation and not (one.accepted or one.folder))
    first = how.own if how.own and not how.own.accepted else next(new, None)
    if first is None or not first.sentence:
        return record
    findings = tuple(
        one if one.folder else replace(one, is_beside=one is not first) for one in how.findings
    )
    return replace(record, ending=replace(how.led_by(first), findings=findings))


def led_by_worst(record: RunRecord) -> RunRecord:
    """Undoes :func:`lead_with_new` in a stored run, because the user's file may have changed."""
    worst, own = gravest(record.results), record.ending.own
    if not (worst and own and own.sentence):
        return record
    how = replace(record.ending, sentence=sentence_of(record, worst[1]), cause=None, findings=())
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
