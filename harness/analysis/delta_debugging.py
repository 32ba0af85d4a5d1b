"""Delta debugging: makes a failing input smaller until nothing more can be removed.

After Zeller & Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import combinations
from typing import TypeVar

T = TypeVar("T")


def try_parts(items: Sequence[T], fails: Callable[[tuple[T, ...]], bool]) -> None:
    """Calls ``fails`` with ever smaller parts of ``items``. The last failing one is minimal."""
    minimize({*range(len(items))}, lambda kept: fails(tuple(items[it] for it in sorted(kept))))


def minimize(
    kept: set[int],
    fails: Callable[[set[int]], bool],
    closed: Callable[[set[int]], set[int]] = set,
    pairs_up_to: int = 0,
) -> None:
    """Removes all items from ``kept`` that are not needed for the failure.

    It first tries to remove all items at once, then halves, quarters and so on, until no single
    item can be removed. ``kept`` is always a set of items that causes the failure. So the caller
    can use it even if ``fails`` raises an exception to end the search.

    Args:
        kept: the positions of all items. Changed in place.
        fails: returns whether the input still fails if it has only the given items.
        closed: reduces a set of items to its largest valid part. It is needed if some items are
            valid only together with others. By default every set is valid.
        pairs_up_to: the search also tries to remove two items at once if at most this number of
            items is left.
    """
    for rest in remainders(kept, closed, pairs_up_to):
        if fails(rest):
            kept.intersection_update(rest)


def remainders(
    kept: set[int], closed: Callable[[set[int]], set[int]] = set, pairs_up_to: int = 0
) -> Iterator[set[int]]:
    """The parts that :func:`minimize` tries. The caller reduces ``kept`` to each one that fails."""
    tried = {hash(frozenset(kept))}  # hashes, because the sets may be large

    def without(items: Iterable[int]) -> Iterator[set[int]]:
        rest = closed(kept.difference(items))
        if (key := hash(frozenset(rest))) not in tried:
            tried.add(key)
            yield rest

    width = 2 * len(kept)
    while True:
        width, order = max(1, width // 2), sorted(kept)
        for start in range(0, len(order), width):
            yield from without(order[start : start + width])
        if width > 1 or len(kept) < len(order):
            continue
        for pair in combinations(order, 2) if len(order) <= pairs_up_to else ():
            yield from without(pair)
            if len(kept) < len(order):
                break
        else:
            return
