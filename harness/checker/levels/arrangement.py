"""Orders the operations of registers whose reads have known sources, on any number of keys.

The operations are placed in order of return. An operation first *waits* for all that must precede
it, and these are placed before it:

- those that the level requires, and the write that it reads from;
- for a write, the dependents of the version that it replaces.

The second kind of wait holds only because this version was placed before the write. So a cycle of
waits shows that some such *pairs* cannot all keep their order. They are remembered as a *conflict*,
the latest one is undone, and from then on its first operation waits for the second. A conflict
without pairs proves that there is no order. This is how SAT solvers learn clauses. The problem is
NP-complete for several keys (Gibbons & Korach 1997), but real histories have few conflicts.

A refused compare-and-set needs any other version than the one it expected. Only the writes nearby
are tried for it, so a conflict that follows from this *guess* proves nothing.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias

from harness.checker.levels.effort import Effort
from harness.checker.levels.precedences import precedences, precedes
from harness.checker.levels.store import SETS
from harness.checker.levels.versions import Versions
from harness.checker.model import Kind
from harness.core.units import FOREVER

NEARBY = 8
"""A guess considers this many writes before and after the current version."""

REPEATS = 3
"""The search gives up if it finds a conflict more often than this."""

_UNPLACED = FOREVER

Pair: TypeAlias = tuple[int, int]
"""Says that the first operation is in the order, and that the second one is not before it."""


@dataclass(frozen=True, slots=True, eq=False)
class _Conflict:
    """Pairs that cannot all be true, because of some operations and of earlier conflicts."""

    pairs: frozenset[Pair]
    places: Sequence[int]
    causes: Sequence[_Conflict] = ()
    guessed: bool = False

    def proof(self) -> set[int]:
        """The operations of this conflict and of all its causes."""
        conflicts, known = [self], {self}
        for conflict in conflicts:  # grows
            conflicts += [it for it in dict.fromkeys(conflict.causes) if it not in known]
            known.update(conflict.causes)
        return {place for it in conflicts for place in it.places}


class _Wait(NamedTuple):
    """An operation that must be placed first if some pairs are true."""

    place: int
    pairs: Sequence[Pair] = ()
    cause: _Conflict | None = None


class _Version(NamedTuple):
    """A version in the order.

    Attributes:
        head: the write from which only compare-and-sets lead to it, or the version itself.
        origin: the latest start among these operations.
    """

    place: int
    head: int
    origin: int


class Answer(NamedTuple):
    """``holds`` is None if it is unknown. If it is false, ``places`` show why."""

    holds: bool | None
    places: Sequence[int] = ()


def arrange(versions: Versions, level: str, effort: Effort) -> Answer:
    """Whether the operations have an order that satisfies a level.

    Operations with an unclear source are not judged. Then only a violation is certain.
    """
    if versions.unexplained:
        return Answer(False, versions.unexplained[:1])
    if not versions.unclear:
        answer = _Arrangement(versions, level, effort, guesses=True).run()
        if answer.holds is not None:
            return answer
    answer = _Arrangement(versions, level, effort, guesses=False).run()
    return Answer(None) if answer.holds else answer


class _Arrangement:
    """One search. Without ``guesses``, a refused compare-and-set needs no other write."""

    def __init__(self, versions: Versions, level: str, effort: Effort, *, guesses: bool) -> None:
        self._versions, self._level, self._effort, self._guesses = versions, level, effort, guesses
        self._store = store = versions.store
        unjudged = {it for it in versions.unclear if store.kinds[it] == Kind.READ}
        self._judged = [it for it in range(len(store)) if it not in unjudged]
        self._earlier: list[list[int]] = [[] for _ in range(len(store))]
        for first, then, _ in precedences(store, level, self._judged):
            self._earlier[then].append(first)
        for place, source in versions.sources.items():
            self._earlier[place].append(source)
        self._changes = versions.changes(range(store.answered))
        self._unanswered = versions.changes(range(store.answered, len(store)))

        initial = range(len(store), len(store) + len(store.initial))
        self._order: list[int] = []
        self._positions = [_UNPLACED] * len(store) + [-1] * len(initial)
        self._placed = [[_Version(it, it, -FOREVER)] for it in initial]
        self._depths: dict[int, int] = {}
        """The operations that are waiting, each for the next one."""
        self._conflicts: dict[int, list[_Conflict]] = {}
        """The conflicts in which an operation is the first of a pair."""

    def run(self) -> Answer:
        judged, positions, found = self._judged, self._positions, Counter[frozenset[Pair]]()
        self._effort.begin(len(judged))
        at, count = 0, bisect_left(judged, self._store.answered)
        while at < count:
            conflict = self._pursue(judged[at]) if positions[judged[at]] == _UNPLACED else None
            if conflict is None:
                at += 1
                continue
            if not conflict.pairs:
                return Answer(None) if conflict.guessed else Answer(False, [*conflict.proof()])
            found[conflict.pairs] += 1
            if found[conflict.pairs] > REPEATS:
                return Answer(None)
            firsts = {first for first, _ in conflict.pairs}
            for first in firsts:
                self._conflicts.setdefault(first, []).append(conflict)
            undone = self._undo(max(positions[it] for it in firsts))
            at = bisect_left(judged, min([judged[at], *undone]))
        return Answer(True)

    def _pursue(self, goal: int) -> _Conflict | None:
        """Places an operation and all that it waits for, unless there is a conflict."""
        self._depths = depths = {goal: 0}
        stack = [(_Wait(goal), self._waits(goal))]
        while stack:
            reached, waits = stack[-1]
            wait = next(waits, None)
            if wait is None:
                self._effort.step()
                if conflict := self._place(reached.place):
                    return conflict
                stack.pop()
                del depths[reached.place]
            elif wait.place in depths:
                self._effort.step(len(stack))
                return self._of_cycle([*(it for it, _ in stack[depths[wait.place] + 1 :]), wait])
            else:
                depths[wait.place] = len(stack)
                stack.append((wait, self._waits(wait.place)))
        return None

    def _waits(self, place: int) -> Iterator[_Wait]:
        """What an operation waits for. The caller places each one before it asks for the next."""
        positions, store = self._positions, self._store
        for other in self._earlier[place]:
            if positions[other] == _UNPLACED:
                yield _Wait(other)
        placed, current = self._placed[store.objects[place]], None
        while True:
            if place in self._conflicts and (wait := self._learned_wait(place)):
                yield wait
                continue
            if current is placed[-1]:
                return
            current = placed[-1]
            if store.kinds[place] in SETS:
                first = None if place in self._versions.sources else current.head
            elif self._is_wrongly_refused(place):
                first = current.place
            else:
                return
            for other in self._versions.dependents.get(current.place, ()):
                if positions[other] == _UNPLACED and other != place:
                    yield _Wait(other, () if first is None else self._pair(first, place))

    def _pair(self, first: int, then: int) -> Sequence[Pair]:
        """The pair, unless it is true anyway because ``first`` is an initial version."""
        return [(first, then)] if first < len(self._store) else []

    def _learned_wait(self, place: int) -> _Wait | None:
        """The wait that keeps an operation from completing a conflict."""
        for conflict in reversed(self._conflicts[place]):
            self._effort.step()
            if all(self._is_true(*pair) for pair in conflict.pairs):
                others = (then for first, then in conflict.pairs if first == place)
                if possible := [it for it in others if self._is_possible(it)]:
                    other = min(possible, key=lambda it: (it in self._depths, it))
                    return _Wait(other, [*conflict.pairs - {(place, other)}], conflict)
        return None

    def _is_true(self, first: int, then: int) -> bool:
        """Whether a pair is true, or is about to be because its first operation is waiting."""
        if first in self._depths and self._positions[then] == _UNPLACED:
            return self._depths.get(then, -1) < self._depths[first]
        return self._positions[first] < self._positions[then]

    def _is_possible(self, place: int) -> bool:
        """False for an unanswered, unread compare-and-set that expects another value."""
        store = self._store
        if store.kinds[place] != Kind.CAS or place in self._versions.required:
            return True
        current = self._placed[store.objects[place]][-1]
        return self._versions.values[current.place] == store.at[place]

    def _is_wrongly_refused(self, place: int) -> bool:
        """Whether the current version cannot be the reason of a refused compare-and-set."""
        store = self._store
        if store.kinds[place] != Kind.READ_OTHER:
            return False
        current = self._placed[store.objects[place]][-1]
        expected = self._versions.values[current.place] == store.at[place]
        return expected or current.origin > store.ends[place]

    def _place(self, place: int) -> _Conflict | None:
        """Appends an operation that waits for nothing, unless there is a conflict."""
        store = self._store
        placed = self._placed[store.objects[place]]
        current, kind = placed[-1], store.kinds[place]
        has_source = place in self._versions.sources
        if has_source and current.origin > store.ends[place]:
            return _Conflict(frozenset(), [place])
        if kind in SETS:
            start = store.starts[place]
            if has_source or (kind == Kind.CAS and place not in self._versions.required):
                if not self._is_possible(place):
                    return None
                placed.append(_Version(place, current.head, max(current.origin, start)))
            else:
                placed.append(_Version(place, place, start))
        elif self._guesses and self._is_wrongly_refused(place):
            return self._guess(place)
        self._positions[place] = len(self._order)
        self._order.append(place)
        return None

    def _guess(self, refused: int) -> _Conflict:
        """Says that a refusal must precede the current version, or follow a write nearby."""
        store, number = self._store, self._store.objects[refused]
        changes, recent = self._changes[number], self._placed[number][-NEARBY:]
        current = recent[-1]
        answered = [it.place for it in recent if it.place < store.answered]
        middle = bisect_left(changes, max(answered, default=0))
        nearby = changes[max(middle - NEARBY, 0) : middle + NEARBY] + self._unanswered[number]
        self._effort.step(len(nearby) // NEARBY)
        pairs = {
            (refused, it)
            for it in nearby
            if self._positions[it] == _UNPLACED
            and store.starts[it] <= store.ends[refused]
            and it not in self._versions.sources
            and self._is_possible(it)
        }
        pairs.update(self._pair(current.place, refused))
        for head in {it.head for it in recent} - {current.head}:
            pairs.update(self._pair(head, current.head))
        return _Conflict(frozenset(pairs), [refused], guessed=True)

    def _of_cycle(self, waits: Sequence[_Wait]) -> _Conflict:
        pairs = frozenset(pair for it in waits for pair in it.pairs)
        causes = [it.cause for it in waits if it.cause]
        # Of a run of operations that the level orders, the first and the last one are enough.
        places = [waits[-1].place]
        for wait in waits:
            if len(places) > 1 and precedes(self._store, self._level, wait.place, places[-2]):
                places.pop()
            places.append(wait.place)
        return _Conflict(pairs, places, causes, any(it.guessed for it in causes))

    def _undo(self, length: int) -> list[int]:
        """Shortens the order to a length. Returns the operations that it has removed."""
        undone = self._order[length:]
        del self._order[length:]
        for place in undone:
            self._positions[place] = _UNPLACED
            if self._store.kinds[place] in SETS:
                self._placed[self._store.objects[place]].pop()
        return undone
