"""Makes small random histories for every model, and damages their answers."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

from harness.checker.models.registry import MODELS
from harness.core.operations import (
    CRITICAL,
    FIRST_FINAL,
    Call,
    Complete,
    Completion,
    Invoke,
    Operation,
    Outcome,
)
from harness.core.transactions import CLOSED_PREDICATE, LIST_APPEND, TRANSACTION_MODELS
from harness.core.units import SECOND
from harness.histories.jsonl import Header, HistoryWriter
from tests.oracles import fuzz_checker, random_transactions

NODES = ("n1", "n2", "n3", "n4", "n5")
WITHOUT_MODEL = ("unique-ids", "echo")
"""Checks whose histories have no model."""
_CALLS_LIKE = {"lease": "fenced-lock", "semaphore": "mutex"}
_ODD: Sequence[Any] = (None, -1, 0, 99, 2**62, 1.5, True, "", "</script>'\x1b\n", (), ((1, 2),))
_KEYS: Sequence[Any] = (0, 1, "k", "<a b='\x07'>")


def faulty(model: str, rng: Random) -> list[Operation]:
    """The operations of a history that most likely violates a promise. It lasts up to a minute."""
    make: Callable[[str, Random], Iterator[Operation]]
    make = _transactions if rng.random() < 0.7 else _cycle
    if model not in TRANSACTION_MODELS:
        make = _objects if model in MODELS else _numbers
    operations = [*make(model, rng)]
    answered = [at for at, it in enumerate(operations) if it.outcome is Outcome.OK]
    end = max(it.end or it.start for it in operations)
    reads = [operations[at] for at in answered if _only_reads(operations[at])]
    last = rng.choices(reads, k=rng.choice((0, 0, 1, 1, 3))) if reads else []
    if last and rng.random() < 0.5:
        last[0] = rng.choice((reads[-1], _with_wrong_answer(reads[-1], rng)))
    for number, node in enumerate(NODES[: rng.choice((1, 5))] if last else ()):
        read, end = replace(rng.choice(last), process=FIRST_FINAL + number, node=node), end + 2
        answered.append(len(operations))
        operations.append(replace(read, start=end - 1, end=end))
    while answered and rng.random() < 0.4:
        at = rng.choice([it for it in answered if operations[it].result] or answered)
        operations[at] = _with_wrong_answer(operations[at], rng)
    unit = rng.choice((1_000, 60 * SECOND // (end + 1)))
    return [
        replace(
            it,
            index=at,
            start=it.start * unit,
            end=it.end and it.end * unit,
            node=it.node or rng.choice(NODES),
        )
        for at, it in enumerate(sorted(operations, key=lambda it: it.start))
    ]


def _transactions(model: str, rng: Random) -> Iterator[Operation]:
    made = (random_transactions.random_history(str(rng.random()), 8) for _ in count())
    yield from next(it.operations for kind, it in made if random_transactions.MODELS[kind] == model)


def _cycle(model: str, rng: Random) -> Iterator[Operation]:
    """A cycle of dependencies, each on its own key. Random databases seldom make long ones."""
    lists, predicates = model == LIST_APPEND, model == CLOSED_PREDICATE
    write = "append" if lists else "insert" if predicates else "w"
    size, by_time = rng.randint(2, 5), rng.random() < 0.6
    kinds = rng.choice((("rw",), ("wr",), ("rw", "wr"), ("ww",), ("rw", "ww", "wr")))
    steps: list[list[Any]] = [[] for _ in range(size + 1)]
    for key in range(size - by_time):
        before, after, kind = steps[key], steps[(key + 1) % size], kinds[key % len(kinds)]
        if kind == "rw":
            before.append(("rp", ("=", key), ()) if predicates else ("r", key, None))
            after.append((write, key, key))
            continue
        before.append((write, key, key))
        if kind == "ww" and lists:
            after.append((write, key, 9))
            steps[size].append(("r", key, (key, 9)))
        else:
            after.append(("r", key, (key,) if lists else key))
    # The last dependency may be the order of two calls, of one process or of two.
    times = {size: (20, 21)} | ({size - 1: (1, 2), 0: (3, 4)} if by_time else {})
    for at, own in enumerate(filter(None, steps)):
        asked = tuple((*it[:2], None) if it[0] in ("r", "rp") else it for it in own)
        process = rng.choice((0, size - 1)) if by_time and at == 0 else at
        start, end = times.get(at, (0, 10))
        yield Operation(at, process, Call("txn", None, asked), Outcome.OK, start, end, tuple(own))


def _numbers(check: str, rng: Random) -> Iterator[Operation]:
    for at in range(rng.randint(1, 5)):
        call = Call("echo", None, at) if check == "echo" else Call("generate", None, None)
        yield Operation(at, at, call, Outcome.OK, at, at + 1, rng.choice((at, 0)))


def _objects(model: str, rng: Random) -> Iterator[Operation]:
    every = (*fuzz_checker.SUBJECTS.values(), *fuzz_checker.EXTRA)
    name = _CALLS_LIKE.get(model, model)
    subject = rng.choice([it for it in every if it.model.partition(":")[0] == name])
    if model == "bank":
        ask, opening = subject.ask, ("open", ("x", "y", 2))
        # The calls are numbered from 10.
        subject = replace(
            subject, ask=lambda rng, number: ask(rng, number) if number > 10 else opening
        )
    revisions = rng.random() < 0.1
    for place, key in enumerate(rng.sample(_KEYS, rng.choice((0, 1, 2))) or [None]):
        history = fuzz_checker.random_history(
            rng,
            subject,
            operations=rng.randint(2, 14),
            clients=rng.randint(1, 4),
            lost=rng.choice((0, 0.1, 0.2)),
            lies=rng.choice((0, 0.1, 0.3)),
        )
        for it in history.operations:
            yield replace(
                it,
                process=it.process + 100 * place,
                call=replace(it.call, key=key),
                position=rng.randint(1, 9) if revisions and it.outcome is Outcome.OK else None,
            )


def _only_reads(operation: Operation) -> bool:
    steps: Any = operation.call.value
    if operation.call.f == "txn":
        return all(it[0] in ("r", "rp") for it in steps)
    return operation.call.f in ("read", "get", "snapshot", "dequeue")


def _with_wrong_answer(operation: Operation, rng: Random) -> Operation:
    result: Any = operation.result
    if rng.random() < 0.05:
        return replace(operation, outcome=Outcome.FAIL, result=None, error=f"{CRITICAL}two rows")
    if operation.call.f not in ("txn", "init"):
        return replace(operation, result=_damaged(result, rng))
    steps = (
        (*it[:2], _damaged(it[2], rng)) if it[0] in ("r", "rp") and rng.random() < 0.6 else it
        for it in result or ()
    )
    return replace(operation, result=tuple(steps))


def _damaged(value: Any, rng: Random) -> Any:
    """An element is repeated, lost, moved or damaged, or the whole value is replaced."""
    if not isinstance(value, tuple) or not value or rng.random() < 0.1:
        return rng.choice(_ODD if rng.random() < 0.3 else (value, None, rng.randint(-1, 4)))
    at = rng.randrange(len(value))
    before, it, after = value[:at], value[at], value[at + 1 :]
    changed = (*before, _damaged(it, rng), *after)
    return rng.choice(
        ((*before, it, it, *after), (*value, it), before + after, value[::-1], changed)
    )


def as_log(operations: Sequence[Operation], rng: Random) -> str:
    """JSON lines as a user's program writes them, with random versions and sums."""
    lines = []
    for it in operations:
        f, answered = it.call.f, it.outcome is Outcome.OK
        line: dict[str, object] = {"process": it.process, "f": f, "key": it.call.key}
        line |= {"start": it.start, "end": it.end, "status": it.outcome.value}
        line |= {"input": it.call.value, "output": rng.randint(2, 6) if f == "add" else it.result}
        if f in ("write", "put"):
            line["expected_version"] = rng.randint(1, 4)
        if f in ("read", "get", "write", "put") and answered:
            line["version"] = rng.randint(1, 5)
        lines.append(json.dumps(line) + "\n")
    return "".join(lines)


def write(operations: Sequence[Operation], path: Path) -> None:
    """Stores operations in the format of the harness. Their indexes must be their places."""
    calls = [(it.start, it.index, False) for it in operations]
    returns = [(it.end, it.index, True) for it in operations if it.end is not None]
    writer, events = HistoryWriter(path, Header(nodes=NODES), held=True), dict[int, int]()
    for index, (at_ns, place, returned) in enumerate(sorted(calls + returns)):
        it = operations[place]
        if returned:
            writer.write(
                Complete(
                    index,
                    events[place],
                    at_ns,
                    Completion(it.outcome, it.result, it.error, None, it.position),
                )
            )
        else:
            events[place] = index
            writer.write(Invoke(index, it.process, it.node, at_ns, it.call))
    writer.close()
