"""Finds the true times of log lines that a server with a skewed clock has written."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf

from harness.core.effects import EffectSpan
from harness.core.units import MILLISECOND

SLACK_NS = 1250 * MILLISECOND
"""The error of a time. Threads write out of order, and some lines have only whole seconds."""


def true_times(shown: Sequence[int], spans: Sequence[EffectSpan], last_ns: int) -> list[list[int]]:
    """The times at which each line may have been written, in ascending order.

    A clock that jumps shows some times twice. The order of the lines often decides between them.
    No line was written after ``last_ns``.
    """
    candidates = [sorted(_candidates(at_ns, spans)) for at_ns in shown]
    earliest = -inf
    latest = last_ns
    for times in reversed(candidates):
        times[:] = [at_ns for at_ns in times if at_ns <= latest + SLACK_NS] or times
        latest = times[-1]
    for times in candidates:
        times[:] = [at_ns for at_ns in times if at_ns >= earliest - SLACK_NS] or times
        earliest = times[0]
    return candidates


def _candidates(shown: int, spans: Sequence[EffectSpan]) -> Iterator[int]:
    """Yields each true time at which a clock with these skews can have ``shown`` this time."""
    yield shown  # Even during a skew, journald or the kubelet may have added the time.
    for span in spans:
        if skew := span.skew:
            for jump_ns in {skew.offset_ns, skew.offset_ns + skew.strobe_ns}:
                true_ns = span.start_ns + round((shown - jump_ns - span.start_ns) / skew.rate)
                if true_ns != shown and span.overlaps(true_ns - SLACK_NS, true_ns + SLACK_NS):
                    yield true_ns
