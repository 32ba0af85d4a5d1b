"""Finds the stale reads of a register, and how old their answers were.

A read is stale if another write replaced its value: the write was called after the value had been
there, and was acknowledged before the read began. Only values that were written once are used,
because the time of the others is unclear. So the number of stale reads is a minimum.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from harness.checker.anomalies.writes import WRITES
from harness.columns.arrays import ranked
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.columns.selections import as_columns, samples
from harness.core.operations import PLAIN_READS, Operation, Outcome
from harness.core.units import FOREVER


def delays(operations: Sequence[Operation]) -> Mapping[int, int]:
    """The index of each stale read → for how long its value had been replaced, in nanoseconds.

    ``operations`` are those of one key. The result is empty if this is not a register, or if a
    time or a position needs more than 64 bits.
    """
    if not all(it.call.f in PLAIN_READS | WRITES for it in samples(operations)):
        return {}
    try:
        rows = as_columns(operations).rows
    except OverflowError:
        return {}
    writes = rows[rows.labelled(lambda it: it.f in WRITES and it.outcome is not Outcome.FAIL)]
    reads = rows[rows.labelled(lambda it: it.f in PLAIN_READS and it.outcome is Outcome.OK)]
    written = np.where(writes.labelled(lambda it: it.f == "delete"), NIL, writes.column("written"))
    # The initial nil counts as a write before all others.
    codes = np.concatenate(([NIL], written, reads.column("result")))
    values, count = ranked(np.where(codes == rows.table.codes.code(""), NIL, codes))
    nil, written, read = values[0], *np.split(values[1:], [len(writes)])
    times = np.bincount(written, minlength=count)
    there = np.full(count, FOREVER)  # When each value was certainly there, or had been.
    np.minimum.at(there, values[1:], np.append(writes.column("end"), reads.column("end")))
    there[times != 1] = FOREVER
    if not times[nil]:
        there[nil] = -1
    # When the first of the writes from each one on was acknowledged.
    earliest = np.minimum.accumulate(np.append(writes.column("end"), FOREVER)[::-1])[::-1]
    replaced = earliest[np.searchsorted(writes.column("start"), there[read], side="right")]
    is_stale = replaced < reads.column("start")
    stale = reads[is_stale]
    found = stale.column("start") - replaced[is_stale]
    return dict(zip(stale.column("index").tolist(), found.tolist(), strict=True))
