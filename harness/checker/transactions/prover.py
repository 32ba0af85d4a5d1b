"""The searches that prove or refute single levels of one history."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from functools import cached_property
from itertools import chain

from harness.checker.transactions.cycles import CycleSearch
from harness.checker.transactions.facts import INITIAL, Chain, Chains, Edge, Facts
from harness.checker.transactions.flaws import Flaws
from harness.checker.transactions.graph import Graph
from harness.checker.transactions.levels import PREDICATE_RW, RW, Level, Order
from harness.checker.transactions.lifetimes import widest_overlap
from harness.checker.transactions.lists import observe_lists, only_acknowledged
from harness.checker.transactions.registers import observe_registers
from harness.checker.transactions.replay import replays
from harness.checker.transactions.steps import without_reads
from harness.checker.transactions.table import of_checked
from harness.checker.transactions.visibility import order_with_visibility
from harness.checker.transactions.write_orders import Impossible, WriteOrderSearch
from harness.columns.arrays import Numbers
from harness.columns.lazy import np
from harness.core.isolation import (
    PREFIX,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SERIALIZABLE,
    SNAPSHOT_ISOLATION,
)
from harness.core.operations import Operation
from harness.core.transactions import CLOSED_PREDICATE


class NoOrder(Enum):
    """Why a level has no order. ``IMPOSSIBLE`` means that each order of the writes has a cycle."""

    CYCLE = auto()
    IMPOSSIBLE = auto()
    GAVE_UP = auto()


class Prover:
    """Searches in one history. Transactions are identified by their places in the history.

    Attributes:
        has_weak_facts: whether read uncommitted has facts of its own. At this level, a write that
            was read may still have aborted.
        unambiguous: if values were written twice, the transactions without the reads of them.
    """

    def __init__(self, facts: Facts, *, sessions_only: bool) -> None:
        """``facts`` has only the index of the writes so far."""
        self.sessions_only, self._recorded = sessions_only, facts.transactions
        self.model = facts.transactions.model
        self.unambiguous: Sequence[Operation] | None = None
        if len(facts.repeated):
            # Such a value does not show its writer. So only the replay uses the reads of it.
            repeated = facts.repeated_values()
            self.unambiguous = [without_reads(it, repeated) for it in self._recorded.operations]
            facts = Facts(of_checked(self.unambiguous, self.model), facts.budget)
        self.facts = _observed(facts)
        self.has_weak_facts = facts.transactions.lists is not None and facts.saw_unconfirmed
        self._used: set[int] = set()
        self._graphs: dict[Level, Graph] = {}
        self._searches: dict[Level, CycleSearch] = {}
        self._efforts: dict[Level, int] = {}
        """The effort with which the search for an order of writes gave up."""
        self._impossible: dict[Level, Impossible] = {}
        self._overlaps: dict[Chains, tuple[int, int] | None] = {}

    @cached_property
    def weak_facts(self) -> Facts:
        """The facts for read uncommitted."""
        lists = self.facts.transactions.lists
        if lists is None or not self.has_weak_facts:
            return self.facts
        return _observed(Facts(only_acknowledged(self.facts, lists), self.facts.budget))

    def exclude(self, flaws: Flaws) -> None:
        """Keeps the first two transactions of each flaw out of the cycles that are counted."""
        first, *others = flaws.transactions
        second = first
        for other in reversed(others):
            second = np.where((other != INITIAL) & (other != first), other, second)
        self._used.update(first.tolist(), second.tolist())

    def order(self, level: Level, effort: int, *, promised: bool = False) -> Numbers | NoOrder:
        """An order of the transactions for a level that no flaw breaks. It needs a replay."""
        graph = self._graph(level)
        if graph.has_cycle:
            return NoOrder.CYCLE
        if level.of_visibility(self.sessions_only):
            nodes = order_with_visibility(graph)
            return NoOrder.CYCLE if nodes is None else graph.committed(nodes)
        if not self._has_choices(graph.level):
            return graph.committed(graph.order)
        if promised and level.order is not Order.REALTIME and not self.sessions_only:
            # Most databases commit writes on time, even if reads lag. This leaves few choices.
            timely = Graph(graph.facts, graph.level, timely_writes=True)
            found = None if timely.has_cycle else self._search(timely, effort)
            if isinstance(found, np.ndarray):
                return graph.committed(found)
        return self._with_writes_in_order(graph, effort)

    def _unordered(self, level: Level) -> tuple[Chains, Sequence[Sequence[Chain]]]:
        """The chains and the gaps that a level must put in order."""
        facts = self.facts
        chains = facts.versions if level.base == PREFIX else facts.chains
        return chains, facts.gaps if PREDICATE_RW in level.kinds else ()

    def _has_choices(self, level: Level) -> bool:
        chains, gaps = self._unordered(level)
        return RW in level.kinds and bool(len(chains.key) or gaps)

    def _with_writes_in_order(self, graph: Graph, effort: int) -> Numbers | NoOrder:
        """Levels with the same graph share the failure of a search."""
        level = graph.level
        found: Numbers | Impossible | None = self._impossible.get(level)
        if found is None and effort > self._efforts.get(level, -1):
            found = self._search(graph, effort)
            if found is None:
                self._efforts[level] = effort
        if isinstance(found, Impossible):
            self._impossible[level] = found
            return NoOrder.IMPOSSIBLE
        return NoOrder.GAVE_UP if found is None else graph.committed(found)

    def _search(self, graph: Graph, effort: int) -> Numbers | Impossible | None:
        chains, gaps = self._unordered(graph.level)
        return WriteOrderSearch(graph, chains, gaps).run(effort, self._suspect(chains))

    def _suspect(self, chains: Chains) -> tuple[Chain, Chain] | None:
        if self.sessions_only or self.facts.transactions.lists is not None:
            return None
        if chains not in self._overlaps:
            self._overlaps[chains] = widest_overlap(chains, self.facts.transactions.calls)
        found = self._overlaps[chains]
        return found and (chains.objects[found[0]], chains.objects[found[1]])

    def confirms(self, level: Level, order: Numbers) -> bool:
        """Whether the history replays in this order."""
        if self.unambiguous is None:
            return replays(self._graph(level).facts.transactions, level, order)
        lacks_reads = len(self._recorded.key) > len(self.facts.transactions.key)
        if lacks_reads and level.of_visibility(self.sessions_only):
            return False  # The replay confirms only read committed.
        return replays(self._recorded, level, order)

    def cycles(self, level: Level) -> tuple[Sequence[Sequence[Edge]], bool]:
        """Cycles that share no transaction with earlier violations, and whether these are all."""
        graph = self._graph(level)
        if not graph.has_cycle or graph.level in self._searches:
            return (), True
        search = self._searches[graph.level] = CycleSearch(graph)
        return [*search.disjoint(self._used)], search.complete

    def shortest(self, level: Level) -> Sequence[Edge]:
        """A cycle of a level that has no order. A level of visibility may have none."""
        graph = self._graph(level)
        if impossible := self._impossible.get(graph.level):
            # If only one of them violates snapshot isolation, its name would claim too much.
            snapshots = Level(SNAPSHOT_ISOLATION, level.order)
            return min(impossible, key=lambda cycle: snapshots.forbids([it.kind for it in cycle]))
        return (self._searches.get(graph.level) or CycleSearch(graph)).shortest()

    def needed_for(self, cycle: Sequence[Edge], level: Level) -> Iterator[int]:
        """Further transactions without which a cycle of a level cannot be shown."""
        graph = self._graph(level)
        for edge in chain(*self._impossible.get(graph.level, [cycle])):
            yield edge.before
            yield from graph.facts.needed_for(edge)

    def shown(self, places: Iterable[int]) -> tuple[Operation, ...]:
        """These transactions without repeats, and then those that give the initial state."""
        table = self.facts.transactions
        wanted = dict.fromkeys([*places, *table.calls.is_init.nonzero()[0].tolist()])
        return tuple(table.operations[it] for it in wanted if it != INITIAL)

    def _graph(self, level: Level) -> Graph:
        """Without predicates, repeatable read has the graph of serializable."""
        if level.base == REPEATABLE_READ and self.model != CLOSED_PREDICATE:
            level = level._replace(base=SERIALIZABLE)
        if level not in self._graphs:
            facts = self.weak_facts if level.base == READ_UNCOMMITTED else self.facts
            self._graphs[level] = Graph(facts, level)
        return self._graphs[level]


def _observed(facts: Facts) -> Facts:
    facts.budget.check()
    lists = facts.transactions.lists
    if lists is None:
        observe_registers(facts)
    else:
        observe_lists(facts, lists)
    return facts
