"""Delta debugging: makes a failing input smaller until nothing more can be removed.

After Zeller & Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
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
    tried = {hash(frozenset(kept))}  # hashes, because the sets may be large

    def remove(items: Iterable[int]) -> bool:
        rest = closed(kept.difference(items))
        key = hash(frozenset(rest))
        if key in tried:
            return False
        tried.add(key)
        if not fails(rest):
            return False
        kept.intersection_update(rest)
        return True

    width = 2 * len(kept)
    while True:
        width = max(1, width // 2)
        order = sorted(kept)
        removed = [remove(order[it : it + width]) for it in range(0, len(order), width)]
        if width == 1 and not any(removed):
            pairs = combinations(sorted(kept), 2) if len(kept) <= pairs_up_to else ()
            if not any(map(remove, pairs)):
                return
