"""Decides whether the history of a set is linearizable, if the set only grows.

The history is linearizable only if the results of the reads form a chain in which each is a subset
of the next one. Then every element has its stage (:mod:`~harness.checker.search.monitors.stages`):
it is added after the last read without it, and before the first read with it.

If several operations add the same element, the one that was called first adds it, because no other
one can do so earlier. The others only have to come after the last read without the element, so
later stages do not wait for them.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property
from itertools import accumulate, chain, pairwise
from typing import TypeAlias

from harness.checker.search.monitors.prefixes import Prefixes
from harness.checker.search.monitors.stages import in_stages
from harness.checker.search.timeline import Decide, Timeline
from harness.columns.arrays import Numbers, first_of_each, numbers, place_in, ranked, sorted_places
from harness.columns.codes import compared
from harness.columns.lazy import np
from harness.core.values import Value

Items: TypeAlias = tuple[Value, ...]

_TAIL = 64
"""Sorted reads of similar size usually differ only in this number of last elements."""


def growing_set(history: Timeline) -> Decide | None:
    """The monitor for a set that only grows. None if a read returned no list."""
    known = _Set(history)
    return known.decide if known.has_only_lists else None


class _Set:
    """The additions and reads of a set.

    Attributes:
        adds, reads: their places in the timeline.
        values: the code of each added element.
        is_first: whether an addition is the first one of its element.
        contents: the initial elements, and then the different results of the reads.
        results: the place of each read's result in ``contents``.
        added: for two places in ``contents``, the codes of the elements that the second one adds.
    """

    def __init__(self, history: Timeline) -> None:
        self.prefixes = Prefixes(history)
        rows, initial = self.prefixes.rows, history.model.init
        assert isinstance(initial, frozenset)
        self.codes = codes = rows.table.codes
        is_add = rows.labelled(lambda it: it.f == "add")
        self.adds, self.reads = np.flatnonzero(is_add), np.flatnonzero(~is_add)
        self.values = rows.column("written")[is_add]
        self.is_first = place_in(self.values, self.values) == np.arange(len(self.values))
        distinct, results = np.unique(rows.column("result")[self.reads], return_inverse=True)
        self.results = results + 1
        self.initial = compared(codes.encode([*initial]))
        answers = [tuple(initial), *codes.decode(distinct)]
        self.has_only_lists = all(isinstance(it, tuple | None) for it in answers)
        contents = self.contents = [it if isinstance(it, tuple) else () for it in answers]
        self.lengths = numbers(map(len, contents))
        self.added: dict[tuple[int, int], Numbers] = {}

    @cached_property
    def sizes(self) -> Numbers:
        """Like ``lengths``, but an element that is listed twice counts once. This is slow."""
        return numbers(len(set(it)) for it in self.contents)

    def decide(self, last: int) -> Numbers | None:
        prefix = self.prefixes.before(last)
        has_returned = prefix.ends[self.reads] < prefix.never
        seen = np.unique(self.results[has_returned])
        steps = self._chain(seen, self.lengths) or self._chain(seen, self.sizes)
        if steps is None:
            return None
        elements = np.concatenate([*steps.values()])
        owners = np.repeat(np.arange(len(steps)), numbers(map(len, steps.values())))
        first = first_of_each(*ranked(elements))
        elements, owners = elements[first], owners[first]
        if (place_in(self.values, elements[owners > 0]) < 0).any():
            return None
        # Reads with the same elements are one stage, so a stage is twice the size of the set.
        sizes = np.cumsum(np.bincount(owners, minlength=len(steps)))
        of_contents = np.zeros(len(self.contents), np.int64)
        of_contents[[*steps]] = 2 * sizes
        of_elements = np.where(owners > 0, 2 * sizes[owners] - 1, 0)
        place = place_in(elements, self.values)
        stages, is_needed = np.empty_like(prefix.calls), np.empty(len(prefix.calls), np.bool_)
        stages[self.reads], is_needed[self.reads] = of_contents[self.results], has_returned
        stages[self.adds] = np.append(of_elements, 2 * len(elements) + 1)[place]
        is_needed[self.adds] = self.is_first & (place >= 0) & (stages[self.adds] > 0)
        order, late = in_stages(prefix, stages, is_needed)
        return None if len(late) else order

    def _chain(self, seen: Numbers, sizes: Numbers) -> dict[int, Numbers] | None:
        """What each of some contents adds to the one before it. None if they form no chain."""
        pairs = [*pairwise([0, *seen[sorted_places(sizes[seen])].tolist()])]
        missing = {}
        for small, large in (it for it in pairs if it not in self.added):
            if (new := _added(self.contents[small], self.contents[large])) is None:
                break
            missing[small, large] = new
        # One call for all elements is much faster than one for each read.
        codes = compared(self.codes.encode([*chain.from_iterable(missing.values())]))
        bounds = pairwise(accumulate(map(len, missing.values()), initial=0))
        self.added.update(zip(missing, (codes[first:last] for first, last in bounds), strict=True))
        if not all(it in self.added for it in pairs):
            return None
        return {0: self.initial} | {pair[1]: self.added[pair] for pair in pairs}


def _added(small: Items, large: Items) -> Collection[Value] | None:
    """The elements that ``large`` adds to ``small``. None if it is no superset.

    An element that ``large`` lists twice may be among them although it is not new.
    """
    shared = max(len(small) - _TAIL, 0)
    is_shared = small[:shared] == large[:shared]
    if is_shared and small[shared:] == large[shared : len(small)]:
        return large[len(small) :]
    for since in (shared, 0) if shared and is_shared else (0,):
        old, members = small[since:], set(large[since:])
        size = len(members)
        members.difference_update(old)
        if size - len(members) == len(old) or size - len(members) == len(set(old)):
            return members
    return None
