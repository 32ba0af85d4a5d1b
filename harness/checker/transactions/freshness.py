"""Finds the unanswered transactions that a read has shown."""

from __future__ import annotations

from harness.checker.transactions.joins import Index, padded
from harness.checker.transactions.table import Answers, Transactions
from harness.columns.arrays import Numbers, grouped
from harness.columns.lazy import np
from harness.core.units import FOREVER


def first_witnesses(table: Transactions) -> dict[int, int]:
    """Each unanswered transaction whose write was read → the first reader to return.

    A value that was written twice shows nothing.
    """
    calls, reads = table.calls, np.flatnonzero(~table.is_write)
    writes = np.flatnonzero(table.is_write)
    values, _ = grouped(table.key[writes], table.value[writes])
    is_unanswered = calls.end[table.owner[writes]] == FOREVER
    writes = writes[is_unanswered & (np.bincount(values)[values] == 1)]
    keys = table.key[writes]
    if table.lists is None:
        first = Index(table.key[reads], table.value[reads]).find(keys, table.value[writes])
    else:
        reads = reads[table.lists.stored[reads] == table.key[reads]]
        size = len(table.lists.value) + 1
        longest = np.maximum.accumulate(table.key[reads] * size + table.lists.length[reads])
        first = longest.searchsorted(keys * size + _places(table, table.lists)[writes], "right")
    steps = padded(reads)[first]
    is_seen = (steps >= 0) & (table.key[steps] == keys)
    writers, readers = table.owner[writes[is_seen]], table.owner[steps[is_seen]]
    order = np.argsort(-calls.end[readers])
    order = order[calls.end[readers[order]] > calls.start[writers[order]]]
    return dict(zip(writers[order].tolist(), readers[order].tolist(), strict=True))


def _places(table: Transactions, lists: Answers) -> Numbers:
    """The place of each appended element in its key's longest answer. Beyond all, if none."""
    found = Index(lists.of, lists.value).find(table.key, table.value)
    return padded(lists.place, len(lists.value))[found]
