"""Monitors: fast algorithms for histories in which every value is written only once.

In such a history it is known which write each read observed. For some objects this leaves only
constraints on the order, which sorting can decide in polynomial time. Each monitor checks its
precondition. If the precondition is not met, a search decides. Monitors return the same results as
searches: a legal order, or the first event that no legal order gets past.
"""

from __future__ import annotations

from bisect import bisect_left

from harness.checker.model import Kind
from harness.checker.search.limits import Budget
from harness.checker.search.monitors.intervals import Decide
from harness.checker.search.monitors.registers import register
from harness.checker.search.problem import Problem, Solution


def monitored(problem: Problem, budget: Budget) -> Solution | None:
    """The result of the object's monitor, a fast algorithm for histories with unique values.

    None if the object has no monitor, or if the history does not meet the monitor's precondition.

    Raises:
        LimitReached: the budget is used up.
    """
    decide = (problem.table.model.monitor or register)(problem)
    if decide is None:
        return None
    budget.check()
    whole = decide(len(problem.events))
    if whole is not None:
        return Solution([*map(int, whole)], None, len(whole), 1)
    return Solution(None, _first(problem, decide, budget), len(problem.classes), 1)


def _first(problem: Problem, decide: Decide, budget: Budget) -> int:
    """The first return that no legal order gets past, found by bisection.

    Bisection works because every prefix of a history with a legal order has a legal order too.

    Operations that are allowed in every state are left out. Each of them can take effect last, just
    before it returns.
    """
    partial = [kind not in (Kind.WRITE, Kind.UPDATE) for kind in problem.kinds]
    returns = [
        position
        for position, event in enumerate(problem.events)
        if event & 1 and partial[problem.classes[event >> 1]]
    ]

    def fails(position: int) -> bool:
        budget.check()
        return decide(position + 1) is None

    return returns[bisect_left(returns, True, key=fails)]
