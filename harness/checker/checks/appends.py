"""Lists that only grow at their end: no element is lost or duplicated, and the order is fixed.

The rules of :mod:`~harness.checker.checks.sets` apply. In addition, all reads must be prefixes of
one another, so the longest read gives the order of the elements. If an append of x was acknowledged
before an append of y was called, x must come before y.

If the elements are unique, these rules are exact: a history passes if and only if it is
linearizable.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from harness.checker.anomalies.results import anomaly, of_key
from harness.checker.checks.elements import GrowOnlyCheck
from harness.checker.checks.grow_only import Element, GrowOnly
from harness.checker.model import common_length
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.values import show
from harness.core.verdict import Anomaly


class AppendCheck(GrowOnlyCheck):
    """Finds lost, stale, duplicate and phantom elements of lists, and wrong orders."""

    name = "append"
    description = "A list has every acknowledged element once, and all clients see the same order."
    adds = "append"
    functions = frozenset({adds, "read"})

    def own_rules(self, known: GrowOnly, budget: Budget) -> Iterator[Anomaly]:
        """Finds reads with different orders, and orders that contradict real time."""
        yield from _different_orders(known, budget)
        yield from _against_time(known)


def _different_orders(known: GrowOnly, budget: Budget) -> Iterator[Anomaly]:
    """Finds two reads of which neither is a prefix of the other.

    The reads are sorted by length, so it is enough to compare each one with the next one.
    """
    for short, long in pairwise(sorted(known.reads, key=lambda read: len(read.items))):
        budget.check()
        if long.items[: len(short.items)] == short.items:
            continue
        place = common_length(short.items, long.items)
        early, late = sorted((short, long), key=lambda read: read.end)
        then, now = early.items[place], late.items[place]
        yield anomaly(
            findings.ORDER_THAT_DIFFERS,
            f"The read by {late.operation.who} has {show(now)} at place {place + 1}"
            f"{of_key(known.key)}, but the read by {early.operation.who} had {show(then)} there.",
            [*known.additions(then, now), early.operation, late.operation],
        )


def _against_time(known: GrowOnly) -> Iterator[Anomaly]:
    """Finds reads that return two elements in the wrong order.

    If the append of x was acknowledged before the append of y was called, a read must not return y
    before x. At most one anomaly is reported for each read.
    """
    for read in known.reads:
        latest: Element | None = None  # of the elements so far, the one that was called last
        for value in read.items:
            element = known.elements.get(value)
            if element is None or element.chances > 1:
                continue
            end = element.acknowledged
            if latest is not None and end is not None and end < latest.start:
                yield anomaly(
                    findings.ORDER_AGAINST_TIME,
                    f"The read by {read.operation.who} has {show(value)} after "
                    f"{show(latest.value)}{of_key(known.key)}, although {show(value)} had been "
                    f"acknowledged before {show(latest.value)} was appended.",
                    [element.operation, latest.operation, read.operation],
                )
                break
            if latest is None or element.start > latest.start:
                latest = element
