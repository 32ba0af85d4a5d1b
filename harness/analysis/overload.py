"""When this machine was so busy that a correct server may not have answered.

A run with a long outage at such a time is inconclusive.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from harness.core.findings import Severity
from harness.core.service_events import Overload, ServiceEvent, events_of
from harness.core.verdict import UNJUDGED, Anomaly, CheckResult, Verdict, gravity

OVERLOADED = "this machine was overloaded"
OVERLOADED_MS, UNFINISHED_NS = "overloaded_ms", "unfinished_reads_ns"
"""Figures of the check ``liveness``: for how long the machine was overloaded, and when the final
reads began, if they were interrupted or gave up waiting during an overload."""
NOTABLE_MS = 1000


@dataclass(frozen=True, slots=True)
class Starvation:
    """The periods in which the machine was starved."""

    periods: Sequence[Overload] = ()

    @classmethod
    def of(cls, events: Sequence[ServiceEvent]) -> Starvation:
        """The periods that the events of a run report."""
        return cls(events_of(events, Overload))

    def excused_ns(self, since: int, until: int) -> int:
        """The time of a period that is not the system's fault.

        Starved time counts twice, because a system also needs time to recover from it.
        """
        overlaps = (
            min(period.until_ns, until) - max(period.since_ns, since) for period in self.periods
        )
        return 2 * sum(max(0, overlap) for overlap in overlaps)

    def is_mostly_starved(self, since: int, until: int) -> bool:
        """Whether the machine was starved for more than half of a period."""
        return self.excused_ns(since, until) > until - since


def _figure(results: Iterable[CheckResult], name: str) -> int:
    values = (result.figures.get(name) for result in results)
    return next((value for value in values if isinstance(value, int)), 0)


def was_overloaded(results: Iterable[CheckResult]) -> bool:
    """Whether an overload of the machine may have disturbed a run."""
    return _figure(results, OVERLOADED_MS) >= NOTABLE_MS


def unless_unfinished(result: CheckResult, of_engine: Iterable[CheckResult]) -> CheckResult:
    """Withdraws the violations that rest on final reads which did not get their time.

    Data that these reads lack may only have been late.
    """
    since_ns = _figure(of_engine, UNFINISHED_NS)
    if not since_ns or not result.anomalies:
        return result
    proven = tuple(anomaly for anomaly in result.anomalies if _stands(anomaly, since_ns))
    if proven:
        return replace(result, anomalies=proven)
    words = f"{result.reason}, but the final reads were interrupted, or {OVERLOADED}"
    return unjudged(result, words)


def _stands(anomaly: Anomaly, reads_began_ns: int) -> bool:
    """Whether a violation holds even if the final reads have missed late data."""
    severity = gravity(anomaly.kind)
    is_earlier = (anomaly.at_ns or reads_began_ns) < reads_began_ns
    return severity is Severity.WRONG or (severity > Severity.WRONG and is_earlier)


def unjudged(result: CheckResult, reason: str) -> CheckResult:
    """Withdraws the violations of a result, because something outside the system explains them."""
    return replace(
        result,
        verdict=Verdict.UNKNOWN,
        reason=reason,
        anomalies=(),
        figures={**result.figures, UNJUDGED: reason},
        strength=None,
    )
