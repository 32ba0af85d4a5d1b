"""Finds a small part of a failing history that fails in the same way.

The *culprit* is the operation that cannot be linearized: no legal order gets past its return.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from contextlib import suppress

from harness.analysis.delta_debugging import minimize
from harness.checker.explain.contradictions import fewest_above, in_collection, in_other
from harness.checker.model import Model
from harness.checker.objects import judge, returned
from harness.checker.search.limits import Budget, LimitReached
from harness.core.operations import Operation
from harness.core.values import Value

_FIRST_GUESS = 8
"""The search first tries only this many operations, the latest ones before the culprit.

The number is doubled until these operations are enough to show the violation.
"""
_NEAR = 64
"""If more operations are needed, :mod:`harness.checker.explain.contradictions` makes guesses."""
_PAIRS_UP_TO = 24
"""If at most this many operations are left, the search also tries to remove pairs of them."""
_NEVER = float("inf")


def focused(
    operations: Sequence[Operation], model: Model, values: Set[Value] | None
) -> Sequence[Operation]:
    """Restricts operations on a collection to some values, as if no other values existed.

    If ``values`` is None, the operations stay as they are.
    """
    if values is None or model.restrict is None:
        return operations
    kept = []
    for operation in operations:
        action = model.action(operation)
        written = model.traffic(action).brings if action is not None else ()
        if not written or not values.isdisjoint(written):
            kept.append(model.restrict(operation, values))
    return kept


class _ReadsFrom:
    """Finds *valid* parts of a history: each read in them has the write that it reads from.

    Without this write, a part could fail although the whole history does not. Operations are given
    as positions in ``operations``, which lacks those that the model ignores.

    Collections have another rule: for each value, a valid part has either all operations that write
    it, or none of them. If it has none, the value is also removed from the results of the reads.
    """

    def __init__(self, history: Sequence[Operation], model: Model) -> None:
        known = [(it, action) for it in history if (action := model.action(it)) is not None]
        self.operations = operations = [it for it, _ in known]
        self.traffic = [model.traffic(action) for _, action in known]
        self.starts = [operation.start for operation in operations]
        self.ends = [_end(operation) for operation in operations]
        self.writers: dict[Value, list[int]] = {}
        for place, traffic in enumerate(self.traffic):
            for value in traffic.brings:
                self.writers.setdefault(value, []).append(place)
        self.rise = sum(traffic.delta for traffic in self.traffic if traffic.delta > 0)
        self.fall = sum(traffic.delta for traffic in self.traffic if traffic.delta < 0)
        needed = {value for traffic in self.traffic for value in traffic.needs}
        self.unwritten = needed - self.writers.keys()
        self.restricts = model.restrict is not None and all(
            item.call.f not in ("put", "write") and not isinstance(item.result, str)
            for item in operations
        )

    def part(self, kept: Set[int]) -> list[Operation]:
        """The operations of a part, in order of call."""
        return [self.operations[place] for place in sorted(kept)]

    def values(self, kept: Set[int]) -> frozenset[Value] | None:
        """For a collection, the values that remain in a part. None for other objects.

        A value remains if all its writes are in the part, or if no operation in the history wrote
        it.
        """
        if not self.restricts:
            return None
        written = {value for value, places in self.writers.items() if kept >= {*places}}
        return frozenset(written | self.unwritten)

    def closed(self, kept: Set[int]) -> set[int]:
        """The largest valid part of ``kept``."""
        values = self.values(kept)
        if values is None:
            kept = set(kept)
            while orphans := [place for place in kept if self._orphaned(place, kept)]:
                kept.difference_update(orphans)
            return kept
        return {
            place
            for place in kept
            if not self.traffic[place].brings or not values.isdisjoint(self.traffic[place].brings)
        }

    def add_latest(self, kept: Set[int]) -> set[int]:
        """Adds missing writes to ``kept``, so that it is valid.

        If several operations wrote the value that a read returned, only one of them is added: the
        last one that was called before the read returned.
        """
        if self.restricts:
            return self.closed(kept)
        kept = set(kept)
        queue = list(kept)
        for place in queue:
            traffic = self.traffic[place]
            for value in traffic.needs:
                writers = self.writers.get(value, [])
                if not any(one in kept and one != place for one in writers):
                    late = bisect_right(writers, self.ends[place], key=self.starts.__getitem__)
                    others = [one for one in writers[:late] if one != place]
                    if others:
                        kept.add(others[-1])
                        queue.append(others[-1])
            if traffic.reaches is not None:
                counting = {one for one, item in enumerate(self.traffic) if item.delta} - kept
                kept |= counting
        return kept

    def guesses(self, target: int) -> Iterator[set[int]]:
        """Parts that may show why the operation ``target`` cannot be linearized.

        They have the latest operations. If many are necessary, the reason may be long ago, so the
        operations that most often contradict ``target`` are tried first.
        """
        size, whole = _FIRST_GUESS, len(self.traffic)
        far = False
        while size < whole:
            part = self.add_latest({target, *range(whole - size, whole)})
            if len(part) > _NEAR and not far:
                far = True
                yield from self._contradictions(target)
            yield part
            size *= 2

    def _contradictions(self, target: int) -> Iterator[set[int]]:
        traffic, ends, start = self.traffic, self.ends, self.starts[target]
        if self.restricts:
            for operations, values in in_collection(traffic, self.starts, ends, target):
                writers = (self.writers.get(value, ()) for value in values)
                yield {target, *operations}.union(*writers)
        else:
            for other in in_other(traffic, ends, start):
                yield self.add_latest({target, other})

    def additions(self, target: int) -> set[int] | None:
        """The smallest part that shows that the read ``target`` of a counter is too low.

        None if this is unknown, or if the history is short enough for a search.
        """
        value = self.traffic[target].reaches
        if value is None or len(self.traffic) <= _NEAR or self.fall:
            return None
        adds = (place for place, it in enumerate(self.traffic) if it.delta)
        before = [place for place in adds if self.ends[place] < self.starts[target]]
        fewest = fewest_above(value, before, lambda place: self.traffic[place].delta)
        return {target, *fewest} if fewest else None

    def _orphaned(self, place: int, kept: Set[int]) -> bool:
        """Whether a read lacks its write in ``kept``, although the whole history has it."""
        traffic, end = self.traffic[place], self.ends[place]
        for value in traffic.needs:
            writers = [one for one in self.writers.get(value, ()) if self.starts[one] <= end]
            if writers and not any(one in kept and one != place for one in writers):
                return any(one != place for one in writers)
        if traffic.reaches is not None and self.fall <= traffic.reaches <= self.rise:
            deltas = [self.traffic[one].delta for one in kept]
            rise = sum(delta for delta in deltas if delta > 0)
            fall = sum(delta for delta in deltas if delta < 0)
            return not fall <= traffic.reaches <= rise
        return False


def _end(operation: Operation) -> float:
    return _NEVER if operation.end is None else operation.end


def fails_at(
    operations: Sequence[Operation], culprit: Operation, model: Model, budget: Budget
) -> bool:
    """Whether the operations have no legal order, and the culprit is the reason.

    The return of the culprit must be the first event that no legal order gets past.

    Raises:
        LimitReached: the budget is used up.
    """
    found = judge(None, operations, model, budget)
    if found.limit is not None:
        raise LimitReached(found.limit)
    return found.culprit is not None and found.culprit.index == culprit.index


def failing_first(
    operations: Sequence[Operation], culprit: Operation, model: Model, budget: Budget
) -> Sequence[Operation] | None:
    """The operations without those that fail before the culprit. None if it does not fail then."""
    while (first := judge(None, operations, model, budget).culprit) is not None:
        if first.index == culprit.index:
            return operations
        if returned(first) > returned(culprit):
            break
        operations = [it for it in operations if it.index != first.index]
    return None


def shrink(
    operations: Sequence[Operation], culprit: Operation, model: Model, budget: Budget
) -> tuple[Sequence[Operation], frozenset[Value] | None]:
    """A minimal part of one object's history that still fails at the culprit.

    A read stays only together with the write that it reads from. Otherwise a stale read would
    shrink to a single read of a value that was never written, which is another anomaly.

    A read of a collection may return a hundred elements, although one of them is enough to show the
    violation. So the values that do not matter are removed from all operations on a collection.

    The part must fail at the same operation. If another operation fails in it, this proves nothing
    about the whole history.

    Returns:
        The part, which may not be minimal if the budget is used up, and the values that matter
        (:func:`focused`).
    """
    sources = _ReadsFrom([it for it in operations if it.start <= _end(culprit)], model)
    target = [item.index for item in sources.operations].index(culprit.index)

    def fails(kept: set[int]) -> bool:
        if target not in kept:
            return False
        part = focused(sources.part(kept), model, sources.values(kept))
        return fails_at(part, culprit, model, budget)

    if additions := sources.additions(target):
        return sources.part(additions), None
    kept = {*range(len(sources.operations))}
    with suppress(LimitReached):
        kept = next(filter(fails, sources.guesses(target)), kept)
        minimize(kept, fails, sources.closed, _PAIRS_UP_TO)
    return sources.part(kept), sources.values(kept)


def smallest(
    operations: Sequence[Operation],
    model: Model,
    fails: Callable[[Sequence[Operation]], bool],
    guess: Iterable[Operation],
) -> list[Operation]:
    """A small part of one object's history for which ``fails`` is true.

    ``guess`` is tried first. If the budget ends, the result is the smallest part found so far.

    Unlike in :func:`shrink`, any operation of the part may be the one that fails. A read stays
    together with the write that it reads from. This write may have been called after the read had
    returned, because weaker consistency levels ignore real time.
    """
    sources = _ReadsFrom(operations, model)
    whole = sources.operations
    sources.ends = [_NEVER] * len(whole)
    guessed = {operation.index for operation in guess}

    def part_fails(kept: set[int]) -> bool:
        return fails(focused(sources.part(kept), model, sources.values(kept)))

    kept = {*range(len(whole))}
    with suppress(LimitReached):
        near = sources.add_latest({it for it, one in enumerate(whole) if one.index in guessed})
        if part_fails(near):
            kept = near
        minimize(kept, part_fails, sources.closed, _PAIRS_UP_TO)
    return sources.part(kept)
