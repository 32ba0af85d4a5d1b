"""The rule for data that an earlier run has left.

It needs two signs, because a defect can invent values too. The first answer about a key has values
that no client had sent yet. And an earlier run ended with the data that this one began with,
or a server has read and changed a file that is older than the run.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from harness.analysis.operation_context import end_of, named_by
from harness.core.findings import Severity
from harness.core.history.steps import as_steps, steps_of
from harness.core.operations import Operation, Outcome
from harness.core.results.causes import LEFTOVER_DATA, Cause
from harness.core.run import RunRecord
from harness.core.transactions import READ, TXN
from harness.core.values import Value
from harness.core.verdict import Anomaly, gravity

_ADVICE = "Let the servers keep all data in {data}, which is empty at the start of each run."
_COMPARED_KEYS = 20


class Unsent(NamedTuple):
    """The first answer about a key, and its values that no client had sent to this key."""

    read: Operation
    key: Value
    values: set[Value]


def leftover_data(
    record: RunRecord, anomaly: Anomaly, old_files: Sequence[str], earlier: Iterable[RunRecord]
) -> Cause | None:
    """Rule: the run began with data that an earlier run had left.

    ``old_files`` are the servers' files that are older than the run. ``earlier`` yields previous
    runs of the same servers, and is read only if there is no such file.
    """
    if gravity(anomaly.kind) < Severity.WRONG:  # Further data explains no loss.
        return None
    named = named_by(record, anomaly)
    keys = [anomaly.key, *(key for call in named for key, _ in _returned(call))]
    first_answers = filter(None, (_first_answer(record, key) for key in dict.fromkeys(keys)))
    unsent = next((answer for answer in first_answers if _explains(record, answer, named)), None)
    if unsent is None:
        return None
    if old_files:
        source = f"A server uses {old_files[0]}, which is older than this run."
    elif other := next((run for run in earlier if _has_left(run, record)), None):
        source = f"The run {other.folder.name} has left such data."
    else:
        return None
    words = (
        f"The data of an earlier run was still there: the first answer about key {unsent.key} had "
        f"data that no client had sent yet. {source} {_ADVICE}"
    )
    return Cause(LEFTOVER_DATA, unsent.read.node, unsent.read.start, (words,))


def _first_answer(record: RunRecord, key: Value) -> Unsent | None:
    """The first read of a key, with its values that no client had sent by then.

    For a counter, these are the values above the sum of all that was sent.
    """
    calls = record.history.operations
    read = next(
        (call for call in calls if any(key == call_key for call_key, _ in _returned(call))), None
    )
    if read is None:
        return None
    values = _of_key(_returned(read), key)
    before = (call for call in calls if call.start <= end_of(read))
    sent = [value for call in before for call_key, value in _sent(call) if call_key == key]
    if _has_sums(record):
        highest_sum = sum(max(0, value) if isinstance(value, int) else 1 for value in sent)
        values = {value for value in values if isinstance(value, int) and value > highest_sum}
    else:
        values -= {*_atoms(tuple(sent))}
    return Unsent(read, key, values)


def _explains(record: RunRecord, unsent: Unsent, named: Iterable[Operation]) -> bool:
    """Whether the proof of a violation has the old data. Each sum of a counter includes it."""
    seen = {value for call in named for value in _of_key(_returned(call), unsent.key)}
    if _has_sums(record):
        return bool(seen and unsent.values)
    return bool(seen & unsent.values)


def _has_left(other: RunRecord, record: RunRecord) -> bool:
    """Whether a key began as the clients of another run had left it, and no key refutes this.

    Values repeat in each run, so a defect could fit one key by chance.
    """
    calls = other.history.operations
    has_leftover = False
    finals = [pair for call in calls if call.final for pair in _returned(call)]
    sent = [pair for call in calls for pair in _sent(call)]
    for key in [*dict(finals)][:_COMPARED_KEYS]:
        left_values = _of_key(finals, key)
        first = _first_answer(record, key)
        if not (left_values and first):
            continue
        first_values = _of_key(_returned(first.read), key)
        if _has_sums(record):
            fits = _largest(left_values) <= _largest(first_values)
            is_written = _largest(left_values) > 0
        else:
            is_explained = not first.values or first.values <= left_values <= first_values
            fits = bool(first_values) and is_explained
            is_written = bool(left_values & _of_key(sent, key))
        if not fits:
            return False
        has_leftover |= is_written and bool(first.values)
    return has_leftover


def _has_sums(record: RunRecord) -> bool:
    return "increment" in record.history.called()


def _largest(values: Iterable[Value]) -> int:
    return max((value for value in values if isinstance(value, int)), default=0)


def _sent(call: Operation) -> list[tuple[Value, Value]]:
    if call.call.f == TXN:
        return [(key, value) for f, key, value in steps_of(call.call) if f != READ]
    return [(call.call.key, call.call.value)] if call.call.function.changes else []


def _returned(call: Operation) -> list[tuple[Value, Value]]:
    """What a call has read. The results of other calls, such as tokens, come from the system."""
    if call.outcome is not Outcome.OK:
        return []
    if call.call.f == TXN:
        return [(key, value) for f, key, value in as_steps(call.result) if f == READ]
    return [(call.call.key, call.result)] if call.call.f in ("read", "dequeue") else []


def _of_key(pairs: Iterable[tuple[Value, Value]], key: Value) -> set[Value]:
    return {*_atoms(tuple(value for own, value in pairs if own == key))}


def _atoms(value: Value) -> Iterator[Value]:
    if isinstance(value, tuple):
        for item in value:
            yield from _atoms(item)
    elif value is not None:
        yield value
