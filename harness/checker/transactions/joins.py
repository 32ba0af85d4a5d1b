"""Finds the matching rows of columns. The place -1 stands for no row."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import TypeVar

from harness.columns.arrays import Flags, Numbers, offsets, sorted_places, spread
from harness.columns.lazy import np

_Item = TypeVar("_Item")
_CHUNK = 1 << 17
"""About this number of pairs are made at once. So they fit into the cache and the memory limit."""


def padded(column: Numbers, missing: int = -1) -> Numbers:
    """The column with one more row, which the place -1 selects."""
    return np.concatenate((column, [missing]))


def changes(*columns: Numbers) -> Flags:
    """Which rows differ from the previous row. The first one does."""
    differs = np.zeros(len(columns[0]), bool)
    differs[:1] = True
    for column in columns:
        differs[1:] |= column[1:] != column[:-1]
    return differs


def last_flagged(flags: Flags) -> Numbers:
    """For each row, the last row up to it that has the flag."""
    return np.maximum.accumulate(np.where(flags, np.arange(len(flags)), -1))


def first_in_groups(groups: Numbers, count: int, rows: Numbers) -> Numbers:
    """For each group below ``count``, the first of the ascending ``rows`` that belongs to it."""
    none = np.iinfo(np.int64).max
    first = np.full(count, none)
    np.minimum.at(first, groups[rows], rows)
    return np.where(first == none, -1, first)


def spread_in_chunks(sizes: Numbers) -> Iterator[tuple[Numbers, Numbers]]:
    """Like :func:`spread`, in several parts."""
    if not sizes.any():
        return
    firsts = changes(sizes.cumsum() // _CHUNK).nonzero()[0].tolist()
    for first, last in pairwise([*firsts, len(sizes)]):
        owners, places = spread(sizes[first:last])
        yield owners + first, places


def matching(left: Numbers, right: Numbers) -> Iterator[tuple[Numbers, Numbers]]:
    """The rows of all pairs of equal numbers, in several parts."""
    order = right.argsort(kind="stable")
    ordered = right[order]
    first = ordered.searchsorted(left)
    for rows, places in spread_in_chunks(ordered.searchsorted(left, "right") - first):
        yield rows, order[first[rows] + places]


def as_lists(groups: Numbers, count: int, items: Numbers) -> list[list[int]]:
    """The items of each group below ``count``, in their order."""
    ordered = items[groups.argsort(kind="stable")].tolist()
    ends = np.bincount(groups, minlength=count).cumsum().tolist()
    return [ordered[first:last] for first, last in pairwise([0, *ends])]


class OnDemand(dict[int, _Item]):
    """Makes each item when it is first needed, because a search visits only a few of them."""

    def __init__(self, make: Callable[[int], _Item]) -> None:
        self._make = make

    def __missing__(self, number: int) -> _Item:
        return self.setdefault(number, self._make(number))


def lists_on_demand(groups: Numbers, count: int, items: Numbers) -> OnDemand[list[int]]:
    """Like :func:`as_lists`."""
    ordered, bounds = items[sorted_places(groups)], offsets(np.bincount(groups, minlength=count))
    return OnDemand(lambda group: ordered[bounds[group] : bounds[group + 1]].tolist())


class Index:
    """Finds rows by two columns: a small number that is not negative, and any number."""

    def __init__(self, small: Numbers, values: Numbers) -> None:
        self._values = np.sort(values)
        pairs = self._pairs(small, values)
        order = pairs.argsort(kind="stable")
        self._sorted, self._rows = pairs[order], padded(order)
        self._small, self._original = padded(small), padded(values)

    def find(self, small: Numbers, values: Numbers) -> Numbers:
        """The first row with each of these pairs."""
        rows = self._rows[self._sorted.searchsorted(self._pairs(small, values))]
        return np.where((self._small[rows] == small) & (self._original[rows] == values), rows, -1)

    def _pairs(self, small: Numbers, values: Numbers) -> Numbers:
        return small * (len(self._values) + 1) + self._values.searchsorted(values)
