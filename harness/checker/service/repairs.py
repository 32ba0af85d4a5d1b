"""The check ``repairs``: each failed start is a violation, so that its accepted finding shows."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from harness.analysis.exits import Exited
from harness.analysis.failed_starts import failed_start
from harness.checker.anomalies.results import counted
from harness.core.protocols import Evidence, Limits
from harness.core.service_events import Repair, events_of
from harness.core.values import Value
from harness.core.verdict import REMARK, REPAIRS, Anomaly, CheckResult, Verdict


class RepairCheck:
    """Reports the first repair of each symptom."""

    name = REPAIRS
    description = "A server starts without a repair of its files."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check on a run with at least one repair."""
        repairs = events_of(evidence.events, Repair)
        firsts: dict[str, Repair] = {}
        for repair in repairs:
            firsts.setdefault(repair.symptom, repair)
        anomalies = tuple(_anomaly(repair, evidence) for repair in firsts.values())
        counts = Counter(repair.failed.node for repair in repairs)
        nodes = ", ".join(f"{node}: {count}" for node, count in sorted(counts.items()))
        starts = counted(len(repairs), "failed start")
        reason = f"repaired {starts} with an accepted reason ({nodes})"
        figures: dict[str, Value] = {
            REPAIRS: len(repairs),
            REMARK: f"The harness {reason}, and continued.",
        }
        return CheckResult(REPAIRS, Verdict.INVALID, reason, anomalies, figures)


def _anomaly(repair: Repair, evidence: Evidence) -> Anomaly:
    """The last step must stay the server's message, because the likely cause quotes it."""
    node = repair.failed.node
    at_ns = repair.failed.at_ns
    anomaly = failed_start(evidence.faults, node, Exited.of(repair.failed), at_ns, at_ns)
    first, *others = anomaly.steps
    return replace(
        anomaly, steps=(first, f"To repair {node}, the harness {repair.words}.", *others)
    )
