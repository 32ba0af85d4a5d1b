"""The beginning of a legal order, and the operations that can come next."""

from __future__ import annotations

import random
from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Iterable, Sequence

from harness.checker.levels.precedences import precedences
from harness.checker.levels.store import SEES, SETS, Store
from harness.checker.model import Kind

_SEES_ALL = SEES | {Kind.READ_OTHER}
_READ, _QUERY, _WRITE, _CAS = int(Kind.READ), int(Kind.QUERY), int(Kind.WRITE), int(Kind.CAS)


class Order:
    """An operation is *ready* if it is not in the order, but all that precede it are.

    All lists of operations are in order of return. Times are places too: the *horizon* of an
    operation is the first place that had not returned when it began.

    Attributes:
        states: the state of each object.
        origins: for each object, the latest horizon of the changes that made its state.
        missing: the number of answered operations that are not in the order.
        key: equal for orders that have the same operations, states and origins.
        ready: the ready operations.
        reads, swaps: state → the ready reads, and the ready compare-and-sets, that need it.
        writes: state → the ready writes of it.
        queries: object → its other ready operations that change nothing.
    """

    def __init__(self, store: Store, level: str) -> None:
        self.store, places = store, range(len(store))
        self.horizons = [bisect_left(store.ends, it) for it in store.starts]
        self.states, self.origins = [*store.initial], [0] * len(store.initial)
        self.missing, self.key = store.answered, 0
        self._log: list[tuple[int, int, int, int]] = []
        draw = random.Random(0).getrandbits
        self._numbers = [draw(128) for _ in places]
        self._state_numbers: dict[tuple[int, int], int] = defaultdict(lambda: draw(128))

        self._later: list[list[int]] = [[] for _ in places]
        self._waiting = [0] * len(store)
        for first, then, _ in precedences(store, level, places):
            self._later[first].append(then)
            self._waiting[then] += 1
        self.reads: dict[int, list[int]] = defaultdict(list)
        self.swaps: dict[int, list[int]] = defaultdict(list)
        self.writes: dict[int, list[int]] = defaultdict(list)
        self.queries: dict[int, list[int]] = defaultdict(list)
        self._groups = [*map(self._group, places)]
        self.ready = [it for it in places if not self._waiting[it]]
        for place in self.ready:
            self._groups[place].append(place)

        self._is_placed = [False] * len(store)
        self._needing, self._making, self._seeing = _Pending(), _Pending(), _Pending()
        for place in range(store.answered):
            if store.kinds[place] in SEES:
                self._needing.add(store.at[place], place)
            if store.kinds[place] in _SEES_ALL:
                self._seeing.add(store.objects[place], place)
        for place in sorted(places, key=store.starts.__getitem__):
            if store.kinds[place] in SETS:
                self._making.add(store.to[place], place)
        self._overwritten = {store.objects[it] for it in places if store.kinds[it] == _WRITE}

    def _group(self, place: int) -> list[int]:
        store, kind = self.store, self.store.kinds[place]
        if kind == _READ:
            return self.reads[store.at[place]]
        if kind == _CAS:
            return self.swaps[store.at[place]]
        if kind == _WRITE:
            return self.writes[store.to[place]]
        return self.queries[store.objects[place]] if kind <= _QUERY else []

    def __len__(self) -> int:
        return len(self._log)

    def last(self, count: int) -> list[int]:
        """The last operations of the order."""
        return [it[0] for it in self._log[-count:]]

    def following(self, place: int) -> Sequence[int]:
        """The states after an operation. Empty if it is not allowed, or would see the future."""
        store = self.store
        kind, number = store.kinds[place], store.objects[place]
        state = self.states[number]
        if kind == _WRITE:
            return (store.to[place],)
        if kind not in _SEES_ALL:
            return store.next(state, place)
        if place < self.origins[number] or (state == store.at[place]) != (kind in SEES):
            return ()
        return (store.to[place] if kind == _CAS else state,)

    def stranded(self, place: int, after: int) -> int | None:
        """An answered operation that could no longer be placed after a change to a state."""
        number = self.store.objects[place]
        state = self.states[number]
        if after == state:
            return None
        if number not in self._overwritten:
            first = self._seeing.first(number, self._is_placed, place)
            if first is not None and first < self.horizons[place]:
                return first
        if not self.store.has_only_registers:
            return None
        reader = self._needing.first(state, self._is_placed, place)
        if reader is None:
            return None
        writer = self._making.first(state, self._is_placed, place)
        return reader if writer is None or reader < self.horizons[writer] else None

    def change(self, place: int, after: int) -> None:
        """Appends a ready operation that leads to a state, and then all that can observe it."""
        number = self.store.objects[place]
        state, origin = self.states[number], self.origins[number]
        enabled = self._push(place)
        if self.store.kinds[place] == _WRITE:
            self.origins[number] = self.horizons[place]
        elif after != state:
            self.origins[number] = max(origin, self.horizons[place])
        self.states[number] = after
        numbers = self._state_numbers
        self.key ^= numbers[state, origin] ^ numbers[after, self.origins[number]]
        self.observe({*enabled, *self.reads.get(after, ()), *self.queries.get(number, ())})

    def observe(self, ready: Iterable[int]) -> None:
        """Appends those of some ready operations that change nothing and are allowed.

        This is as good as appending them later.
        """
        queue, kinds = [*ready], self.store.kinds
        for place in queue:  # grows
            if kinds[place] <= _QUERY and self.following(place):
                queue += self._push(place)

    def _push(self, place: int) -> list[int]:
        """Returns the operations that have become ready."""
        number, waiting = self.store.objects[place], self._waiting
        self._log.append((place, self.states[number], self.origins[number], self.key))
        self.key ^= self._numbers[place]
        self.missing -= place < self.store.answered
        self._is_placed[place] = True
        self._withdraw(place)
        enabled = []
        for then in self._later[place]:
            waiting[then] -= 1
            if not waiting[then]:
                self._offer(then)
                enabled.append(then)
        return enabled

    def truncate(self, length: int) -> None:
        """Removes the last operations until ``length`` are left."""
        while len(self._log) > length:
            place, state, origin, self.key = self._log.pop()
            number = self.store.objects[place]
            self.states[number], self.origins[number] = state, origin
            self.missing += place < self.store.answered
            self._is_placed[place] = False
            for pending in (self._needing, self._making, self._seeing):
                pending.restore(place)
            self._offer(place)
            for then in self._later[place]:
                if not self._waiting[then]:
                    self._withdraw(then)
                self._waiting[then] += 1

    def _offer(self, place: int) -> None:
        insort(self.ready, place)
        insort(self._groups[place], place)

    def _withdraw(self, place: int) -> None:
        group = self._groups[place]
        del self.ready[bisect_left(self.ready, place)]
        del group[bisect_left(group, place)]


class _Pending:
    """Lists of operations, in which the first one that is not placed is found quickly."""

    def __init__(self) -> None:
        self._lists: dict[int, list[int]] = defaultdict(list)
        self._passed: dict[int, int] = defaultdict(int)
        self._where: dict[int, tuple[int, int]] = {}

    def add(self, name: int, place: int) -> None:
        self._where[place] = name, len(self._lists[name])
        self._lists[name].append(place)

    def first(self, name: int, is_placed: Sequence[bool], ignored: int) -> int | None:
        places, at = self._lists[name], self._passed[name]
        while at < len(places) and is_placed[places[at]]:
            at += 1
        self._passed[name] = at
        while at < len(places) and (is_placed[places[at]] or places[at] == ignored):
            at += 1
        return places[at] if at < len(places) else None

    def restore(self, place: int) -> None:
        """Notes that an operation is no longer placed."""
        if place in self._where:
            name, at = self._where[place]
            self._passed[name] = min(at, self._passed[name])
