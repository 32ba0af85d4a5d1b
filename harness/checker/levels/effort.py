"""Limits the work for one level, so that a level that was not asked for takes little time."""

from __future__ import annotations

from math import inf

from harness.checker.search.limits import Budget, LimitReached

MOST = 30_000
"""A limited effort covers at most this many operations.

It only lists and explains the other levels after a violation, and names those that it has not
decided. The promise has no such limit, so the verdict does not depend on this number.
"""

SPARE_STEPS, STEPS_PER_OPERATION = 10_000, 3
"""It may make the spare steps once, and some more for each operation that it has to order."""

_BETWEEN_CHECKS = 256


class Effort:
    """A budget of time and memory. If it is ``limited``, it also counts operations and steps.

    Counts make the result independent of the machine's speed.
    """

    def __init__(self, budget: Budget, *, limited: bool = False) -> None:
        self.budget = budget
        self._room = MOST if limited else inf
        self._steps = SPARE_STEPS if limited else inf
        self._unchecked = 0

    def admit(self, operations: int) -> None:
        """Takes on a history of this length.

        Raises:
            LimitReached: it is too long, or the budget is used up.
        """
        self.budget.check()
        if operations > self._room:
            raise LimitReached(f"{MOST:,} operations")
        self._room -= operations

    def begin(self, operations: int) -> None:
        """Grants the steps for a search among this many operations."""
        self._steps = min(max(self._steps, 0), SPARE_STEPS) if self._steps < inf else inf
        self._steps += STEPS_PER_OPERATION * operations

    def step(self, count: int = 1) -> None:
        """Counts steps of a search.

        Raises:
            LimitReached: there are no steps left, or the budget is used up.
        """
        self._unchecked += count
        if self._unchecked > _BETWEEN_CHECKS:
            self._steps -= self._unchecked
            self._unchecked = 0
            if self._steps < 0:
                raise LimitReached("the steps of a short search")
            self.budget.check()
