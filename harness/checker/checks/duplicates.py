"""Sets whose reads return an element twice, although it was added only once.

The model of a set compares sets, so the search for a legal order does not see such an element.
"""

from __future__ import annotations

from harness.checker.anomalies.results import counted, result_of
from harness.checker.checks.elements import duplicates
from harness.checker.checks.grow_only import by_key, growth
from harness.core.columns import counts, of_form
from harness.core.operations import History
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Anomaly, CheckResult, Verdict


class DuplicateCheck:
    """Finds elements that a read of a set returned more often than they were added."""

    name = "duplicates"

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check. The time is linear in the size of all answers."""
        found: list[Anomaly] = []
        parts = by_key(evidence.history.operations, frozenset({"add", "read"}))
        for key, operations in parts.items():
            known = growth(key, operations, "add")
            if isinstance(known, str):
                return CheckResult(self.name, Verdict.UNKNOWN, known)
            found += duplicates(known)
        return result_of(self.name, iter(found), counted(len(parts), "key"), None, {})


def has_repeated_elements(history: History) -> bool:
    """Whether a read returned an element twice."""
    answers = counts(of_form(history.operations, lambda it: it.call.f == "read"), "result")
    return any(isinstance(it, tuple) and len(set(it)) < len(it) for it in answers)
