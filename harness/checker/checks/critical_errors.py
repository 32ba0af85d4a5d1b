"""Reports answers that no correct database gives, and that therefore cannot be in a history."""

from __future__ import annotations

from harness.checker.anomalies.results import anomaly, counted, result_of
from harness.columns.selections import of_form
from harness.core.findings import IMPOSSIBLE_ANSWER
from harness.core.operations import CRITICAL, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import CheckResult


class CriticalErrors:
    """Finds the operations whose error the client has marked as critical."""

    name = "critical-errors"
    description = "Each key has one row, values and counts are possible, and no table is gone."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check. The time is linear in the number of operations."""
        operations = evidence.history.operations
        found = (
            anomaly(
                IMPOSSIBLE_ANSWER,
                f"{it.who.capitalize()} got an impossible answer from {it.node}: "
                f"{it.error.removeprefix(CRITICAL)}.",
                [it],
            )
            for it in of_form(operations, lambda it: it.outcome is not Outcome.OK)
            if it.error and it.error.startswith(CRITICAL)
        )
        return result_of(self.name, found, counted(len(operations), "operation"), None, {})
