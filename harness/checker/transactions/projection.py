"""Reduces a history of transactions to some of its writes.

Removing steps from a correct history leaves a correct history, if the reads also lose what the
removed steps wrote. So a violation in a part is a violation in the whole.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TypeAlias

from harness.checker.transactions.steps import WRITES, list_of, rows_of
from harness.core.transactions import DELETE, READ, SELECT, Step
from harness.core.values import Value

Written: TypeAlias = Collection[tuple[Value, Value]]
"""Pairs of a key and a value."""


def written(steps: Iterable[Step]) -> set[tuple[Value, Value]]:
    """The keys and values that steps write."""
    return {(key, None if name == DELETE else it) for name, key, it in steps if name in WRITES}


def reduced(step: Step, kept: Written, *, lists: bool) -> Step | None:
    """A step as if only the writes ``kept`` had happened. None if its answer is then unknown."""
    name, key, value = step
    if name == SELECT and value is not None:
        return name, key, tuple(row for row in rows_of(value) if row in kept)
    if name != READ or value is None:
        return step
    if lists:
        return name, key, tuple(it for it in list_of(value) if (key, it) in kept)
    return step if (key, value) in kept else None
