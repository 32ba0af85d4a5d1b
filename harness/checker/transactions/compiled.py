"""The searches of the analysis in the compiled core, with the same results as in Python.

The core returns the first few violations of each kind and counts the others, so Python objects are
made only for these few.

The core's searches try more steps before they give up, so it may count more cycles and decide more
levels. It shortens a cycle of more than 50 transactions by the order of the calls.

Python analyses predicates, initial or repeated values, and histories without the order of calls
(AWDIT and Plume). It also analyses a history for a level that is decided only if promised, unless a
stronger level holds or a single read violates the level.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from harness.checker.search.limits import Budget
from harness.checker.transactions import cycles
from harness.checker.transactions.back_end import EXAMPLES, Cycle, Decision
from harness.checker.transactions.facts import Facts
from harness.checker.transactions.flaws import Flaw, FlawKind
from harness.checker.transactions.levels import MAIN, Level
from harness.core.history.columns import Columns
from harness.core.isolation import REPEATABLE_READ, SERIALIZABLE
from harness.core.operations import History, Operation
from harness.core.transactions import LIST_APPEND, RW_REGISTER
from harness.core.util.native import COMPILED

if TYPE_CHECKING:
    from quorum_harness_native import Transactions

FASTER, STEPS_EACH = 4, 2
"""A search in the core gets this many times the steps of Python, and more for each transaction."""


class NeedsPython(Exception):
    """The core is missing, or cannot do this work.

    This is so for predicates, for unusual or repeated values, and for a level that is not a main
    one and that no other level decides.
    """


class Compiled:
    """A :class:`.back_end.BackEnd` that may raise :class:`NeedsPython`."""

    unambiguous: Sequence[Operation] | None = None

    def __init__(self, history: History, budget: Budget, *, repeats: bool = False) -> None:
        """Derives the facts. Raises UsageError if a value was written twice."""
        self._operations = operations = history.operations
        if COMPILED is None or history.sessions_only:
            raise NeedsPython
        if isinstance(operations, Columns) and operations.rows.has_transactions:
            core = COMPILED.Transactions.of(operations.rows, budget.check)
        else:
            core = COMPILED.Transactions.of(operations, budget.check)
        if core is None or (core.repeated and repeats and not core.has_lists):
            raise NeedsPython
        Facts(self.shown(sorted(core.repeated or ()))).require_unique_writes()
        self._core: Transactions = core
        self.has_weak_facts, self.figures = core.has_weak_facts, core.figures
        self.model = LIST_APPEND if core.has_lists else RW_REGISTER
        self._searched: set[Level] = set()

    def __len__(self) -> int:
        return len(self._operations)

    def flaws(self, weak: bool, wanted: Callable[[FlawKind], bool]) -> Sequence[Flaw]:
        found = (Flaw(FlawKind[it[0]], *it[1:]) for it in self._core.flaws(weak, EXAMPLES))
        return [it for it in found if wanted(it.kind)]

    def prove(self, level: Level, effort: int) -> Decision:
        if level not in MAIN.values():
            raise NeedsPython
        proof, order = self._core.prove(level, self._effort(effort))
        return proof, array("q", order)

    def cycles(self, level: Level) -> tuple[Sequence[Cycle], bool]:
        # Without predicates, repeatable read has the same graph as serializable.
        same = level._replace(base=REPEATABLE_READ) if level.base == SERIALIZABLE else None
        if same in self._searched or level not in MAIN.values():
            return (), True
        self._searched.add(level)
        return self._core.cycles(level, self._effort(cycles.EFFORT), EXAMPLES)

    def shortest(self, level: Level) -> Cycle | None:
        return self._core.shortest(level, cycles.EFFORT)

    def shown(self, places: Iterable[int]) -> tuple[Operation, ...]:
        return tuple(self._operations[it] for it in dict.fromkeys(places))

    def _effort(self, in_python: int) -> int:
        return FASTER * in_python + STEPS_EACH * len(self)
