"""Measures how long the processes of a suite wait for a processor when they wake up."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import NamedTuple


class _Waits(NamedTuple):
    """The totals of a process's first thread (sched-stats in the kernel's documentation)."""

    waited_ns: int = 0
    turns: int = 0


@dataclass(slots=True)
class Delays:
    """Remembers the totals of each process, because they end with it."""

    proc: Path = Path("/proc")
    _before: dict[int, _Waits] = field(default_factory=dict)

    def mean_s(self, pids: Iterable[int]) -> float:
        """The mean wait since the last call. Infinite if the kernel does not count it."""
        before = self._before
        self._before = {}
        waited_ns = 0
        turns = 0
        for pid in pids:
            with suppress(OSError, ValueError):
                _, *totals = map(int, (self.proc / f"{pid}/schedstat").read_bytes().split())
                now = _Waits(*totals)
                self._before[pid] = now
                earlier = before.get(pid, _Waits())
                waited_ns += max(0, now.waited_ns - earlier.waited_ns)
                turns += max(0, now.turns - earlier.turns)
        return waited_ns / turns / 1e9 if turns else inf
