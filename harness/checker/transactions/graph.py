"""The graph of one level. The level can hold only if this graph has no cycle.

For most levels, a transaction is one node. For levels with snapshots it is two nodes, its start and
its commit. A read comes after the commit of what it saw, and before the commit of what it missed.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate

from harness.checker.transactions.components import ROUNDS, sort_graph
from harness.checker.transactions.facts import Edge, Edges, Facts
from harness.checker.transactions.joins import lists_on_demand
from harness.checker.transactions.levels import (
    MISSES,
    PREDICATE_RW,
    PROCESS,
    REALTIME,
    RW,
    WR,
    WW,
    Level,
    Order,
)
from harness.columns.arrays import Numbers, numbers, sorted_places
from harness.columns.lazy import np
from harness.core.isolation import PREFIX

_PLAINEST = {kind: at for at, kind in enumerate((WW, WR, PROCESS, REALTIME, RW, PREDICATE_RW))}
"""Of several dependencies between two nodes, a cycle shows the one with the lowest number."""
_APART = 4 * ROUNDS
"""The distance between the times of two returns. It leaves room for the nodes that are moved."""


class Graph:
    """The edges lead from the nodes ``earlier`` to the nodes ``later``. The plainest come first.

    Attributes:
        order: the nodes in an order that respects all edges, unless there is a cycle. Transactions
            keep the order of their returns where they can, because that is the most likely order.
            A transaction starts as late as possible.
        component, breakers: see :class:`Sorted`.
    """

    def __init__(
        self,
        facts: Facts,
        level: Level,
        assumed: Sequence[Edges] = (),
        *,
        timely_writes: bool = False,
    ) -> None:
        """With ``timely_writes``, the commits of writers keep their order in real time."""
        facts.budget.check()
        self.facts, self.level, self._timely_writes = facts, level, timely_writes
        self.width = width = 2 if level.snapshots else 1
        kinds = level.kinds
        parts = [it for it in facts.edges if it.kind in kinds]
        times = _APART * (facts.return_ranks + 1)
        if level.order:
            parts.append(facts.sessions)
        if level.order is Order.REALTIME or timely_writes:
            table = facts.transactions
            writes = np.bincount(table.owner[table.is_write], minlength=len(table)) > 0
            edges, returned = facts.time_line(writes if timely_writes else facts.committed)
            parts.append(edges)
            times = np.concatenate((times, _APART * returned + width))
        self._parts = [*sorted(parts, key=lambda it: _PLAINEST[it.kind]), *assumed]
        self._firsts = [*accumulate((len(it.before) for it in self._parts), initial=0)]
        earlier = [it.before * width + self.sides(it.kind)[0] for it in self._parts]
        later = [it.after * width + self.sides(it.kind)[1] for it in self._parts]
        starts = np.arange(0, 2 * len(times), 2) if level.snapshots else numbers(())
        self.earlier = np.concatenate([*earlier, starts])
        self.later = np.concatenate([*later, starts + 1])
        times = times.repeat(width)
        times[starts] -= 1
        self.order, self.component, self.breakers = sort_graph(times, self.earlier, self.later)
        self.has_cycle = bool(len(self.breakers))

    def sides(self, kind: str) -> tuple[int, int]:
        """Which nodes of its two transactions a dependency connects. The first node is 0."""
        if self.width == 1:
            return 0, 0
        if kind in MISSES:
            return 0, 1
        if kind == REALTIME and self._timely_writes:
            return 1, 1
        return 1, int(kind == WW and self.level.base == PREFIX)

    def commit(self, place: int) -> int:
        """The node at which a transaction commits."""
        return (place + 1) * self.width - 1

    def committed(self, nodes: Numbers) -> Numbers:
        """The transactions of some nodes, except for points in time and those that are left out."""
        places = nodes // self.width
        places = places[places < len(self.facts.committed)]
        found: Numbers = places[self.facts.committed[places]]
        return found

    def reason(self, edge: int) -> Edge | None:
        """The dependency of an edge. None if it leads from a start to its commit."""
        number = bisect_right(self._firsts, edge) - 1
        if number == len(self._parts):
            return None
        part, row = self._parts[number], edge - self._firsts[number]
        key = None if part.key is None else self.facts.transactions.key_names[part.key[row]]
        return Edge(int(part.before[row]), int(part.after[row]), part.kind, key, part.assumed)


class Adjacency:
    """Some edges of a graph for a search in Python. ``before[node]`` has the earlier nodes."""

    def __init__(self, graph: Graph, edges: Numbers) -> None:
        self._graph = graph
        self._edges = edges[sorted_places(graph.later[edges])]
        self._later = graph.later[self._edges]
        self.before = lists_on_demand(self._later, len(graph.order), graph.earlier[self._edges])

    def reason(self, earlier: int, later: int) -> Edge | None:
        """The plainest dependency between two nodes, if there is one."""
        if earlier not in self.before[later]:
            return None
        place = self._later.searchsorted(later) + self.before[later].index(earlier)
        return self._graph.reason(int(self._edges[place]))
