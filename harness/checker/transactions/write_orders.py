"""Searches for an order of the writes that no read has put in order.

The problem is NP-complete, but the choices of a real history hardly affect each other. The search
keeps an order of the graph's nodes. Where two chains of a key overlap in it, it puts one before the
other, and repairs the order. If neither can come first, it reverses the last choice that is to
blame (conflict-directed backjumping).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple, TypeAlias

from harness.checker.search.limits import Budget
from harness.checker.transactions.facts import Chain, Edge
from harness.checker.transactions.graph import Graph
from harness.checker.transactions.levels import PREDICATE_RW, RW, WR, WW
from harness.core.values import Value

_Choices: TypeAlias = frozenset[int]
"""Free choices, by their places in the list of all steps."""


class Searched(NamedTuple):
    """The result of the search. If neither field is set, the search gave up.

    Attributes:
        order: an order of the nodes that also puts all writes in order.
        impossible: if there is no such order, the dependencies of one order, which have a cycle.
    """

    order: list[int] | None = None
    impossible: Sequence[Edge] = ()


class _Pair(NamedTuple):
    """The chain ``first`` comes before the chain ``second``."""

    key: Value
    first: Chain
    second: Chain

    def edges(self) -> Iterator[Edge]:
        kind, key = WW, self.key
        if self.first.absent is not None:
            kind, key = PREDICATE_RW, self.first.absent
        elif self.second.absent is not None:
            kind, key = WR, self.second.absent
        yield Edge(self.first.last, self.second.first, kind, key, assumed=True)
        for reader in self.first.readers:
            if reader != self.second.first:
                yield Edge(reader, self.second.first, RW, self.key, assumed=True)

    def reversed(self) -> _Pair:
        return _Pair(self.key, self.second, self.first)


class WriteOrderSearch:
    """One search. ``order`` is an order of the nodes of ``graph``."""

    def __init__(
        self, graph: Graph, order: Sequence[int], chains: Mapping[Value, Sequence[Chain]]
    ) -> None:
        self._graph, self._chains = graph, chains
        self._place: dict[int, float] = {node: at for at, node in enumerate(order)}
        self._keys: dict[int, dict[Value, None]] = defaultdict(dict)
        for key, parts in chains.items():
            for first, last, readers, _ in parts:
                for transaction in (first, last, *readers):
                    self._keys[transaction][key] = None
        self._unchecked = dict.fromkeys(reversed([*chains]))
        self._steps: list[tuple[_Pair, list[tuple[int, int]]]] = []
        """The pairs that are in order, each with the edges that it has added."""
        self._because: dict[tuple[int, int], _Choices] = {}
        self._effort = 0

    def run(self, effort: int, budget: Budget) -> Searched:
        """Searches with about ``effort`` steps. The graph is unchanged afterwards."""
        try:
            while (pair := self._overlapping()) is not None:
                budget.check()
                if self._effort > effort:
                    return Searched()
                if impossible := self._choose(pair):
                    return Searched(impossible=impossible)
            return Searched(sorted(self._place, key=self._place.__getitem__))
        finally:
            self._undo(0)

    def _overlapping(self) -> _Pair | None:
        """Two successive chains of a key that the order does not separate."""
        graph, place = self._graph, self._place

        def holds(pair: _Pair) -> bool:
            return all(place[a] < place[b] for a, b in map(graph.ends, pair.edges()))

        while self._unchecked:
            key = next(reversed(self._unchecked))
            parts = sorted(self._chains[key], key=lambda it: place[graph.commit(it.first)])
            for first, second in pairwise(parts):
                pair = _Pair(key, first, second)
                self._effort += 1 + len(first.readers)
                # A query that commits after a write may have taken its snapshot before it.
                if not holds(pair) and (second.absent is None or not holds(pair.reversed())):
                    return pair
            del self._unchecked[key]
        return None

    def _choose(self, pair: _Pair) -> list[Edge]:
        """Puts a pair in order. Returns the edges of a cycle if no choice can avoid one."""
        blamed = self._put(pair, frozenset({len(self._steps)}))
        impossible: list[Edge] = []
        while blamed is not None:
            blamed = self._put(pair.reversed(), blamed - {len(self._steps)})
            if blamed is None:
                break
            if not impossible:  # The first attempt has the likeliest order.
                edges = (self._graph.before[later][earlier] for earlier, later in self._because)
                impossible = [*filter(None, edges), *pair.edges()]
            if not blamed:
                return impossible
            pair = self._steps[max(blamed)][0]
            self._undo(max(blamed))
        return []

    def _put(self, pair: _Pair, because: _Choices) -> _Choices | None:
        """Adds the edges of a pair. If they close a cycle, returns the choices to blame."""
        added: list[tuple[int, int]] = []
        self._steps.append((pair, added))
        for edge in pair.edges():
            if (blamed := self._move_before(*self._graph.ends(edge))) is not None:
                self._undo(len(self._steps) - 1)
                return blamed | because
            for ends in self._graph.add([edge]):
                added.append(ends)
                self._because[ends] = because
        return None

    def _undo(self, kept: int) -> None:
        """Removes the last steps. The order stays valid, so it remembers them."""
        while len(self._steps) > kept:
            _, added = self._steps.pop()
            self._graph.remove(added)
            for ends in added:
                del self._because[ends]

    def _move_before(self, node: int, target: int) -> _Choices | None:
        """Moves a node and all that must precede it before another node.

        If the other node is among them, returns the choices on the path between the two.
        """
        before, place = self._graph.before, self._place
        if place[node] < place[target]:
            return None
        following, moved, lowest = {node: node}, [node], place[target] - 1
        for later in moved:  # grows
            self._effort += len(before[later])
            if later == target:
                path = [target]
                while path[-1] != node:
                    path.append(following[path[-1]])
                return frozenset().union(*(self._because.get(it, ()) for it in pairwise(path)))
            for earlier in before[later]:
                if place[earlier] < place[target]:
                    lowest = max(lowest, place[earlier])
                elif earlier not in following:
                    following[earlier] = later
                    moved.append(earlier)
        gap = (place[target] - lowest) / (len(moved) + 1)
        if gap < 1e-7:  # Floats would soon be too coarse.
            place.update({it: at for at, it in enumerate(sorted(place, key=place.__getitem__))})
            self._effort += len(place) // 10
            return self._move_before(node, target)
        for number, it in enumerate(sorted(moved, key=place.__getitem__), 1):
            place[it] = lowest + number * gap
            self._unchecked.update(self._keys.get(it // self._graph.width, {}))
        return None
