"""Keeps the chains of each key in the order of the search, and knows which ones may overlap."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from heapq import heappop, heappush
from typing import TypeAlias

from harness.checker.transactions.facts import Chain

Pair: TypeAlias = tuple[Chain, Chain]
"""The first chain comes before the second one."""


class Neighbours:
    """The chains of each group in the order of their first commits. A chain has a number.

    ``place`` has the place of each node, and a transaction has ``width`` nodes. ``passed`` counts
    the chains that were checked at least once.
    """

    def __init__(self, groups: Sequence[Sequence[Chain]], place: list[float], width: int) -> None:
        self._place, self._width = place, width
        self._chains = [chain for group in groups for chain in group]
        self._at = self._first_commits()
        self._group: list[list[int]] = []
        """For each chain, the chains of its group in their order."""
        for group in groups:
            numbers = range(len(self._group), len(self._group) + len(group))
            self._group += [sorted(numbers, key=self._at.__getitem__)] * len(group)
        self._begun_by: dict[int, list[int]] = {}
        for number, chain in enumerate(self._chains):
            self._begun_by.setdefault(chain.first, []).append(number)
        self._waiting = sorted(range(len(self._at)), key=self._at.__getitem__)
        self._doubted: list[tuple[float, int]] = []
        """A heap of chains that were passed, but may now overlap with their predecessors."""
        self._is_unchecked = [True] * len(self._at)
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
            if rank := self._rank(chain):
                return self._chains[self._group[chain][rank - 1]], self._chains[chain]
        return None

    def moved(self, node: int) -> None:
        """Records that a node now comes earlier. Only a chain that it begins can then overlap."""
        at, place = self._at, self._place[node]
        for chain in self._begun_by.get(node // self._width, ()):
            group, rank = self._group[chain], self._rank(chain)
            self._doubt(group[rank : rank + 2])
            if (node + 1) % self._width == 0:
                at[chain] = place
                if rank and at[group[rank - 1]] > place:
                    del group[rank]
                    rank = bisect_left(group, place, hi=rank, key=at.__getitem__)
                    group.insert(rank, chain)
                    self._doubt(group[rank + 1 : rank + 2])

    def renumbered(self) -> None:
        """Records that all nodes have new places in the same order."""
        self._at = self._first_commits()
        self._doubted = sorted((self._at[it], it) for _, it in self._doubted)

    def check_again(self, pair: Pair) -> None:
        """Records that two neighbours may still overlap."""
        for chain in pair:
            self._doubt(self._begun_by[chain.first])

    def _first_commits(self) -> list[float]:
        commits = self._place[self._width - 1 :: self._width]
        return [commits[it.first] for it in self._chains]

    def _rank(self, chain: int) -> int:
        group, at = self._group[chain], self._at
        return group.index(chain, bisect_left(group, at[chain], key=at.__getitem__))

    def _doubt(self, chains: Iterable[int]) -> None:
        for chain in chains:
            if not self._is_unchecked[chain]:
                self._is_unchecked[chain] = True
                heappush(self._doubted, (self._at[chain], chain))
