"""Guesses for what Elle allows a history of transactions to leave out.

Other tools' files may also have these things:

- No function, or another one than ``txn``: An operation with steps is a transaction.
- No process: Calls must not overlap. Each transaction counts as the only one of its client.
- A function whose calls have no value: Its operations are left out, with a warning.
- A completion without some of the reads of its call: These reads found nothing.

Files of AWDIT and Plume have sessions but no times. As in these tools, every level then requires
that the transactions of each session take effect in order, and read committed also requires
monotonic reads within a transaction.

Such a file may begin with an ``init`` operation, which maps keys to their initial values.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.core.history.columns import samples
from harness.core.history.steps import (
    READING,
    as_steps,
    changed_keys,
    has_answers_in_calls,
    steps_of,
)
from harness.core.operations import Operation, Outcome
from harness.core.transactions import APPEND, INIT, READ, TXN
from harness.core.values import Record, Value
from harness.histories.assemble import EventError
from harness.histories.reading import Assumption, Doubt, Doubted, Reading
from harness.histories.syntax.transaction_steps import (
    NO_PROCESS,
    convert_steps,
    is_transaction,
    plain_step,
)

_NIL_READS = "all reads found nothing, as their steps say"


def missing_calls(reading: Reading) -> Iterator[Assumption]:
    """If there are only completions, puts a call with the same index directly before each.

    Raises:
        EventError: a transaction that may have committed has no steps.
    """
    completions = reading.events
    called = any(it.type == "invoke" and it.process != "nemesis" for it in completions)
    if called or not (functions := {it.f for it in completions if is_transaction(it.value)}):
        return
    indexes = [it.index for it in completions if it.index is not None and it.index >= 0]
    if len({*indexes}) < len(completions):
        indexes = [*range(len(completions))]
    reading.events, reading.keyed, unused = [], None, max(indexes) + 1
    for place, (event, index) in enumerate(zip(completions, indexes, strict=True)):
        if event.f not in (INIT, *functions) or event.process == "nemesis":
            reading.left_out += [] if event.process == "nemesis" else [event.at]
            continue
        if isinstance(event.value, tuple | Record):
            event.index, event.time = unused + place, 2 * place + 1
            reading.events += replace(event, type="invoke", index=index, time=2 * place), event
        elif event.type != "fail":
            raise EventError(event, "this transaction has neither steps nor a call. Add its steps")
    reading.change(timed=False, completions_only=True)
    words = "the calls are missing, so only the order within each process is known"
    yield Assumption("no-calls", words)


def all_overlap(reading: Reading) -> None:
    """Transactions without recorded calls may all have begun before the first one ended."""
    if reading.history.completions_only:
        for place, (call, end) in enumerate(reading.pairs):
            call.time, end.time = place, len(reading.pairs) + place


def missing_processes(reading: Reading) -> Iterator[Assumption]:
    """Gives each transaction without a process a new one.

    Raises:
        EventError: such transactions overlap, so their completions cannot be told apart.
    """
    if not (events := [it for it in reading.events if it.process == NO_PROCESS]):
        return
    last = max((it.process for it in reading.events if isinstance(it.process, int)), default=-1)
    for count, event in enumerate(events):
        if (event.type == "invoke") == bool(count % 2):
            words = "without processes, each call must be followed by its completion"
            raise EventError(event, f"{words}. Add the field `process`")
        event.process = last + 1 + count // 2
    words = "transactions have no process: each counts as the only one of its client"
    yield Assumption("no-processes", words)


def steps(reading: Reading) -> Iterator[Assumption]:
    """If a call has steps, all functions with values are transactions. The others are left out."""
    calls = [it for it in reading.events if it.type == "invoke"]
    if not any(
        is_transaction(event.value) for event in (reading.events if reading.records else calls)
    ):
        return
    used = {it.f for it in calls if it.value is not None}
    used |= {it.f for it in reading.events if it.f not in used and is_transaction(it.value)}
    reading.events = [it for it in reading.events if it.f in used]
    convert_steps(reading.events)
    if others := ", ".join(sorted({it.f for it in calls} - used)):
        yield Assumption("no-steps", f"these functions have no steps and are not judged: {others}")


def whole_records(reading: Reading) -> Iterator[Assumption]:
    """A record with only one list of steps has both the call and the answers in it."""
    bare = []
    for call, end, _ in reading.records:
        if call.value is None and is_transaction(end.value):
            steps = as_steps(tuple(map(plain_step, end.value)))
            call.value = tuple((f, key, None if f in READING else value) for f, key, value in steps)
        elif end.type == "ok" and is_transaction(call.value):
            if end.value is False:
                end.type = "info"
            elif not isinstance(end.value, tuple | Record):  # It may be true, or a number.
                bare.append((call, end))
    # If other commits have results, these have lost theirs.
    if not bare or any(is_transaction(record.completion.value) for record in reading.records):
        return
    for call, end in bare:
        end.value = call.value
    answers = {value for call, _ in bare for f, _, value in as_steps(call.value) if f in READING}
    if answers == {None}:
        yield Assumption("nil-reads", f"assumed that {_NIL_READS}", _unrecorded_answers)


def _unrecorded_answers(file: Doubted) -> Iterator[Doubt]:
    """A script probably records no answers if several transactions miss earlier commits."""
    committed: dict[Value, int] = {}
    missed = 0
    for operation in file.history.operations:
        steps = as_steps(operation.result)
        keys = (key for f, key, _ in steps if f == READ and key in committed)
        missed += any(committed[key] < operation.start for key in keys)
        for key in (key for f, key, _ in steps if f not in READING):
            committed.setdefault(key, operation.end or 0)
    if missed > 1:
        yield Doubt(_NIL_READS, "Record the answers, or repeat the steps as the `result`.", None)


def reads_without_answers(reading: Reading) -> Iterator[Assumption]:
    """A read found nothing if the completion of its transaction leaves it out."""
    operations = reading.history.operations
    if TXN not in reading.history.called() or not any(map(_omitted, samples(operations))):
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

    def unrecorded(file: Doubted) -> Iterator[Doubt]:
        other = file.having([completed(op, found_nothing=False) for op in operations])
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

    forms = samples(operations := reading.history.operations)
    lists = any(f == APPEND for op in forms for f, _, _ in steps_of(op.call))
    if lists and has(READ, forms) and not has(APPEND, operations):
        reading.change(operations=[*map(emptied, operations)])
