"""Time and memory limits, which are checked inside the innermost loops."""

from __future__ import annotations

import time

from harness.core.protocols import Limits
from harness.core.util.memory import resident


class LimitReached(Exception):
    """The budget is used up. ``words`` name the limit: ``60 s of time``, ``2.0 GiB of memory``."""

    def __init__(self, words: str) -> None:
        super().__init__(words)
        self.words = words


class Budget:
    """The remaining time and memory of a check. All searches of a check share one budget.

    The memory limit counts only what the process allocates after the first measurement. A check
    that ends before this measurement is so short that it needs almost no memory.
    """

    __slots__ = ("_deadline", "_highest", "_memory_at", "_memory_bytes", "_time_s")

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
