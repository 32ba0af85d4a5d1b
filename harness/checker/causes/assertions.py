"""The rule for the assertions of servers."""

from __future__ import annotations

from harness.core import findings
from harness.core.results.causes import Cause
from harness.core.verdict import Anomaly


def failed_assertion(anomaly: Anomaly) -> Cause | None:
    """Rule: each assertion stands for a defect of its own, so that it gets its own id."""
    if anomaly.kind != findings.FAILED_ASSERTION:
        return None
    node = anomaly.nodes[0]
    words = f"The server on {node} has reported this defect itself."
    return Cause(f"{anomaly.kind} “{anomaly.detail}”", node, anomaly.at_ns, (words,))
