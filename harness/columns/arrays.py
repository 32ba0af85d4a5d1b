"""Operations on arrays of whole numbers that NumPy lacks."""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Callable, Iterable
from itertools import count as counter
from itertools import pairwise
from typing import TYPE_CHECKING, TypeAlias, TypeVar

from harness.columns.lazy import np

if TYPE_CHECKING:
    from numpy.typing import NDArray

Numbers: TypeAlias = "NDArray[np.int64]"
Flags: TypeAlias = "NDArray[np.bool_]"

LOWEST = -(2**63)
"""A number below all others."""

_Item = TypeVar("_Item")
_MANY = 1_000
_DENSE = 8
"""Numbers are dense if their range is at most this many times their count. A table then replaces
sorting."""


class Growing:
    """An array of whole numbers that grows without a second copy in memory."""

    def __init__(self, type_code: str, items: Iterable[int] = ()) -> None:
        self._items = array(type_code, items)

    def __len__(self) -> int:
        return len(self._items)

    def __getitem__(self, places: Numbers) -> Numbers:
        return self.whole().take(places)

    def whole(self) -> Numbers:
        """All items. The array cannot grow while the result exists."""
        return np.frombuffer(self._items, self._items.typecode)

    def add(self, items: Numbers) -> None:
        """Appends some items."""
        self._items.frombytes(np.ascontiguousarray(items, self._items.typecode).view(np.uint8).data)


def numbers(items: Iterable[int], count: int = -1) -> Numbers:
    """An array of whole numbers. It is made faster if their ``count`` is known."""
    return np.fromiter(items, np.int64, count)


def numbered(items: Iterable[_Item]) -> tuple[list[_Item], Numbers]:
    """The different objects as they appear, and the place of each item among them."""
    known: dict[_Item, int] = defaultdict(counter().__next__)
    places = numbers(map(known.__getitem__, items))
    return [*known], places


def offsets(sizes: Numbers) -> Numbers:
    """Where parts of these sizes begin, and where the last one ends."""
    found = np.zeros(len(sizes) + 1, np.int64)
    np.cumsum(sizes, out=found[1:])
    return found


def spread(sizes: Numbers) -> tuple[Numbers, Numbers]:
    """The owner of each item, and its place there. For sizes 2 and 1: 0, 0, 1 and 0, 1, 0."""
    owners = np.repeat(np.arange(len(sizes)), sizes)
    return owners, np.arange(len(owners)) - (np.cumsum(sizes) - sizes)[owners]


def ranges(starts: Numbers, sizes: Numbers) -> Numbers:
    """The numbers in some ranges. For starts 5 and 9 and sizes 2 and 1: 5, 6, 9."""
    found = np.repeat(starts - offsets(sizes)[:-1], sizes)
    found += np.arange(len(found))
    return found


def ranked(items: Numbers) -> tuple[Numbers, int]:
    """Numbers the different items from 0, in ascending order. Also returns how many there are."""
    distinct, ranks = distinct_of(items)
    return ranks, len(distinct)


def are_distinct(items: Numbers) -> bool:
    """Whether no item is repeated. This is fastest if they are in order."""
    return bool(np.diff(np.sort(items, kind="stable")).all())


def mapped(items: Numbers, change: Callable[[Numbers], Numbers]) -> Numbers:
    """Changes all items. The function gets only the different ones, in ascending order."""
    if len(items) and items.min() >= 0 and (high := int(items.max())) < len(items):
        table = np.zeros(high + 1, np.int64)
        table[items] = True
        distinct = np.flatnonzero(table)
        table[distinct] = change(distinct)
        return table.take(items)
    distinct, ranks = distinct_of(items)
    return change(distinct).take(ranks)


