"""Measures when this machine is overloaded, and when its memory runs out."""

from __future__ import annotations

import asyncio
import itertools
import os
import re
from collections import deque
from contextlib import suppress
from io import FileIO
from pathlib import Path

from harness.analysis.overload import Starvation
from harness.core.service_events import Overload
from harness.core.units import MILLISECOND, SECOND
from harness.engine.journal import Journal

TICK_NS = 250 * MILLISECOND
LATE_NS = 250 * MILLISECOND
"""If a timer of the harness is this late, the heartbeats of servers are probably late too."""
BLOCKED_SHARE = 0.8
"""The share of the time in which tasks may wait for the disk or for memory."""
TASKS_PER_CORE = 8
KILL_TICKS = 12
"""An exit may be noticed this many ticks after the kernel has killed the server or its child."""
TICKS_PER_COUNT = 4
"""The kills are counted only at every such tick, because the kernel's table is long."""


class MachineWatch:
    """Watches the machine of the harness. ``starvation`` has the periods so far."""

    def __init__(self) -> None:
        self._periods: list[Overload] = []
        self._kills = deque[int](maxlen=KILL_TICKS // TICKS_PER_COUNT + 1)
        self.starvation = Starvation(self._periods)

    async def run(self, journal: Journal) -> None:
        """Measures until it is cancelled."""
        since, blocked_before = journal.now(), blocked_ns()
        for tick in itertools.count():
            if tick % TICKS_PER_COUNT == 0:
                self._kills.append(_memory_kills())
            await asyncio.sleep(TICK_NS / SECOND)
            now, blocked = journal.now(), blocked_ns()
            is_late = now - since > TICK_NS + LATE_NS
            is_blocked = blocked - blocked_before > BLOCKED_SHARE * (now - since)
            if is_late or is_blocked or crowding() > 1:
                self._periods.append(Overload(since, now))
                journal.publish(self._periods[-1])
            since, blocked_before = now, blocked

    def starved_ns(self) -> int:
        """The length of all periods so far."""
        return sum(period.until_ns - period.since_ns for period in self._periods)

    def has_lacked_memory(self) -> bool:
        """Whether the kernel has just killed a process, because memory ran out."""
        return bool(self._kills) and _memory_kills() > self._kills[0]


def _memory_kills() -> int:
    with suppress(OSError):
        if count := re.search(rb"^oom_kill (\d+)", Path("/proc/vmstat").read_bytes(), re.MULTILINE):
            return int(count[1])
    return 0


def blocked_ns() -> int:
    """How long tasks have waited for the disk or for memory. 0 if the kernel does not count it."""
    total_us = 0
    for resource in ("io", "memory"):
        # The file begins with "some avg10=… avg60=… avg300=… total=…".
        total_us += int(_word(f"/proc/pressure/{resource}", 4).removeprefix("total="))
    return 1000 * total_us


def crowding() -> float:
    """The number of tasks that want a processor now, as a share of that of an overload."""
    return _runnable_tasks() / (TASKS_PER_CORE * (os.cpu_count() or 1))


def _runnable_tasks() -> int:
    return int(_word("/proc/loadavg", 3).partition("/")[0])


def _word(path: str, place: int) -> str:
    """The word of a file at the index ``place``, or "0" if it cannot be read."""
    try:
        with FileIO(path) as file:  # A run asks often, and pathlib is slow.
            return file.readall().decode().split()[place]
    except (OSError, IndexError):
        return "0"
