"""Sets that only grow: no acknowledged element is lost, and every element in a read was added.

The rules of :mod:`~harness.checker.checks.elements` apply. In addition, of any two reads, one must
be a subset of the other. If the elements are unique, these rules are exact: a history passes if and
only if it is linearizable.

The proof constructs a legal order for a history that passes. Order the reads from the smallest to
the largest. Place each read at the latest of these times: its own start, the starts of the smaller
reads, and the starts of the additions of its elements.

This place is not later than the end of the read. Otherwise an element was read before its addition
began, or a later read lacks an element that an earlier one returned. The rules forbid both.

The place is also not later than the end of any acknowledged addition whose element the read lacks.
Otherwise :func:`~harness.checker.checks.elements.missing` or
:func:`~harness.checker.checks.elements.out_of_order` would have found this element. So each
addition can be placed between the last read without its element and the first read with it.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from harness.checker.anomalies.results import anomaly
from harness.checker.checks.elements import GrowOnlyCheck
from harness.checker.checks.grow_only import GrowOnly
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.values import show
from harness.core.verdict import Anomaly


class SetCheck(GrowOnlyCheck):
    """Finds lost, stale, duplicate and phantom elements of sets that only grow."""

    name = "set"
    description = "A read returns all elements acknowledged before it, and only added ones."
    adds = "add"
    functions = frozenset({adds, "read"})

    def own_rules(self, known: GrowOnly, budget: Budget) -> Iterator[Anomaly]:  # noqa: ARG002
        """Finds two reads that each have an element that the other lacks.

        The reads are sorted by size. If each is a subset of the next one, there are no such reads.
        """
        elements = known.elements.keys()
        for small, large in pairwise(sorted(known.reads, key=lambda read: len(read.present))):
            only_small = (small.present - large.present) & elements
            only_large = (large.present - small.present) & elements
            if only_small and only_large:
                first = min(only_small, key=lambda value: known.elements[value].operation.index)
                other = min(only_large, key=lambda value: known.elements[value].operation.index)
                late, early = sorted((small, large), key=lambda read: -read.end)
                yield anomaly(
                    findings.READS_THAT_DISAGREE,
                    f"{small.operation.who.capitalize()} read {show(first)} but not {show(other)}, "
                    f"and {large.operation.who} read {show(other)} but not {show(first)}; no order "
                    "of the additions allows both.",
                    [*known.additions(first, other), early.operation, late.operation],
                )
