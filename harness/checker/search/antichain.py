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

from collections import defaultdict
from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple

from harness.checker.search.effects import CAS, NONE, READ, WRITE
from harness.checker.search.limits import Budget
from harness.checker.search.moves import Configuration, Moves, Trail
from harness.checker.search.windows import Numbered, Windows

PRICE = 12
"""Using up a spare counts like going back by this number of returns."""
HASTE = 16
"""After this number of steps without progress, a spare counts one return less."""
PATIENCE = 200
"""The number of steps without progress before the first local proof."""
_LONGEST_PATIENCE = 10_000
_DISTANCES = (0, 8, 64, 512)
"""How many returns before the call of the stuck operation a local proof looks for its anchor."""
_DEPTH = 20_000
"""The search can go back by this number of steps. If that is too few, it begins again."""
_BATCH = 256
"""The number of steps between two checks of the budget."""


class Found(NamedTuple):
    """The steps of a legal order, or else the number of the culprit."""

    trail: Trail
    culprit: int = NONE


def search(history: Numbered, owner: int, budget: Budget, refuted: int | None = None) -> Found:
    """Searches for a legal order of the operations on one object.

    ``refuted`` is an operation whose return is known to have none. The search then only looks for an
    earlier culprit, and gives up where that is hard.

    Raises:
        LimitReached: the budget is used up.
    """
    windows, depth = Windows(history, owner), _DEPTH
    if windows.first == windows.last:
        return Found(None)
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
        self._stack: list[tuple[int, Iterator[Configuration]]] = [(0, iter([start]))]
        """The untried steps of each configuration on the way, with its cost."""
        self._costly: list[tuple[int, int, Configuration, int]] = []
        """A heap of the configurations in which spares are still to be tried."""
        self._met = defaultdict[tuple[int, int, int], list[tuple[int, int, int]]](list)
        self._turn = count(0, -1)

    def run(self, budget: Budget, patience: int) -> bool:
        """Continues the search. False if it made no progress in ``patience`` steps."""
        moves, stack, costly, goal = self.moves, self._stack, self._costly, self.goal
        steps = failures = 0
        while stack or costly:
            if costly and (not stack or costly[0][0] - failures // HASTE < stack[-1][0]):
                cost, _, here, stop = heappop(costly)
                stack.append((cost, moves.of(here, stop, moves.spares)))
            there = next(stack[-1][1], None)
            if there is None:
                stack.pop()
                continue
            window, state, due, left, used, trail = there
            while True:  # Go on to the next return of an operation that is due or left.
                size = window.size
                allowed = window.at[state] & window.reads ^ window.refusals
                waiting = (due | left) & ~allowed | 1 << size
                stop = (waiting & -waiting).bit_length() - 1
                opened = window.called[stop]
                due &= ~(allowed & opened)  # rule 1
                if window.queries and (
                    served := moves.answered(window, state, due & opened & window.queries)
                ):
                    due ^= served
                    continue
                now = window.first + stop
                if now >= goal:
                    self.has_arrived, self.trail = True, trail
                    budget.spend(steps)
                    return True
                if stop < size:
                    break
                window = moves.windows.around(now)
                due = window.fresh | window.entered(due >> size)
                left = window.fresh & window.changes | window.entered(left >> size)
            steps += 1
            if now > moves.furthest:
                moves.furthest, failures = now, 0
            else:
                failures += 1
                met = self._met[
                    now, state, 0 if moves.reuses_all else due & window.changes & ~window.total
                ]
                if any(not (a & ~due or left & ~b or c & ~used) for a, b, c in reversed(met)):
                    continue
                met.append((due, left, used))
            here = (window, state, due, left, used, trail)
            cost = PRICE * used.bit_count() - now
            stack.append((cost, moves.of(here, stop, window)))
            if moves.spares.all:
                heappush(costly, (cost + PRICE, next(self._turn), here, stop))
            if steps >= _BATCH or failures > patience:
                budget.spend(steps)
                steps = 0
                self._forget()
                if failures > patience:
                    return False
        budget.spend(steps)
        return True

    def _forget(self) -> None:
        """Forgets the older half of the way if it is long, so that the memory stays bounded."""
        if len(self._stack) > self.depth:
            del self._stack[: self.depth // 2]
            self._costly[:] = sorted(it for it in self._costly if it[0] <= self._stack[0][0])
            self._met.clear()
            self.has_forgotten = True


def _is_refuted(windows: Windows, stuck: int, budget: Budget, patience: int) -> bool:
    """Whether a local proof shows that no legal order passes the return of an operation."""
    for distance in _DISTANCES:
        start = _anchored(windows, stuck, distance)
        if start is None:
            return False
        for reuses_all in (True, False):
            moves = Moves(windows, reuses_spares=True, reuses_all=reuses_all)
            moves.furthest = stuck
            walk = _Walk(moves, start, stuck + 1, depth=patience + _DEPTH)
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
