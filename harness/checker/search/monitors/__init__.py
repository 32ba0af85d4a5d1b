"""Monitors: fast algorithms for histories in which every value is written only once.

In such a history it is known which write each read observed. For some objects this leaves only
constraints on the order, which sorting can decide in polynomial time. Each monitor checks its
precondition. If the precondition is not met, a search decides. Monitors return the same results as
searches: a legal order, or the first event that no legal order gets past.
"""

from __future__ import annotations

from bisect import bisect_left

from harness.checker.search.limits import Budget
from harness.checker.search.timeline import Solution, Timeline


def monitored(history: Timeline, budget: Budget, last: int | None = None) -> Solution | None:
    """The result of the model's monitor, for the events before ``last`` or for all.

    None if the model has no monitor, or if the history does not meet the monitor's precondition.

    Raises:
        LimitReached: the budget is used up.
    """
    decide = None if history.model.monitor is None else history.model.monitor(history)
    if decide is None:
        return None
    last = history.length if last is None else last
    budget.check()
    whole = decide(last)
    if whole is not None:
        return Solution(whole, None)

    def fails(position: int) -> bool:
        budget.check()
        return decide(position + 1) is None

    # Bisection works because every prefix of a history with a legal order has a legal order too.
    return Solution(None, bisect_left(range(last - 1), True, key=fails))
