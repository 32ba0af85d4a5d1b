"""Gives each finding a headline, and the run that of its worst new finding."""

from __future__ import annotations

from dataclasses import replace

from harness.checker.explain.headline import headline
from harness.core.results.findings import Finding
from harness.core.run import Ending, RunRecord
from harness.core.verdict import Anomaly, gravest


def led_by_new(ending: Ending) -> Ending:
    """The ending with the headline of its worst finding that is not accepted."""
    leader = _worst_new(ending)
    if leader is None or leader.witness.is_most_severe:
        return ending

    def placed(finding: Finding) -> Finding:
        if finding.witness.folder:
            return finding
        witness = replace(finding.witness, is_beside=finding is not leader)
        return replace(finding, witness=witness)

    return replace(ending.led_by(leader), findings=tuple(map(placed, ending.findings)))


def _worst_new(ending: Ending) -> Finding | None:
    """The worst finding that is not accepted, if any.

    A finding in another folder has its evidence there, so it cannot lead.
    """
    if ending.own and not ending.own.accepted:
        return ending.own
    for finding in ending.findings:
        is_of_this_run = finding.witness.check and not finding.witness.folder
        if is_of_this_run and not finding.accepted:
            return finding
    return None


def led_by_worst(record: RunRecord) -> RunRecord:
    """Undoes :func:`led_by_new` in a stored run, because the user's file may have changed."""
    worst = gravest(record.results)
    own = record.ending.own
    if worst is None or own is None or own.witness.is_most_severe:
        return record
    ending = replace(
        record.ending,
        sentence=sentence_of(record, worst[1]),
        cause=None,
        findings=(),
        needed=(),
        plain_restarts=(),
    )
    return replace(record, ending=ending)


def sentence_of(record: RunRecord, anomaly: Anomaly) -> str:
    """The headline that a run would have with only the violations of this kind."""
    result = next((result for result in record.results if anomaly in result.anomalies), None)
    if result is None or record.plan is None:
        return anomaly.sentence
    alike = (one for one in result.anomalies if one.kind == anomaly.kind and one is not anomaly)
    name = record.plan.spec.subject(record.plan.spec.target)
    name = f"In the simulation, {name}" if record.plan.simulated else name
    return headline(name, [replace(result, anomalies=(anomaly, *alike))], record.history)
