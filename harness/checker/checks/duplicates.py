"""Sets whose reads return an element twice, although it was added only once.

The model of a set compares sets, so the search for a legal order does not see such an element.
"""

from __future__ import annotations

from harness.checker.anomalies.results import counted, result_of
from harness.checker.checks.elements import duplicates
from harness.checker.checks.grow_only import GrowOnly
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.columns.selections import counts, of_form
from harness.core.operations import History
from harness.core.verdict import CheckResult


class DuplicateCheck(KeyCheck):
    """Finds elements that a read of a set returned more often than they were added."""

    name = "duplicates"
    functions = frozenset({"add", "read"})

    def judge(self, keys: Keys, _history: History, _budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the size of all answers."""
        found = (it for item in keys.items() for it in duplicates(GrowOnly(*item, "add")))
        return result_of(self.name, found, counted(len(keys), "key"), None, {})


def has_repeated_elements(history: History) -> bool:
    """Whether a read returned an element twice."""
    answers = counts(of_form(history.operations, lambda it: it.call.f == "read"), "result")
    return any(isinstance(it, tuple) and len(set(it)) < len(it) for it in answers)
