"""Says which files power losses and damage have changed before a violation."""

from __future__ import annotations

from math import inf

from harness.analysis.operation_context import end_of, named_by, shows_data
from harness.checker.explain.disk_faults import accepted_damage
from harness.core.faults import Effect
from harness.core.run import RunRecord
from harness.core.units import FOREVER
from harness.core.verdict import Anomaly
from harness.core.walks import short_name

SHOWN = 3


def lost_files(record: RunRecord, anomaly: Anomaly) -> list[str]:
    """Sentences about the files that faults had changed before an anomaly."""
    return _damage(record, anomaly) + _power_losses(record, anomaly)


def _damage(record: RunRecord, anomaly: Anomaly) -> list[str]:
    """A sentence for each node that ran with damaged data. With traces, the cause says this."""
    ends = (call.end or call.start for call in named_by(record, anomaly))
    until_ns = max([*ends, anomaly.at_ns or 0]) or FOREVER
    sentences = []
    for node in record.plan.nodes if record.plan and not record.traces else ():
        damage = accepted_damage(record, node, until_ns)
        if places := [f"{place} ({fault})" for place, fault in damage.items() if place]:
            sentences.append(f"{node} had started with damaged data: {'; '.join(places[-SHOWN:])}.")
    return sentences


def _power_losses(record: RunRecord, anomaly: Anomaly) -> list[str]:
    """A sentence for each node's power loss that is closest to an anomaly.

    This is the first one after the writes that the anomaly names. Without such writes, it is the
    last one before the anomaly.
    """
    spans = [
        (it, short_name(fault)) for fault in record.faults for it in fault.spans(Effect.POWER_LOST)
    ]
    if not (losses := [it for it in spans if it[0].detail]):
        return []
    named = named_by(record, anomaly)
    until = max([*map(end_of, named), anomaly.at_ns or 0]) or inf
    losses = sorted((it for it in losses if it[0].start_ns <= until), key=lambda it: it[0].start_ns)
    written = max((it.start for it in named if not shows_data(it)), default=inf)
    after = [it for it in losses if written < (it[0].end_ns or inf)]
    found: dict[str, str] = {}
    for span, fault in after or reversed(losses):
        for node in span.nodes:
            found.setdefault(node, f"The power loss of {node} ({fault}) undid {span.detail}.")
    nodes = [it for it in found if it in anomaly.nodes] or [*found]
    return [found[it] for it in sorted(nodes[:SHOWN])]
