"""The searches of the analysis in Python. They work for every history and level."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cached_property

from harness.checker.search.limits import Budget
from harness.checker.transactions.back_end import Cycle, Decision
from harness.checker.transactions.cycles import CycleSearch
from harness.checker.transactions.facts import Edge, Facts
from harness.checker.transactions.flaws import Flaw, FlawKind
from harness.checker.transactions.graph import Graph
from harness.checker.transactions.levels import PREDICATE_RW, Level
from harness.checker.transactions.lists import observe_lists
from harness.checker.transactions.projection import only_acknowledged
from harness.checker.transactions.registers import observe_registers
from harness.checker.transactions.replay import replays
from harness.checker.transactions.steps import without_reads
from harness.checker.transactions.visibility import order_with_visibility
from harness.checker.transactions.write_orders import WriteOrderSearch
from harness.core.isolation import PREFIX, READ_COMMITTED, READ_UNCOMMITTED
from harness.core.operations import Operation, Outcome
from harness.core.transactions import LIST_APPEND


class Interpreted:
    """A :class:`.back_end.BackEnd` for transactions whose form is checked."""

    def __init__(self, facts: Facts, model: str, budget: Budget, sessions_only: bool) -> None:
        self.model, self._budget, self._sessions_only = model, budget, sessions_only
        self._recorded = facts.transactions
        if facts.repeated:
            # Such a value does not show its writer. So only the replay uses the reads of it.
            facts = Facts([without_reads(it, facts.repeated) for it in self._recorded])
        self._facts = self._observed(facts)
        self.has_weak_facts = model == LIST_APPEND and facts.saw_unconfirmed
        self.unambiguous = facts.transactions if facts.repeated else None
        self._used: set[int] = set()
        self._assumed: dict[Level, Sequence[Edge]] = {}

    def __len__(self) -> int:
        return len(self._recorded)

    def flaws(self, weak: bool, wanted: Callable[[FlawKind], bool]) -> Sequence[Flaw]:
        found = [it for it in (self._weak_facts if weak else self._facts).flaws if wanted(it.kind)]
        self._used.update(*(it.transactions[:2] for it in found if it.kind.weakest))
        return found

    def prove(self, level: Level, effort: int) -> Decision:
        graph, of_visibility = self._graph(level), level.of_visibility(self._sessions_only)
        facts, order = graph.facts, graph.order()
        if order is not None and of_visibility:
            order = order_with_visibility(graph, order, self._budget)
        if order is None:
            return "cycle", ()
        if not of_visibility and level.base not in (READ_UNCOMMITTED, READ_COMMITTED):
            chains = facts.versions if level.base == PREFIX else facts.chains
            chains = chains | facts.gaps if PREDICATE_RW in level.kinds else chains
            order, impossible = WriteOrderSearch(graph, order, chains).run(effort, self._budget)
            if order is None:
                self._assumed[level] = [*impossible] or self._assumed.get(level, ())
                return "impossible" if self._assumed[level] else "undecided", ()
        places = (it // graph.width for it in order)
        indexes = tuple(facts.transactions[it].index for it in places if it < len(self))
        recorded = self._recorded if facts.repeated else facts.transactions
        if facts.repeated and of_visibility and recorded != facts.transactions:
            return "undecided", ()  # The replay confirms only read committed.
        holds = replays(recorded, level, indexes, lists=self.model == LIST_APPEND)
        return "order" if holds else "undecided", indexes

    def cycles(self, level: Level) -> tuple[Sequence[Cycle], bool]:
        search = CycleSearch(graph := self._graph(level))
        return [_cycle(it, graph.facts) for it in search.disjoint(self._used)], search.complete

    def shortest(self, level: Level) -> Cycle | None:
        graph = self._graph(level)
        graph.add(self._assumed.get(level, ()))
        edges = CycleSearch(graph).shortest()
        return _cycle(edges, graph.facts) if edges else None

    def shown(self, places: Iterable[int]) -> tuple[Operation, ...]:
        facts = self._facts
        return tuple(facts.transactions[it] for it in dict.fromkeys([*places, *facts.inits]))

    def figures(self) -> tuple[int, int, int]:
        facts = self._facts
        unknown = (at for at, it in enumerate(facts.transactions) if it.outcome is Outcome.INFO)
        reads = sum(writer >= 0 for it in facts.reads.values() for _, writer in it)
        return len(facts.chains), sum(not facts.committed[it] for it in unknown), reads

    def _observed(self, facts: Facts) -> Facts:
        (observe_lists if self.model == LIST_APPEND else observe_registers)(facts, self._budget)
        return facts

    @cached_property
    def _weak_facts(self) -> Facts:
        return self._observed(Facts([*only_acknowledged(self._facts.transactions)]))

    def _graph(self, level: Level) -> Graph:
        self._budget.check()
        weak = self.has_weak_facts and level.base == READ_UNCOMMITTED
        return Graph(self._weak_facts if weak else self._facts, level)


def _cycle(edges: Sequence[Edge], facts: Facts) -> Cycle:
    return edges, [it for edge in edges for it in facts.needed_for(edge)], 0
