"""Guesses about the reads of transactions whose answers are missing or empty."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.core.history.columns import known_columns, samples
from harness.core.history.steps import (
    READING,
    as_steps,
    changed_keys,
    has_answers_in_calls,
    steps_of,
)
from harness.core.operations import History, Operation, Outcome
from harness.core.transactions import APPEND, READ, TXN
from harness.core.values import Record, Value
from harness.histories.reading import Assumption, Doubt, Reading, with_operations


def _of_each_kind(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Transactions with all kinds of steps. Forms show them only if the steps are columns."""
    columns = known_columns(operations)
    return samples(columns) if columns and columns.rows.has_transactions else operations


def reads_without_answers(reading: Reading) -> Iterator[Assumption]:
    """A read found nothing if the completion of its transaction leaves it out."""
    operations = reading.history.operations
    if TXN not in reading.history.called() or not any(map(_omitted, _of_each_kind(operations))):
        return
    if has_answers_in_calls(operations):
        return
    omitted = {op.index: places for op in operations if (places := _omitted(op))}
    answered = any(step[0] in READING for op in operations for step in as_steps(op.result))
    if not answered and _reads_committed_key(operations):
        return  # The script probably records no answers at all.

    def completed(transaction: Operation, *, found_nothing: bool) -> Operation:
        if not (places := omitted.get(transaction.index)):
            return transaction
        answers = iter(as_steps(transaction.result))
        kept = tuple(
            step if place in places else next(answers, step)
            for place, step in enumerate(steps_of(transaction.call))
            if found_nothing or place not in places
        )
        return replace(transaction, call=replace(transaction.call, value=kept), result=kept)

    words = "the reads that a completion leaves out found nothing"

    def unrecorded(history: History) -> Iterator[Doubt]:
        other = with_operations(history, [completed(op, found_nothing=False) for op in operations])
        yield Doubt(words, "Record each read with its answer, or with nil.", other)

    reading.change(operations=[completed(op, found_nothing=True) for op in operations])
    yield Assumption("no-answers", f"assumed that {words}", unrecorded)


def _omitted(transaction: Operation) -> list[int]:
    """The places of the reads that the completion lacks. Empty if it differs in another way."""
    asked, result = steps_of(transaction.call), transaction.result
    got = as_steps(result)
    if (
        transaction.outcome is not Outcome.OK
        or len(got) >= len(asked)
        or asked != transaction.call.value
    ):
        return []
    reads = [place for place, (f, _, value) in enumerate(asked) if f in READING and value is None]
    if result in (None, (), Record(())):
        return reads
    # From the end, because a key is missing before the transaction's own write, not after it.
    places, left = [], [*got]
    for place in reversed(range(len(asked))):
        if left and left[-1][:2] == asked[place][:2]:
            left.pop()
        else:
            places.append(place)
    return places if got == result and not left and {*places} <= {*reads} else []


def _reads_committed_key(operations: Sequence[Operation]) -> bool:
    changed: set[Value] = set()
    for transaction in (op for op in operations if op.outcome is Outcome.OK):
        if any(f == READ and key in changed for f, key, _ in steps_of(transaction.call)):
            return True
        changed.update(changed_keys(transaction.call))
    return False


def empty_texts(reading: Reading) -> None:
    """A read of a list found nothing if it returned an empty text, and none was appended."""

    def has(kind: str, transactions: Sequence[Operation]) -> bool:
        every = (step for op in transactions for step in as_steps(op.result or op.call.value))
        return any(f == kind and value == "" for f, _, value in every)

    def emptied(transaction: Operation) -> Operation:
        old = as_steps(transaction.result)
        new = tuple((f, key, None if value == "" else value) for f, key, value in old)
        return transaction if new == old else replace(transaction, result=new)

    forms = _of_each_kind(operations := reading.history.operations)
    lists = any(f == APPEND for op in forms for f, _, _ in steps_of(op.call))
    if lists and has(READ, forms) and not has(APPEND, operations):
        reading.change(operations=[*map(emptied, operations)])
