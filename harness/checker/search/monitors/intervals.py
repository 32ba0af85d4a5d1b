"""Represents operations as intervals between positions in the events, for all monitors."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeAlias

from harness.checker.search.problem import Problem
from harness.columns.arrays import Numbers

NEVER = float("inf")
"""The position of a return or a dequeue that did not happen."""

Decide: TypeAlias = "Callable[[int], Numbers | list[int] | None]"
"""A function that returns a legal order of the events before a position. None if there is none.

Operations that return after this position are included only if another operation needs them, for
example a write whose value was read. They then have the result that they return later. The order
for all events contains every operation that returned.
"""


class Intervals:
    """The positions of each operation's call and return."""

    def __init__(self, problem: Problem) -> None:
        self.calls, self._ends = problem.intervals()
        self.by_call = [event >> 1 for event in problem.events if not event & 1]

    def ends(self, last: int) -> list[float]:
        """The position at which each operation returned. NEVER if this was not before ``last``."""
        return [end if end < last else NEVER for end in self._ends]

    def keeps_time(self, order: Iterable[int], ends: list[float]) -> bool:
        """Whether an order respects real time."""
        latest, calls = -1, self.calls
        for operation in order:
            if ends[operation] < latest:
                return False
            latest = max(latest, calls[operation])
        return True
