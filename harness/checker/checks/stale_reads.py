"""Finds the stale reads of a register, and how old their answers were.

A read is stale if another write replaced its value: the write was called after the value had been
there, and was acknowledged before the read began. Only values that were written once are used,
because the time of the others is unclear. So the number of stale reads is a minimum.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import accumulate
from typing import cast

from harness.checker.anomalies.writes import WRITES, answered_reads, read_value, written_value
from harness.core.history.columns import Columns, of_form, samples
from harness.core.operations import PLAIN_READS, Operation, Outcome
from harness.core.values import Value


def delays(operations: Sequence[Operation]) -> Mapping[int, int]:
    """The index of each stale read → for how long its value had been replaced, in nanoseconds.

    ``operations`` are those of one key. The result is empty if this is not a register.
    """
    if not all(it.call.f in PLAIN_READS | WRITES for it in samples(operations)):
        return {}
    writes = of_form(operations, lambda it: it.call.f in WRITES and it.outcome is not Outcome.FAIL)
    if isinstance(writes, Columns):
        return dict(cast("Columns", answered_reads(operations)).rows.delays(writes.rows))
    times = Counter(map(written_value, writes))
    there: dict[Value, int] = {} if None in times else {None: -1}
    """Value → a time at which it was certainly there, or had been."""
    for it in operations:
        if it.outcome is not Outcome.OK or it.end is None:
            continue
        value = read_value(it) if it.call.f in PLAIN_READS else written_value(it)
        if times[value] == 1:
            there[value] = min(there.get(value, it.end), it.end)
    done = sorted((it.start, it.end) for it in writes if it.end is not None)
    starts = [start for start, _ in done]
    earliest = [*accumulate((end for _, end in reversed(done)), min)][::-1]
    """When the first of the writes from here on was acknowledged."""
    found = {}
    for it in answered_reads(operations):
        if read_value(it) in there:
            later = bisect_right(starts, there[read_value(it)])
            if later < len(done) and earliest[later] < it.start:
                found[it.index] = it.start - earliest[later]
    return found
