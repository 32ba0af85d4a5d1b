"""Transactions that read rows by a predicate, and so can meet phantoms."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.core.history.steps import steps_of
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.transactions import CLOSED_PREDICATE, INSERT, READ, SELECT, WRITE, Step
from harness.core.values import Value
from harness.workloads.transactions import Transactional, Zipf

ASKED = 2
"""How many values of a generation predicates ask for. It has one more, for which none asks."""

ITEM_READS = 0.25
"""The share of reads that name a key instead of a predicate."""

HIDDEN = 0.4
"""The share of rows that are inserted with the value for which no predicate asks."""


@dataclass(slots=True)
class _Generation:
    """Keys and values that no earlier transaction has used.

    Attributes:
        keys: all its keys. They are inserted in this order.
        values: all its values. No predicate asks for the last one.
        turns: how many more times a transaction may try to write.
        inserted: how many of the keys a transaction has tried to insert.
        changeable: the rows with the last value whose insert was acknowledged.
    """

    keys: range
    values: range
    turns: int
    inserted: int = 0
    changeable: list[Value] = field(default_factory=list)


class ClosedPredicate(Transactional):
    """Transactions insert and change rows, and read all rows that have a given value.

    Each row is inserted once. If no predicate asks for its value, it may be changed once, after the
    insert was acknowledged. So a row never stops matching, and a read that does not return it must
    have come before the write that made it match.

    A transaction mostly reads the rows with a value before it gives this value to a row. If two
    such transactions miss each other's row, they are not serializable.
    """

    name = CLOSED_PREDICATE
    model: str | None = CLOSED_PREDICATE

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._asked = Zipf(ASKED, options.txn_contention)
        self._now = self._generation(1, 1)

    def next(self, thread: int) -> Call | None:
        """The next transaction of a thread. All its steps belong to one generation."""
        if self._now.turns <= 0:
            self._now = self._generation(self._now.keys.stop, self._now.values.stop)
        return super().next(thread)

    def read(self, rng: random.Random) -> Step:
        now = self._now
        if rng.random() < ITEM_READS:
            return READ, rng.choice(now.keys[: now.inserted + 1]), None
        return SELECT, ("=", now.values[self._asked.draw(rng)]), None

    def write(self, rng: random.Random, before: Sequence[Step]) -> Sequence[Step]:
        now = self._now
        now.turns -= 1
        asked = now.values[self._asked.draw(rng)]
        select = SELECT, ("=", asked), None
        is_full = now.inserted == len(now.keys)
        if now.changeable and (is_full or rng.random() < 0.5):
            step = WRITE, now.changeable.pop(rng.randrange(len(now.changeable))), asked
        elif is_full:
            return [select]
        else:
            key = now.keys[now.inserted]
            now.inserted += 1
            self._written.add(key)
            step = INSERT, key, now.values[-1] if rng.random() < HIDDEN else asked
        return [select, step] if select not in before and self._has_room(before) else [step]

    def ended(self, call: Call, completion: Completion) -> None:
        """Remembers the rows that a committed transaction has inserted, if they may be changed."""
        now = self._now
        if completion.outcome is Outcome.OK:
            now.changeable += (key for _, key, value in steps_of(call) if value == now.values[-1])

    def _generation(self, first_key: int, first_value: int) -> _Generation:
        size = self._options.txn_keys
        keys = range(first_key, first_key + size)
        values = range(first_value, first_value + ASKED + 1)
        return _Generation(keys, values, turns=size + round(HIDDEN * size + 0.5))
