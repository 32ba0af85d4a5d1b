"""What the analysis needs from Python (``interpreted``) or from Rust (``compiled``)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Literal, Protocol, TypeAlias

from harness.checker.transactions.flaws import Flaw, FlawKind
from harness.checker.transactions.levels import Level
from harness.core.operations import Operation
from harness.core.values import Value

EXAMPLES = 3
"""How many violations of each name are kept, for each set of levels that they break."""

Cycle: TypeAlias = tuple[Sequence[tuple[int, int, str, Value, bool]], Sequence[int], int]
"""The edges, the other transactions that they need, and the number of further such cycles."""
Decision: TypeAlias = tuple[Literal["order", "cycle", "impossible", "undecided"], Sequence[int]]
"""``order`` comes with the indexes of an order that replays. ``impossible`` means that each order
of the writes gives a cycle."""


class BackEnd(Protocol):
    """Searches in one history. Transactions are identified by their places in the history.

    Attributes:
        has_weak_facts: whether read uncommitted has facts of its own. At this level, a write that
            was read may still have aborted.
        unambiguous: if values were written twice, the transactions without the reads of them.
    """

    model: str
    has_weak_facts: bool
    unambiguous: Sequence[Operation] | None

    def flaws(self, weak: bool, wanted: Callable[[FlawKind], bool]) -> Sequence[Flaw]:
        """The flaws of the wanted kinds. ``weak`` selects the facts for read uncommitted."""

    def prove(self, level: Level, effort: int) -> Decision:
        """Decides a level that no flaw breaks."""

    def cycles(self, level: Level) -> tuple[Sequence[Cycle], bool]:
        """Cycles that share no transaction with earlier violations, and whether these are all."""

    def shortest(self, level: Level) -> Cycle | None:
        """A cycle of a level that :meth:`prove` refuted. A level of visibility may have none."""

    def shown(self, places: Iterable[int]) -> tuple[Operation, ...]:
        """These transactions without repeats, and then those that give the initial state."""

    def figures(self) -> tuple[int, int, int]:
        """``unordered_keys``, ``left_out`` and ``reads_of_writes`` of the analysis."""

    def __len__(self) -> int:
        """The number of transactions."""
