"""Searches for an order of the writes that no read has put in order.

The problem is NP-complete, but the choices of a real history hardly affect each other. The search
keeps an order of the graph's nodes, and goes through it from the beginning. Where two chains of a
key overlap, it puts one before the other, and repairs the order nearby. If neither can come first,
it reverses the last choice that is to blame (conflict-directed backjumping).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple, TypeAlias

from harness.checker.transactions.cycles import dependencies_of
from harness.checker.transactions.facts import Chain, Chains, Edge
from harness.checker.transactions.graph import Adjacency, Graph
from harness.checker.transactions.levels import PREDICATE_RW, RW, WR, WW
from harness.checker.transactions.neighbours import Neighbours, Pair
from harness.columns.arrays import Numbers, inverse
from harness.columns.lazy import np

CHAINS_PER_EFFORT = 5_000
"""The search gets its effort again whenever it has passed this number of chains."""
_EFFORT_OF_MOVE = 10
"""To move a node costs as much as to follow this number of edges."""

_Choices: TypeAlias = frozenset[int]
"""Free choices, by their places in the list of all steps."""
_Link: TypeAlias = tuple[int, int]
"""An edge between two nodes."""


class Impossible(NamedTuple):
    """No order of the writes avoids a cycle. These are those of the likeliest and the last one."""

    cycle: Sequence[Edge]
    other: Sequence[Edge]


class _Cycle(NamedTuple):
    """The nodes of a cycle, and the pair behind each of its assumed edges."""

    nodes: list[int]
    assumed: dict[_Link, Pair]


class _Step(NamedTuple):
    """A pair that is in order, the choices that this follows from, and the edges that it added."""

    pair: Pair
    because: _Choices
    added: list[_Link]


class WriteOrderSearch:
    """One search in a graph without a cycle. It orders the chains of each key and of each gap."""

    def __init__(self, graph: Graph, chains: Chains, gaps: Sequence[Sequence[Chain]]) -> None:
        self._graph, self._edges = graph, Adjacency(graph, np.arange(len(graph.later)))
        self._sides = {kind: graph.sides(kind) for kind in (WW, WR, RW, PREDICATE_RW)}
        self._before = self._edges.before
        self._neighbours = Neighbours(chains, gaps, inverse(graph.order), graph.width)
        self._place = self._neighbours.place
        self._steps: list[_Step] = []
        self._added_by: dict[_Link, _Step] = {}
        self._cycle = _Cycle([], {})
        """The cycle that the last failed step would have closed."""
        self._effort = 0

    def run(self, effort: int, suspect: Pair | None = None) -> Numbers | Impossible | None:
        """An order of the nodes that also puts all writes in order. None if the search gave up.

        It begins with the pair ``suspect``. If this has no order, no choices need to be reversed.
        """
        neighbours = self._neighbours
        if suspect and (impossible := self._choose(suspect)):
            return impossible
        while (pair := neighbours.unchecked()) is not None:
            # A query that commits after a write may have taken its snapshot before it.
            if self._holds(pair) or (pair[1].is_query and self._holds(pair[::-1])):
                continue
            self._graph.facts.budget.check()
            if self._effort > effort * (1 + neighbours.passed / CHAINS_PER_EFFORT):
                return None
            if impossible := self._choose(pair):
                return impossible
        return np.argsort(self._place, kind="stable")

    def _links(self, pair: Pair) -> list[_Link]:
        """The edges that put two chains in order. The first is from the last writer."""
        (one, other), width = pair, self._graph.width
        tail, head = self._sides[_kind(pair)]
        links = [(one.last * width + tail, other.first * width + head)]
        if one.readers:
            tail, head = self._sides[RW]
            later = other.first * width + head
            links += [(it * width + tail, later) for it in one.readers if it != other.first]
        return links

    def _holds(self, pair: Pair) -> bool:
        place = self._place
        return all(place[earlier] < place[later] for earlier, later in self._links(pair))

    def _choose(self, pair: Pair) -> Impossible | None:
        """Puts a pair in order, or reverses an earlier choice that prevents this."""
        blamed = self._put(pair, frozenset({len(self._steps)}))
        cycle, overlapping = self._cycle, pair  # The first attempt has the likeliest order.
        while blamed is not None:
            blamed = self._put((pair[1], pair[0]), blamed - {len(self._steps)})
            if blamed is None:
                break
            if not blamed:
                return Impossible(self._dependencies(cycle), self._dependencies(self._cycle))
            self._neighbours.check_again(overlapping)
            pair = self._steps[max(blamed)].pair
            self._undo(max(blamed))
        return None

    def _dependencies(self, cycle: _Cycle) -> list[Edge]:
        """Ends the search, because it removes all steps."""
        graph = self._graph
        self._undo(0)

        def reason(earlier: int, later: int) -> Edge | None:
            if (pair := cycle.assumed.get((earlier, later))) is None:
                return self._edges.reason(earlier, later)
            kind = _kind(pair) if (earlier, later) == self._links(pair)[0] else RW
            key = graph.facts.transactions.key_names[pair[0].key]
            return Edge(earlier // graph.width, later // graph.width, kind, key, assumed=True)

        return dependencies_of(cycle.nodes, graph, reason)

    def _put(self, pair: Pair, because: _Choices) -> _Choices | None:
        """Adds the edges of a pair. If they close a cycle, returns the choices to blame."""
        step = _Step(pair, because, [])
        self._steps.append(step)
        for link in self._links(pair):
            earlier, later = link
            if path := self._move_before(earlier, later):
                steps = {it: self._added_by[it] for it in pairwise(path) if it in self._added_by}
                steps[link] = step
                self._cycle = _Cycle(path, {it: by.pair for it, by in steps.items()})
                self._undo(len(self._steps) - 1)
                return because.union(*(it.because for it in steps.values()))
            if earlier not in self._before[later]:
                self._before[later].append(earlier)
                step.added.append(link)
                self._added_by[link] = step
        return None

    def _undo(self, kept: int) -> None:
        """Removes the last steps. The order stays valid, so it remembers them."""
        while len(self._steps) > kept:
            for link in self._steps.pop().added:
                self._before[link[1]].pop()
                del self._added_by[link]

    def _move_before(self, node: int, target: int) -> list[int]:
        """Moves a node and all that must precede it before another node.

        If the other node is among them, nothing moves, and the result is the path between the two.
        """
        before, place = self._before, self._place
        limit = place[target]
        if place[node] < limit:
            return []
        following, moved, lowest = {node: node}, [node], limit - 1
        for later in moved:  # grows
            self._effort += len(before[later])
            if later == target:
                path = [target]
                while path[-1] != node:
                    path.append(following[path[-1]])
                return path
            for earlier in before[later]:
                at = place[earlier]
                if at >= limit:
                    if earlier not in following:
                        following[earlier] = later
                        moved.append(earlier)
                elif at > lowest:
                    lowest = at
        gap = (limit - lowest) / (len(moved) + 1)
        if gap < 1e-9:  # Floats would soon be too coarse.
            self._neighbours.renumber()
            self._effort += 2 * len(place)
            return self._move_before(node, target)
        self._effort += _EFFORT_OF_MOVE * len(moved)
        moved.sort(key=place.__getitem__)
        for number, it in enumerate(moved, 1):
            place[it] = lowest + number * gap
            self._neighbours.moved(it)
        return []


def _kind(pair: Pair) -> str:
    """The dependency between the last transaction of one chain and the first of the next."""
    return PREDICATE_RW if pair[0].is_query else WR if pair[1].is_query else WW
