"""Checker example: no id is given out twice.

To load this file, pass ``--plugin example.py``. To use the checker, add its name to a workload:
``checkers = ("example",)``.
"""

from harness.core.findings import Finding, Severity
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult, Verdict


class Example:
    """Finds ids that were given out more than once."""

    name = "example"
    description = "No id is given out twice."
    findings = (Finding("same id", Severity.WRONG, "gave out one id twice"),)

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Compares the answers of all operations."""
        first_with: dict[Value, Operation] = {}
        anomalies = []
        for operation in evidence.history.operations:
            if operation.call.f == "generate" and operation.outcome is Outcome.OK:
                first = first_with.setdefault(operation.result, operation)
                if first is not operation:
                    words = f"Processes {first.process} and {operation.process} got the same id."
                    anomalies.append(Anomaly("same id", words, (first.index, operation.index)))
        if anomalies:
            return CheckResult(self.name, Verdict.INVALID, anomalies[0].sentence, tuple(anomalies))
        # A history without ids is no evidence that the system is correct.
        verdict = Verdict.VALID if first_with else Verdict.UNKNOWN
        return CheckResult(self.name, verdict, f"{len(first_with)} ids were given out")