def distinct_of(items: Numbers) -> tuple[Numbers, Numbers]:
    """The different items in ascending order, and the place of each item among them."""
    low, high = (int(items.min()), int(items.max())) if len(items) else (0, 0)
    if low == high:
        return items[:1].astype(np.int64), np.zeros(len(items), np.int64)
    if high - low > _DENSE * len(items):
        distinct, ranks = np.unique(items, return_inverse=True)
        return distinct.astype(np.int64, copy=False), ranks
    places = np.subtract(items, low, dtype=np.int64)
    present = np.zeros(high - low + 1, np.bool_)
    present[places] = True
    distinct = np.flatnonzero(present)
    table = np.empty(len(present), np.int32)  # This table is the peak of a check's memory.
    table[distinct] = np.arange(len(distinct))
    places[:] = table.take(places)
    return distinct + low, places


def grouped(first: Numbers, *others: Numbers) -> tuple[Numbers, int]:
    """Like :func:`ranked`, for the rows of several columns. Equal rows get the same number."""
    groups, count = _narrowed(first)
    for column in others:
        offsets, size = _narrowed(column)
        if count * size > _DENSE * len(groups):
            groups, count = ranked(groups)
        if size > 1:
            groups, count = groups * size + offsets, count * size
    return ranked(groups)


def _narrowed(items: Numbers) -> tuple[Numbers, int]:
    """Dense numbers from 0 on that are in the same order as the items, and a bound for them."""
    low, high = (int(items.min()), int(items.max())) if len(items) else (0, 0)
    return ranked(items) if high - low > _DENSE * len(items) else (items - low, high - low + 1)


def first_of_each(groups: Numbers, count: int) -> Numbers:
    """The first place of each number below ``count``. It is ``len(groups)`` if there is none."""
    first = np.full(count, len(groups))
    np.minimum.at(first, groups, np.arange(len(groups)))
    return first


def in_order_of_appearance(items: Numbers) -> tuple[Numbers, Numbers]:
    """Numbers the different items as they appear. Also returns the first place of each."""
    groups, count = ranked(items)
    first = first_of_each(groups, count)
    order = np.argsort(first)
    return inverse(order)[groups], first[order]


def sorted_places(items: Numbers) -> Numbers:
    """The places of the items in ascending order. Equal items stay in order.

    NumPy sorts numbers several times faster than places. So each place is packed into the low bits
    of its item, if there is room.
    """
    bits = len(items).bit_length()
    if len(items) < _MANY or (int(items.max()) - (low := int(items.min()))) >> (63 - bits):
        return np.argsort(items, kind="stable")
    packed: Numbers = items - low
    packed <<= bits
    packed |= np.arange(len(items))
    packed.sort()
    packed &= (1 << bits) - 1
    return packed


def inverse(order: Numbers) -> Numbers:
    """The place of each number in a permutation."""
    places = np.empty_like(order)
    places[order] = np.arange(len(order))
    return places


def order_of_groups(groups: Numbers, count: int) -> Numbers:
    """The places, sorted by their groups. Those of one group stay in order."""
    # NumPy sorts numbers of up to 16 bits in linear time, with one pass for each byte.
    return np.argsort(groups.astype(np.min_scalar_type(count)), kind="stable")


def members(groups: Numbers, count: int) -> list[Numbers]:
    """The places of each group, in order."""
    order, bounds = order_of_groups(groups, count), offsets(np.bincount(groups, minlength=count))
    return [order[first:last] for first, last in pairwise(bounds.tolist())]


def place_in(known: Numbers, wanted: Numbers) -> Numbers:
    """The first place of each wanted number among the known ones, or -1."""
    groups, count = ranked(np.concatenate((known, wanted)))
    places = first_of_each(groups[: len(known)], count)[groups[len(known) :]]
    return np.where(places < len(known), places, -1)


def highest_before(times: Numbers, values: Numbers, limits: Numbers) -> Numbers:
    """For each limit, the highest value whose time is below it, or :data:`LOWEST`."""
    order = sorted_places(times)
    highest = np.maximum.accumulate(np.append(LOWEST, values[order]))
    return highest[np.searchsorted(times[order], limits)]
