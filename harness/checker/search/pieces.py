"""Leaves to the search only the pieces of a register's history whose order is not obvious.

A *cut* is an answered operation that overlaps no other one, and after which the state is known. All
legal orders have the same state there. So the pieces between the cuts are independent, and for most
of them the order of the returns is legal. Each piece ends with its cut.

The search gets the other pieces, and all unanswered operations. If the piece before one of them is
left out, a write of the cut's state stands for it.
"""

from __future__ import annotations

from harness.checker.search.effects import NEVER, NONE, READ, READ_OTHER, WRITE, Effects
from harness.columns.arrays import Flags, Numbers, sorted_places
from harness.columns.lazy import np


class Pieces:
    """The pieces of some registers.

    Attributes:
        hard: what is left to the search. It has a legal order if and only if the registers have
            one, and the same culprits.
        places: the places of its operations in the whole history.
    """

    def __init__(self, effects: Effects) -> None:
        count = np.count_nonzero(effects.ends != NEVER)
        self._order = order = sorted_places(effects.ends)[:count]
        some = effects[order]
        is_first = np.diff(some.owner, prepend=NONE) != 0
        is_cut = _are_alone(some) & (some.kind != READ_OTHER)
        state_after = np.where(some.kind == READ, some.at, some.to)
        is_wrong = _are_wrong(some, state_after, (some.kind >= WRITE) | is_cut)
        piece = np.cumsum(is_first | np.roll(is_cut, 1))
        is_hard = np.bincount(piece, is_wrong)[piece] > 0
        stands_in = ~is_hard & np.roll(is_hard & ~is_first, -1)

        self._owner = effects.owner
        self._piece = np.full(len(effects), NONE)
        self._piece[order] = piece
        self._is_easy = np.zeros(len(effects), np.bool_)
        self._is_easy[order] = ~is_hard
        is_kept = ~self._is_easy
        is_kept[order[stands_in]] = True
        self.places: Numbers = np.flatnonzero(is_kept)
        hard = effects[self.places]
        writes = self.places.searchsorted(order[stands_in])
        hard.kind[writes], hard.to[writes] = WRITE, state_after[stands_in]
        self.hard = hard

    def completed(self, searched: Numbers) -> Numbers:
        """The legal order of the whole history, given that of :attr:`hard`."""
        searched = self.places[searched]
        is_answered = self._piece[searched] != NONE
        # An unanswered operation belongs to the next answered one, unless that is only a stand-in.
        answered = searched[is_answered]
        ranks = np.cumsum(is_answered) - is_answered
        searched, following = (
            searched[ranks < len(answered)],
            answered[ranks[ranks < len(answered)]],
        )
        is_real = ~self._is_easy[following] & (self._owner[following] == self._owner[searched])
        easy = self._order[self._is_easy[self._order]]
        pieces = np.append(self._piece[easy], self._piece[following[is_real]])
        return np.append(easy, searched[is_real])[sorted_places(pieces)]


def _are_alone(by_return: Effects) -> Flags:
    """Which of some operations, in order of return, overlap no other one."""
    calls, ends = by_return.calls, by_return.ends
    next_call = np.append(np.minimum.accumulate(calls[::-1])[::-1], NEVER)[1:]
    are_alone: Flags = (np.append(NONE, ends)[:-1] < calls) & (ends < next_call)
    return are_alone


def _are_wrong(by_return: Effects, state_after: Numbers, sets_state: Flags) -> Flags:
    """Which operations are refused if each one takes effect when it returns."""
    owner, kind = by_return.owner, by_return.kind
    places = np.where(sets_state, np.arange(len(kind)), NONE)
    last = np.append(NONE, np.maximum.accumulate(places))[:-1]
    is_own = (last != NONE) & (owner[last] == owner)
    state = np.where(is_own, state_after[last], by_return.initial[owner])
    are_wrong: Flags = (kind != WRITE) & ((state == by_return.at) == (kind == READ_OTHER))
    return are_wrong
