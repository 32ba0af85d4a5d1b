"""Analyses a long history in the compiled core, with the same result as ``analysis``.

The core derives the facts, proves single levels and searches for cycles. It returns the first few
violations of each kind and counts the others, so Python objects are made only for these few.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from harness.checker.search.limits import Budget
from harness.checker.transactions import cycles
from harness.checker.transactions.analysis import EFFORT, EXAMPLES, Analysis, Violation
from harness.checker.transactions.facts import Edge, Facts
from harness.checker.transactions.levels import MAIN, Level, cycle_name
from harness.core import findings
from harness.core.columns import Columns
from harness.core.isolation import (
    READ_ATOMIC,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SERIALIZABLE,
    SNAPSHOT_ISOLATION,
)
from harness.core.native import COMPILED
from harness.core.operations import History, Operation
from harness.core.transactions import LIST_APPEND, RW_REGISTER
from harness.core.verdict import Verdict

if TYPE_CHECKING:
    from quorum_harness_native import Cycle, Transactions

FASTER, STEPS_EACH = 4, 2
"""A search in the core gets this many times the steps of Python, and more for each transaction."""

_FLAWS: Mapping[str, tuple[str, tuple[str, ...]]] = {
    "FutureRead": (findings.FUTURE_READ, (READ_COMMITTED,)),
    "Internal": (findings.INTERNAL, (READ_COMMITTED,)),
    "NonRepeatableRead": (findings.INTERNAL, (READ_ATOMIC,)),
    "IncompatibleOrder": (findings.INCOMPATIBLE_ORDER, (READ_UNCOMMITTED,)),
    "GarbageRead": (findings.GARBAGE_READ, (READ_UNCOMMITTED,)),
    "DuplicateElements": (findings.DUPLICATE_ELEMENTS, (READ_UNCOMMITTED,)),
    "OwnOrder": (findings.OWN_ORDER, (READ_UNCOMMITTED,)),
    "AbortedRead": (findings.G1A, (READ_COMMITTED,)),
    "DirtyUpdate": (findings.DIRTY_UPDATE, (READ_COMMITTED,)),
    "IntermediateRead": (findings.G1B, (READ_COMMITTED,)),
    "LostUpdate": (findings.LOST_UPDATE, (SNAPSHOT_ISOLATION, REPEATABLE_READ)),
    "LostElement": (findings.LOST_ELEMENT, ()),
    "LostWrite": (findings.LOST_WRITE, ()),
}
"""The core's name for a flaw → its finding, and the weakest levels that forbid it."""


def analyse_compiled(
    history: History,
    promise: str,
    levels: Mapping[str, Level],
    budget: Budget,
    *,
    repeats: bool = False,
) -> Analysis | None:
    """Decides the levels. None if the core is missing, or if Python must do the work.

    This is so for predicates, for unusual or repeated values, and for a level that is not a main
    one and that no other level decides.

    Raises:
        UsageError: a value was written twice.
        LimitReached: time or memory ran out.
    """
    operations = history.operations
    if COMPILED is None or history.sessions_only:
        return None
    if isinstance(operations, Columns) and operations.rows.has_transactions:
        core = COMPILED.Transactions.of(operations.rows, budget.check)
    else:
        core = COMPILED.Transactions.of(operations, budget.check)
    if core is None:
        return None
    if core.repeated is not None:
        if repeats and not core.has_lists:
            return None
        Facts([operations[it] for it in sorted({*core.repeated})]).require_unique_writes()
    return _Analyser(core, operations, levels).run(promise)


