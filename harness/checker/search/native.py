"""Searches for legal orders with the compiled core (``native/``), which is optional.

The core searches without Python's global lock. Every 4 ms it calls Python to check the time and
memory limits.

For a model that the core lacks, it asks the model in Python for each new state, and remembers the
answers.
"""

from __future__ import annotations

from harness.checker.search.limits import Budget
from harness.checker.search.problem import Problem, Solution
from harness.core.util.native import COMPILED, INTERFACE, MISSING

__all__ = ["COMPILED", "INTERFACE", "MISSING", "search"]


def search(problem: Problem, budget: Budget, only: str | None = None) -> Solution:
    """Searches for a legal order.

    The core works on its own copy of the problem. It calls Python every few milliseconds to check
    the budget. It also calls Python to compute a new state, if the kind of the action does not
    determine it. This happens only once for each transition.

    Args:
        problem: the history of one object.
        budget: the limits for time and memory.
        only: the only method to use (see ``search`` in ``native/src/lib.rs``), for tests that
            compare them. By default the core tries the suitable methods one after the other.

    Raises:
        LimitReached: the budget is used up.
    """
    return Solution(*COMPILED.search(problem, budget.check, only))
