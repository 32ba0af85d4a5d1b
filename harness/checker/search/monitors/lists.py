"""Decides whether the history of a list is linearizable, if it only grows and has unique elements.

Each read must be a prefix of the longest one, which gives the order of the appends. So each element
is a stage of its own (:mod:`~harness.checker.search.monitors.stages`), and the reads lie between
them. The elements that were never read are the last stage.

Tests of lists use many short keys, so all keys can be decided at once.
"""

from __future__ import annotations

from itertools import chain

from harness.checker.model import State
from harness.checker.search.monitors.prefixes import Prefix, Prefixes
from harness.checker.search.monitors.stages import in_stages
from harness.checker.search.timeline import Decide, Timeline, positions
from harness.columns.arrays import (
    Flags,
    Numbers,
    first_of_each,
    grouped,
    numbers,
    place_in,
    sorted_places,
)
from harness.columns.codes import compared
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.core.units import FOREVER


def growing_list(history: Timeline) -> Decide | None:
    """The monitor for a list. None if it is replaced, is read as text, or gets an element twice."""
    prefixes = Prefixes(history)
    lists = _Lists(prefixes.rows, np.zeros_like(history.calls), 1, history.model.init)

    def decide(last: int) -> Numbers | None:
        is_wrong, order = lists.solve(prefixes.before(last))
        return None if is_wrong[0] else order

    return None if lists.is_unclear[0] else decide


def legal_lists(
    rows: Rows, owner: Numbers, count: int, initial: State
) -> tuple[Flags, Flags, Numbers]:
    """Which of ``count`` lists are wrong, which the monitor cannot decide, and the legal orders.

    ``owner`` has the list of each row. The order for list 0 comes first, and so on.
    """
    ends, never = rows.column("end"), 2 * len(rows)
    calls, returns = positions(rows.column("start"), ends, owner)
    lists = _Lists(rows, owner, count, initial)
    is_wrong, order = lists.solve(Prefix(calls, np.where(ends == FOREVER, never, returns), never))
    return is_wrong & ~lists.is_unclear, lists.is_unclear, order


class _Lists:
    """The appends and reads of some lists.

    Attributes:
        appends, reads: their places among the rows.
        contents: the different results of each list's reads, and last the initial elements.
        holders: the list of each of these results.
        results: the place of each read's result in ``contents``.
        is_unclear: for each list, whether the monitor cannot decide it.
    """

    def __init__(self, rows: Rows, owner: Numbers, count: int, initial: State) -> None:
        self.codes, self.owner = rows.table.codes, owner
        is_read = rows.labelled(lambda it: it.f in ("read", "get"))
        is_append = rows.labelled(lambda it: it.f == "append")
        self.appends, self.reads = np.flatnonzero(is_append), np.flatnonzero(is_read)
        self.values, results = rows.column("written")[is_append], rows.column("result")[is_read]
        self.results, different = grouped(owner[is_read], results)
        first = first_of_each(self.results, different)
        self.holders = owner[is_read][first]
        answers = [*self.codes.decode(results[first]), initial]
        self.contents = contents = [it if isinstance(it, tuple) else () for it in answers]
        self.lengths = numbers(map(len, contents))

        self.is_unclear = np.full(count, not isinstance(initial, tuple))
        self.is_unclear[owner[~is_read & ~is_append]] = True
        empty = np.flatnonzero(self.lengths[:-1] == 0).tolist()
        no_lists = [at for at in empty if answers[at] not in (None, "", ())]
        self.is_unclear[self.holders[no_lists]] = True
        elements, _ = grouped(owner[is_append], self.values)
        self.is_unclear[owner[is_append][np.bincount(elements)[elements] > 1]] = True

    def solve(self, prefix: Prefix) -> tuple[Flags, Numbers]:
        """Which lists have no legal order, and an order that is legal for the others."""
        is_needed = np.zeros(len(self.owner), np.bool_)
        is_needed[self.reads] = has_returned = prefix.ends[self.reads] < prefix.never
        is_wrong, longest = self._longest(np.flatnonzero(np.bincount(self.results[has_returned])))
        at_first, lists = int(self.lengths[-1]), np.arange(len(longest))
        added = [self.contents[it][at_first:] for it in longest.tolist()]
        sizes, adders = numbers(map(len, added)), self.owner[self.appends]
        seen = compared(self.codes.encode([*chain.from_iterable(added)]))
        elements, _ = grouped(
            np.append(np.repeat(lists, sizes), adders), np.append(seen, self.values)
        )
        place = place_in(elements[: len(seen)], elements[len(seen) :])
        is_needed[self.appends] = is_seen = place >= 0
        # Too few are found if an element was never appended, or is there twice.
        is_wrong |= np.bincount(adders[is_seen], minlength=len(lists)) < sizes
        until, readers = np.cumsum(sizes), self.owner[self.reads]
        unseen = np.clip(sizes[readers] + at_first - self.lengths[self.results], 0, sizes[readers])
        stages = 2 * self.owner
        stages[self.appends] += 2 * np.where(is_seen, place, until[adders]) + 1
        stages[self.reads] += 2 * (until[readers] - unseen)
        order, late = in_stages(prefix, stages, is_needed)
        is_wrong[self.owner[late]] = True
        return is_wrong, order

    def _longest(self, results: Numbers) -> tuple[Flags, Numbers]:
        """For each list, whether some ``results`` contradict each other, and the longest one."""
        results = results[sorted_places(grouped(self.holders[results], self.lengths[results])[0])]
        holders, initial = self.holders[results], len(self.contents) - 1
        before = np.where(np.diff(holders, prepend=-1) == 0, np.roll(results, 1), initial)
        old, new = (map(self.contents.__getitem__, it.tolist()) for it in (before, results))
        fits = np.array([b[: len(a)] == a for a, b in zip(old, new, strict=True)], np.bool_)
        longest = np.full(len(self.is_unclear), initial)
        is_last = np.diff(holders, append=-1) != 0
        longest[holders[is_last]] = results[is_last]
        return np.bincount(holders[~fits], minlength=len(longest)) > 0, longest
