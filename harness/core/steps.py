"""What the steps of a transaction (:mod:`harness.core.transactions`) read and change."""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from harness.core.operations import Call
from harness.core.transactions import READ, SELECT, TXN, Step
from harness.core.values import Value

READING = (READ, SELECT)


def as_steps(value: Value) -> tuple[Step, ...]:
    """The steps in the argument or in the result of a transaction. Anything else is left out."""
    items = value if isinstance(value, tuple) else ()
    return tuple(cast(Step, it) for it in items if isinstance(it, tuple) and len(it) == 3)


def steps_of(call: Call) -> tuple[Step, ...]:
    """The steps of a call. Empty if it is not a transaction."""
    return as_steps(call.value) if call.f == TXN else ()


def changed_keys(call: Call) -> list[Value]:
    """The keys that a transaction changes, each once."""
    return [*dict.fromkeys(key for f, key, _ in steps_of(call) if f not in READING)]


def only_reads(call: Call) -> bool:
    """Whether a call is a read, or a transaction that changes nothing."""
    return not changed_keys(call) if call.f == TXN else call.function.reads


def read_of(keys: Iterable[Value]) -> Call:
    """A transaction that reads some keys."""
    return Call(TXN, None, tuple((READ, key, None) for key in keys))
