"""Keeps the chains of each key in the order of the search, and knows which ones may overlap."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from heapq import heappop, heappush
from typing import TypeAlias

from harness.checker.transactions.facts import Chain, Chains
from harness.checker.transactions.joins import changes, lists_on_demand
from harness.columns.arrays import Numbers, numbers, sorted_places
from harness.columns.lazy import np

Pair: TypeAlias = tuple[Chain, Chain]
"""The first chain comes before the second one."""


class Neighbours:
    """The chains of each key and of each gap in the order of their first commits.

    A chain has a number, and a transaction has ``width`` nodes. ``place`` has the place of each
    node. ``passed`` counts the chains that were checked at least once.
    """

    def __init__(
        self, chains: Chains, gaps: Sequence[Sequence[Chain]], place: Numbers, width: int
    ) -> None:
        self.place: list[float] = place.astype(float).tolist()
        self._width = width
        self._chains = chains.objects
        of_gaps = [chain for gap in gaps for chain in gap]
        self._chains.update(enumerate(of_gaps, len(chains.key)))
        self._first = np.append(chains.first, numbers(chain.first for chain in of_gaps))
        count = len(self._first)
        is_first = [chain is gap[0] for gap in gaps for chain in gap]
        group = np.append(changes(chains.key), np.array(is_first, bool)).cumsum()
        commits = place[width - 1 :: width]
        waiting = sorted_places(commits[self._first])
        self._at: list[float] = commits[self._first].astype(float).tolist()
        self._group_of: list[int] = group.tolist()
        self._groups = lists_on_demand(group[waiting], count + 1, waiting)
        self._begun_by = lists_on_demand(self._first, len(commits), np.arange(count))
        self._waiting: list[int] = waiting.tolist()

        ends = np.append(commits[chains.last], np.full(len(of_gaps), len(place)))
        np.maximum.at(ends, chains.chain_read, commits[chains.readers])
        order = waiting[sorted_places(group[waiting])]
        is_apart = np.zeros(count, bool)
        is_apart[order[1:]] = ends[order[:-1]] < place[self._first[order[1:]] * width]
        self._is_apart: list[bool] = is_apart.tolist()
        """Whether a chain is known to start after all transactions of its predecessor."""
        self._doubted: list[tuple[float, int]] = []
        """A heap of chains that were passed, but may now overlap with their predecessors."""
        self._is_unchecked = [True] * count
        self.passed = 0

    def unchecked(self) -> Pair | None:
        """Takes the earliest chain that may overlap with its predecessor. Returns both."""
        while self._doubted or self.passed < len(self._waiting):
            if self._doubted:
                _, chain = heappop(self._doubted)
            else:
                chain = self._waiting[self.passed]
                self.passed += 1
            self._is_unchecked[chain] = False
            if not self._is_apart[chain]:
                group, rank = self._located(chain)
                if rank:
                    return self._chains[group[rank - 1]], self._chains[chain]
        return None

    def moved(self, node: int) -> None:
        """Records that a node now comes earlier. Only a chain that it begins can then overlap."""
        at, place = self._at, self.place[node]
        for chain in self._begun_by[node // self._width]:
            group, rank = self._located(chain)
            self._doubt(group[rank : rank + 2])
            if (node + 1) % self._width == 0:
                at[chain] = place
                if rank and at[group[rank - 1]] > place:
                    del group[rank]
                    rank = bisect_left(group, place, hi=rank, key=at.__getitem__)
                    group.insert(rank, chain)
                    self._doubt(group[rank + 1 : rank + 2])

    def renumber(self) -> None:
        """Gives all nodes whole numbers as places, in the same order."""
        place = np.unique(self.place, return_inverse=True)[1].astype(float)
        self.place[:] = place.tolist()
        self._at = place[self._width - 1 :: self._width][self._first].tolist()
        self._doubted = sorted((self._at[it], it) for _, it in self._doubted)

    def check_again(self, pair: Pair) -> None:
        """Records that two neighbours may still overlap."""
        for chain in pair:
            self._doubt(self._begun_by[chain.first])

    def _located(self, chain: int) -> tuple[list[int], int]:
        """The chains of the same key or gap in their order, and the place of this one."""
        group, at = self._groups[self._group_of[chain]], self._at
        return group, group.index(chain, bisect_left(group, at[chain], key=at.__getitem__))

    def _doubt(self, chains: Iterable[int]) -> None:
        for chain in chains:
            self._is_apart[chain] = False
            if not self._is_unchecked[chain]:
                self._is_unchecked[chain] = True
                heappush(self._doubted, (self._at[chain], chain))
