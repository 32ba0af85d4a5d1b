"""Guesses which few operations show that an object's history is not linearizable.

In a long history, the operations that contradict each other may be far apart. A search for them
would check large parts of the history many times. Most violations follow one of a few patterns, and
one pass finds the operations for each pattern. A guess may be wrong, so the caller has to check it.

Operations are given as positions in the history.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate, filterfalse, islice
from typing import NamedTuple

from harness.checker.model import T, Traffic
from harness.core.values import Value


class Guess(NamedTuple):
    """Operations that may contradict the culprit, and the values that matter."""

    operations: tuple[int, ...] = ()
    values: tuple[Value, ...] = ()


def in_collection(
    traffic: Sequence[Traffic], starts: Sequence[int], ends: Sequence[float], culprit: int
) -> Iterator[Guess]:
    """Guesses for the read of a set or a list that only grows."""
    found = traffic[culprit].needs
    there = frozenset(found)
    yield Guess(values=tuple(value for value, times in Counter(found).items() if times > 1)[:1])
    adds = [place for place, one in enumerate(traffic) if one.brings]
    lacking = [place for place in adds if not there.issuperset(traffic[place].brings)]
    before = [place for place in lacking if ends[place] < starts[culprit]]
    if before:
        yield Guess(values=traffic[max(before, key=ends.__getitem__)].brings)
    inside = [place for place in adds if not there.isdisjoint(traffic[place].brings)]
    if lacking and inside:
        early = min(lacking, key=ends.__getitem__)
        late = max(inside, key=starts.__getitem__)
        yield Guess(values=traffic[early].brings + traffic[late].brings)
    patterns: dict[str, Guess] = {}
    for place, other in enumerate(traffic):
        if not other.needs or place == culprit or other.needs == found:
            continue
        seen = frozenset(other.needs)
        more = tuple(islice(filterfalse(there.__contains__, other.needs), 1))
        less = tuple(islice(filterfalse(seen.__contains__, found), 1))
        if more and ends[place] < starts[culprit]:
            patterns["an earlier read has more"] = Guess((place,), more)
        if more and less:
            patterns["neither read has all"] = Guess((place,), more + less)
        pairs = (pair for pair in zip(found, other.needs, strict=False) if pair[0] != pair[1])
        if differ := next(pairs, None):
            patterns["the orders differ"] = Guess((place,), differ)
    yield from patterns.values()


def in_other(traffic: Sequence[Traffic], ends: Sequence[float], start: int) -> Iterator[int]:
    """Guesses for an operation on a register or a queue that was called at the time ``start``."""
    taken = {value for one in traffic for value in one.needs}
    before = [place for place, one in enumerate(traffic) if one.brings and ends[place] < start]
    left = [place for place in before if taken.isdisjoint(traffic[place].brings)]
    return (max(places, key=ends.__getitem__) for places in (left, before) if places)


def fewest_above(value: int, additions: Sequence[T], delta: Callable[[T], int]) -> list[T]:
    """The fewest of some positive additions whose sum exceeds ``value``. Empty if all do not."""
    largest = sorted(additions, key=delta, reverse=True)
    count = bisect_right([*accumulate(map(delta, largest))], value) + 1
    return largest[:count] if count <= len(largest) else []
