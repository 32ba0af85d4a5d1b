"""Refuses transactions whose reads have no answers."""

from __future__ import annotations

from harness.columns.selections import known_columns, samples
from harness.core.errors import UsageError
from harness.core.history.steps import (
    READING,
    as_steps,
    has_answers_in_calls,
    steps_of,
)
from harness.core.operations import Outcome
from harness.core.transactions import APPEND, TXN
from harness.histories.reading import Reading

_ADVICE = "Record each read with its answer, or with nil."


def require_answers(reading: Reading) -> None:
    """Raises UsageError if a completion leaves out a read, or has an empty text for a list."""
    if TXN not in reading.history.called():
        return
    operations = reading.history.operations
    columns = known_columns(operations)  # Forms show the steps only if these are columns.
    forms = samples(columns) if columns and columns.rows.has_transactions else operations
    appended = {value for op in forms for f, _, value in steps_of(op.call) if f == APPEND}
    for op in (op for op in forms if op.outcome is Outcome.OK):
        answers = [value for f, _, value in as_steps(op.result) if f in READING]
        if appended and "" in answers and "" not in appended:
            raise UsageError(f"event {op.index}: a read of a list has an empty text. {_ADVICE}")
        if len(answers) < sum(f in READING for f, _, _ in steps_of(op.call)):
            if has_answers_in_calls(operations):
                return
            raise UsageError(f"event {op.index}: its completion leaves out a read. {_ADVICE}")
