"""Causes of wrong watches."""

from __future__ import annotations

from harness.checker.watches.findings import MISSED
from harness.columns.selections import having, of_form
from harness.core.history.watches import compacted_of
from harness.core.results.causes import COMPACTED_TOO_MUCH, Cause
from harness.core.run import RunRecord
from harness.core.values import Record
from harness.core.verdict import Anomaly


def compacted_too_much(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: all watches that missed an event began at the oldest revision after a compaction."""
    if anomaly.kind != MISSED.id:
        return None
    operations = record.history.operations
    alike = [it for result in record.results for it in result.anomalies if it.kind == MISSED.id]
    refused = of_form(operations, lambda it: isinstance(it.result, Record))
    edges = {compacted_of(it.result) for it in refused}
    calls = having(operations, "index", {it.culprit for it in (anomaly, *alike)})
    if not all(it.call.value in edges for it in calls):
        return None
    (call,) = having(calls, "index", {anomaly.culprit})
    evidence = (
        "A compaction removed more than it reported. The system said that only the revisions up "
        f"to {call.call.value} were gone, and accepted this watch."
    )
    return Cause(COMPACTED_TOO_MUCH, call.node, anomaly.at_ns, (evidence,))
