"""The steps that the search takes from a configuration, the most promising one first.

A *configuration* is what a legal order of the events so far has led to:

- the *state* of the object
- the operations that are *due*: they must still take effect
- the changes that are *left*: they may still take effect. One that is left but not due is *free*.
- the *spares* that are used. These are the unanswered operations, which are never due.

Operations take effect just in time (Lowe, "Testing for linearizability", 2017, section 3): only
when one returns that is due or left, the search takes steps of this one and of other open ones. No
legal order is lost by waiting, because the others are still open.

Without pruning, the search is exponential in the number of open operations, and all spares stay
open for ever. Each of the rules below says why it does not change a verdict. An *observer* changes
nothing. A *total* operation is allowed in every state. A *blind write* is a total operation whose
new state does not depend on the old one.

1. Observers at once. An open observer is no longer due as soon as the state allows it, because it
   changes nothing.

2. Absorbed operations. If a total operation takes effect immediately before a blind write, its
   effect is never observed: the write *absorbs* it. So at each blind write, every open total
   operation that is left becomes free. When a free operation returns, both cases are tried: it was
   absorbed, or it takes effect now. When a due one returns, the search does not let an open blind
   write absorb it, because this write can also take effect later.

3. Operations with the same effect are used in order of return, and then the spares in order of
   call. If a legal order uses two of them the other way round, they can change places, and both
   still take effect before they return. There is one exception. If the earlier one is free and the
   later one is due, both are tried, because the earlier one may have been absorbed. (After a blind
   write both are free.)

4. Dominance. A configuration A can do whatever B can do, if it has the same state at the same
   return, nothing is due or used in A that is not in B, and all that is left in B is left in A. The
   search drops B if it has already met such an A.

5. No useless steps. A step of a total operation other than the returning one is left out if the
   new state allows no open observer that is due, and enables no other step. Two kinds of steps do
   not count as enabled:

   - Blind writes. After them, the object has forgotten the step that was left out. Its operation is
     then free, or an unused spare.
   - Steps of total operations or spares that lead to the *mute* state. In this state only total
     operations are allowed and nothing is observed, so whatever happens there can also happen
     without the step that was left out.

   If total operations commute (sets, counters, queues without order), a step enables no other total
   operation, because the step can also be taken after them. The exception is an observer that needs
   the state in between.

6. No way back. If the state only rises, a step beyond the state of a due read fails when this read
   returns. The step is left out if the search has reached this return before, and otherwise comes
   last. It may still lead to a later return than any other step, and the culprit is the latest one.

States that no operation can tell apart are merged before the search begins (``Model.project``).
Examples are values that are never observed, and lists that are no prefix of a list that was read.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeAlias

from harness.checker.search.effects import CAS, READ, READ_OTHER, UPDATE, WRITE
from harness.checker.search.windows import Masks, Window, Windows, places_of

Trail: TypeAlias = "tuple[Trail, int, int, int] | None"
"""A step and the ones before it: (earlier steps, returning operation, operation, new state)."""

Configuration: TypeAlias = tuple[Window, int, int, int, int, Trail]
"""The window, the state, the masks due, left and used, and the steps that led here."""

_IDEMPOTENT = (WRITE, CAS)


def favourite(window: Window, stop: int, due: int, possible: int) -> int:
    """The bit of the possible operation whose step is most promising before a return.

    It is 0 if there is no favourite, or if the returning operation is best absorbed.
    """
    own, kind = 1 << stop, window.kinds[stop]
    if not due & own:
        is_wanted = kind == WRITE and due & window.called[stop] & window.at[window.tos[stop]]
        return possible & own if is_wanted else 0
    if kind == WRITE:  # An open cas may never get its state again.
        best = possible & window.cas or possible & own
    elif kind == READ_OTHER:
        best = possible & window.cas or possible & ~window.to[window.ats[stop]]
    elif possible & own or kind not in (READ, CAS):
        return possible & own
    else:
        best = possible & window.to[window.ats[stop]] & window.assignments
        best = best & window.cas or best
    return best & -best


class Moves:
    """Makes the steps in the history of one object.

    Attributes:
        furthest: the latest return that the search has reached.
        reuses_spares, reuses_all: whether writes and compare-and-sets may take effect any number
            of times. This allows more than the history does, so it can only refute.
    """

    def __init__(
        self, windows: Windows, *, reuses_spares: bool = False, reuses_all: bool = False
    ) -> None:
        self.windows, self.spares = windows, windows.spares
        effects = windows.history.effects
        self.step, self.mute = effects.step, effects.mute
        self.commutes, self.rises = effects.commutes, effects.rises
        self.reuses_spares, self.reuses_all = reuses_spares, reuses_all
        self.furthest = -1

    def of(self, here: Configuration, stop: int, masks: Masks) -> Iterator[Configuration]:
        """The configurations after one step, just before the return with the bit ``stop``.

        ``masks`` has the operations that may take the step: those of the window, or the spares.
        """
        window, state, due, left, used, trail = here
        own, opened, now = 1 << stop, window.called[stop], window.first + stop
        possible = left & opened if masks is window else self._spares(here, stop)
        possible &= masks.anywhere | masks.at[state] & masks.cas
        may_be_absorbed = masks is window and not due & own
        hopeless = []
        while possible or may_be_absorbed:
            one = favourite(window, stop, due, possible) if masks is window else 0
            if may_be_absorbed and not one:
                may_be_absorbed = False
                yield window, state, due, left ^ own, used, trail
                continue
            one = one or possible & -possible
            place = one.bit_length() - 1
            kind, to = masks.kinds[place], masks.tos[place]
            same = masks.of_kind[kind] & masks.to[to]
            is_free = masks is window and kind != WRITE and not due & one
            possible &= ~(same & ~due if is_free else same)  # rule 3
            still_due = due & ~(window.total & opened) if kind == WRITE else due  # rule 2
            if masks is window:
                still_due, still_used = still_due & ~one, used
                still_left = left if self.reuses_all and kind in _IDEMPOTENT else left ^ one
            else:
                still_left = left
                still_used = used if self.reuses_spares and kind in _IDEMPOTENT else used | one
            is_needed = (one == own and masks is window) or not one & masks.total
            for after in (to,) if kind in _IDEMPOTENT else self.step(state, to):
                step = (trail, now, masks.operations[place], after)
                there = (window, after, still_due, still_left, still_used, step)
                if self.rises and due & window.below(after):
                    hopeless.append(there)
                elif is_needed or self._is_useful(there, stop):
                    yield there
        for there in hopeless:  # rule 6
            missed = due & window.below(there[1])
            first = window.operations[(missed & -missed).bit_length() - 1]
            if first > self.furthest and (not there[2] & own or self._is_useful(there, stop)):
                yield there

    def _spares(self, here: Configuration, stop: int) -> int:
        """The spares that can be used, without those that rule 3 leaves to answered operations."""
        window, state, _, left, used, _ = here
        spares = self.spares
        found = self.windows.spares_before(window.first + stop) & ~used
        possible = left & window.called[stop] & (window.anywhere | window.at[state] & window.cas)
        for place in places_of(possible):
            found &= ~(spares.of_kind[window.kinds[place]] & spares.to[window.tos[place]])
        return found

    def answered(self, window: Window, state: int, among: int) -> int:
        """Those of some operations that have the kind ``QUERY``, and that a state allows."""
        queries = places_of(among & window.queries)
        return sum([1 << it for it in queries if self.step(state, window.tos[it])])

    def _is_useful(self, there: Configuration, stop: int) -> bool:
        """Whether rule 5 keeps the step that has led to a configuration."""
        window, state, due, left, used, _ = there
        opened, spares = window.called[stop], self.spares
        due, left = due & opened, left & opened
        expecting = window.at[state]
        if due & (expecting & window.reads ^ window.refusals) or left & expecting & window.cas:
            return True
        if due & window.queries and self.answered(window, state, due):
            return True
        if state == self.mute or not (left & window.computed or spares.all or self.commutes):
            return False
        unused = self.windows.spares_before(window.first + stop) & ~used
        if self.commutes:
            return bool((due | left) & ~window.total or unused & ~spares.total)
        enabled = unused & spares.at[state] & spares.cas
        if enabled if self.mute is None else enabled & ~spares.to[self.mute]:
            return True
        forgotten = (self.mute,)
        for masks, others in ((window, left), (spares, unused)):
            for place in places_of(others & masks.computed):
                following = self.step(state, masks.tos[place])
                may_be_forgotten = masks is spares or masks.kinds[place] == UPDATE
                if following and not (may_be_forgotten and following == forgotten):
                    return True
        return False
