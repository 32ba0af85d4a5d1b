"""Time and memory limits, which are checked inside the innermost loops."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import inf
from time import thread_time_ns
from typing import TypeVar

from harness.core.protocols import Limits
from harness.core.util.memory import resident


class LimitReached(Exception):
    """The budget is used up. ``words`` name the limit: ``60 s of time``, ``2.0 GiB of memory``."""

    def __init__(self, words: str) -> None:
        super().__init__(words)
        self.words = words


class StepsUsed(LimitReached):
    """The searches have taken all the steps that they were given."""


class Budget:
    """The remaining time and memory of a check. All searches of a check share one budget.

    The memory limit counts only what the process allocates after the first measurement. A check
    that ends before this measurement is so short that it needs almost no memory.

    Attributes:
        visited: the number of steps that searches have taken.
        widest: the highest number of open choices that a search had when it counted its steps.
        search_ns: the processor time of the searches.
        last_step: the searches stop when ``visited`` exceeds this. Unlike a limit of time, it stops
            them at the same place each time.
    """

    __slots__ = (
        "_deadline",
        "_highest",
        "_memory_at",
        "_memory_bytes",
        "_time_s",
        "last_step",
        "search_ns",
        "visited",
        "widest",
    )

    MEMORY_EVERY_S = 0.02
    """The time between two measurements of the memory, in seconds.

    A measurement takes longer than reading the clock.
    """

    def __init__(self, limits: Limits) -> None:
        self._time_s = limits.time_s
        self._memory_bytes = limits.memory_bytes
        now = time.perf_counter()
        self._deadline = min(now + limits.time_s, limits.until)
        self._highest: int | None = None
        self._memory_at = now + self.MEMORY_EVERY_S
        self.visited = self.widest = self.search_ns = 0
        self.last_step = inf

    def spend(self, steps: int, choices: int) -> None:
        """Counts the steps of a search, and then does the same as :meth:`check`."""
        self.visited += steps
        self.widest = max(self.widest, choices)
        if self.visited > self.last_step:
            raise StepsUsed(f"{self.last_step:,} search steps")
        self.check()

    def check(self) -> None:
        """Stops the search if a limit was reached.

        Raises:
            LimitReached: with the limit in words.
        """
        now = time.perf_counter()
        if now > self._deadline:
            raise LimitReached(f"{self._time_s:g} s of time")
        if now > self._memory_at:
            self._memory_at = now + self.MEMORY_EVERY_S
            held = resident()
            if self._highest is None:
                self._highest = held + self._memory_bytes
            if held > self._highest:
                raise LimitReached(f"{self._memory_bytes / (1 << 30):.3g} GiB of memory")


T = TypeVar("T")

_FIRST_TURN = 8
"""The steps of a first turn, for each operation and for :data:`_OVERHEAD` more."""
_OVERHEAD = 1_000
_GROWTH = 8


def in_turns(
    searches: Mapping[int, Callable[[Budget], T]], sizes: Sequence[int], budget: Budget
) -> Iterator[tuple[int, T | LimitReached]]:
    """Makes searches with more and more steps, so that a hard one does not starve the others.

    Yields the number of each search when it has its result, or has reached a limit. ``sizes`` has
    the numbers of their operations.
    """
    waiting, share, last_step = [*searches], _FIRST_TURN, budget.last_step
    while waiting:
        turn, waiting = waiting, []
        for number in turn:
            if len(turn) > 1:
                own = budget.visited + share * (sizes[number] + _OVERHEAD)
                budget.last_step = min(own, last_step)
            found: T | LimitReached
            began = thread_time_ns()
            try:
                budget.check()
                found = searches[number](budget)
            except LimitReached as limit:
                found = limit.with_traceback(None)  # The traceback would keep the search's memory.
            budget.search_ns += thread_time_ns() - began
            budget.last_step = last_step
            if isinstance(found, StepsUsed) and budget.visited <= last_step:
                waiting.append(number)
            else:
                yield number, found
        share *= _GROWTH
