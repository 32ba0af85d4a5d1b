"""The general search for a legal order. :mod:`harness.checker.search.moves` has its rules.

The search follows the most promising step, and goes back if that leads nowhere. It uses a spare
only after it has gone back for a while, because a later operation may need this spare. If no
configuration gets past a return, there is no legal order, and the latest such return is the
culprit's.

To try all configurations can take very long. So where the search is stuck, it tries a *local
proof*, which needs only the events shortly before. The proof begins at an *anchor*: an operation
that has returned, and after which the state is known. Operations that overlap the anchor may have
preceded it, so they are free, and no spare is used yet. This allows everything that a legal order
can do from the anchor on. If that is not enough to pass the return, no legal order does.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple, TypeAlias

from harness.checker.search.effects import CAS, NEVER, NONE, READ, WRITE, Effects
from harness.checker.search.limits import Budget
from harness.checker.search.moves import Configuration, Moves, Trail, favourite
from harness.checker.search.windows import Numbered, Windows, ceilings, places_of
from harness.columns.arrays import Numbers, sorted_places
from harness.columns.lazy import np

PRICE = 4
"""Using up a spare counts like going back by this number of returns."""
PATIENCE = 200
"""The number of steps without progress before the first local proof."""
_LONGEST_PATIENCE, _LONGEST_WAY = 10_000, 50_000
"""The steps without progress, and the returns, that the search for an earlier culprit gets."""
_DISTANCES = (0, 8, 64, 512)
"""How many returns before the call of the stuck operation a local proof looks for its anchor."""
_DEPTH = 20_000
"""The search can go back by this number of steps. If that is too few, it begins again."""
_BATCH = 256
"""The number of steps between two checks of the budget."""


_Choice: TypeAlias = tuple[Configuration, int, Iterator[Configuration] | None]
"""A configuration, the bit of its next return, and its untried steps once they are needed."""


class Found(NamedTuple):
    """The steps of a legal order, or else the number of the culprit."""

    trail: Trail
    culprit: int = NONE


def search(history: Numbered, owner: int, budget: Budget, refuted: int | None = None) -> Found:
    """Searches for a legal order of the operations on one object.

    ``refuted`` is an operation whose return is known to have none. The search then only looks for
    an earlier culprit, and gives up where that is hard or far.

    Raises:
        LimitReached: the budget is used up.
    """
    windows, depth = Windows(history, owner), _DEPTH
    if windows.first == windows.last:
        return Found(None)
    if refuted is not None and refuted - windows.first > _LONGEST_WAY:
        return Found(None, refuted)
    while True:
        window, initial = windows.around(windows.first), int(history.effects.initial[owner])
        start = (window, initial, window.all, window.changes, 0, None)
        goal = windows.last if refuted is None else refuted
        walk, patience = _Walk(Moves(windows), start, goal, depth), PATIENCE
        while not walk.run(budget, patience):
            if _is_refuted(windows, walk.moves.furthest, budget, patience):
                return Found(None, walk.moves.furthest)
            if refuted is not None and patience > _LONGEST_PATIENCE:
                return Found(None, refuted)
            patience = 4 * patience if walk.stuck_at == walk.moves.furthest else PATIENCE
            walk.stuck_at = walk.moves.furthest
        if walk.has_arrived:
            return Found(walk.trail) if refuted is None else Found(None, refuted)
        if not walk.has_forgotten:
            return Found(None, walk.moves.furthest)
        depth *= 16


class _Walk:
    """A search from a configuration. It has arrived when all returns before ``goal`` are passed."""

    def __init__(self, moves: Moves, start: Configuration, goal: int, depth: int) -> None:
        self.moves, self.goal, self.depth = moves, goal, depth
        self.has_arrived = self.has_forgotten = False
        self.trail: Trail = None
        self.stuck_at = NONE
        self._way: list[_Choice] = [(start, 0, iter([start]))]
        self._other_ways: list[tuple[int, int, list[_Choice]]] = []
        """A heap of the ways that are costlier than the current one, such as those of spares."""
        self._forgotten = start[0].first
        self._met = defaultdict[tuple[int, int, int], list[tuple[int, int, int]]](list)
        self._turn = count(0, -1)

    def run(self, budget: Budget, patience: int) -> bool:
        """Continues the search. False if it made no progress in ``patience`` steps."""
        moves, steps, failures = self.moves, 0, 0
        while not self.has_arrived and failures <= patience:
            there = self._next()
            if there is None:
                break
            before = moves.furthest
            steps += self._follow(there)
            failures = 0 if moves.furthest > before else failures + 1
            if steps >= _BATCH:
                budget.spend(steps, len(self._way) + len(self._other_ways))
                steps = 0
                self._forget()
        budget.spend(steps, len(self._way) + len(self._other_ways))
        return failures <= patience

    def _next(self) -> Configuration | None:
        """The configuration after the best step that has not been tried. None if there is none."""
        moves, way, others = self.moves, self._way, self._other_ways
        while way or others:
            if others and (not way or others[0][0] < _cost(way[-1])):
                _, _, other = heappop(others)
                if way:
                    heappush(others, (_cost(way[-1]), next(self._turn), way))
                self._way = way = other
            here, stop, steps = way[-1]
            if steps is None:
                if not self._is_new(here, stop):
                    way.pop()
                    continue
                steps = moves.of(here, stop, here[0])
                way[-1] = (here, stop, steps)
                if moves.spares.all:
                    choice: _Choice = (here, stop, moves.of(here, stop, moves.spares))
                    heappush(others, (_cost(choice) + PRICE, next(self._turn), [choice]))
            there = next(steps, None)
            if there is None:
                way.pop()
            elif moves.rises and there[4] != here[4] and self._is_overdrawn(there, stop):
                last: _Choice = (there, stop, iter([there]))
                heappush(others, (NEVER, next(self._turn), [last]))
            else:
                return there
        return None

    def _is_overdrawn(self, there: Configuration, stop: int) -> bool:
        """Whether the used spares of a counter add up to more than a later read allows."""
        window, state, _, left, _, _ = there
        early = (window.called[stop] & window.total & ~left) >> stop
        taken = sum([window.tos[stop + it] for it in places_of(early)])
        return state - taken > int(self._ceilings[window.first + stop - self.moves.windows.first])

    @cached_property
    def _ceilings(self) -> Numbers:
        return ceilings(self.moves.windows, self.goal)

    def _is_new(self, here: Configuration, stop: int) -> bool:
        """Notes a configuration, unless one that was met before dominates it (rule 4)."""
        window, state, due, left, used, _ = here
        rigid = 0 if self.moves.reuses_all else due & window.changes & ~window.total
        met = self._met[window.first + stop, state, rigid]
        for other_due, other_left, other_used in reversed(met):
            if not (other_due & ~due or left & ~other_left or other_used & ~used):
                return False
        met.append((due, left, used))
        return True

    def _follow(self, there: Configuration) -> int:
        """Moves to the next return that needs a step, and adds that configuration to the way.

        Beyond the furthest return so far, it also takes the favourite steps, while there are any.
        Most of a history needs nothing else. Returns the number of configurations.
        """
        moves, way = self.moves, self._way
        window, state, due, left, used, trail = there
        known, steps = moves.furthest, 0
        while True:
            allowed = window.at[state] & window.reads ^ window.refusals
            waiting = due ^ due & allowed | left | window.beyond
            stop = (waiting & -waiting).bit_length() - 1
            opened = window.called[stop]
            due ^= due & allowed & opened  # rule 1
            if window.queries and (served := moves.answered(window, state, due & opened)):
                due ^= served
                continue
            now = window.first + stop
            if now >= self.goal:
                self.has_arrived, self.trail = True, trail
                return steps
            if stop == window.size:
                window = moves.windows.around(now)
                due = window.fresh | window.entered(due >> stop)
                left = window.fresh & window.changes | window.entered(left >> stop)
                continue
            steps += 1
            way.append(((window, state, due, left, used, trail), stop, None))
            if now <= known or steps > _BATCH:
                break
            possible = left & opened & (window.anywhere | window.at[state] & window.cas)
            if one := favourite(window, stop, due, possible):
                place = one.bit_length() - 1
                if one & window.computed:
                    after = moves.step(state, window.tos[place])
                    if not after or (moves.rises and due & window.below(after[0])):
                        break
                    state = after[0]
                else:
                    state = window.tos[place]
                    if not one & window.cas:
                        due ^= due & window.total & opened  # rule 2
                trail = (trail, now, window.operations[place], state)
                due ^= due & one
                left ^= one
            elif due >> stop & 1:
                break
            else:
                left ^= 1 << stop
        moves.furthest = max(known, now)
        return steps

    def _forget(self) -> None:
        """Forgets the choices that are more than ``depth`` returns old, to bound the memory."""
        oldest = self.moves.furthest - self.depth
        if oldest > self._forgotten + self.depth:
            for way in (self._way, *(way for _, _, way in self._other_ways)):
                del way[: bisect_left(way, oldest, key=_position)]
            self._other_ways[:] = sorted(it for it in self._other_ways if it[2])
            self._met.clear()
            self.has_forgotten, self._forgotten = True, oldest


def _position(choice: _Choice) -> int:
    here, stop, _ = choice
    return here[0].first + stop


def _cost(choice: _Choice) -> int:
    """The search prefers configurations that have passed many returns with few spares."""
    _, _, _, _, used, _ = choice[0]
    return PRICE * used.bit_count() - _position(choice)


def fails_from_any_state(effects: Effects, culprit: int, budget: Budget) -> bool:
    """Whether a local proof shows that no initial state gets past the return of an operation.

    Raises:
        LimitReached: the budget is used up.
    """
    first, last = effects.owner.searchsorted(effects.owner[culprit] + np.arange(2))
    own, end = effects[first:last], effects.ends[culprit]
    earlier = np.flatnonzero(own.ends < effects.calls[culprit])
    anchors = earlier[sorted_places(own.ends[earlier])[-2 * _DISTANCES[-1] :]]
    # What has returned before all possible anchors plays no part.
    near, _ = own[own.ends > own.calls[anchors].min(initial=end)].before(end + 1)
    windows = Windows(Numbered(near), int(effects.owner[culprit]))
    for operation in range(windows.first, windows.last):
        windows.around(operation)
    return len(anchors) > 0 and _is_refuted(windows, windows.last - 1, budget, PATIENCE)


def _is_refuted(windows: Windows, stuck: int, budget: Budget, patience: int) -> bool:
    """Whether a local proof shows that no legal order passes the return of an operation."""
    for distance in _DISTANCES:
        start = _anchored(windows, stuck, distance)
        if start is None:
            return False
        for reuses_all in (True, False):
            moves = Moves(windows, reuses_spares=True, reuses_all=reuses_all)
            moves.furthest = stuck
            walk = _Walk(moves, start, stuck + 1, depth=NEVER)
            if walk.run(budget, patience) and not walk.has_arrived:
                return True
    return False


def _anchored(windows: Windows, stuck: int, distance: int) -> Configuration | None:
    """The configuration after the last anchor that returned some returns before a call."""
    history = windows.history
    before = int(history.ends.searchsorted(history.calls[stuck])) - distance
    for anchor in reversed(range(max(windows.first, before - _DISTANCES[-1]), before)):
        window = windows.around(anchor)
        place = anchor - window.first
        kind, own = window.kinds[place], 1 << place
        # An operation that has returned in an earlier window could follow a carried anchor.
        if kind in (READ, WRITE, CAS) and own & window.fresh:
            first_open = next(at for at, called in enumerate(window.called) if called & own)
            left = window.changes >> first_open << first_open & ~own
            state = window.ats[place] if kind == READ else window.tos[place]
            return window, state, window.all & ~window.called[place], left, 0, None
    return None
