"""The violations that need no cycle, and the levels that forbid them."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from harness.checker.transactions.levels import Level
from harness.columns.arrays import Numbers
from harness.core import findings, isolation
from harness.core.isolation import READ_ATOMIC, READ_COMMITTED, READ_UNCOMMITTED


class FlawKind(Enum):
    """A finding, and the weakest levels that forbid it.

    Lost data has no levels, because it is never allowed.
    """

    FutureRead = findings.FUTURE_READ, READ_COMMITTED
    Internal = findings.INTERNAL, READ_COMMITTED
    NonRepeatableRead = findings.INTERNAL, READ_ATOMIC
    IncompatibleOrder = findings.INCOMPATIBLE_ORDER, READ_UNCOMMITTED
    GarbageRead = findings.GARBAGE_READ, READ_UNCOMMITTED
    DuplicateElements = findings.DUPLICATE_ELEMENTS, READ_UNCOMMITTED
    OwnOrder = findings.OWN_ORDER, READ_UNCOMMITTED
    AbortedRead = findings.G1A, READ_COMMITTED
    DirtyUpdate = findings.DIRTY_UPDATE, READ_COMMITTED
    IntermediateRead = findings.G1B, READ_COMMITTED
    LostUpdate = findings.LOST_UPDATE, isolation.SNAPSHOT_ISOLATION, isolation.REPEATABLE_READ
    PredicateMismatch = findings.PREDICATE_MISMATCH, READ_UNCOMMITTED
    PredicateReadMiss = findings.PREDICATE_READ_MISS, READ_COMMITTED
    LostElement = findings.LOST_ELEMENT
    LostWrite = findings.LOST_WRITE

    def __init__(self, finding: str, *weakest: str) -> None:
        self.finding, self.weakest = finding, weakest

    def breaks(self, level: Level) -> bool:
        """Whether the level forbids such a flaw."""
        return any(level.implies(Level(it)) for it in self.weakest)


class Flaws(NamedTuple):
    """Violations of one kind that need no cycle, in the order of their readers.

    Attributes:
        key: the number of the key.
        value: the code of the element or value that is wrong or missing.
        transactions: the columns of those that show it. The first has the read that is wrong. The
            others may repeat a transaction, or be ``INITIAL``.
    """

    kind: FlawKind
    key: Numbers
    value: Numbers
    transactions: Sequence[Numbers]
