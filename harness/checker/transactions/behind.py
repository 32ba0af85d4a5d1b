"""Selects the keys that :mod:`harness.checker.checks.last_reads` must look at."""

from __future__ import annotations

from collections.abc import Collection

from harness.checker.transactions.joins import Index, padded
from harness.checker.transactions.table import Answers, Transactions
from harness.columns.arrays import LOWEST, Flags, Numbers
from harness.columns.lazy import np
from harness.core.transactions import CLOSED_PREDICATE
from harness.core.units import FOREVER
from harness.core.values import Value


def behind_at_end(table: Transactions) -> tuple[Collection[Value], Numbers]:
    """The keys whose very last read may lack an earlier commit, and the transactions on them."""
    last_read = _highest(table, ~table.is_write, np.arange(len(table.key)), -1)
    is_commit = table.is_write & table.calls.acknowledged[table.owner]
    read_at = padded(table.calls.start[table.owner], LOWEST)[last_read]
    is_settled = _highest(table, is_commit, table.calls.end[table.owner]) < read_at
    if table.lists is not None:
        is_early = is_commit & (table.calls.end[table.owner] < read_at[table.key])
        is_behind = _lacks_element(table, table.lists, last_read, is_early, is_settled)
    elif table.model == CLOSED_PREDICATE:  # The last read of the table may be a row of a query.
        is_behind = np.ones(len(last_read), bool)
    else:
        is_behind = is_settled & _lacks_value(table, last_read, is_commit)
    keys = {*table.codes.decode(table.key_codes[is_behind])}
    return keys, np.unique(table.owner[is_behind[table.key]])


def _highest(table: Transactions, steps: Flags, values: Numbers, none: int = LOWEST) -> Numbers:
    """For each key, the highest value of some of its steps."""
    highest = np.full(len(table.key_codes), none)
    np.maximum.at(highest, table.key[steps], values[steps])
    return highest


def _lacks_element(
    table: Transactions, lists: Answers, last_read: Numbers, is_early: Flags, is_settled: Flags
) -> Flags:
    """If a commit followed the last read, an element counts only if a later one replaced it."""
    elements, places = Index(lists.of, lists.value), padded(lists.place, FOREVER)
    read = last_read[table.key]
    is_read = places[elements.find(lists.stored[read], table.value)] < lists.length[read]
    newest = _highest(table, table.is_write & is_read, table.calls.start[table.owner])
    is_nowhere = elements.find(table.key, table.value) < 0
    is_overtaken = is_nowhere & (table.calls.end[table.owner] < newest[table.key])
    is_lacking = is_early & ~is_read & (is_settled[table.key] | is_overtaken)
    return np.bincount(table.key[is_lacking], minlength=len(last_read)) > 0


def _lacks_value(table: Transactions, last_read: Numbers, is_commit: Flags) -> Flags:
    """Whether a commit began after the writer of the last answer had returned."""
    calls, is_read = table.calls, table.value == table.value[last_read[table.key]]
    is_source = table.is_write & is_read & ~(calls.aborted | calls.is_init)[table.owner]
    written = _highest(table, is_source, calls.end[table.owner])
    return written < _highest(table, is_commit & ~is_read, calls.start[table.owner])
