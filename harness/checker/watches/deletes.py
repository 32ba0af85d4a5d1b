"""Fits the delete events of a key to the calls of delete, which all look alike.

A *window* is the period in which an event can have happened. Windows are in the order of their
events, and calls in the order of their starts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import heappop, heappush
from typing import TypeAlias

from harness.core.units import FOREVER

Periods: TypeAlias = Sequence[tuple[int, int]]


def unmatched(windows: Periods, calls: Periods) -> list[int]:
    """The numbers of the events that get no call, if each takes the one that ends first."""
    later, found = [*reversed(calls)], []
    ends: list[int] = []
    for number, (opens, closes) in enumerate(windows):
        while later and later[-1][0] <= closes:
            heappush(ends, later.pop()[1])
        while ends and ends[0] < opens:
            heappop(ends)
        if ends and opens <= closes:
            heappop(ends)
        else:
            found.append(number)
    return found


def narrowed(windows: Periods, calls: Periods) -> Periods:
    """The windows without the times at which no call is left for the event."""
    latest = [-it for it in _earliest(_mirrored(windows), sorted(_mirrored(calls)))]
    return [*zip(_earliest(windows, calls), reversed(latest), strict=True)]


def _mirrored(periods: Periods) -> Periods:
    return [(-end, -start) for start, end in reversed(periods)]


def _earliest(windows: Periods, calls: Periods) -> Iterator[int]:
    """Any n events in a row need n calls that last until the first, and begin by the last."""
    later, now, spare = [*reversed(calls)], -FOREVER, 0
    ends: list[int] = []
    for opens, _ in windows:
        now = max(now, opens)
        while later and later[-1][0] <= now:
            heappush(ends, later.pop()[1])
            spare += 1
        while ends and ends[0] < now:
            heappop(ends)
        if spare := min(spare, len(ends)):
            spare -= 1
        else:
            now, end = later.pop() if later else (FOREVER, FOREVER)
            heappush(ends, end)
        yield now
