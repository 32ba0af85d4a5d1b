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
    anomalies = (other for result in record.results for other in result.anomalies)
    alike = [other for other in anomalies if other.kind == MISSED.id]
    refused = of_form(operations, lambda watch: isinstance(watch.result, Record))
    compacted_revisions = {compacted_of(watch.result) for watch in refused}
    calls = having(operations, "index", {other.culprit for other in (anomaly, *alike)})
    if not all(watch.call.value in compacted_revisions for watch in calls):
        return None
    (call,) = having(calls, "index", {anomaly.culprit})
    evidence = (
        "A compaction removed more than it reported. The system said that only the revisions up "
        f"to {call.call.value} were gone, and accepted this watch."
    )
    return Cause(COMPACTED_TOO_MUCH, call.node, anomaly.at_ns, (evidence,))
