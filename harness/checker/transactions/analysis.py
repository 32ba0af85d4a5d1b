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
from dataclasses import dataclass, field

from harness.checker.search.limits import Budget
from harness.checker.transactions.facts import INITIAL, Edge, Facts
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.joins import changes
from harness.checker.transactions.levels import Level, cycle_name, levels_for
from harness.checker.transactions.prover import NoOrder, Prover
from harness.checker.transactions.table import transactions_of
from harness.columns.arrays import Numbers
from harness.core import findings
from harness.core.isolation import READ_UNCOMMITTED, STRICT_SERIALIZABLE
from harness.core.operations import History, Operation
from harness.core.protocols import Limits
from harness.core.transactions import RW_REGISTER
from harness.core.util.gc_control import gc_disabled
from harness.core.values import Value
from harness.core.verdict import Verdict

EXAMPLES = 3
"""How many violations of each name are kept, for each set of levels that they break."""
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
        facts = Facts(transactions_of(history.operations, model), budget)
        if not repeats or facts.transactions.model != RW_REGISTER:
            facts.require_unique_writes()
        return Analyser(Prover(facts, sessions_only=history.sessions_only), levels).run(promise)


class Analyser:
    """Decides levels by the searches of a prover. No level in ``levels`` implies a later one."""

    def __init__(self, prover: Prover, levels: Mapping[str, Level]) -> None:
        self._prover, self._levels = prover, levels
        self._violations: list[Violation] = []
        self._counts: Counter[tuple[str, frozenset[str]]] = Counter()
        self._broken: set[str] = set()
        self._refuted: dict[str, bool] = {}
        """The levels that were found to be violated, and whether this assumes a write order."""
        self._forbidding: dict[tuple[tuple[str, ...], bool], frozenset[str]] = {}
        self._counted_all = True

    def run(self, promise: str) -> Analysis:
        """Tries to prove the levels from the strongest down. Then explains the others."""
        prover, levels = self._prover, self._levels
        facts, calls = prover.facts, prover.facts.transactions.calls
        verdicts = dict.fromkeys(levels, Verdict.UNKNOWN)
        orders: dict[str, Sequence[int]] = {}
        self._add_flaws_of_all_levels()
        for name, level in reversed([*levels.items()]):
            if verdicts[name] is Verdict.VALID:
                continue
            order = self._order(name, promised=name == promise)
            if order is not None and prover.confirms(level, order):
                orders[name] = tuple(calls.event[order].tolist())
                verdicts |= {it: Verdict.VALID for it in levels if level.implies(levels[it])}
        self._explain_all()
        return Analysis(
            model=prover.model,
            levels=verdicts | dict.fromkeys(self._broken, Verdict.INVALID),
            violations=tuple(self._violations),
            counts=self._counts,
            counted_all=self._counted_all,
            orders=orders,
            unordered_keys=int(changes(facts.chains.key).sum()),
            left_out=int((~(facts.committed | calls.aborted | calls.is_init)).sum()),
            reads_of_writes=int((facts.reads.writer != INITIAL).sum()),
            unambiguous=prover.unambiguous,
        )

    def violations(self) -> Sequence[Violation]:
        """Like :meth:`run`, but without the proof that the other levels hold."""
        self._add_flaws_of_all_levels()
        for name in reversed([*self._levels]):
            self._order(name)
        self._explain_all()
        return self._violations

    def _order(self, name: str, *, promised: bool = False) -> Numbers | None:
        """An order that may prove a level. Records if the level is violated."""
        if name in self._broken:
            return None
        level = self._levels[name]
        weak = level.base == READ_UNCOMMITTED and self._prover.has_weak_facts
        if weak and self._add_flaws(True, lambda it: READ_UNCOMMITTED in it.weakest):
            return None
        order = self._prover.order(level, EFFORT if promised else EFFORT // 5, promised=promised)
        if not isinstance(order, NoOrder):
            return order
        if order is not NoOrder.GAVE_UP:
            self._refuted[name] = order is NoOrder.IMPOSSIBLE
        return None

    def _explain_all(self) -> None:
        """A cycle explains more than a missed write, so the levels of visibility come last."""
        levels, sessions_only = self._levels, self._prover.sessions_only
        for name in sorted(levels, key=lambda it: levels[it].of_visibility(sessions_only)):
            if name in self._refuted or name in self._broken:
                self._explain(name)

    def _explain(self, name: str) -> None:
        """Counts the cycles of a violated level, and makes sure that it has a violation."""
        prover, level = self._prover, self._levels[name]
        cycles, complete = prover.cycles(level)
        self._counted_all &= complete
        for cycle in cycles:
            self._add_cycle(cycle, level)
        if name in self._broken:
            return
        self._counted_all &= not self._refuted[name]
        if shortest := prover.shortest(level):
            self._add_cycle(shortest, level, assumed=self._refuted[name])
            return
        # The level is one of visibility. Only shrinking can tell which transactions matter.
        broken = self._broken_by(lambda it: it.implies(level), False)
        if self._count(findings.MISSED_WRITE, broken):
            shown = prover.shown(range(len(prover.facts.transactions)))
            self._violations.append(Violation(findings.MISSED_WRITE, broken, shown))

    def _add_flaws_of_all_levels(self) -> None:
        self._add_flaws(False, lambda it: not it.weakest or bool(self._broken_by_flaw(it, False)))

    def _add_flaws(self, weak: bool, wanted: Callable[[FlawKind], bool]) -> bool:
        """Returns whether there are any. ``weak`` selects the facts for read uncommitted."""
        prover = self._prover
        facts = prover.weak_facts if weak else prover.facts
        found, table = [it for it in facts.flaws if wanted(it.kind)], facts.transactions
        for flaws in found:
            if flaws.kind.weakest:
                prover.exclude(flaws)
            name, broken = flaws.kind.finding, self._broken_by_flaw(flaws.kind, weak)
            for row in range(self._count(name, broken, len(flaws.key))):
                shown = prover.shown(int(it[row]) for it in flaws.transactions)
                key = table.key_names[flaws.key[row]]
                value = table.codes.value(int(flaws.value[row]))
                self._violations.append(Violation(name, broken, shown, (), key, value))
        return bool(found)

    def _add_cycle(self, edges: Sequence[Edge], level: Level, *, assumed: bool = False) -> None:
        """``assumed``: whether the cycle needs an order of writes that no read shows."""
        kinds, weak = tuple(it.kind for it in edges), level.base == READ_UNCOMMITTED
        if (kinds, weak) not in self._forbidding:
            self._forbidding[kinds, weak] = self._broken_by(lambda it: it.forbids(kinds), weak)
        name, broken = cycle_name(kinds), self._forbidding[kinds, weak]
        if assumed:
            stronger = self._broken_by(lambda it: it.implies(level), weak)
            broken = stronger | broken.intersection(self._refuted)
        if self._count(name, broken):
            prover, places = self._prover, dict.fromkeys(it.before for it in edges)
            shown = prover.shown([*places, *prover.needed_for(edges, level)])
            index = {place: it.index for place, it in zip(places, shown, strict=False)}
            named = (it._replace(before=index[it.before], after=index[it.after]) for it in edges)
            self._violations.append(Violation(name, broken, shown, tuple(named)))

    def _broken_by_flaw(self, kind: FlawKind, weak: bool) -> frozenset[str]:
        always = kind in (FlawKind.GarbageRead, FlawKind.DuplicateElements)
        return self._broken_by(kind.breaks, weak or always)

    def _broken_by(self, breaks: Callable[[Level], bool], weak: bool) -> frozenset[str]:
        """``weak``: whether the violation also follows from the facts for read uncommitted."""
        weak = weak or not self._prover.has_weak_facts
        return frozenset(
            name
            for name, level in self._levels.items()
            if breaks(level) and (weak or level.base != READ_UNCOMMITTED)
        )

    def _count(self, name: str, broken: frozenset[str], number: int = 1) -> int:
        """Counts violations. Returns how many of them are needed as examples."""
        self._broken |= broken
        known = self._counts[name, broken]
        self._counts[name, broken] += number
        return max(0, min(number, EXAMPLES - known))
