"""Orders operations that are divided into *stages*, for the monitors of sets and lists.

The operations of one stage may have any order. Each takes effect as soon as it and those of all
earlier stages have been called. There is a legal order if and only if this is before it returns.
"""

from __future__ import annotations

from harness.checker.search.monitors.prefixes import Prefix
from harness.columns.arrays import Flags, Numbers, sorted_places
from harness.columns.lazy import np


def in_stages(prefix: Prefix, stages: Numbers, is_needed: Flags) -> tuple[Numbers, Numbers]:
    """An order of the operations that returned or are needed, and those that come too late in it.

    Later stages wait only for the operations that are needed.
    """
    count = stages.max(initial=0) + 2
    called = np.zeros(count, np.int64)
    np.maximum.at(called, stages[is_needed] + 1, prefix.calls[is_needed])
    places = np.flatnonzero(is_needed | (prefix.ends < prefix.never))
    times = np.maximum(prefix.calls, np.maximum.accumulate(called)[stages])[places]
    order = places[sorted_places(times * count + stages[places])]
    return order, places[times >= prefix.ends[places]]
