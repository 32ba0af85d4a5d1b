"""Measures how many runs on real nodes this machine carries.

The whole load of the machine is charged to the runs whose clients are at work. So set-ups, checks
and other programs all make the estimate more careful. Walks wait for their conditions, so they
need less care: one more starts while the machine is not full, unless it would slow the others much.

A walk on lean servers mostly waits, so other programs that fill the processors need not slow it.
Beside them, one more starts as long as our processes get a processor soon after they wake up.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import exp, inf
from pathlib import Path

from harness.agent.memory import own_groups
from harness.core.util.children import family
from harness.engine.liveness.overload import blocked_ns, crowding
from harness.series.executors.delays import Delays

PROCESSORS, BLOCKED, MEMORY = 0.95, 0.6, 0.6
"""The targets: the busy share of the processors, the share of the time in which tasks wait for the
disk or for memory, and the used share of the memory that was free at first."""
SHORTEST_S = 0.2
"""The kernel's counters are too coarse for a shorter period."""
MEASURING_SHARE, LONGEST_S = 0.01, 1.0
"""Measurements take at most this share of a core, but are at most this time apart."""
SMOOTHING_S = 1.5
"""The time constant of the averages."""
PAUSES_S = 12.0
"""That of the averages for runs whose load has long pauses, such as the elections in a walk."""
OVERBOOKING = 1.2
"""With a further walk, the runs may need this multiple of the target for the processors.

Walks work in bursts and wait in between. If all of them had to fit, much of the time would be idle.
"""
DELAY_S, CROWDING = 0.003, 0.75
"""The targets for punctual runs: the mean wait for a processor, and a share of the number of
waiting tasks at which a run reports an overload."""
LEAN_CORES = 1 / 3
"""Runs that need more would become slower on a full machine, even if they woke up in time."""
MOST_LATENESS = 4.0
"""A higher or unknown lateness counts as this, so that the averages recover."""
BACK_OFF = 0.75
"""Each run that has lost its verdict in an overload multiplies the targets by this factor.

Other overloads need none, because no run is added until the load is below the targets again.
"""


@dataclass(frozen=True, slots=True)
class Usage:
    """The counters of the machine at one moment.

    Attributes:
        used_s: for each resource, a counter that grows by 1 per second at the resource's target.
        own_s: the same for the processor time of this process and its descendants.
        limited_s: ``used_s`` without the machine's processors, which can be shared.
        lateness: how late these processes have been since the last reading. The target is 1.
    """

    at_s: float
    used_s: Sequence[float]
    free_bytes: float
    own_s: float = 0.0
    limited_s: Sequence[float] = ()
    lateness: float = inf
    cores: int = 1


def usage(root: Path = Path("/"), delays: Delays | None = None) -> Usage | None:
    """Reads the counters. None on a system without Linux's ``/proc``."""
    try:
        rows = _table(root / "proc/stat")
        free = [1024 * int(_table(root / "proc/meminfo")["MemAvailable:"][0])]
    except (OSError, KeyError):
        return None
    now, cores = time.monotonic(), [f"cpu{core}" for core in os.sched_getaffinity(0)]
    # The kernel measures idle time exactly, but only samples the busy time.
    idle = [int(rows[core][3]) + int(rows[core][4]) for core in cores if core in rows] or [0]
    busy_s = [now - sum(idle) / len(idle) / os.sysconf("SC_CLK_TCK")]
    for group in own_groups(root):  # The limits of a container, in cgroups of version 2 and 1.
        with suppress(OSError, ValueError):
            quota, period = map(int, (group / "cpu.max").read_text().split())
            busy_s.append(int(_table(group / "cpu.stat")["usage_usec"][0]) / 1e6 * period / quota)
        with suppress(OSError, ValueError):
            names = "cpu.cfs_quota_us", "cpu.cfs_period_us", "cpuacct.usage"
            quota, period, used_ns = (int((group / name).read_text()) for name in names)
            busy_s.append(used_ns / 1e9 * period / quota if quota > 0 else 0)
        for limit, used in (("memory.max", "anon"), ("memory.limit_in_bytes", "total_rss")):
            with suppress(OSError, ValueError, KeyError):
                most = int((group / limit).read_text())
                free.append(most - int(_table(group / "memory.stat")[used][0]))
    machine_s, *quotas_s = (seconds / PROCESSORS for seconds in busy_s)
    limited_s = [blocked_ns() / 1e9 / BLOCKED, *quotas_s]
    pids = [*family(os.getpid())]
    return Usage(
        now,
        [machine_s, *limited_s],
        min(free),
        own_s=_processor_s(pids) / len(cores) / PROCESSORS,
        limited_s=limited_s,
        lateness=max(delays.mean_s(pids) / DELAY_S, crowding() / CROWDING) if delays else inf,
        cores=len(cores),
    )


