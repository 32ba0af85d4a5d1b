"""Tries to order the operations of registers in one pass, which is enough for most histories.

The pass takes the operations in order of return. A change usually takes effect when it returns, and
an observer is satisfied by any state since its call. If an operation needs another state, open
changes that lead to it are added, either now or directly before a recent write. The write hides
them from all that follows, so the order stays legal. If that is impossible, the pass revises its
latest choices for a while, and then leaves the key to the general search.

The pass does not try all orders. So it refutes a key only if a value was certainly replaced.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, TypeAlias

from harness.checker.search.built_in import Actions
from harness.checker.search.effects import CAS, NONE, READ, READ_OTHER, WRITE, Effects
from harness.checker.search.limits import Budget
from harness.checker.search.orders import Periods, legal_order
from harness.checker.search.timeline import positions
from harness.columns.arrays import LOWEST, numbers, ranked
from harness.columns.codes import ABSENT
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.core.units import FOREVER

PATIENCE = 100
"""The number of revisions without progress after which the pass leaves a key."""
_CHOICES = 100
"""The number of latest choices that can be revised."""
_REACH = 64
"""The pass finds an open change if it returns within this number of returns."""
_LONGEST_CHAIN, _MOST_CHAINS = 3, 20
"""How many open changes may be added for one operation, and how many such rows are tried."""
_OPERATIONS_PER_REVISION = 1_000
"""A revision takes about as long as the refutation needs for this number of operations."""
_SHORT = 3_000
"""Up to this number of operations, the pass takes less time than the monitor needs to begin."""

_Trail: TypeAlias = tuple[Any, int, int, int]
"""The earlier trail, the time and the operation of the last step, and the state after it."""
_Changes: TypeAlias = tuple[int, ...]
_Way: TypeAlias = tuple[_Trail, _Changes]
"""A trail, and those of its changes that have not returned."""
_Choice: TypeAlias = tuple[int, _Trail, _Changes, _Way | None, Iterator[_Way] | None]
"""An operation, the way before it, the way that was tried first, and the other ways."""


class FirstTry:
    """The pass over some registers. Their operations are numbered by key, and then by return.

    Attributes:
        open_keys: the codes of the keys for which no legal order was found.
        refuted: an operation whose return no legal order passes, if the pass ``stops`` at one.
    """

    def __init__(self, actions: Actions, budget: Budget, *, stops: bool) -> None:
        """Raises LimitReached if the budget is used up."""
        budget.check()
        kept = (actions.kind >= READ).nonzero()[0]
        rows = actions.rows[kept]
        keys, ends = rows.column("key"), rows.column("end")
        order = np.lexsort((ends, keys))
        kept, keys = kept[order], keys[order]
        self._rows = rows[order]
        self._initial = actions.initial
        self._budget = budget
        self._kind, self._at = actions.kind[kept], actions.at[kept]
        self._to = np.where(self._kind >= WRITE, actions.to[kept], ABSENT)
        self._start, self._end = self._rows.column("start"), ends[order]
        # Python reads single items of these faster than those of arrays.
        self._kinds, self._ats = self._kind.data, self._at.data
        self._starts, self._ends = self._start.data, self._end.data
        self._tos: list[int] = self._to.tolist()
        firsts = ((keys[1:] != keys[:-1]).nonzero()[0] + 1).tolist()
        self._bounds = [0, *firsts, len(keys)] if len(keys) else []
        self._trails: dict[int, _Trail] = {}
        self._choices = deque[_Choice](maxlen=_CHOICES)
        self.open_keys: list[int] = []
        self.refuted: Rows | None = None
        for first, last in pairwise(self._bounds):
            self._first, self._last = first, last
            self._spares = bisect_left(self._ends, FOREVER, first, last)
            stuck = self._walk(first, (None, LOWEST, NONE, self._initial), ())
            if stuck == NONE:
                continue
            stuck, is_refuted = self._revise(stuck)
            if stuck != NONE:
                self.open_keys.append(int(keys[stuck]))
            if stops and is_refuted:
                self.refuted = self._rows[stuck : stuck + 1]
                return

    def _walk(self, first: int, trail: _Trail, taken: _Changes) -> int:
        """Takes the likeliest steps from an operation on. Returns where it is stuck, or NONE."""
        kinds, ats, tos, starts, ends = self._kinds, self._ats, self._tos, self._starts, self._ends
        note, state = self._choices.append, trail[3]
        for own in range(first, self._spares):
            kind = kinds[own]
            if kind < WRITE:
                if (ats[own] == state) == (kind == READ):
                    continue
                if trail[1] >= starts[own] and self._was_allowed(own, trail):
                    continue
            elif own in taken:
                place = taken.index(own)
                taken = taken[:place] + taken[place + 1 :]
                continue
            elif kind == WRITE or ats[own] == state:
                state = tos[own]
                if kind == WRITE and trail[1] < starts[own]:
                    trail = (trail, ends[own], own, state)
                    continue
                if kind == CAS or state == trail[3] or not self._is_unwanted(own, trail[3]):
                    before, trail = trail, (trail, ends[own], own, state)
                    note((own, before, taken, (trail, taken), None))
                    continue
            way = self._short_way(own, trail, taken)
            note((own, trail, taken, way, None))
            if way is None:
                return own
            trail, taken = way
            state = trail[3]
        self._trails[self._first] = trail
        self._choices.clear()
        return NONE

    def _revise(self, furthest: int) -> tuple[int, bool]:
        """Tries other ways. Returns where it is stuck or NONE, and whether that is a refutation."""
        choices, revisions, is_refuted = self._choices, 0, False
        met = set[object]()
        before_proof = min((self._last - self._first) // _OPERATIONS_PER_REVISION + 1, PATIENCE)
        while choices and revisions <= PATIENCE and not is_refuted:
            own, trail, taken, tried, ways = choices.pop()
            if ways is None:
                ways = self._ways(own, trail, taken)
                met.add(tried and _summary(own, tried))
            way = next(ways, None)
            if way is None:
                continue
            choices.append((own, trail, taken, tried, ways))
            if (summary := _summary(own, way)) in met:
                continue
            met.add(summary)
            self._budget.spend(1, len(choices))
            if (stuck := self._walk(own + 1, *way)) == NONE:
                return NONE, False
            revisions += 1
            if stuck > furthest:
                furthest, revisions = stuck, 0
                met.clear()
            is_refuted = revisions == before_proof and self._is_replaced(furthest)
        choices.clear()
        return furthest, is_refuted or self._is_replaced(furthest)

    def _was_allowed(self, observer: int, trail: _Trail) -> bool:
        """Whether an earlier state since its call allowed an observer."""
        start, at = self._starts[observer], self._ats[observer]
        is_read = self._kinds[observer] == READ
        while trail[1] >= start and trail[0]:
            trail = trail[0]
            if (trail[3] == at) == is_read:
                return True
        return False

    def _is_unwanted(self, write: int, state: int) -> bool:
        """Whether the operations that are called after a write need the state before it."""
        kinds, ats, starts, end = self._kinds, self._ats, self._starts, self._ends[write]
        for later in range(write + 1, self._spares):
            if starts[later] > end:
                kind = kinds[later]
                if kind == WRITE:
                    break
                if ats[later] == self._tos[write]:
                    return kind == READ_OTHER
                if kind != READ_OTHER:
                    return ats[later] == state
        return False

    def _short_way(self, own: int, trail: _Trail, taken: _Changes) -> _Way | None:
        """Hides a write behind the last step, or adds the one open change that allows a return."""
        kinds, tos, now = self._kinds, self._tos, self._ends[own]
        if kinds[own] == WRITE:
            before, time, last, state = trail
            if before and kinds[last] == WRITE:
                return ((before, time, own, tos[own]), time, last, state), taken
            return None
        for source in self._sources(own, own):
            if source >= self._spares:
                break
            if source not in taken and (kinds[source] == WRITE or self._ats[source] == trail[3]):
                trail = (trail, now, source, tos[source])
                return (trail, now, own, tos[own]) if kinds[own] == CAS else trail, (*taken, source)
        return None

    def _ways(self, own: int, trail: _Trail, taken: _Changes) -> Iterator[_Way]:
        """The ways in which a returning operation can take effect, the shortest first."""
        kind = self._kinds[own]
        places: list[tuple[_Trail, int, tuple[_Trail, ...]]] = []
        before, later = trail, tuple[_Trail, ...]()
        while before[1] >= self._starts[own] and before[0]:
            later = (before, *later)
            before, time, operation, _ = before
            if self._kinds[operation] == WRITE:
                places.append((before, time, later))
        places.insert(len(places) if kind == WRITE else 0, (trail, self._ends[own], ()))
        for chain in self._chains(own, taken):
            called = max([self._starts[it] for it in chain])
            first, at = self._kinds[chain[0]], self._ats[chain[0]]
            for before, time, later in places:
                if called > time or (first == CAS and before[3] != at):
                    continue
                for change in chain if kind >= WRITE else chain[:-1]:
                    before = (before, time, change, self._tos[change])
                for _, then, operation, state in later:
                    before = (before, then, operation, state)
                yield before, taken + chain[:-1]

    def _chains(self, own: int, taken: _Changes) -> Iterator[_Changes]:
        """Rows of open changes that end with a returning operation. Each allows the next one.

        Those with unanswered changes come last, because later operations may need these.
        """
        if self._kinds[own] >= WRITE:
            yield (own,)
        chains: list[_Changes] = [] if self._kinds[own] == WRITE else [(own,)]
        with_spares: list[_Changes] = []
        for chain in chains:
            for change in self._sources(chain[0], own):
                if change in taken or change in chain:
                    continue
                longer = (change, *chain)
                if max(longer) < self._spares:
                    yield longer
                else:
                    with_spares.append(longer)
                if self._kinds[change] == WRITE:
                    if change >= self._spares:
                        break
                elif len(longer) <= _LONGEST_CHAIN and len(chains) < _MOST_CHAINS:
                    chains.append(longer)
        yield from with_spares

    def _sources(self, needing: int, returning: int) -> Iterator[int]:
        """The changes that are open at a return, and whose state allows an operation."""
        tos, starts, now = self._tos, self._starts, self._ends[returning]
        at, near = self._ats[needing], min(returning + _REACH, self._spares)
        for first, last in (returning + 1, near), (self._spares, self._last):
            if first == self._spares:  # The unanswered changes are in order of call.
                last = bisect_right(starts, now, first, last)
            if self._kinds[needing] == READ_OTHER:
                changes = (it for it in range(first, last) if starts[it] <= now)
                yield from (it for it in changes if tos[it] not in (at, ABSENT))
                continue
            try:
                while True:
                    first = tos.index(at, first, last) + 1
                    if starts[first - 1] <= now:
                        yield first - 1
            except ValueError:
                continue

    def _is_replaced(self, own: int) -> bool:
        """Whether all sources of a needed state had returned before an earlier change began."""
        if self._kinds[own] not in (READ, CAS):
            return False
        part, at = slice(self._first, self._last), self._ats[own]
        to, start, end = self._to[part], self._start[part], self._end[part]
        returns = end[(to == at) & (start <= self._ends[own])].tolist()
        if not returns and at != self._initial:
            return True
        is_between = (start > max(returns, default=LOWEST)) & (end < self._starts[own])
        return bool(np.count_nonzero(is_between & (to != ABSENT)))

    def order(self) -> Rows:
        """The legal orders that were found, one key after the other."""
        sizes = np.diff(numbers(self._bounds))
        owner = np.repeat(np.arange(len(sizes)), sizes)
        calls, ends = positions(self._start, self._end, owner)
        steps: list[int] = []
        for first, last in reversed([*pairwise(self._bounds)]):
            trail = self._trails.get(first)
            while trail and trail[0]:
                trail, time, operation, state = trail
                steps += (state, operation, bisect_left(self._ends, time, first, last))
            steps += (self._initial, NONE, first)
        returning, operations, states = numbers(reversed(steps)).reshape(-1, 3).T
        # Each operation of the earlier keys has two positions.
        begins = np.where(operations == NONE, 2 * returning - 1, ends[returning])
        is_ordered = np.array([it in self._trails for it in self._bounds[:-1]], bool)[owner]
        initial = np.full(len(sizes), self._initial)
        effects = Effects(owner, calls, ends, self._kind, self._at, self._to, initial, _no_step)
        required = is_ordered & (self._end != FOREVER)
        return self._rows[legal_order(effects, Periods(begins, operations, states), required)]


def is_promising(actions: Actions) -> bool:
    """False for a long history with unique values, for which the monitor is faster."""
    if len(actions.kind) <= _SHORT or np.count_nonzero(actions.kind == READ_OTHER):
        return True
    values = actions.to[actions.kind >= WRITE]
    return ranked(values)[1] < len(values)


def _summary(own: int, way: _Way) -> object:
    """What mostly decides how a way continues after an operation."""
    (before, time, _, state), taken = way
    return own, state, time, before and before[3], frozenset(taken)


def _no_step(_state: int, _change: int) -> tuple[()]:
    return ()
