"""Drafts of transactions. A step of a draft is a function and a number, without a value."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TypeAlias

from harness.core.transactions import (
    APPEND,
    CLOSED_PREDICATE,
    INSERT,
    LIST_APPEND,
    READ,
    RW_REGISTER,
    SELECT,
    WRITE,
    Step,
)

DraftStep: TypeAlias = tuple[str, int]
"""The number is a key. For a read by predicate and for an insert, it is the value of the rows."""

STEPS = {
    LIST_APPEND: (READ, APPEND),
    RW_REGISTER: (READ, WRITE),
    CLOSED_PREDICATE: (SELECT, INSERT),
}
"""The function that reads and the function that writes, for each workload of transactions."""

MOST_STEPS = 3


def filled_steps(steps: Sequence[DraftStep], given: list[int]) -> Iterator[Step]:
    """The steps for a draft. Each write takes a new number, and appends it to ``given``."""
    for f, number in steps:
        if f in (READ, SELECT):
            yield f, number if f == READ else ("=", number), None
            continue
        given.append(len(given) + 1)
        if f == WRITE:
            yield READ, number, None  # shows which version the write replaces
        unique = given[-1]
        yield (f, unique, number) if f == INSERT else (f, number, unique)


def steps_of_round(workload: str, turn: int, count: int, *, writes: bool) -> tuple[DraftStep, ...]:
    """The transaction of one of ``count`` nodes in a round of a scenario.

    A writer reads what the next node writes at the same time, so that a write skew is possible. A
    reader reads everything.
    """
    read, write = STEPS[workload]
    if writes:
        return (read, (turn + 1) % count + 1), (write, turn % count + 1)
    return tuple((read, number + 1) for number in range(count))
