"""The numbers behind the plots and the list of a run.

The lines and counts on the page always include all operations. If there are at most
:data:`RAW_LIMIT` operations, each of them also has a dot in the plot and a row in the list.
Otherwise, only some have a dot and a row: those near violations, those near the start or end of a
fault, and the slowest. The page explains this.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass

from harness.core.operations import MISMATCH, Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.reports.responses import responses

RAW_LIMIT = 100_000
KEPT_LIMIT = 20_000
SLOWEST = 3_000
BUCKETS = 600
NEAR_NS = SECOND
OUTCOMES = (Outcome.OK, Outcome.FAIL, Outcome.INFO)
_OK = OUTCOMES.index(Outcome.OK)
_INFO = OUTCOMES.index(Outcome.INFO)


@dataclass(frozen=True, slots=True)
class Bucket:
    """The number of answers with each outcome, in the period from ``start`` to ``end``.

    A mismatch counts as ok, because the system has served the call.
    ``p50`` and ``p99`` are latencies in nanoseconds, of the operations that were called in this
    period and succeeded. The plot has the dot of each operation at its call, too.
    """

    start: int
    end: int
    counts: tuple[int, int, int]
    p50: int | None
    p99: int | None

    @property
    def rates(self) -> list[float]:
        """Answers per second, for each of the ``OUTCOMES``."""
        return [it * SECOND / (self.end - self.start) for it in self.counts]


@dataclass(frozen=True, slots=True)
class Figures:
    """The numbers for the plots and the list.

    ``buckets`` are the periods for which the plots show numbers, and ``width_ns`` is their length.
    ``rows`` are the operations in the list, in order of their calls.
    Only ``p99_with_missed`` corrects for coordinated omission (:mod:`harness.reports.responses`).
    """

    width_ns: int
    buckets: tuple[Bucket, ...]
    rows: Sequence[Operation]
    total: int
    median: int | None
    p99: int | None
    slowest: int | None
    quickest: int | None
    p99_with_missed: int

    @property
    def aggregated(self) -> bool:
        """Whether ``rows`` leaves out some operations. The ``buckets`` still count all of them."""
        return len(self.rows) < self.total


def figures(record: RunRecord, at_ns: int | None, marked: frozenset[int]) -> Figures:
    """Computes the numbers for the plots and the list of a run.

    ``at_ns`` is the time of the violation. The list always has operations near this time, and
    those with an index in ``marked``.
    """
    operations = record.history.operations
    end = max(record.duration_ns, operations[-1].start if operations else 0, 1)
    width = bucket_width(end)
    # The rest at the end belongs to the last bucket, because a very short one has no useful rate.
    counts = [[0, 0, 0] for _ in range(max(1, end // width))]
    latencies: list[list[int]] = [[] for _ in counts]
    for item in operations:
        # Without an answer, an operation counts when it was called.
        answered_ns = None if item.outcome is Outcome.INFO else item.end
        kind = _INFO if answered_ns is None else OUTCOMES.index(item.outcome)
        place = min((item.start if answered_ns is None else answered_ns) // width, len(counts) - 1)
        counts[place][_OK if is_mismatch(item) else kind] += 1
        if kind == _OK and answered_ns is not None:
            latencies[min(item.start // width, len(counts) - 1)].append(answered_ns - item.start)
    buckets = []
    for number, ((ok, fail, info), in_bucket) in enumerate(zip(counts, latencies, strict=True)):
        in_bucket.sort()
        quantiles = [quantile(in_bucket, share) for share in (0.5, 0.99)]
        until = end if number + 1 == len(counts) else (number + 1) * width
        buckets.append(Bucket(number * width, until, (ok, fail, info), *quantiles))
    all_latencies = sorted(latency for in_bucket in latencies for latency in in_bucket)
    succeeded = (item for item in operations if item.outcome is Outcome.OK)
    waits = sorted(wait for item in succeeded for wait in responses(record.plan, item))
    return Figures(
        width_ns=width,
        buckets=tuple(buckets),
        rows=_kept(record, at_ns, marked),
        total=len(operations),
        median=quantile(all_latencies, 0.5),
        p99=quantile(all_latencies, 0.99),
        slowest=all_latencies[-1] if all_latencies else None,
        quickest=all_latencies[0] if all_latencies else None,
        p99_with_missed=quantile(waits, 0.99) or 0,
    )


def is_mismatch(operation: Operation) -> bool:
    """Whether a call failed only because of the data, as a compare-and-set often does."""
    return operation.outcome is Outcome.FAIL and operation.error == MISMATCH


def bucket_width(duration_ns: int) -> int:
    """The length of the periods (buckets) for which the plots show numbers, in nanoseconds.

    It is normally a second. A run of less than 20 s has shorter buckets, down to 10 ms. A run of 10
    minutes or more has longer ones, so that there are always fewer than 600.
    """
    width = SECOND
    for finer in (2, 4, 5, 10, 20, 50, 100):
        if duration_ns >= 20 * width:
            break
        width = SECOND // finer
    while duration_ns // width >= BUCKETS:
        width *= 2
    return width


def quantile(ordered: Sequence[int], share: float) -> int | None:
    """A quantile of an ascending sequence by nearest rank. None if it is empty."""
    if not ordered:
        return None
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]


def _kept(record: RunRecord, at_ns: int | None, marked: frozenset[int]) -> Sequence[Operation]:
    """Selects the operations that get a dot and a row, in their order.

    Above :data:`RAW_LIMIT`, these are the ``marked`` ones, the slowest ones, and those near the
    violation at ``at_ns`` or near the start or end of a fault.
    """
    operations = record.history.operations
    if len(operations) <= RAW_LIMIT:
        return operations
    starts = [item.start for item in operations]
    places = {place for place, item in enumerate(operations) if item.index in marked}
    edges = [fault.began_ns for fault in record.faults] + [f.ended_ns for f in record.faults]
    instants = [at_ns, *edges]
    for instant in (item for item in instants if item is not None):
        # The violation is first. Each instant gets a share, so that none excludes the others.
        middle = bisect_left(starts, instant)
        reach = KEPT_LIMIT // max(4, len(instants)) // 2
        around = range(len(starts))[max(0, middle - reach) : middle + reach + 1]
        places.update(place for place in around if abs(starts[place] - instant) <= NEAR_NS)
        if len(places) >= KEPT_LIMIT:
            break
    took = {place: it.end - it.start for place, it in enumerate(operations) if it.end is not None}
    places.update(sorted(took, key=took.__getitem__, reverse=True)[:SLOWEST])
    return [operations[place] for place in sorted(places)]
