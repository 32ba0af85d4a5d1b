"""Unique ids: no id may be given out twice. Their order does not matter."""

from __future__ import annotations

from collections.abc import Iterator

from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.checker.checks.grow_only import by_key
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult


class UniqueIdsCheck:
    """Finds ids that were given out twice."""

    name = "unique-ids"
    description = "No id is given out twice."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. The time is linear in the number of operations."""
        keys = by_key(evidence.history.operations, frozenset({"generate"}))
        given = {
            key: [it for it in operations if it.outcome is Outcome.OK and it.result is not None]
            for key, operations in keys.items()
        }
        number = sum(map(len, given.values()))
        scope = f"{counted(number, 'id')} of {counted(len(keys), 'key')}"
        unknown = None if number > 1 else f"nothing to check: {scope}"
        budget = Budget(limits)
        found = (item for key, known in given.items() for item in _twice(key, known, budget))
        return result_of(self.name, found, scope, unknown, {"ids": number, "keys": len(keys)})


def _twice(key: Value, given: list[Operation], budget: Budget) -> Iterator[Anomaly]:
    budget.check()
    first: dict[Value, Operation] = {}
    for it in sorted(given, key=lambda it: it.end or 0):
        other = first.setdefault(it.result, it)
        if other is not it:
            yield anomaly(
                findings.ID_GIVEN_TWICE,
                f"{it.who.capitalize()} received the id {show(it.result)}{in_key(key)}, which "
                f"{other.who} had received before.",
                [other, it],
            )
