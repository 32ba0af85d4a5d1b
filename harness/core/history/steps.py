"""What the steps of a transaction (:mod:`harness.core.transactions`) read and change."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from harness.core.operations import Call, Operation, Outcome
from harness.core.transactions import READ, SELECT, TXN, Step
from harness.core.values import Value

READING = (READ, SELECT)


def as_steps(value: Value) -> tuple[Step, ...]:
    """The steps in the argument or in the result of a transaction. Anything else is left out."""
    items: tuple[Any, ...] = value if isinstance(value, tuple) else ()
    for item in items:
        if not isinstance(item, tuple) or len(item) != 3:
            return tuple(step for step in items if isinstance(step, tuple) and len(step) == 3)
    return items  # Each item is a function, a key and a value, so no copy is needed.


def steps_of(call: Call) -> tuple[Step, ...]:
    """The steps of a call. Empty if it is not a transaction."""
    return as_steps(call.value) if call.f == TXN else ()


def changed_keys(call: Call) -> list[Value]:
    """The keys that a transaction changes, each once."""
    return [*{key: None for f, key, _ in steps_of(call) if f not in READING}]


def only_reads(call: Call) -> bool:
    """Whether a call is a read, or a transaction that changes nothing."""
    if call.f != TXN:
        return call.function.reads
    for step in as_steps(call.value):  # noqa: SIM110 (this is faster, and runs for each call)
        if step[0] not in READING:
            return False
    return True


def has_answers_in_calls(operations: Iterable[Operation]) -> bool:
    """Whether commits without a result have the answers of their reads in their calls."""
    calls = (op.call for op in operations if op.outcome is Outcome.OK and op.result is None)
    return any(f in READING and got is not None for call in calls for f, _, got in steps_of(call))


def read_of(keys: Iterable[Value]) -> Call:
    """A transaction that reads some keys."""
    return Call(TXN, None, tuple((READ, key, None) for key in keys))
