"""Finds the final reads that came too early, because no node had applied the last write yet."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from harness.core.history.steps import as_steps, changed_keys
from harness.core.operations import Call, Operation, Outcome
from harness.core.transactions import APPEND, INSERT, READ, TXN, WRITE
from harness.core.values import Value


def outdated_reads(operations: Sequence[Operation]) -> list[Call]:
    """The final reads to repeat, because all answers for a key lack an acknowledged write."""
    done = [operation for operation in operations if operation.outcome is Outcome.OK]
    transactions = [operation for operation in done if operation.call.f == TXN]
    return [*_of_registers(done), *_of_additions(done), *_of_transactions(transactions)]


def _of_additions(done: Sequence[Operation]) -> list[Call]:
    """The final reads of sets and counters for which some node's last answer lacks an addition."""
    added: defaultdict[Value, list[Any]] = defaultdict(list)
    last: dict[tuple[Call, str | None], Value] = {}
    for operation in done:
        if operation.call.f in ("add", "increment"):
            added[operation.call.key].append(operation.call.value)
        elif operation.final and operation.call.f == "read":
            last[operation.call, operation.node] = operation.result

    def lacks(answer: Value, additions: list[Any]) -> bool:
        if isinstance(answer, int):
            return answer < sum(delta for delta in additions if isinstance(delta, int))
        return not {*additions}.issubset(answer if isinstance(answer, tuple) else ())

    old = (call for (call, _), answer in last.items() if lacks(answer, added[call.key]))
    return [*dict.fromkeys(call for call in old if added[call.key])]


def _of_registers(done: Sequence[Operation]) -> list[Call]:
    """The final reads of registers that have only returned values that were replaced.

    A value was certainly replaced if its write ended before the last write of the key began.
    """
    writes = [write for write in done if write.call.f in ("write", "cas")]
    by_start = sorted(writes, key=lambda write: write.start)
    last_start = {write.call.key: write.start for write in by_start}
    replaced: set[tuple[Value, Value]] = {(key, None) for key in last_start}
    deleted_last: set[tuple[Value, Value]] = set()
    for write in writes:
        key, value = write.call.key, write.call.value
        if (write.end or 0) < last_start[key]:
            written: Value = (
                value[1] if write.call.f == "cas" and isinstance(value, tuple) else value
            )
            replaced.add((key, written))
        elif value is None:
            deleted_last.add((key, None))
    replaced -= deleted_last
    reads = [read for read in done if read.final and read.call.f == "read"]
    current = {read.call for read in reads if (read.call.key, read.result) not in replaced}
    return [*dict.fromkeys(read.call for read in reads if read.call not in current)]


def _of_transactions(done: Sequence[Operation]) -> list[Call]:
    """The final transactions that read a key for which no final answer is current.

    An answer is current if it has all appended elements, and is no replaced value.
    """
    appended: defaultdict[Value, set[Value]] = defaultdict(set)
    for transaction in done:
        for f, key, element in as_steps(transaction.call.value):
            if f == APPEND:
                appended[key].add(element)
    replaced = {*_replaced(done)}
    reads = [
        (transaction.call, key, answer)
        for transaction in done
        if transaction.final and not changed_keys(transaction.call)
        for f, key, answer in as_steps(transaction.result)
        if f == READ
    ]
    current = {
        key
        for _, key, answer in reads
        if (key, answer) not in replaced
        and appended[key].issubset(answer if isinstance(answer, tuple) else ())
    }
    return [*dict.fromkeys(call for call, key, _ in reads if key not in current)]


def _replaced(done: Sequence[Operation]) -> Iterator[tuple[Value, Value]]:
    """Yields each key of a register with the values that a commit has certainly replaced.

    These are the initial None, the transaction's own earlier value, and after a write the inserted
    value.
    """
    transactions = [as_steps(operation.result) for operation in done]
    inserted = {key: value for steps in transactions for f, key, value in steps if f == INSERT}
    for steps in transactions:
        seen: dict[Value, Value] = {}
        for f, key, value in steps:
            if f in (WRITE, INSERT):
                yield from ((key, None), (key, seen.get(key)))
            if f == WRITE:
                yield key, inserted.get(key)
            seen[key] = value
