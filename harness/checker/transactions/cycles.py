"""Finds short cycles in the graph of a level. The verdict does not depend on this search.

The report shows the shortest example that it found of each anomaly. Its counts are lower bounds,
because cycles that share a transaction with another violation are not counted.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Container, Iterator
from itertools import accumulate
from math import inf

from harness.checker.transactions.components import ACYCLIC
from harness.checker.transactions.facts import Edge
from harness.checker.transactions.graph import Adjacency, Graph
from harness.checker.transactions.levels import MISSES, PROCESS, REALTIME, WR, WW
from harness.checker.transactions.table import Calls

EFFORT = 300_000
"""After this number of steps, the search for further cycles of a level ends."""
_LENGTHS = (2, 3, 4, 6, 10, inf)
"""The search looks for cycles up to each of these lengths in turn, so short ones come first."""
_LONG = 50
"""A much longer cycle could not be shrunk in time."""


class CycleSearch:
    """``complete`` is False if the search ended before it had tried all transactions."""

    def __init__(self, graph: Graph) -> None:
        self._graph, component = graph, graph.component[graph.later]
        is_inside = (component != ACYCLIC) & (component == graph.component[graph.earlier])
        self._edges = Adjacency(graph, is_inside.nonzero()[0])
        self._starts: list[int] = graph.breakers.tolist()
        self._steps = 0
        self.complete = True

    def disjoint(self, used: set[int]) -> Iterator[list[Edge]]:
        """Cycles without the transactions in ``used``. Those of each cycle are added to it."""
        for length in _LENGTHS:
            self._graph.facts.budget.check()
            for start in self._starts:
                if self._steps > EFFORT:
                    self.complete = False
                    return
                while cycle := self._through(start, length, used):
                    used.update(it.before for it in cycle)
                    yield cycle

    def shortest(self) -> list[Edge]:
        """The shortest cycle that the search finds. Empty only if there is no cycle."""
        if not self._starts:
            return []
        found = next(self.disjoint(set()), None) if self.complete else None
        return found or self._through(self._starts[0], inf, ())

    def _through(self, start: int, length: float, used: Container[int]) -> list[Edge]:
        """The shortest cycle through a node, by a breadth-first search against the edges."""
        before, width, following = self._edges.before, self._graph.width, {start: start}
        layer = [] if start // width in used else [start]
        while layer and length:
            length, nodes, layer = length - 1, layer, []
            for node in nodes:
                if start in before[node]:
                    path = [start, node]
                    while following[path[-1]] != start:
                        path.append(following[path[-1]])
                    return dependencies_of(path, self._graph, self._edges.reason)
                self._steps += len(before[node]) if length else 1
                for other in before[node] if length else ():
                    if other not in following and other // width not in used:
                        following[other] = node
                        layer.append(other)
        return []


def dependencies_of(
    cycle: list[int], graph: Graph, reason: Callable[[int, int], Edge | None]
) -> list[Edge]:
    """The dependencies that a cycle of nodes shows. ``reason`` gives that between two nodes."""

    def plainest(edge: Edge) -> Edge:
        """Replaces a missed write by a plainer dependency between the same two transactions."""
        if edge.kind not in MISSES or graph.width == 1:
            return edge
        other = reason(graph.commit(edge.before), edge.after * graph.width)
        return other if other is not None and other.kind in (WW, WR) else edge

    calls = graph.facts.transactions.calls
    cycle = _without_detours(cycle) if graph.width == 2 else cycle
    reasons = (reason(cycle[at - 1], node) for at, node in enumerate(cycle))
    edges = _joined([plainest(it) for it in reasons if it is not None])
    if len(edges) > _LONG:
        edges = _with_shortcuts(edges, graph.level.kinds, calls)
    return [
        it._replace(kind=PROCESS)
        if it.kind == REALTIME and calls.process[it.before] == calls.process[it.after]
        else it
        for it in edges
    ]


def _without_detours(path: list[int]) -> list[int]:
    """Shortens a cycle until the start of each transaction is next to its commit."""
    while True:
        nodes = set(path)
        apart = (at for at, it in enumerate(path) if it % 2 and path[at - 1] != it - 1 in nodes)
        if (at := next(apart, None)) is None:
            return path
        path = path[at:] + path[:at]
        path = path[: path.index(path[0] - 1) + 1]


def _joined(edges: list[Edge]) -> list[Edge]:
    """Joins successive edges of the same order of calls, which removes the points in time."""
    first = next(at for at, it in enumerate(edges) if it.kind not in (PROCESS, REALTIME))
    joined: list[Edge] = []
    for edge in edges[first:] + edges[:first]:
        if edge.kind in (PROCESS, REALTIME) and joined[-1].kind == edge.kind:
            edge = edge._replace(before=joined.pop().before)
        joined.append(edge)
    return joined


def _with_shortcuts(edges: list[Edge], kinds: Container[str], calls: Calls) -> list[Edge]:
    """Leads from each transaction to the farthest one that an order of calls puts after it.

    The graph connects only neighbours in time and in a process. So its shortest cycle through a
    read of a very old version has thousands of transactions, although one edge could replace them.
    The level forbids the shorter cycle too, because no two missed writes become neighbours.
    """
    first = min(range(len(edges)), key=lambda at: edges[at].before)
    edges = edges[first:] + edges[:first]
    places = [it.before for it in edges]
    processes = calls.process[places].tolist()
    last_of = {process: at for at, process in enumerate(processes)}
    latest_starts = [*accumulate(calls.start[places[::-1]].tolist(), max)]
    shorter, at = [], 0
    while at < len(edges):
        edge, target, place = edges[at], at + 1, places[at]
        own = last_of[processes[at]]
        farthest = {
            REALTIME: len(edges) - 1 - bisect_left(latest_starts, int(calls.end[place]) + 1),
            PROCESS: own if places[own] > place and calls.acknowledged[place] else at,
        }
        for kind, other in farthest.items():
            if kind in kinds and other > target:
                edge, target = Edge(place, places[other], kind), other
        shorter.append(edge)
        at = target
    return _joined(shorter)
