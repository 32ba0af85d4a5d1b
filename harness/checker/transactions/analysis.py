"""Decides all isolation levels of a history.

A level is violated if a read has a flaw that it forbids, or if its graph has a cycle for every
order of the writes. It holds if an order of the transactions replays. Otherwise it is unknown.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from harness.checker.search.limits import Budget
from harness.checker.transactions.cycles import CycleSearch
from harness.checker.transactions.facts import Edge, Facts, Flaw
from harness.checker.transactions.graph import Graph
from harness.checker.transactions.levels import PREDICATE_RW, Level, cycle_name, levels_for
from harness.checker.transactions.lists import observe_lists
from harness.checker.transactions.projection import only_acknowledged
from harness.checker.transactions.registers import observe_registers
from harness.checker.transactions.replay import replays
from harness.checker.transactions.steps import checked, model_of, without_reads
from harness.checker.transactions.visibility import order_with_visibility
from harness.checker.transactions.write_orders import WriteOrderSearch
from harness.core import findings
from harness.core.gc_control import gc_disabled
from harness.core.isolation import (
    CAUSAL,
    PREFIX,
    READ_ATOMIC,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    STRICT_SERIALIZABLE,
)
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.transactions import LIST_APPEND, RW_REGISTER
from harness.core.values import Value
from harness.core.verdict import Verdict

SHORT = 500
"""Histories with more transactions are analysed in the compiled core, if it is installed."""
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
        if len(history) > SHORT:
            from harness.checker.transactions.compiled import analyse_compiled  # It needs Analysis.

            if compiled := analyse_compiled(history, promise, levels, budget, repeats=repeats):
                return compiled
        transactions = [*checked(history.operations)]
        found = model_of(transactions, model)
        repeats = repeats and found == RW_REGISTER
        return Analyser(
            transactions, found, levels, budget, history.sessions_only, repeats=repeats
        ).run(promise)


class Analyser:
    """Analyses transactions whose form is checked. No level in ``levels`` implies a later one."""

    def __init__(
        self,
        transactions: Sequence[Operation],
        model: str,
        levels: Mapping[str, Level],
        budget: Budget,
        sessions_only: bool,
        *,
        repeats: bool = True,
    ) -> None:
        self._model, self._levels, self._budget = model, levels, budget
        self._sessions_only = sessions_only
        self._recorded, facts = transactions, Facts(transactions)
        if not repeats:
            facts.require_unique_writes()
        if facts.repeated:
            # Such a value does not show its writer. So only the replay uses the reads of it.
            facts = Facts([without_reads(it, facts.repeated) for it in transactions])
        self._facts = self._observed(facts)
        self._violations: list[Violation] = []
        self._counts: Counter[tuple[str, frozenset[str]]] = Counter()
        self._used: set[int] = set()
        self._broken: set[str] = set()
        self._refuted: dict[str, Sequence[Edge]] = {}
        """The levels that were found to be violated, each with the edges that it assumes."""
        self._counted_all = True

    def run(self, promise: str = "") -> Analysis:
        """Tries to prove the levels from the strongest down. Then explains the others."""
        facts, levels = self._facts, self._levels
        for flaw in facts.flaws:
            self._add_flaw(facts, flaw)
        orders: dict[str, Sequence[int]] = {}
        held: set[str] = set()
        for name, level in reversed([*levels.items()]):
            if name not in held and name not in self._broken:
                proof = self._prove(level, EFFORT if name == promise else EFFORT // 5)
                if isinstance(proof, tuple):
                    orders[name] = proof
                    held.update(it for it in levels if level.implies(levels[it]))
                elif proof is not None:
                    self._refuted[name] = proof
        # A cycle explains more than a missed write, so the levels of visibility come last.
        for name in sorted(levels, key=lambda it: self._of_visibility(levels[it])):
            if name in self._refuted or name in self._broken:
                self._explain(name)
        unknown = (at for at, it in enumerate(facts.transactions) if it.outcome is Outcome.INFO)
        return Analysis(
            self._model,
            {
                **dict.fromkeys(levels, Verdict.UNKNOWN),
                **dict.fromkeys(held, Verdict.VALID),
                **dict.fromkeys(self._broken, Verdict.INVALID),
            },
            tuple(self._violations),
            self._counts,
            self._counted_all,
            orders,
            unordered_keys=len(facts.chains),
            left_out=sum(not facts.committed[it] for it in unknown),
            reads_of_writes=sum(writer >= 0 for it in facts.reads.values() for _, writer in it),
            unambiguous=facts.transactions if facts.repeated else None,
        )

    def _observed(self, facts: Facts) -> Facts:
        (observe_lists if self._model == LIST_APPEND else observe_registers)(facts, self._budget)
        return facts

    @cached_property
    def _weak_facts(self) -> Facts:
        """The facts for read uncommitted, where a write that was read may still have aborted."""
        if self._model != LIST_APPEND or not self._facts.saw_unconfirmed:
            return self._facts
        return self._observed(Facts([*only_acknowledged(self._facts.transactions)]))

    def _of_visibility(self, level: Level) -> bool:
        """The tools that record only sessions define read committed by visibility as well."""
        return level.base in (READ_ATOMIC, CAUSAL, *[READ_COMMITTED] * self._sessions_only)

    def _graph(self, level: Level) -> Graph:
        self._budget.check()
        return Graph(self._weak_facts if level.base == READ_UNCOMMITTED else self._facts, level)

    def _prove(self, level: Level, effort: int) -> tuple[int, ...] | list[Edge] | None:
        """An order that replays, or the assumed edges of a refutation, or None if undecided."""
        graph = self._graph(level)
        facts, order = graph.facts, graph.order()
        if order is None or any(self._flaw_breaks(it, level) for it in facts.flaws):
            return []
        if self._of_visibility(level):
            if (order := order_with_visibility(graph, order, self._budget)) is None:
                return []
        elif level.base not in (READ_UNCOMMITTED, READ_COMMITTED):
            chains = facts.versions if level.base == PREFIX else facts.chains
            chains = chains | facts.gaps if PREDICATE_RW in level.kinds else chains
            order, impossible = WriteOrderSearch(graph, order, chains).run(effort, self._budget)
            if order is None:
                return [*impossible] or None
        places = (it // graph.width for it in order)
        indexes = tuple(facts.transactions[it].index for it in places if it < len(facts.committed))
        lists = self._model == LIST_APPEND
        recorded = self._recorded if facts.repeated else facts.transactions
        if facts.repeated and self._of_visibility(level) and recorded != facts.transactions:
            return None  # The replay confirms only read committed.
        return indexes if replays(recorded, level, indexes, lists=lists) else None

    def _explain(self, name: str) -> None:
        """Counts the cycles of a violated level, and makes sure that it has a violation."""
        level = self._levels[name]
        graph = self._graph(level)
        facts = graph.facts
        if facts is not self._facts and name not in self._broken:
            for flaw in (it for it in facts.flaws if self._flaw_breaks(it, level)):
                self._add_flaw(facts, flaw)
        cycles = CycleSearch(graph)
        for cycle in cycles.disjoint(self._used):
            self._add_cycle(facts, cycle)
        self._counted_all &= cycles.complete
        if name in self._broken:
            return
        graph.add(assumed := self._refuted[name])
        self._counted_all &= not assumed
        if cycle := CycleSearch(graph).shortest():
            self._add_cycle(facts, cycle, level if assumed else None)
        else:  # The level is one of visibility. Only shrinking can tell which transactions matter.
            broken = self._broken_by(facts, lambda it: it.implies(level))
            self._add(findings.MISSED_WRITE, broken, range(len(facts.transactions)))

    @staticmethod
    def _flaw_breaks(flaw: Flaw, level: Level) -> bool:
        return any(level.implies(Level(base)) for base in flaw.breaks)

    def _add_flaw(self, facts: Facts, flaw: Flaw) -> None:
        always = flaw.name in (findings.GARBAGE_READ, findings.DUPLICATE_ELEMENTS)
        broken = self._broken_by(None if always else facts, lambda it: self._flaw_breaks(flaw, it))
        if broken or not flaw.breaks:
            self._used.update(flaw.transactions[:2] if broken else ())
            self._add(flaw.name, broken, flaw.transactions, key=flaw.key, value=flaw.value)

    def _add_cycle(self, facts: Facts, cycle: list[Edge], searched: Level | None = None) -> None:
        """``searched`` is the level for which the cycle's order of writes was assumed."""
        kinds = [it.kind for it in cycle]
        broken = self._broken_by(facts, lambda it: it.forbids(kinds))
        if searched is not None:
            stronger = self._broken_by(facts, lambda it: it.implies(searched))
            broken = stronger | broken.intersection(self._refuted)
        places = [it.before for it in cycle]
        places += (it for edge in cycle for it in facts.needed_for(edge))
        index = {it: facts.transactions[it].index for it in places}
        edges = tuple(it._replace(before=index[it.before], after=index[it.after]) for it in cycle)
        self._add(cycle_name(kinds), broken, index, edges)

    def _broken_by(self, facts: Facts | None, breaks: Callable[[Level], bool]) -> frozenset[str]:
        return frozenset(
            name
            for name, level in self._levels.items()
            if breaks(level)
            and (level.base != READ_UNCOMMITTED or facts in (None, self._weak_facts))
        )

    def _add(
        self,
        name: str,
        broken: frozenset[str],
        places: Iterable[int],
        cycle: tuple[Edge, ...] = (),
        **about: Value,
    ) -> None:
        self._broken |= broken
        self._counts[name, broken] += 1
        if self._counts[name, broken] <= EXAMPLES:
            facts = self._facts
            operations = tuple(
                facts.transactions[it] for it in dict.fromkeys([*places, *facts.inits])
            )
            self._violations.append(Violation(name, broken, operations, cycle, **about))
