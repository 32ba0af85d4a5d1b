"""Guesses which few operations show that an object's history is not linearizable.

In a long history, the operations that contradict each other may be far apart. A search for them
would check large parts of the history many times. Most violations follow one of a few patterns, and
one pass finds the operations for each pattern. A guess may be wrong, so the caller has to check it.

Operations are given as positions in the history.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.checker.model import Traffic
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
        more, less = tuple(seen - there)[:1], tuple(there - seen)[:1]
        if more and ends[place] < starts[culprit]:
            patterns["an earlier read has more"] = Guess((place,), more)
        if more and less:
            patterns["neither read has all"] = Guess((place,), more + less)
        pairs = (pair for pair in zip(found, other.needs, strict=False) if pair[0] != pair[1])
        if differ := next(pairs, None):
            patterns["the orders differ"] = Guess((place,), differ)
    yield from patterns.values()


def in_other(traffic: Sequence[Traffic], ends: Sequence[float], start: int) -> Iterator[Guess]:
    """Guesses for an operation on a register or a queue that was called at the time ``start``."""
    taken = {value for one in traffic for value in one.needs}
    before = [place for place, one in enumerate(traffic) if one.brings and ends[place] < start]
    left = [place for place in before if taken.isdisjoint(traffic[place].brings)]
    for places in (left, before):
        if places:
            yield Guess((max(places, key=ends.__getitem__),))


def in_counter(
    traffic: Sequence[Traffic], ends: Sequence[float], start: int, value: int
) -> Guess | None:
    """The fewest additions that were acknowledged before ``start`` and exceed ``value``.

    None if there are none, or if something was subtracted.
    """
    if any(one.delta < 0 for one in traffic):
        return None
    before = [place for place, one in enumerate(traffic) if one.delta and ends[place] < start]
    before.sort(key=lambda place: -traffic[place].delta)
    total = 0
    for count, place in enumerate(before):
        total += traffic[place].delta
        if total > value:
            return Guess(tuple(before[: count + 1]))
    return None
