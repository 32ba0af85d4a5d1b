"""A depth-first search for a legal order that satisfies a level, for any model.

Most histories are almost linearizable, so it first tries the choices that keep the order close to
real time. It serves the operation that returned first, if necessary with a write of the value that
this operation needs.

A wrong choice often shows only much later. So if the search makes no progress, it *jumps* back and
tries the next candidate of an earlier choice. It returns to the skipped orders later.

A weak level also lets some clients run far ahead of an operation that is stuck, which hides the
wrong choice. So a change must have begun within a *reach* after the return of the first operation
that is missing. The reach grows only while the search is stuck. Only a search without this bound
proves that there is no order.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice, product

from harness.checker.levels.effort import Effort
from harness.checker.levels.order import Order
from harness.checker.levels.precedences import READS, WRITES
from harness.checker.levels.store import SEES, Store
from harness.checker.model import Kind

NEAR = 12
"""If there is no order, the suspects are this many operations on both sides of the longest one's
end."""

LOOK_BACK = 1_000
"""Their predecessors are suspects too, unless they are more than this many places earlier."""

DEAD_ENDS = 16
"""The search jumps after this many dead ends without progress. It visits each of them only once."""

JUMP = 4
"""The number of choices that the shortest jump undoes. One of twice the length is half as frequent.
"""

CONCURRENT = 64
"""Besides those within the reach, this many ready operations are considered."""

PATIENCE = 128
"""The reach grows after this many dead ends without progress, and after each doubling of them."""


@dataclass(slots=True)
class _Choice:
    """A point of the order at which the search chooses a change, with the state after it.

    It is ``unfinished`` if a jump has left one of its moves, which must then be tried again.
    """

    length: int
    moves: Iterator[tuple[int, int]]
    unfinished: bool = False


def search(store: Store, level: str, effort: Effort) -> list[int] | None:
    """A few operations near the reason why a level is violated. None if it is satisfied.

    Raises:
        LimitReached: the effort is used up.
    """
    effort.begin(len(store))
    order = Order(store, level)
    order.observe(order.ready)
    bounded = _Search(order, effort, reach=0)
    if bounded.run() or _Search(order, effort, reach=len(store)).run():
        return None
    return _with_predecessors(store, bounded.near)


class _Search:
    """Continues an order. ``reach`` is the least reach, as a number of places."""

    def __init__(self, order: Order, effort: Effort, reach: int) -> None:
        self._order, self._effort = order, effort
        self._least_reach = self._reach = reach
        self._stack = [self._choice()]
        self._failed: set[int] = set()
        self._furthest, self._dead_ends = -1, 0
        self.near: list[int] = []

    def run(self) -> bool:
        """Whether the order was completed. Otherwise it is as it was."""
        order, stack = self._order, self._stack
        while order.missing and stack:
            choice = stack[-1]
            self._effort.step(len(order) - choice.length)
            order.truncate(choice.length)
            if order.ready[0] > self._furthest:
                self._furthest, self._dead_ends, self._reach = order.ready[0], 0, self._least_reach
            if move := next(choice.moves, None):
                order.change(*move)
                if order.key not in self._failed:
                    stack.append(self._choice())
            elif choice.unfinished:
                stack[-1] = self._choice()
            else:
                self._turn_back()
        return not order.missing

    def _turn_back(self) -> None:
        order, stack = self._order, self._stack
        self.near = self.near if self._dead_ends else _near(order)
        self._failed.add(order.key)
        stack.pop()
        self._dead_ends += 1
        if self._dead_ends % DEAD_ENDS == 0 and stack:
            jumps = self._dead_ends // DEAD_ENDS
            del stack[max(len(stack) - JUMP * (jumps & -jumps), 1) :]
            stack[-1].unfinished = True
        is_doubled = self._dead_ends >= PATIENCE and self._dead_ends.bit_count() == 1
        if is_doubled and self._reach < len(order.store):
            self._reach = 4 * self._reach + JUMP
            self._failed.clear()

    def _choice(self) -> _Choice:
        return _Choice(len(self._order), self._moves())

    def _moves(self) -> Iterator[tuple[int, int]]:
        """The changes that can come next. The order is restored before each further one."""
        order, tried = self._order, set[int]()
        limit = order.ready[0] + self._reach
        unanswered = bisect_left(order.ready, order.store.answered)
        answered = order.ready[: min(unanswered, CONCURRENT + self._reach)]
        for ready in answered + order.ready[unanswered:]:
            if order.horizons[ready] > limit:
                continue
            self._effort.step()
            for place in _serving(order, ready):
                if place not in tried and order.horizons[place] <= limit:
                    tried.add(place)
                    for after in order.following(place):
                        if order.stranded(place, after) is None:
                            yield place, after


def _serving(order: Order, place: int) -> Iterator[int]:
    """The changes to try for a ready operation: those that help it, and itself."""
    store = order.store
    kind, state = store.kinds[place], order.states[store.objects[place]]
    if place >= store.answered:
        if _is_useful(order, place):
            yield place
        return
    if kind == Kind.WRITE or (kind in SEES and store.at[place] != state):
        # A compare-and-set that is under way would lose its chance.
        swaps = order.swaps.get(state, ())
        yield from (
            it for it in swaps[:NEAR] if it < store.answered and order.horizons[it] <= place
        )
    if kind in SEES and not order.following(place):
        writes = order.writes.get(store.at[place], ())
        yield from (it for it in writes[:NEAR] if order.horizons[it] <= place)
    elif kind > Kind.QUERY:
        yield place


def _is_useful(order: Order, place: int) -> bool:
    """Whether to try an unanswered change.

    It precedes nothing, so it can wait until the next operation of its object is ready. If that one
    does not depend on the new value of a register, the order is also legal without the change.
    """
    store = order.store
    if not store.has_only_registers:
        return True
    to = store.to[place]
    return bool(
        order.reads.get(to) or order.swaps.get(to) or order.queries.get(store.objects[place])
    )


def _with_predecessors(store: Store, places: list[int]) -> list[int]:
    """Adds to each operation the last read and the last write before it in its session."""
    found = {*places}
    for place, kinds in product(places, (READS, WRITES)):
        earlier = range(place - 1, max(place - LOOK_BACK, -1), -1)
        own = (it for it in earlier if store.sessions[it] == store.sessions[place])
        found.update(islice((it for it in own if store.kinds[it] in kinds), 1))
    return [*found]


def _near(order: Order) -> list[int]:
    """The last operations of an order, the first ready ones, and those that these would strand."""
    ready = order.ready[:NEAR]
    stranded = (order.stranded(it, after) for it in ready for after in order.following(it))
    return [*order.last(NEAR), *ready, *(it for it in stranded if it is not None)]
