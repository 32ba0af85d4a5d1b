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
    if not record.plan or record.traces:
        return []
    sentences = []
    for node in record.plan.nodes:
        damage = accepted_damage(record, node, until_ns)
        if places := [f"{place} ({fault})" for place, fault in damage.items() if place]:
            sentences.append(f"{node} had started with damaged data: {'; '.join(places[-SHOWN:])}.")
    return sentences


def _power_losses(record: RunRecord, anomaly: Anomaly) -> list[str]:
    """A sentence for each node's power loss that is closest to an anomaly.

    This is the first one after the writes that the anomaly names. Without such writes, it is the
    last one before the anomaly.
    """
    losses = [
        (span, short_name(fault))
        for fault in record.faults
        for span in fault.spans(Effect.POWER_LOST)
        if span.detail
    ]
    if not losses:
        return []
    named = named_by(record, anomaly)
    until_ns = max([*map(end_of, named), anomaly.at_ns or 0]) or inf
    losses = [(span, name) for span, name in losses if span.start_ns <= until_ns]
    losses.sort(key=lambda loss: loss[0].start_ns)
    last_write_ns = max((op.start for op in named if not shows_data(op)), default=inf)
    after_writes = [(span, name) for span, name in losses if last_write_ns < (span.end_ns or inf)]
    sentences: dict[str, str] = {}
    for span, name in after_writes or reversed(losses):
        for node in span.nodes:
            sentences.setdefault(node, f"The power loss of {node} ({name}) undid {span.detail}.")
    nodes = [node for node in sentences if node in anomaly.nodes] or [*sentences]
    return [sentences[node] for node in sorted(nodes[:SHOWN])]
