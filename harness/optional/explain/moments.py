"""Chooses the moments at which the probability of a violation is measured, and finds its jumps.

A moment gets no further continuations if the first 30 % agree (at least 5). The start and both ends
of each jump always get all of them, and so do moments within the largest jump. The intervals are
Wilson's for the number of continuations that were made. They are approximate, because this number
depends on the first results.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from itertools import combinations, pairwise
from math import ceil, comb
from typing import TypeAlias

from harness.core.results.explanation import Estimate, Jump
from harness.core.units import MILLISECOND
from harness.suite_results.campaign import Share

CONFIDENCE = 0.95
"""A rise counts as a jump from this confidence on."""

LEAST_RISE = 0.15
"""Smaller rises are not worth a closer look."""

FIRST_SHARE = 0.3
"""The share of its runs that a moment gets at first."""

BESIDE_NS = 1_000
"""How long before or after an event a moment lies that separates this event from all others."""

Sampler: TypeAlias = Callable[[int, range], Generator[bool | None]]
"""Makes the runs with the given numbers from a moment on. Yields whether each had the violation.

None stands for a run without a result.
"""


@dataclass(slots=True)
class Search:
    """Measures some moments that are spread over the run, and then bisects the largest rise.

    Attributes:
        marks: moments to prefer, in order. They lie next to the starts of faults.
        end_ns: the last moment. The first one is 0.
        moments: the largest number of moments.
        count: the largest number of runs for each moment.
        only_marks: whether other moments than the marks cannot be measured.
        fills_gaps: whether moments that no rise needs are measured too, for a finer curve.
        observer: gets the moment and the result of each run.
        step_ns: all moments are multiples of this time.
        is_slow: whether to begin with few moments and runs, because each run takes long.
    """

    sample: Sampler
    marks: Sequence[int]
    end_ns: int
    moments: int
    count: int
    only_marks: bool = False
    fills_gaps: bool = True
    observer: Callable[[int, bool | None], None] = lambda _at_ns, _result: None
    step_ns: int = field(default=1, kw_only=True)
    is_slow: bool = field(default=False, kw_only=True)
    _results: dict[int, list[bool | None]] = field(default_factory=dict)

    @property
    def first_count(self) -> int:
        """A moment gets no further runs if this number of runs all have the same result."""
        if self.only_marks:
            least = 3
        elif self.is_slow:
            least = 4
        else:
            least = 5
        return min(self.count, max(least, ceil(self.count * FIRST_SHARE)))

    @property
    def failed(self) -> int:
        """The number of runs without a result."""
        return sum(results.count(None) for results in self._results.values())

    def estimates(self) -> tuple[Estimate, ...]:
        """What is known so far, in order of time."""
        shares = {
            at_ns: Share(results.count(True), len(results) - results.count(None))
            for at_ns, results in sorted(self._results.items())
        }
        return tuple(
            Estimate(at_ns, share.tried, share.found, *share.interval)
            for at_ns, share in shares.items()
            if share.tried
        )

    def run(self) -> None:
        """Does the search. If the sampler raises an exception, the results so far stay."""
        for at_ns in self._spread():
            self._measure(at_ns)
            if self.only_marks and not any(self._results[self.end_ns]):
                self._fill(self.end_ns, self.count)
                if not any(self._results[self.end_ns]):
                    return  # Not even all faults repeat the violation.
            if at_ns == 0 and all(self._results[0]) and not self.fills_gaps:
                self._fill(0, self.count)
                if all(self._results[0]):
                    return  # The probability cannot rise.
        while True:
            while len(self._results) < self.moments:
                next_ns = self._next()
                if next_ns is None:
                    break
                self._measure(next_ns)
            # The sentence rests on these moments, so they get all runs. That may move the jump.
            short = [at_ns for at_ns in self._decisive() if len(self._results[at_ns]) < self.count]
            if not short:
                return
            for at_ns in short:
                self._fill(at_ns, self.count)

    def _spread(self) -> list[int]:
        """The first moments: both ends, and evenly spaced ones, each moved to a mark nearby."""
        steps = 1 if self.only_marks or self.is_slow else max(1, self.moments * 2 // 5 - 1)
        chosen = [self.end_ns, 0]
        for step in range(1, steps):
            even_ns = self.end_ns * step // steps
            near = [mark for mark in self.marks if abs(mark - even_ns) < self.end_ns / steps / 2]
            chosen.append(min(near, key=lambda mark: abs(mark - even_ns), default=even_ns))
        return [*dict.fromkeys(chosen)]

    def _next(self) -> int | None:
        """A moment within the largest rise that can be divided, or else within the widest gap."""
        estimates = self.estimates()
        steps = [*pairwise(estimates)]
        # A rise of fewer than four runs is mostly noise.
        least = max(LEAST_RISE, min(0.5, 4 / self.count))
        rises = [pair for pair in steps if lasting_rise(estimates, *pair) >= least]
        rises.sort(key=lambda pair: -lasting_rise(estimates, *pair))
        if self.only_marks:
            steps = rises[:1]  # Runs on real nodes take too long for more.
        elif not self.fills_gaps:
            steps = rises
        else:
            widest_first = sorted(steps, key=lambda pair: pair[0].at_ns - pair[1].at_ns)
            steps = rises + widest_first
        for before, after in steps:
            at_ns = self._between(before.at_ns, after.at_ns)
            if at_ns is not None and at_ns not in self._results:
                return at_ns
        return None

    def _between(self, from_ns: int, to_ns: int) -> int | None:
        """Returns the middle mark of a period, or else its middle. None if it cannot be divided."""
        if marks := [mark for mark in self.marks if from_ns < mark < to_ns]:
            return marks[len(marks) // 2]
        if self.only_marks or to_ns - from_ns <= max(MILLISECOND, self.step_ns):
            return None
        return (from_ns + to_ns) // 2 // self.step_ns * self.step_ns

    def _decisive(self) -> list[int]:
        """Returns the moments on which the result rests.

        These are the first one, the ends of the largest rise and of each jump, and the last moment
        within the largest jump that still lacks runs.
        """
        estimates = self.estimates()
        ends = [*(largest_rise(estimates) or ()), *estimates[:1]]
        found = jumps(estimates)
        ends += [end for jump in found for end in (jump.before, jump.after)]
        if found:
            largest = found[0]
            # It may be wide only because the moments within it have too few runs.
            lacking_runs = [
                estimate
                for estimate in estimates
                if largest.before.at_ns < estimate.at_ns < largest.after.at_ns
                and len(self._results[estimate.at_ns]) < self.count
            ]
            ends += lacking_runs[-1:]
        return [*dict.fromkeys(end.at_ns for end in ends)]

    def _measure(self, at_ns: int) -> None:
        self._fill(at_ns, self.first_count)
        if len(set(self._results[at_ns])) > 1:
            self._fill(at_ns, self.count)

    def _fill(self, at_ns: int, count: int) -> None:
        """Makes further runs from a moment on, until it has ``count`` results."""
        results = self._results.setdefault(at_ns, [])
        with closing(self.sample(at_ns, range(len(results), count))) as sampled:
            for result in sampled:
                results.append(result)
                self.observer(at_ns, result)


def lasting_rise(estimates: Sequence[Estimate], before: Estimate, after: Estimate) -> float:
    """How much the probability rose between two moments, without what it clearly lost later.

    An earlier fault may have had a chance to cause the violation, which then passed.
    """
    later = (estimate.high for estimate in estimates if estimate.at_ns > after.at_ns)
    return min((after.probability, *later)) - before.probability


def largest_rise(estimates: Sequence[Estimate]) -> tuple[Estimate, Estimate] | None:
    """The neighbouring moments with the largest lasting rise, even if chance may explain it."""
    rises = [pair for pair in pairwise(estimates) if lasting_rise(estimates, *pair) >= LEAST_RISE]
    return max(rises, key=lambda pair: lasting_rise(estimates, *pair), default=None)


def confidence(estimates: Sequence[Estimate], before: Estimate, after: Estimate) -> float:
    """How certain it is that the probability is higher at ``after`` than at ``before``.

    This is Fisher's exact test, one-sided. Any two moments could have been chosen, so the chance
    of an accident is multiplied by the number of pairs (Bonferroni).
    """
    runs = before.runs + after.runs
    violations = before.violations + after.violations
    as_extreme = sum(
        comb(after.runs, late) * comb(before.runs, violations - late)
        for late in range(after.violations, min(after.runs, violations) + 1)
    )
    return max(0.0, 1 - as_extreme / comb(runs, violations) * comb(len(estimates), 2))


def jumps(estimates: Sequence[Estimate]) -> list[Jump]:
    """The significant rises that last, the largest first, without their events.

    A jump spans as few moments as possible, and jumps do not overlap.
    """

    def rise(before: Estimate, after: Estimate) -> float:
        return lasting_rise(estimates, before, after)

    def narrowest_then_largest(pair: tuple[int, int]) -> tuple[int, float]:
        first, last = pair
        return last - first, -rise(estimates[first], estimates[last])

    found: list[Jump] = []
    for first, last in sorted(combinations(range(len(estimates)), 2), key=narrowest_then_largest):
        before = estimates[first]
        after = estimates[last]
        whole_rise = after.probability - before.probability
        if rise(before, after) < max(LEAST_RISE, whole_rise / 2):
            continue
        overlaps = any(
            jump.before.at_ns < after.at_ns and before.at_ns < jump.after.at_ns for jump in found
        )
        if overlaps:
            continue
        if (sure := confidence(estimates, before, after)) >= CONFIDENCE:
            found.append(Jump(before, after, (), sure))
    return sorted(found, key=lambda jump: -rise(jump.before, jump.after))
