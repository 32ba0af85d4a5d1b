"""Decides whether a database without any anomaly can give the answers of a script."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from harness.core.operations import Outcome
from harness.core.transactions import APPEND, DELETE, READ, SELECT, ShownTransaction, Step
from harness.core.values import Value
from harness.optional.sql.reporting.interleaving import Event, asked_of, rows_of
from harness.reports.isolation import BEGIN, END, is_read

MOST_STATES = 2_000


def may_be_serial(
    transactions: Sequence[ShownTransaction], events: Sequence[Event], last: Sequence[Step]
) -> bool:
    """Whether the transactions can give their answers one after the other.

    Those that do not overlap in ``events`` keep their order. The reads ``last`` follow them all. If
    the search is too long, the result is True.
    """
    at = {event: place for place, event in enumerate(events)}
    steps = {
        it.index: [step for step in it.steps if it.outcome is Outcome.OK or not is_read(step)]
        for it in transactions
        if it.outcome is not Outcome.FAIL
    }
    # A state of the search has the transactions that are left, and the rows after the others.
    stack = [(frozenset(steps), frozenset[tuple[Value, Value]]())]
    seen = {*stack}
    while stack:
        left, rows = stack.pop()
        if len(seen) > MOST_STATES:
            return True
        if not left and _after(last, dict(rows)) is not None:
            return True
        first_end = min((at[Event(it, END)] for it in left), default=0)
        may_come_next = (index for index in left if at[Event(index, BEGIN)] < first_end)
        for index in may_come_next:
            if (after := _after(steps[index], dict(rows))) is not None:
                new = {(left - {index}, frozenset(after.items()))} - seen
                seen |= new
                stack += new
    return False


def _after(steps: Sequence[Step], rows: dict[Value, Value]) -> Mapping[Value, Value] | None:
    """Changes the rows by some steps. None if a read has another answer."""
    for f, key, value in steps:
        old = rows.get(key)
        if f == SELECT:
            if rows_of(value) != {row: it for row, it in rows.items() if it == asked_of(key)}:
                return None
        elif f == READ:
            if old != (None if value == () else value):
                return None
        elif f == APPEND:
            rows[key] = (*old, value) if isinstance(old, tuple) else (value,)
        else:
            rows[key] = None if f == DELETE else value
    return rows
