"""Measures when this machine was so busy that a correct server may not have answered."""

from __future__ import annotations

import asyncio
import os
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.core.findings import NO_PROGRESS_AFTER_THE_HEAL
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import CheckResult, Verdict
from harness.engine.journal import Journal

TICK_NS = 250 * MILLISECOND
LATE_NS = 250 * MILLISECOND
"""If a timer of the harness is this late, the heartbeats of servers are probably late too."""
BLOCKED_SHARE = 0.8
"""The share of the time in which tasks may wait for the disk or for memory."""
TASKS_PER_CORE = 8
OVERLOADED = "this machine was overloaded"


@dataclass(slots=True)
class Starvation:
    """Collects the ``periods`` in which the machine was starved, in run nanoseconds."""

    periods: list[tuple[int, int]] = field(default_factory=list)

    async def watch(self, journal: Journal) -> None:
        """Measures until it is cancelled."""
        since, blocked_before = journal.now(), _blocked_ns()
        while True:
            await asyncio.sleep(TICK_NS / SECOND)
            now, blocked = journal.now(), _blocked_ns()
            if (
                now - since > TICK_NS + LATE_NS
                or blocked - blocked_before > BLOCKED_SHARE * (now - since)
                or _runnable_tasks() > TASKS_PER_CORE * (os.cpu_count() or 1)
            ):
                self.periods.append((since, now))
            since, blocked_before = now, blocked

    def excused_ns(self, since: int, until: int) -> int:
        """The time of a period that is not the system's fault.

        Starved time counts twice, because a system also needs time to recover from it.
        """
        return 2 * sum(max(0, min(end, until) - max(start, since)) for start, end in self.periods)

    def unless_starved(self, liveness: CheckResult, since: int, until: int) -> CheckResult:
        """Withdraws the finding that a cluster did not recover, if the host was mostly starved."""
        kinds = {anomaly.kind for anomaly in liveness.anomalies}
        if kinds != {NO_PROGRESS_AFTER_THE_HEAL} or self.excused_ns(since, until) <= until - since:
            return liveness
        words = f"{liveness.reason}, but {OVERLOADED}"
        return replace(liveness, verdict=Verdict.UNKNOWN, reason=words, anomalies=())


def _blocked_ns() -> int:
    """How long tasks have waited for the disk or for memory. 0 if the kernel does not count it."""
    totals = (_word(f"/proc/pressure/{it}", 4).removeprefix("total=") for it in ("io", "memory"))
    return 1000 * sum(map(int, totals))


def _runnable_tasks() -> int:
    return int(_word("/proc/loadavg", 3).partition("/")[0])


def _word(path: str, place: int) -> str:
    try:
        return Path(path).read_text().split()[place]
    except (OSError, IndexError):
        return "0"
