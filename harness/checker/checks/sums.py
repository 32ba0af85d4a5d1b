"""Increments that return the value of their counter, as Redis' ``INCR`` does.

While a counter only grows, each increment returns a higher number than the ones before it. This is
true for the new value as well as for the old one. The reverse holds while it only falls. Between
two of these numbers, the counter cannot have moved further than the increments explain.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, pairwise

from harness.checker.anomalies.results import anomaly, counted, of_key, result_of
from harness.columns.selections import by_key
from harness.core import findings
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Anomaly, CheckResult


class SumCheck:
    """Finds numbers in :attr:`History.sums` that were returned twice, go back or jump."""

    name = "sums"
    description = "Each increment of a counter returns a higher number than the ones before it."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check, in O(n log n) for n operations."""
        history = evidence.history
        keys = comparable(history)
        found = chain(*(_wrong(some, history.sums) for some in keys), _jumps(history, keys))
        return result_of(self.name, found, counted(sum(map(len, keys)), "increment"), None, {})


def comparable(history: History) -> list[list[Operation]]:
    """The answered increments of each counter that only grows or only falls.

    Changes before the first of them do not matter. They often set the first value.
    """
    operations = history.operations if history.sums else ()
    found = []
    for changes in by_key([it for it in operations if it.call.function.changes]).values():
        answered = [it for it in changes if it.index in history.sums]
        if _are_sums([history.sums[it.index] for it in answered]):
            later = (it for it in changes if it.end is None or it.end >= answered[0].start)
            found += [answered] if {*map(_direction, later)} in ({1}, {-1}) else []
    return found


def _are_sums(numbers: Sequence[int]) -> bool:
    """Other answers than sums are mostly the same: a status, or a number of rows."""
    different = len({*numbers} - {0, 1, 200, 201, 204})
    return different > 0 and 4 * different >= len(numbers)


def _direction(change: Operation) -> int:
    """1 for an addition, -1 for a subtraction, and 0 for any other change."""
    amount = 1 if change.call.value is None else change.call.value
    adds = change.call.f in ("add", "increment", "inc")
    return (amount > 0) - (amount < 0) if adds and isinstance(amount, int) else 0


def _wrong(increments: Sequence[Operation], sums: Mapping[int, int]) -> Iterator[Anomaly]:
    first, *others = sorted(increments, key=lambda it: sums[it.index] * _direction(it))
    before = latest = first
    for it in others:
        number, where = sums[it.index], of_key(it.call.key)
        if sums[before.index] == number == 0:
            continue  # The counters of memcached stop at 0.
        if sums[before.index] == number:
            words = f"Two increments{where} both returned {number}."
            yield anomaly(findings.SUM_RETURNED_TWICE, words, [before, it])
        elif (it.end or 0) < latest.start:
            words = (
                f"The increment{where} by {latest.who} returned {sums[latest.index]}, but an "
                f"earlier one had returned {number}."
            )
            yield anomaly(findings.COUNTER_GOING_BACK, words, [it, latest])
        before, latest = it, max(latest, it, key=lambda one: one.start)


def _jumps(history: History, counters: Sequence[Sequence[Operation]]) -> Iterator[Anomaly]:
    """The sums that are too far from the previous one, if at least half of the others fit."""
    sums = history.sums
    # If all amounts are 1, the revisions of a store with several keys look like sums with jumps.
    amounts = {_amount(increment) for increments in counters for increment in increments}
    keys = by_key(history.operations) if counters else {}
    if amounts == {1} and len(keys) > 1 and len({*sums.values()}) == len(sums):
        return
    for increments in counters:
        calls = keys[increments[0].call.key]
        unseen = [
            call
            for call in calls
            if _direction(call) and call.outcome is not Outcome.FAIL and call.index not in sums
        ]
        slack = sum(map(_amount, unseen))
        ordered = sorted(increments, key=lambda call: sums[call.index] * _direction(call))
        fitting = int(_follows_known_value(ordered[0], sums[ordered[0].index], calls))
        jumps = []
        for before, after in pairwise(ordered):
            step = abs(sums[after.index] - sums[before.index])
            fitting += step in (_amount(before), _amount(after))
            if step > max(_amount(before), _amount(after)) + slack:
                jumps.append((before, after))
        for before, after in jumps if fitting >= len(jumps) else ():
            words = (
                f"Two increments{of_key(after.call.key)} returned {sums[before.index]} and "
                f"{sums[after.index]}, but their amounts were {_amount(before)} and "
                f"{_amount(after)}. No other increment explains the difference."
            )
            yield anomaly(findings.SURPLUS, words, [before, after])


def _amount(increment: Operation) -> int:
    return abs(increment.call.value) if isinstance(increment.call.value, int) else 1


def _follows_known_value(first: Operation, number: int, calls: Sequence[Operation]) -> bool:
    """Whether the first sum is the amount added to 0, or to a value that was read or written."""
    known = {0, *(call.result for call in calls)}
    known |= {call.call.value for call in calls if not _direction(call)}
    return number - _direction(first) * _amount(first) in known