@dataclass(slots=True)
class RecentUsage:
    """Repeats the last :func:`usage` for a while, because many threads make it expensive."""

    _last: Usage | None = None
    _due_s: float = -inf
    _delays: Delays = field(default_factory=Delays)

    def __call__(self) -> Usage | None:
        if time.monotonic() >= self._due_s:
            began_s = time.thread_time()
            self._last = usage(delays=self._delays)
            pause_s = (time.thread_time() - began_s) / MEASURING_SHARE
            self._due_s = time.monotonic() + min(pause_s, LONGEST_S)
        return self._last


def _processor_s(pids: Sequence[int]) -> float:
    ticks = 0
    for pid in pids:
        with suppress(OSError):  # The four fields include children that have ended.
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def _most_growth(before: Sequence[float], after: Sequence[float]) -> float:
    return max((new - old for old, new in zip(before, after, strict=False)), default=0.0)


def _table(path: Path) -> dict[str, list[str]]:
    return {words[0]: words[1:] for words in map(str.split, path.read_text().splitlines()) if words}


@dataclass(slots=True)
class _Averages:
    """Averages of the machine's load, and of the number of runs that cause it."""

    smoothing_s: float
    load: float = 0.0
    own: float = 0.0
    runs: float = 0.0
    filled: float = 0.0
    """The average of 1, which shows how much the start at 0 still lowers the others."""

    def add(self, load: float, own: float, runs: int, passed_s: float) -> None:
        weight = 1 - exp(-passed_s / self.smoothing_s)
        self.filled += weight * (1 - self.filled)
        self.own += weight * (own - self.own)
        self.load += weight * (load - self.load)
        self.runs += weight * (runs - self.runs)

    def fitting(self, target: float) -> float:
        return self.runs * target / self.load if self.load > 0 else inf

    def load_with(self, runs: int) -> float:
        """The load of the other programs and of this number of our runs. Infinite if unknown."""
        if self.own <= 0 or self.runs <= 0:
            return inf
        return (self.load - self.own) / self.filled + runs * self.own / self.runs


@dataclass(slots=True)
class Headroom:
    """Estimates from the load so far how many runs fit."""

    measure: Callable[[], Usage | None] = field(default_factory=RecentUsage)
    _first: Usage | None = field(init=False)
    _last: Usage | None = field(init=False)
    _recent: _Averages = field(default_factory=lambda: _Averages(SMOOTHING_S))
    _longer: _Averages = field(default_factory=lambda: _Averages(PAUSES_S))
    _shared: _Averages = field(default_factory=lambda: _Averages(PAUSES_S))
    """Their load has the lateness of the runs in place of the processor time of other programs."""
    _memory: float = 0.0
    """The used memory, as a share of its target."""
    _target: float = 1.0

    def __post_init__(self) -> None:
        self._first = self._last = self.measure()

    def runs_that_fit(
        self, loading: int, *, has_pauses: bool = False, sees_servers: bool = False
    ) -> int:
        """How many runs may take place, if the clients of ``loading`` runs have begun.

        The number grows step by step, because each step shows the cost of runs only after a while.
        With ``has_pauses``, a few idle seconds are no reason for another run. ``sees_servers``
        means that the servers descend from this process, and so differ from other programs.
        """
        first, last, now = self._first, self._last, self.measure()
        if not (first and last and now):
            return 1
        if (passed_s := now.at_s - last.at_s) >= SHORTEST_S:
            used_s = _most_growth(last.used_s, now.used_s)
            self._memory = (1 - now.free_bytes / max(1, first.free_bytes)) / MEMORY
            self._last, own = now, max(0.0, now.own_s - last.own_s) / passed_s
            for averages in (self._recent, self._longer):
                averages.add(max(used_s / passed_s, self._memory), own, loading, passed_s)
            limited = _most_growth(last.limited_s, now.limited_s) / passed_s
            lateness = min(now.lateness, MOST_LATENESS)
            self._shared.add(max(limited, self._memory, own, lateness), own, loading, passed_s)
        fitting = min(self._recent.fitting(self._target), 2 * self._recent.runs + 1)
        if has_pauses:
            fitting = min(fitting, self._longer.fitting(self._target))
            can_share = sees_servers and self._can_share(loading + 1, now.cores)
            if can_share or self._has_room_for_walk(loading):
                fitting = max(fitting, loading + 1)
        return max(1, int(fitting))

    def _has_room_for_walk(self, loading: int) -> bool:
        """The counters cannot show more than a full machine, so a full one gets no further walk."""
        now = max(self._recent.load_with(loading), self._longer.load_with(loading))
        return (
            now <= self._target
            and self._longer.load_with(loading + 1) <= OVERBOOKING * self._target
            and self._memory * (loading + 1) <= self._target * loading
        )

    def _can_share(self, runs: int, cores: int) -> bool:
        """Whether this number of runs would be punctual beside other programs."""
        is_lean = self._shared.own * cores <= LEAN_CORES * self._shared.runs
        has_memory = self._memory * runs <= self._target * (runs - 1)
        return is_lean and has_memory and runs <= self._shared.fitting(self._target) < inf

    def learn(self, *, overloaded: bool) -> None:
        """Lowers the targets after an overload. Runs without one slowly restore them."""
        self._target = self._target * BACK_OFF if overloaded else min(1.0, self._target + 0.02)
