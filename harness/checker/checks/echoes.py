"""Echo: the answer must be the value that was sent."""

from __future__ import annotations

from harness.checker.anomalies.results import anomaly, counted, result_of
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.operations import History, Outcome
from harness.core.values import show
from harness.core.verdict import CheckResult


class EchoCheck(KeyCheck):
    """Finds answers that differ from the value that was sent."""

    name = "echo"
    description = "Every answer is equal to its request."
    functions = frozenset({"echo"})

    def judge(self, keys: Keys, _history: History, _budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the number of operations."""
        answered = [it for key in keys.values() for it in key if it.outcome is Outcome.OK]
        scope = counted(len(answered), "answer")
        wrong = (
            anomaly(
                findings.WRONG_ECHO,
                f"{it.who.capitalize()} sent {show(it.call.value)} to {it.node}, but the answer "
                f"was {show(it.result)}.",
                [it],
            )
            for it in answered
            if it.result != it.call.value
        )
        unknown = None if answered else f"nothing to check: {scope}"
        return result_of(self.name, wrong, scope, unknown, {"answers": len(answered)})
