"""A time scale for counterexamples. The order of events is exact, the distances are not.

With exact distances, two operations of 2 ms that are a second apart would be invisible. Here the
distance between two neighbouring events grows with the logarithm of the time between them. The
distance is larger where a label needs more room.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from harness.core.units import MILLISECOND


@dataclass(frozen=True, slots=True)
class Need:
    """Two times that must be at least ``width`` apart in the picture."""

    start: int
    end: int
    width: float


@dataclass(frozen=True, slots=True)
class Scale:
    """Maps run nanoseconds to positions in the picture.

    ``instants`` are the known times in ascending order, and ``places`` are their positions.
    """

    instants: tuple[int, ...]
    places: tuple[float, ...]

    def at(self, at_ns: int) -> float:
        """The position of any time: linear between two known times, clamped outside."""
        if at_ns <= self.instants[0]:
            return self.places[0]
        if at_ns >= self.instants[-1]:
            return self.places[-1]
        right = bisect_right(self.instants, at_ns)
        before = self.instants[right - 1]
        after = self.instants[right]
        share = (at_ns - before) / (after - before)
        return self.places[right - 1] + share * (self.places[right] - self.places[right - 1])


def scale(
    instants: Iterable[int],
    needs: Sequence[Need],
    *,
    start: float,
    width: float,
    least: float,
) -> Scale:
    """Computes the positions of the ``instants``. The first one is at ``start``.

    Neighbouring positions are at least ``least`` apart, and each of the ``needs`` gets its width.
    The whole scale fills ``width``, or more if this is necessary. Each need must start and end at
    one of the ``instants``. A need without a duration is ignored.
    """
    points = sorted(set(instants))
    weights = [math.log1p((after - before) / MILLISECOND) for before, after in pairwise(points)]
    spare = max(0.0, width - least * len(weights))
    total = sum(weights) or 1.0
    places = [start]
    for weight in weights:
        places.append(places[-1] + least + spare * weight / total)
    number_of = {point: number for number, point in enumerate(points)}
    for need in sorted((it for it in needs if it.start < it.end), key=lambda it: it.end):
        first = number_of[need.start]
        last = number_of[need.end]
        missing = need.width - (places[last] - places[first])
        if missing > 0:
            for number in range(last, len(places)):
                places[number] += missing
    return Scale(tuple(points), tuple(places))
