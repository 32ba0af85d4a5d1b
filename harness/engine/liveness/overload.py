"""Measures when this machine was so busy that a correct server may not have answered.

Under overload, a long outage makes the run inconclusive, and a slow recovery makes it undecided.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.core.findings import NO_PROGRESS_AFTER_THE_HEAL, Severity
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import CheckResult, Verdict, gravity
from harness.engine.journal import Journal

TICK_NS = 250 * MILLISECOND
LATE_NS = 250 * MILLISECOND
"""If a timer of the harness is this late, the heartbeats of servers are probably late too."""
BLOCKED_SHARE = 0.8
"""The share of the time in which tasks may wait for the disk or for memory."""
TASKS_PER_CORE = 8
OVERLOADED = "this machine was overloaded"
OVERLOADED_MS, UNFINISHED_NS = "overloaded_ms", "unfinished_reads_ns"
"""Figures of the check ``liveness``: for how long the machine was overloaded, and when the final
reads began, if they were interrupted or gave up waiting during an overload."""
NOTABLE_MS = 1000


@dataclass(slots=True)
class Starvation:
    """Collects the ``periods`` in which the machine was starved, in run nanoseconds."""

    periods: list[tuple[int, int]] = field(default_factory=list)

    async def watch(self, journal: Journal) -> None:
        """Measures until it is cancelled."""
        since, blocked_before = journal.now(), blocked_ns()
        while True:
            await asyncio.sleep(TICK_NS / SECOND)
            now, blocked = journal.now(), blocked_ns()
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
        if kinds != {NO_PROGRESS_AFTER_THE_HEAL} or not self.is_mostly_starved(since, until):
            return liveness
        words = f"{liveness.reason}, but {OVERLOADED}"
        return replace(liveness, verdict=Verdict.UNKNOWN, reason=words, anomalies=())

    def is_mostly_starved(self, since: int, until: int) -> bool:
        """Whether the machine was starved for more than half of a period."""
        return self.excused_ns(since, until) > until - since

    def with_figures(self, liveness: CheckResult, unfinished_ns: int | None) -> CheckResult:
        """Adds the figures, so that later checks of the stored run know them too."""
        overloaded_ms = sum(end - start for start, end in self.periods) // MILLISECOND
        figures = {OVERLOADED_MS: overloaded_ms, UNFINISHED_NS: unfinished_ns}
        added = {name: value for name, value in figures.items() if value}
        return replace(liveness, figures={**liveness.figures, **added})


def _figure(results: Iterable[CheckResult], name: str) -> int:
    values = (result.figures.get(name) for result in results)
    return next((value for value in values if isinstance(value, int)), 0)


def was_overloaded(record: RunRecord) -> bool:
    """Whether an overload of the machine may have disturbed a run."""
    return _figure(record.results, OVERLOADED_MS) >= NOTABLE_MS


def unless_unfinished(result: CheckResult, of_engine: Iterable[CheckResult]) -> CheckResult:
    """Withdraws the violations that rest on final reads which did not get their time.

    Data that these reads lack may only have been late.
    """
    since_ns = _figure(of_engine, UNFINISHED_NS)
    if not since_ns or not result.anomalies:
        return result
    proven = tuple(
        anomaly
        for anomaly in result.anomalies
        if gravity(anomaly.kind) is Severity.WRONG
        or (gravity(anomaly.kind) > Severity.WRONG and (anomaly.at_ns or since_ns) < since_ns)
    )
    if proven:
        return replace(result, anomalies=proven)
    words = f"{result.reason}, but the final reads were interrupted, or {OVERLOADED}"
    return replace(result, verdict=Verdict.UNKNOWN, reason=words, anomalies=(), strength=None)


def blocked_ns() -> int:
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
