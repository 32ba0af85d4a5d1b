"""Tries to order the operations of a rising counter by its reads, which is enough for most.

The different results of the reads divide the count into *steps*. Each step needs additions that
fill it exactly, and that had been called before its reads returned. The additions that return first
are preferred, and unanswered ones (*spares*) come last, because they can wait for ever.

This is a problem of bin packing, so the try gives up after a while. It never refutes a history.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from heapq import heappop, heappush, nsmallest
from itertools import count
from typing import Any, TypeAlias

from harness.checker.search.effects import NEVER, READ, Effects
from harness.checker.search.limits import Budget
from harness.checker.search.orders import with_idle
from harness.columns.arrays import Numbers, distinct_of, members, sorted_places
from harness.columns.lazy import np

PATIENCE = 20_000
"""The number of fillings without progress after which the try gives up."""
_CHOICES = 2_000
"""The number of latest choices that can be revised."""
_LARGEST = 4096
"""The possible sums of amounts are the bits of a number, so larger amounts take too long."""
_BATCH = 256

_Filling: TypeAlias = tuple[Sequence[int], Sequence[int], int, "_Spent"]
"""The additions in a step, the open ones that are left, the latest call, and the spent spares."""
_Spent: TypeAlias = tuple[int, tuple[int, ...]]
"""The sum of some spares, and how many of them there are of each amount."""


def try_counter(effects: Effects, budget: Budget) -> Numbers | None:
    """A legal order of the operations on one rising counter. None if the try found none.

    Raises:
        LimitReached: the budget is used up.
    """
    is_read = effects.kind == READ
    reads = np.flatnonzero(is_read)
    adds = np.flatnonzero(~is_read & (effects.to > 0))
    zeros = np.flatnonzero(~is_read & (effects.to == 0) & (effects.ends != NEVER))
    adds = adds[sorted_places(effects.ends[adds])]
    counts, step_of_read = distinct_of(effects.at[reads] - effects.initial[effects.owner[0]])
    returned = np.full(len(counts), NEVER)
    called = np.zeros(len(counts), np.int64)
    np.minimum.at(returned, step_of_read, effects.ends[reads])
    np.maximum.at(called, step_of_read, effects.calls[reads])
    returned = np.minimum.accumulate(returned[::-1])[::-1]
    called = np.maximum.accumulate(called)
    if (counts < 0).any() or (effects.to[adds] > _LARGEST).any():
        return None
    step_of_add = _Steps(effects[adds], counts, called, returned).fill(budget)
    if step_of_add is None:
        return None
    is_needed = (step_of_add < len(counts)) | (effects.ends[adds] != NEVER)
    places = np.append(adds[is_needed], reads)
    stages = np.append(2 * step_of_add[is_needed], 2 * step_of_read + 1)
    order = places[np.lexsort((effects.calls[places], stages))]
    if (np.maximum.accumulate(effects.calls[order]) > effects.ends[order]).any():
        return None
    return np.append(order, zeros)[with_idle(effects.calls[order], effects.calls[zeros])]


class _Steps:
    """The steps of a counter. Its additions are numbered by return, and the spares by call.

    ``called`` has the last call of a read up to each step, and ``returned`` the first return of a
    read from each step on.
    """

    def __init__(self, adds: Effects, counts: Numbers, called: Numbers, returned: Numbers) -> None:
        answered = int(adds.ends.searchsorted(NEVER))
        # Python reads single items of these faster than those of arrays.
        self._calls = adds.calls.data
        self._ends = adds.ends.data
        self._amounts = adds.to.data
        self._called = called.tolist()
        self._returned = returned.tolist()
        self._heights = np.diff(counts, prepend=0).tolist()
        first_step = returned.searchsorted(adds.calls[:answered])
        by_step = sorted_places(first_step)
        self._by_step = by_step.data
        self._bounds = first_step[by_step].searchsorted(np.arange(len(counts) + 1)).tolist()
        spares = answered + sorted_places(adds.calls[answered:])
        amounts, ranks = distinct_of(adds.to[spares])
        self._spares = [spares[own].tolist() for own in members(ranks, len(amounts))]
        # A read has all additions that returned before its call, and spares can only add the rest.
        due = np.append(0, np.cumsum(adds.to))[adds.ends.searchsorted(called)]
        self._room = np.minimum.accumulate((counts - due)[::-1])[::-1].tolist()

    def fill(self, budget: Budget) -> Numbers | None:
        """The step of each addition. Those that no read has seen are beyond the last one."""
        last = len(self._heights)
        turn = count(0, -1)
        step_of = np.full(len(self._amounts), last)
        if not last:
            return step_of
        first = self._fillings(0, (), 0, (0, (0,) * len(self._spares)))
        # Another filling of a step costs as much as going back by one step.
        choices: list[tuple[int, int, int, Iterator[_Filling], Any]] = [(0, 0, 0, first, None)]
        met = set[object]()
        furthest = tries = progress_at = 0
        while choices and furthest < last and tries - progress_at < PATIENCE:
            cost, _, step, fillings, before = heappop(choices)
            if (filling := next(fillings, None)) is None:
                continue
            if (tries := tries + 1) % _BATCH == 0:
                budget.spend(_BATCH, len(choices))
            heappush(choices, (cost + 1, next(turn), step, fillings, before))
            taken, left, now, spent = filling
            if spent[0] > self._room[step] or (summary := (step, spent, *left)) in met:
                continue
            met.add(summary)
            trail = before, step, taken
            further = self._fillings(step + 1, left, now, spent)
            heappush(choices, (cost - 1, next(turn), step + 1, further, trail))
            if step == furthest:
                furthest += 1
                progress_at = tries
                if len(choices) > 2 * _CHOICES:
                    choices = nsmallest(_CHOICES, choices)
                    met.clear()
        if furthest < last:
            return None
        steps = step_of.data
        while trail:
            trail, step, taken = trail
            for add in taken:
                steps[add] = step
        return step_of

    def _fillings(
        self, step: int, left: Sequence[int], now: int, spent: _Spent
    ) -> Iterator[_Filling]:
        """The ways to fill a step. No addition that is left may return before a call in it."""
        calls, ends, amounts = self._calls, self._ends, self._amounts
        adds = sorted([*left, *self._by_step[self._bounds[step] : self._bounds[step + 1]]])
        height = self._heights[step]
        now = max(now, self._called[step])
        beginnings = []
        for place, add in enumerate(adds):
            if ends[add] > now:
                beginnings.append((place, height, now, ends[add]))
            if (height := height - amounts[add]) < 0:
                break
            now = max(now, calls[add])
        else:
            beginnings.append((len(adds), height, now, NEVER))
        for has_spares in (False, True) if self._spares else (False,):
            for place, height, now, until in reversed(beginnings):
                first, left = adds[:place], adds[place:]
                if not height:
                    yield first, left, now, spent
                    continue
                offered = [add for add in left[1:] if calls[add] < until]
                spares = self._offered(step, spent, height, until) if has_spares else {}
                if has_spares and not spares:
                    continue
                for more in self._subsets([*offered, *spares], height):
                    total = spent[0]
                    numbers = [*spent[1]]
                    for spare in spares.keys() & more:
                        total += amounts[spare]
                        numbers[spares[spare]] += 1
                    others = [add for add in left if add not in more]
                    latest = max(now, *map(calls.__getitem__, more))
                    yield [*first, *more], others, latest, (total, tuple(numbers))

    def _offered(self, step: int, spent: _Spent, height: int, until: int) -> dict[int, int]:
        """The next spares that may fit into a step, each with the place of its amount."""
        room = min(height, self._room[step] - spent[0])
        until = min(until, self._returned[step])
        offered = {}
        for place, (spares, used) in enumerate(zip(self._spares, spent[1], strict=True)):
            most = min(used + room // self._amounts[spares[0]], len(spares))
            called = bisect_left(spares, until, used, max(used, most), key=self._calls.__getitem__)
            offered.update(dict.fromkeys(spares[used:called], place))
        return offered

    def _subsets(self, adds: Sequence[int], height: int) -> Iterator[tuple[int, ...]]:
        """The subsets with a sum, the earliest first. Of equal amounts they have the first ones."""
        amounts = [*map(self._amounts.__getitem__, adds)]
        sums = [1]
        for amount in reversed(amounts):
            sums.append(sums[-1] | sums[-1] << amount)
        sums.reverse()
        starts: list[tuple[int, int, tuple[int, ...], int]] = [(0, height, (), 0)]
        while starts:
            place, height, taken, skipped = starts.pop()
            while height and sums[place] >> height & 1:
                amount = amounts[place]
                place += 1
                fits = amount <= height and sums[place] >> (height - amount) & 1
                if fits and not skipped >> amount & 1:
                    starts.append((place, height, taken, skipped | 1 << amount))
                    taken += (adds[place - 1],)
                    height -= amount
            if not height:
                yield taken
