"""The calls and returns before some position of a history, as arrays for the monitors."""

from __future__ import annotations

from typing import NamedTuple

from harness.checker.search.timeline import Timeline
from harness.columns.arrays import Numbers
from harness.columns.lazy import np
from harness.columns.selections import as_columns


class Prefix(NamedTuple):
    """The time at which each operation was called and returned.

    The first event has the time 1, so 0 is before the history. All events after the prefix have
    the time ``never``. *Moment* t lies between the events with the times t and t + 1.
    """

    calls: Numbers
    ends: Numbers
    never: int


class Prefixes:
    """The columns of one object's history, and its prefixes."""

    def __init__(self, history: Timeline) -> None:
        self.rows = as_columns(history.operations).rows
        self._calls, self._ends = history.calls + 1, history.ends + 1

    def before(self, last: int) -> Prefix:
        """The events before a position."""
        never = last + 1
        return Prefix(np.minimum(self._calls, never), np.minimum(self._ends, never), never)
