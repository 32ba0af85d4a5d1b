"""Unique ids: no id may be given out twice. Their order does not matter."""

from __future__ import annotations

from collections.abc import Iterator

from harness.checker.anomalies.losses import successful
from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.operations import History, Operation
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult


class UniqueIdsCheck(KeyCheck):
    """Finds ids that were given out twice."""

    name = "unique-ids"
    description = "No id is given out twice."
    functions = frozenset({"generate"})

    def judge(self, keys: Keys, _history: History, budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the number of operations."""
        given = [[it for it in successful(some) if it.result is not None] for some in keys.values()]
        number = sum(map(len, given))
        scope = f"{counted(number, 'id')} of {counted(len(keys), 'key')}"
        unknown = None if number > 1 else f"nothing to check: {scope}"
        found = (item for known in given for item in _twice(known, budget))
        return result_of(self.name, found, scope, unknown, {"ids": number, "keys": len(keys)})


def _twice(given: list[Operation], budget: Budget) -> Iterator[Anomaly]:
    budget.check()
    first: dict[Value, Operation] = {}
    for it in sorted(given, key=lambda it: it.end or 0):
        other = first.setdefault(it.result, it)
        if other is not it:
            yield anomaly(
                findings.ID_GIVEN_TWICE,
                f"{it.who.capitalize()} received the id {show(it.result)}{in_key(it.call.key)}, "
                f"which {other.who} had received before.",
                [other, it],
            )
