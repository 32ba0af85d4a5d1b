"""Decides all isolation levels of a history.

A level is violated if a read has a flaw that it forbids, or if its graph has a cycle for every
order of the writes. It holds if an order of the transactions replays. Otherwise it is unknown.

The built-in workloads reveal the order of all writes, so their check takes linear time. In a
recorded history, transactions may overwrite keys without reading them. The check must then search
for the order of these writes, and may give up.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache

from harness.checker.search.limits import Budget
from harness.checker.transactions.back_end import EXAMPLES, BackEnd, Cycle
from harness.checker.transactions.compiled import Compiled, NeedsPython
from harness.checker.transactions.facts import Edge, Facts
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.interpreted import Interpreted
from harness.checker.transactions.levels import Level, cycle_name, levels_for
from harness.checker.transactions.steps import checked, model_of
from harness.core import findings
from harness.core.isolation import READ_UNCOMMITTED, STRICT_SERIALIZABLE
from harness.core.operations import History, Operation
from harness.core.protocols import Limits
from harness.core.transactions import RW_REGISTER
from harness.core.util.gc_control import gc_disabled
from harness.core.values import Value
from harness.core.verdict import Verdict

SHORT = 500
"""Histories with more transactions are analysed in the compiled core, if it is installed."""
EFFORT = 3_000_000
"""The steps of the search for an order of writes at the promised level. Others get a fifth."""


@dataclass(frozen=True, slots=True)
class Violation:
    """One violation.

    Attributes:
        name: the id of its finding, such as ``G2-item``.
        levels: the levels that it breaks. Empty for lost data, which no level allows.
        operations: the transactions that show it. Without a cycle, the first has the wrong read.
            With a cycle, they include the readers that show the order of its ``ww`` dependencies,
            and the writers of the registers that were read.
        cycle: its dependencies, between the indexes of operations.
        key, value: without a cycle, the key, and the value that is wrong or missing.
    """

    name: str
    levels: frozenset[str]
    operations: tuple[Operation, ...]
    cycle: tuple[Edge, ...] = ()
    key: Value = None
    value: Value = None

    @property
    def assumed(self) -> bool:
        """Whether its cycle needs an order of writes that no read shows."""
        return any(it.assumed for it in self.cycle)

    def breaks(self, level: str) -> bool:
        """Whether the violation is an error if this level was promised."""
        return level in self.levels or not self.levels


@dataclass(frozen=True, slots=True)
class Analysis:
    """What a history of transactions satisfies.

    Attributes:
        model: ``list-append``, ``rw-register`` or ``closed-predicate``.
        levels: VALID if the level holds, INVALID if it is violated, and UNKNOWN if no violation was
            found but no order either.
        violations: the first few of each name. Each violated level is broken by one of them.
        counts: the number of violations for each name and set of broken levels. Cycles count only
            if they share no transaction with another violation.
        counted_all: False if the search for cycles ended early, so that there may be more.
        orders: for the strongest levels that hold, the indexes of the transactions in an order
            that replays (:func:`~harness.checker.transactions.replay.replays`).
        unordered_keys: how many keys have writes whose order no read shows.
        left_out: how many transactions with an unknown outcome have no write that was read.
        reads_of_writes: how many reads returned a write of another transaction.
        unambiguous: if values were written twice, the transactions without the reads of them.
    """

    model: str
    levels: Mapping[str, Verdict]
    violations: tuple[Violation, ...] = ()
    counts: Mapping[tuple[str, frozenset[str]], int] = field(default_factory=dict)
    counted_all: bool = True
    orders: Mapping[str, Sequence[int]] = field(default_factory=dict)
    unordered_keys: int = 0
    left_out: int = 0
    reads_of_writes: int = 0
    unambiguous: Sequence[Operation] | None = None


def analyse(
    history: History,
    promise: str = STRICT_SERIALIZABLE,
    limits: Limits | None = None,
    model: str | None = None,
    *,
    repeats: bool = False,
) -> Analysis:
    """Decides the main levels, and ``promise`` if it is a further one.

    Args:
        history: transactions in the order of their calls.
        promise: the level that gets the most effort.
        limits: time and memory.
        model: needed only if no transaction writes.
        repeats: whether a register may get the same value twice.

    Raises:
        UsageError: the history has other operations, or a value was written twice.
        LimitReached: time or memory ran out.
    """
    levels = levels_for(promise, sessions_only=history.sessions_only)
    budget = Budget(limits or Limits())
    with gc_disabled():
        if len(history) > SHORT:
            with suppress(NeedsPython):
                return Analyser(Compiled(history, budget, repeats=repeats), levels).run(promise)
        transactions = [*checked(history.operations)]
        found, facts = model_of(transactions, model), Facts(transactions)
        if not repeats or found != RW_REGISTER:
            facts.require_unique_writes()
        back_end = Interpreted(facts, found, budget, history.sessions_only)
        return Analyser(back_end, levels, history.sessions_only).run(promise)


class Analyser:
    """Decides levels by the searches of a back end. No level in ``levels`` implies a later one."""

    def __init__(
        self, back_end: BackEnd, levels: Mapping[str, Level], sessions_only: bool = False
    ) -> None:
        self._back_end, self._levels, self._sessions_only = back_end, levels, sessions_only
        self._violations: list[Violation] = []
        self._counts: Counter[tuple[str, frozenset[str]]] = Counter()
        self._broken: set[str] = set()
        self._refuted: dict[str, bool] = {}
        """The levels that were found to be violated, and whether this assumes a write order."""
        self._counted_all = True

    def run(self, promise: str = "") -> Analysis:
        """Tries to prove the levels from the strongest down. Then explains the others."""
        back_end, levels = self._back_end, self._levels
        self._add_flaws(False, lambda it: not it.weakest or bool(self._broken_by_flaw(it, False)))
        verdicts = dict.fromkeys(levels, Verdict.UNKNOWN)
        orders: dict[str, Sequence[int]] = {}
        for name, level in reversed([*levels.items()]):
            if verdicts[name] is Verdict.VALID or name in self._broken:
                continue
            weak = level.base == READ_UNCOMMITTED and back_end.has_weak_facts
            if weak and self._add_flaws(True, lambda it: READ_UNCOMMITTED in it.weakest):
                continue
            proof, order = back_end.prove(level, EFFORT if name == promise else EFFORT // 5)
            if proof == "order":
                orders[name] = order
                verdicts |= {it: Verdict.VALID for it in levels if level.implies(levels[it])}
            elif proof != "undecided":
                self._refuted[name] = proof == "impossible"
        # A cycle explains more than a missed write, so the levels of visibility come last.
        for name in sorted(levels, key=lambda it: levels[it].of_visibility(self._sessions_only)):
            if name in self._refuted or name in self._broken:
                self._explain(name)
        verdicts |= dict.fromkeys(self._broken, Verdict.INVALID)
        found = tuple(self._violations), self._counts, self._counted_all, orders
        return Analysis(back_end.model, verdicts, *found, *back_end.figures(), back_end.unambiguous)

    def _explain(self, name: str) -> None:
        """Counts the cycles of a violated level, and makes sure that it has a violation."""
        back_end, level = self._back_end, self._levels[name]
        cycles, complete = back_end.cycles(level)
        self._counted_all &= complete
        for cycle in cycles:
            self._add_cycle(cycle, level)
        if name in self._broken:
            return
        self._counted_all &= not self._refuted[name]
        if shortest := back_end.shortest(level):
            self._add_cycle(shortest, level, assumed=self._refuted[name])
        else:  # The level is one of visibility. Only shrinking can tell which transactions matter.
            broken = self._broken_by(lambda it: it.implies(level), False)
            self._add(
                Violation(findings.MISSED_WRITE, broken, back_end.shown(range(len(back_end))))
            )

    def _add_flaws(self, weak: bool, wanted: Callable[[FlawKind], bool]) -> bool:
        """Returns whether there are any. ``weak`` selects the facts for read uncommitted."""
        flaws = self._back_end.flaws(weak, cache(wanted))
        for kind, places, key, value, further in flaws:
            broken, shown = self._broken_by_flaw(kind, weak), self._back_end.shown(places)
            self._add(Violation(kind.finding, broken, shown, (), key, value), further)
        return bool(flaws)

    def _add_cycle(self, cycle: Cycle, level: Level, *, assumed: bool = False) -> None:
        """``assumed``: whether the cycle needs an order of writes that no read shows."""
        edges, needed, further = cycle
        kinds, weak = [it[2] for it in edges], level.base == READ_UNCOMMITTED
        broken = self._broken_by(lambda it: it.forbids(kinds), weak)
        if assumed:
            stronger = self._broken_by(lambda it: it.implies(level), weak)
            broken = stronger | broken.intersection(self._refuted)
        places = dict.fromkeys(it[0] for it in edges)
        shown = self._back_end.shown([*places, *needed])
        index = {place: it.index for place, it in zip(places, shown, strict=False)}
        named = tuple(Edge(index[it[0]], index[it[1]], *it[2:]) for it in edges)
        self._add(Violation(cycle_name(kinds), broken, shown, named), further)

    def _broken_by_flaw(self, kind: FlawKind, weak: bool) -> frozenset[str]:
        always = kind in (FlawKind.GarbageRead, FlawKind.DuplicateElements)
        return self._broken_by(kind.breaks, weak or always)

    def _broken_by(self, breaks: Callable[[Level], bool], weak: bool) -> frozenset[str]:
        """``weak``: whether the violation also follows from the facts for read uncommitted."""
        weak = weak or not self._back_end.has_weak_facts
        return frozenset(
            name
            for name, level in self._levels.items()
            if breaks(level) and (weak or level.base != READ_UNCOMMITTED)
        )

    def _add(self, violation: Violation, further: int = 0) -> None:
        """Counts a violation and ``further`` ones like it, and keeps the first few."""
        self._broken |= violation.levels
        if self._counts[violation.name, violation.levels] < EXAMPLES:
            self._violations.append(violation)
        self._counts[violation.name, violation.levels] += 1 + further
