"""The ratio of two rates, with a 95 % interval.

Given the total of two Poisson counts, the second count is binomial. So Clopper and Pearson's exact
interval for its share gives one for the ratio. Suites vary more than Poisson counts, because the
machine's speed drifts. So the counts are first divided by the factor by which this drift raises the
variance (the design effect).
"""

from __future__ import annotations

from collections.abc import Sequence
from math import exp, inf, lgamma, log, nan
from typing import NamedTuple

TAIL = 0.025
DRIFT_VARIANCE = 1 / 27
"""The squared coefficient of variation of a speed that is uniform between 1 and 2."""
_HALVINGS = 40


class Rate(NamedTuple):
    finds: int
    hours: float


class Ratio(NamedTuple):
    """The second rate divided by the first. ``value`` is NaN without any find."""

    value: float
    low: float
    high: float


def ratio_of(pairs: Sequence[tuple[Rate, Rate]]) -> Ratio:
    first = total([pair[0] for pair in pairs])
    second = total([pair[1] for pair in pairs])
    if not (first.finds or second.finds):
        return Ratio(nan, 0, inf)
    both = first.finds + second.finds
    concentration = sum(((one.finds + other.finds) / both) ** 2 for one, other in pairs)
    effect = 1 + 2 * DRIFT_VARIANCE * concentration * first.finds * second.finds / both
    first_finds = round(first.finds / effect)
    second_finds = round(second.finds / effect)
    low = _lowest_odds(second_finds, first_finds)
    inverse_high = _lowest_odds(first_finds, second_finds)
    scale = first.hours / second.hours
    return Ratio(
        value=scale * second.finds / first.finds if first.finds else inf,
        low=scale * low,
        high=scale / inverse_high if inverse_high else inf,
    )


def total(rates: Sequence[Rate]) -> Rate:
    return Rate(sum(rate.finds for rate in rates), sum(rate.hours for rate in rates))


def _lowest_odds(hits: int, misses: int) -> float:
    """The odds at which at least this number of hits has the probability :data:`TAIL`."""
    if not hits:
        return 0
    low, high = 0.0, 1.0
    for _ in range(_HALVINGS):
        middle = (low + high) / 2
        if _at_least(hits, hits + misses, middle) < TAIL:
            low = middle
        else:
            high = middle
    return low / (1 - low)


def _at_least(hits: int, tries: int, chance: float) -> float:
    def exactly(count: int) -> float:
        ways = lgamma(tries + 1) - lgamma(count + 1) - lgamma(tries - count + 1)
        return exp(ways + count * log(chance) + (tries - count) * log(1 - chance))

    return sum(map(exactly, range(hits, tries + 1)))
