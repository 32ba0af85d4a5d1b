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
    done = [it for it in operations if it.outcome is Outcome.OK]
    transactions = [operation for operation in done if operation.call.f == TXN]
    return [*_of_registers(done), *_of_additions(done), *_of_transactions(transactions)]


def _of_additions(done: Sequence[Operation]) -> list[Call]:
    """The reads of sets and counters. Only the last answer of each node counts."""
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
    writes = [it for it in done if it.call.f in ("write", "cas")]
    last = {it.call.key: it.start for it in sorted(writes, key=lambda it: it.start)}
    replaced: set[tuple[Value, Value]] = {(key, None) for key in last}
    for it in writes:
        key, value = it.call.key, it.call.value
        if (it.end or 0) < last[key]:
            replaced.add(
                (key, value[1] if it.call.f == "cas" and isinstance(value, tuple) else value)
            )
    deletes = (write for write in writes if write.call.value is None)
    replaced -= {(one.call.key, None) for one in deletes if (one.end or 0) >= last[one.call.key]}
    reads = [it for it in done if it.final and it.call.f == "read"]
    current = {it.call for it in reads if (it.call.key, it.result) not in replaced}
    return [*dict.fromkeys(it.call for it in reads if it.call not in current)]


def _of_transactions(done: Sequence[Operation]) -> list[Call]:
    appended: defaultdict[Value, set[Value]] = defaultdict(set)
    for it in done:
        for f, key, element in as_steps(it.call.value):
            if f == APPEND:
                appended[key].add(element)
    replaced = {*_replaced(done)}
    reads = [
        (it.call, key, answer)
        for it in done
        if it.final and not changed_keys(it.call)
        for f, key, answer in as_steps(it.result)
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
    """The registers, each with a value that a committed transaction has certainly replaced."""
    steps = [as_steps(it.result) for it in done]
    inserted = {key: value for one in steps for f, key, value in one if f == INSERT}
    for one in steps:
        seen: dict[Value, Value] = {}
        for f, key, value in one:
            if f in (WRITE, INSERT):
                yield from ((key, None), (key, seen.get(key)))
            if f == WRITE:
                yield key, inserted.get(key)
            seen[key] = value
