"""Reduces a set of items, such as the operations that prove a violation."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from harness.analysis.proposals import pair_removals, removals
from harness.analysis.reducer import Proposal, Reducer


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
    widest = len(kept)

    def only(items: tuple[int, ...]) -> set[int]:
        return closed(set(items))

    def propose(smallest: set[int]) -> Iterator[Proposal[set[int]]]:
        items = sorted(smallest)
        yield from removals(items, only, widest)
        if len(items) <= pairs_up_to:
            yield from pair_removals(items, only)

    def trial(rest: set[int]) -> set[int] | None:
        if not fails(rest):
            return None
        kept.intersection_update(rest)
        return rest

    Reducer(set(kept), propose, _hash).run(trial)


def _hash(items: set[int]) -> int:
    """The sets may be too large to keep all of them."""
    return hash(frozenset(items))
