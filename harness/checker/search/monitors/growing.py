"""Decides whether the history of a set or a list is linearizable, if it only grows.

The history is linearizable only if the results of the reads form a chain in which each is a part of
the next one. This divides the operations into *stages*. An element of a set is added after the last
read without it, and before the first read with it. In a list, each element is a stage of its own.
Each operation takes effect as soon as it and those of all earlier stages have been called. There is
a legal order if and only if this is before the operation returns.

If several operations add the same element to a set, the one that was called first adds it, because
no other one can do so earlier. The others only have to come after the last read without the
element, so later stages do not wait for them.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cache
from itertools import chain, pairwise
from typing import TypeAlias

import numpy as np

from harness.checker.search.monitors.prefixes import Prefix, Prefixes
from harness.checker.search.timeline import Decide, Timeline
from harness.columns.arrays import Flags, Numbers, first_of_each, numbers, place_in, ranked
from harness.columns.codes import compared
from harness.core.values import Value

Items: TypeAlias = tuple[Value, ...]

_TAIL = 64
"""Sorted reads of similar size usually differ only in this number of last elements."""


class _Growing:
    """The additions and reads of a collection.

    Attributes:
        adds, reads: their places in the timeline.
        values: the code of each added element.
        contents: the initial elements, and then the different results of the reads.
        results: the place of each read's result in ``contents``.
    """

    def __init__(self, history: Timeline, initial: Items) -> None:
        self.prefixes = Prefixes(history)
        rows = self.prefixes.rows
        self.codes = rows.table.codes
        is_read = rows.labelled(lambda it: it.f in ("read", "get"))
        self.adds, self.reads = np.flatnonzero(~is_read), np.flatnonzero(is_read)
        self.values = rows.column("written")[self.adds]
        distinct, results = np.unique(rows.column("result")[self.reads], return_inverse=True)
        self.results = results + 1
        answers = self.codes.decode(distinct)
        self.has_only_lists = all(isinstance(it, tuple | None) for it in answers)
        self.contents = [initial, *(it if isinstance(it, tuple) else () for it in answers)]
        self.lengths = numbers(map(len, self.contents))

    def chain(self, prefix: Prefix, sizes: Numbers) -> list[int]:
        """The initial contents, and then those that reads have returned, by their ``sizes``."""
        seen = np.unique(self.results[prefix.ends[self.reads] < prefix.never])
        return [0, *seen[np.argsort(sizes[seen], kind="stable")].tolist()]

    def schedule(
        self, prefix: Prefix, adds: Numbers, reads: Numbers, is_needed: Flags
    ) -> Numbers | None:
        """A legal order, or None. ``adds`` and ``reads`` have the stage of each operation.

        Later stages wait only for the reads that returned, and the additions that are needed.
        """
        stages, holds_up = np.empty_like(prefix.calls), prefix.ends < prefix.never
        stages[self.adds], stages[self.reads] = adds, reads
        places = holds_up.copy()
        places[self.adds] |= is_needed
        holds_up[self.adds] = is_needed
        count = stages.max(initial=0) + 2
        called = np.zeros(count, np.int64)
        np.maximum.at(called, stages[holds_up] + 1, prefix.calls[holds_up])
        times = np.maximum(prefix.calls, np.maximum.accumulate(called)[stages])[places]
        if (times >= prefix.ends[places]).any():
            return None
        return np.flatnonzero(places)[np.argsort(times * count + stages[places], kind="stable")]


def growing_set(history: Timeline) -> Decide | None:
    """The monitor for a set that only grows. None if a read returned no list."""
    initial = history.model.init
    assert isinstance(initial, frozenset)
    known = _Growing(history, tuple(initial))
    contents = known.contents
    is_first = place_in(known.values, known.values) == np.arange(len(known.values))

    @cache
    def added(small: int, large: int) -> Collection[Value] | None:
        return _added(contents[small], contents[large])

    @cache
    def true_sizes() -> Numbers:
        return numbers(len(set(it)) for it in contents)

    def growth(prefix: Prefix, sizes: Numbers) -> dict[int, Collection[Value]] | None:
        """What each of the contents adds to the one before it. None if they form no chain."""
        found: dict[int, Collection[Value]] = {0: initial}
        for small, large in pairwise(known.chain(prefix, sizes)):
            if (new := added(small, large)) is None:
                return None
            found[large] = new
        return found

    def decide(last: int) -> Numbers | None:
        prefix = known.prefixes.before(last)
        # The length of a read is its size, unless it lists an element twice.
        steps = growth(prefix, known.lengths) or growth(prefix, true_sizes())
        if steps is None:
            return None
        elements = compared(known.codes.encode([*chain.from_iterable(steps.values())]))
        owners = np.repeat(np.arange(len(steps)), numbers(map(len, steps.values())))
        first = first_of_each(*ranked(elements))
        elements, owners = elements[first], owners[first]
        if not np.isin(elements[owners > 0], known.values).all():
            return None
        # Reads with the same elements are one stage, so a stage is twice the size of the set.
        sizes = np.cumsum(np.bincount(owners, minlength=len(steps)))
        stage_of = np.zeros(len(contents), np.int64)
        stage_of[[*steps]] = 2 * sizes
        adders = np.where(owners > 0, 2 * sizes[owners] - 1, 0)
        place = place_in(elements, known.values)
        stages = np.append(adders, 2 * len(elements) + 1)[place]
        is_needed = is_first & (place >= 0) & (stages > 0)
        return known.schedule(prefix, stages, stage_of[known.results], is_needed)

    return decide if known.has_only_lists else None


def _added(small: Items, large: Items) -> Collection[Value] | None:
    """The elements that ``large`` adds to ``small``. None if it lacks one of ``small``.

    An element that ``large`` lists twice may be among them although it is not new.
    """
    shared = max(len(small) - _TAIL, 0)
    for since in (shared, 0) if shared and small[:shared] == large[:shared] else (0,):
        old, members = small[since:], set(large[since:])
        size = len(members)
        members.difference_update(old)
        if size - len(members) == len(old) or size - len(members) == len(set(old)):
            return tuple(members)
    return None


def growing_list(history: Timeline) -> Decide | None:
    """The monitor for a list with unique elements. None if it is replaced, or is read as text."""
    initial = history.model.init
    if not isinstance(initial, tuple):
        return None
    known = _Growing(history, initial)
    contents: Sequence[Items] = known.contents
    is_replaced = known.prefixes.rows.labelled(lambda it: it.f in ("put", "write")).any()
    if is_replaced or not known.has_only_lists or ranked(known.values)[1] < len(known.values):
        return None

    @cache
    def extends(short: int, long: int) -> bool:
        return contents[long][: len(contents[short])] == contents[short]

    def decide(last: int) -> Numbers | None:
        prefix = known.prefixes.before(last)
        results = known.chain(prefix, known.lengths)
        if not all(extends(*pair) for pair in pairwise(results)):
            return None
        elements = compared(known.codes.encode(contents[results[-1]][len(initial) :]))
        place = place_in(elements, known.values)
        is_read = place >= 0
        if is_read.sum() < len(elements):  # An element was never appended, or is there twice.
            return None
        stages = 2 * np.where(is_read, place, len(elements)) + 1
        lengths = np.maximum(known.lengths[known.results] - len(initial), 0)
        return known.schedule(prefix, stages, 2 * lengths, is_read)

    return decide
