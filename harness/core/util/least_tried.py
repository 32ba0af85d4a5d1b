"""The rule by which every search chooses: it prefers the pairs of values that it has tried least.

Most bugs need only two values to meet, and there are far fewer pairs than combinations.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import combinations
from statistics import fmean
from typing import TypeVar

Candidate = TypeVar("Candidate")

CANDIDATES = 20
"""A search chooses among this number of random candidates, so that parallel searches differ."""


def pairs_of(values: Iterable[object]) -> list[str]:
    """The names under which the tries of a candidate with these values are counted."""
    return [f"{one} + {other}" for one, other in combinations(values, 2)]


def least_tried(
    candidates: Iterable[Candidate],
    pairs: Callable[[Candidate], Iterable[str]],
    tries: Callable[[str], float],
) -> Candidate:
    """The first of the candidates whose pairs have had the fewest tries."""
    return min(candidates, key=lambda candidate: fmean(map(tries, pairs(candidate))))