class _Analyser:
    """Does the same as :class:`~harness.checker.transactions.analysis.Analyser`."""

    def __init__(
        self, core: Transactions, operations: Sequence[Operation], levels: Mapping[str, Level]
    ) -> None:
        self._core, self._operations, self._levels = core, operations, levels
        self._violations: list[Violation] = []
        self._counts: Counter[tuple[str, frozenset[str]]] = Counter()
        self._broken: set[str] = set()
        self._refuted: dict[str, bool] = {}
        """The levels that were found to be violated, and whether this assumes a write order."""
        self._searched: set[Level] = set()
        self._counted_all = True

    def run(self, promise: str) -> Analysis | None:
        core, levels = self._core, self._levels
        self._add_flaws(weak=False)
        verdicts = dict.fromkeys(levels, Verdict.UNKNOWN)
        orders: dict[str, Sequence[int]] = {}
        for name, level in reversed([*levels.items()]):
            if verdicts[name] is Verdict.VALID or name in self._broken:
                continue
            if name not in MAIN:
                return None
            if (
                level.base == READ_UNCOMMITTED
                and core.has_weak_facts
                and self._add_flaws(weak=True)
            ):
                continue
            proof, order = core.prove(level, self._effort(EFFORT // (1 if name == promise else 5)))
            if proof == "order":
                orders[name] = array("q", order)
                verdicts |= {it: Verdict.VALID for it in levels if level.implies(levels[it])}
            elif proof != "undecided":
                self._refuted[name] = proof == "impossible"
        for name in levels:
            if name in MAIN and (name in self._refuted or name in self._broken):
                self._explain(name)
        return Analysis(
            LIST_APPEND if core.has_lists else RW_REGISTER,
            verdicts | dict.fromkeys(self._broken, Verdict.INVALID),
            tuple(self._violations),
            self._counts,
            self._counted_all,
            orders,
            *core.figures(),
        )

    def _effort(self, in_python: int) -> int:
        return FASTER * in_python + STEPS_EACH * len(self._operations)

    def _explain(self, name: str) -> None:
        """Counts the cycles of a violated level, and makes sure that it has a violation."""
        level = self._levels[name]
        # Without predicates, repeatable read has the same graph as serializable.
        same = level._replace(base=REPEATABLE_READ) if level.base == SERIALIZABLE else None
        if same not in self._searched:
            self._searched.add(level)
            found, complete = self._core.cycles(level, self._effort(cycles.EFFORT), EXAMPLES)
            self._counted_all &= complete
            for cycle in found:
                self._add_cycle(cycle, level)
        if name not in self._broken:
            shortest = self._core.shortest(level, cycles.EFFORT)
            assert shortest is not None
            self._add_cycle(shortest, level, assumed=self._refuted[name])
            self._counted_all &= not self._refuted[name]

    def _add_flaws(self, *, weak: bool) -> bool:
        """Returns whether there are any. ``weak`` selects the facts for read uncommitted."""
        flaws = self._core.flaws(weak, EXAMPLES)
        for kind, places, key, value, further in flaws:
            name, bases = _FLAWS[kind]
            always = name in (findings.GARBAGE_READ, findings.DUPLICATE_ELEMENTS)
            broken = self._broken_by(partial(_implies_one, bases), weak=weak or always)
            if self._count(name, broken, further):
                self._violations.append(
                    Violation(name, broken, self._shown(places), (), key, value)
                )
        return bool(flaws)

    def _add_cycle(self, cycle: Cycle, level: Level, *, assumed: bool = False) -> None:
        edges, needed, further = cycle
        kinds, weak = [it[2] for it in edges], level.base == READ_UNCOMMITTED
        broken = self._broken_by(lambda it: it.forbids(kinds), weak=weak)
        if assumed:
            stronger = self._broken_by(lambda it: it.implies(level), weak=weak)
            broken = stronger | broken.intersection(self._refuted)
        if self._count(name := cycle_name(kinds), broken, further):
            places = [it[0] for it in edges]
            shown = self._shown(places + needed)
            index = {place: it.index for place, it in zip(places, shown, strict=False)}
            named = tuple(Edge(index[it[0]], index[it[1]], *it[2:]) for it in edges)
            self._violations.append(Violation(name, broken, shown, named))

    def _broken_by(self, breaks: Callable[[Level], bool], *, weak: bool) -> frozenset[str]:
        """``weak``: whether the violation also follows from the facts for read uncommitted."""
        weak = weak or not self._core.has_weak_facts
        return frozenset(
            name
            for name, level in self._levels.items()
            if breaks(level) and (weak or level.base != READ_UNCOMMITTED)
        )

    def _shown(self, places: Iterable[int]) -> tuple[Operation, ...]:
        return tuple(self._operations[it] for it in dict.fromkeys(places))

    def _count(self, name: str, broken: frozenset[str], further: int) -> bool:
        """Counts a violation and ``further`` ones like it. Returns whether it is an example."""
        self._broken |= broken
        self._counts[name, broken] += 1 + further
        return self._counts[name, broken] - further <= EXAMPLES


def _implies_one(bases: Iterable[str], level: Level) -> bool:
    return any(level.implies(Level(it)) for it in bases)
