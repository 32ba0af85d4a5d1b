"""Notices home-made files that belong to the clients of one test."""

from __future__ import annotations

from typing import NamedTuple

from harness.columns.lazy import np
from harness.columns.selections import as_columns
from harness.core.operations import History
from harness.core.transactions import TXN
from harness.core.values import Value
from harness.histories.meaning.times import is_date


class Outline(NamedTuple):
    """The clients, the keys and the period of a history."""

    processes: set[int]
    keys: set[Value]
    start_ns: int
    end_ns: int
    has_transactions: bool

    @staticmethod
    def of(history: History) -> Outline:
        """The outline of all operations."""
        rows = as_columns(history.operations).rows
        return Outline(
            processes={*np.unique(rows.column("process")).tolist()},
            keys={*rows.table.codes.decode(np.unique(rows.column("key")))},
            start_ns=int(rows.column("start")[0]) if len(rows) else 0,
            end_ns=history.until_ns(),
            has_transactions=TXN in history.called(),
        )

    def belongs_with(self, other: Outline) -> bool:
        """Whether two histories look like parts of one test."""
        overlap = max(self.start_ns, other.start_ns) <= min(self.end_ns, other.end_ns)
        # Separate tests overlap too, if each counts the time from its own start.
        are_simultaneous = overlap and is_date(self.start_ns // 10**9)
        are_single = len(self.processes) == len(other.processes) == 1
        have_own_clients = are_single or self.processes.isdisjoint(other.processes)
        share_data = self.has_transactions == other.has_transactions and self.keys & other.keys
        return bool(share_data) and (have_own_clients or are_simultaneous)
