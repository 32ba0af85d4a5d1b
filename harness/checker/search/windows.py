"""Divides a history into windows, in which sets of operations are short bit masks.

The answered operations are numbered in order of return, and the unanswered ones follow in order of
call. A window covers some consecutive returns of one object. It has a bit for each answered
operation that is open at one of them. The lowest bit of a mask is the operation that returns first.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import accumulate

from harness.checker.search.effects import (
    CAS,
    NEVER,
    OTHER,
    QUERY,
    READ,
    READ_OTHER,
    UPDATE,
    WRITE,
    Effects,
)
from harness.columns.arrays import Numbers, sorted_places
from harness.columns.codes import LIMIT
from harness.columns.lazy import np

SIZE = 100
"""The number of returns in a window."""
_KEPT = 512
"""The number of windows that are kept. Others are made again when a search returns to them."""
_BITS = [1 << place for place in range(SIZE)]


def places_of(mask: int) -> Iterator[int]:
    """The places of the bits in a mask, lowest first."""
    while mask:
        lowest = mask & -mask
        mask ^= lowest
        yield lowest.bit_length() - 1


class Masks:
    """Some operations, each with a bit, and the masks of those that have something in common.

    Attributes:
        operations, kinds, ats, tos: the number and the columns of the operation of each bit.
        of_kind, at, to: the operations with each value in a column of :class:`Effects`, if their
            kind has such a value.
        reads: those that are allowed, or refused, only in the state ``at``.
        total: those that are allowed in every state, and change it.
        assignments: the changes whose new state is ``to``.
        computed: the changes whose effect only ``Effects.step`` knows.
    """

    def __init__(self, history: Numbered, first: int, last: int, later: list[int]) -> None:
        self.operations = [*range(first, last), *later]
        self.kinds, self.ats, self.tos = (
            column[first:last].tolist() + [column[it] for it in later] for column in history.columns
        )
        self.of_kind = of_kind = [0] * (OTHER + 1)
        self.at = at = defaultdict[int, int](int)
        self.to = to = defaultdict[int, int](int)
        bit = 1
        for kind, before, after in zip(self.kinds, self.ats, self.tos, strict=True):
            of_kind[kind] |= bit
            if kind <= READ_OTHER or kind == CAS:
                at[before] |= bit
            if kind > QUERY:
                to[after] |= bit
            bit += bit
        self.all = bit - 1
        self.cas, self.refusals, self.queries = of_kind[CAS], of_kind[READ_OTHER], of_kind[QUERY]
        self.reads = of_kind[READ] | self.refusals
        self.total = of_kind[WRITE] | of_kind[UPDATE]
        self.computed = of_kind[UPDATE] | of_kind[OTHER]
        self.anywhere = self.total | self.computed
        self.assignments = of_kind[WRITE] | self.cas
        self.changes = self.anywhere | self.cas


class Window(Masks):
    """The operations that are open at the returns from ``first`` to before ``first + size``.

    Attributes:
        called: for each return, the operations that were called before it. A last entry has all.
        carried: the bits here of the operations that the window before has left open, in its order.
    """

    def __init__(self, history: Numbered, first: int, last: int, earlier: Sequence[int]) -> None:
        counts = history.called[first : last + 1].tolist()
        new = history.by_call[counts[0] : counts[-1]].tolist()
        later = sorted([it for it in (*earlier, *new) if it >= last])
        super().__init__(history, first, last, later)
        self.first, self.size, self.later = first, last - first, later
        bits = dict(zip(range(first, last), _BITS, strict=False))
        bits.update((it, 1 << place) for place, it in enumerate(later, self.size))
        self.carried = [bits[it] for it in earlier]
        called = [*accumulate(map(bits.__getitem__, new), initial=sum(self.carried))]
        self.called = [called[count - counts[0]] for count in counts[1:]] + [self.all]
        self.beyond = 1 << self.size
        self.fresh = self.all ^ called[0]

    def entered(self, mask: int) -> int:
        """Translates a mask of the operations that the window before has left open."""
        return sum([self.carried[place] for place in places_of(mask)])

    def below(self, state: int) -> int:
        """The reads of states with lower numbers."""
        states, masks = self._by_state
        return masks[bisect_left(states, state)]

    @cached_property
    def _by_state(self) -> tuple[list[int], list[int]]:
        states = sorted(self.at)
        return states, [*accumulate([self.at[it] & self.reads for it in states], initial=0)]


class Numbered:
    """The operations of all objects in the order of their numbers.

    Attributes:
        places: the place of each operation in the effects.
        by_call: the answered operations in order of call.
        called: how many answered operations were called before each return, after a leading 0.
        spares: how many unanswered operations were called before each return.
        answered, unanswered: the first such operation of each object, and a last entry for the end.
    """

    def __init__(self, effects: Effects) -> None:
        self.effects = effects
        is_unanswered = effects.ends == NEVER
        self.places: Numbers = np.argsort(
            effects.ends + is_unanswered * effects.calls, kind="stable"
        )
        count = len(effects) - int(is_unanswered.sum())
        self.calls, self.ends = effects.calls[self.places], effects.ends[self.places[:count]]
        by_call = sorted_places(self.calls[:count])
        self.by_call = by_call.data
        self.called = np.append(0, np.searchsorted(self.calls[by_call], self.ends)).data
        self.spares = np.searchsorted(self.calls[count:], self.ends).data
        self.columns = [it[self.places].data for it in (effects.kind, effects.at, effects.to)]
        owners, objects = effects.owner[self.places], np.arange(len(effects.initial) + 1)
        self.answered: list[int] = np.searchsorted(owners[:count], objects).tolist()
        self.unanswered: list[int] = (count + np.searchsorted(owners[count:], objects)).tolist()


class Windows:
    """The windows of one object, and its unanswered operations, which are called *spares*."""

    def __init__(self, history: Numbered, owner: int) -> None:
        self.history = history
        self.first, self.last = history.answered[owner : owner + 2]
        self.spares = Masks(history, history.unanswered[owner], history.unanswered[owner + 1], [])
        self._earlier_spares = history.unanswered[owner] - history.unanswered[0]
        self._left_open: dict[int, list[int]] = {self.first: []}
        self._made: dict[int, Window] = {}

    def around(self, operation: int) -> Window:
        """The window in which an operation returns. The one before it must have been made."""
        first = operation - (operation - self.first) % SIZE
        window = self._made.get(first)
        if window is None:
            if len(self._made) == _KEPT:
                del self._made[next(iter(self._made))]
            last = min(first + SIZE, self.last)
            window = self._made[first] = Window(self.history, first, last, self._left_open[first])
            self._left_open[last] = window.later
        return window

    def spares_before(self, operation: int) -> int:
        """The mask of the spares that were called before an operation returned."""
        return (1 << self.history.spares[operation] - self._earlier_spares) - 1


def ceilings(windows: Windows, goal: int) -> Numbers:
    """For each return of a rising counter, the highest state that the reads before a goal allow.

    It counts the spares, and of the other additions only those that have returned. A later read
    must still see all additions that return before its call.
    """
    history, own = windows.history, slice(windows.first, goal)
    kind, at, to = (np.asarray(it[own]) for it in history.columns)
    returned = np.append(0, np.cumsum(to))
    before_call = np.searchsorted(history.ends[own], history.calls[own])
    room = np.full(len(returned), LIMIT)
    reads = kind == READ
    np.minimum.at(room, before_call[reads], (at - returned[before_call])[reads])
    found: Numbers = np.minimum.accumulate(room[::-1])[::-1][1:] + returned[:-1]
    return found
