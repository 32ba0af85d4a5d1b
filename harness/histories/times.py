"""The unit of the times in a file, and whether they can order its events."""

from __future__ import annotations

from collections.abc import Sequence
from operator import gt

from harness.histories.assemble import Event, check_order
from harness.histories.reading import Assumption

_UNITS = (("seconds", 10**9), ("milliseconds", 10**6), ("microseconds", 10**3), ("nanoseconds", 1))
"""Units of time, with the nanoseconds in each."""
_SINCE_1970_S = (1_000_000_000, 4_000_000_000)
"""The years 2001 to 2096, in seconds since 1970.

Times outside this range count from another instant, such as the boot of the host.
"""
_DAY_S = 86_400
MOST_NS = 2**62
LARGEST = (2**31 - 1, 2**32 - 1, 2**53 - 1)
"""The largest whole numbers of small types, and of JavaScript."""
GO_BACK = {
    what: Assumption(
        "one-clock", f"the {what} of events go back: events are sorted as if they had one clock"
    )
    for what in ("times", "indexes")
}
"""Such a file was probably joined from the files of several clients."""
TIES = "tied"
"""The id of the assumption about events with equal times."""


def usable_times(events: Sequence[Event]) -> tuple[bool, list[Assumption]]:
    """Whether the times can order the events.

    Raises:
        EventError: neither the times nor the lines can.
    """
    known = [it.time for it in events if it.time is not None]
    if any(map(gt, known, known[1:])):
        check_order(events, "times")
        return True, [GO_BACK["times"]]
    if 0 < len(known) < len(events):
        words = "some events have no time: the order of the lines counts"
        return False, [Assumption("missing-times", words)]
    return len(known) == len(events), []


def is_date(time: float) -> bool:
    """Whether a number can be a time since 1970 in some unit."""
    low, high = _SINCE_1970_S
    return any(low <= time * length / 10**9 <= high for _, length in _UNITS)


def unit_of(numbers: Sequence[int | float]) -> tuple[int, Assumption]:
    """Guesses the unit of times. Returns its length in nanoseconds."""
    name, scale = _UNITS[0 if float in map(type, numbers) else -1]
    first, last = min(numbers, default=0), max(numbers, default=0)
    low, high = _SINCE_1970_S
    for unit, length in _UNITS:
        in_second = 10**9 // length
        if low * in_second <= first <= high * in_second and last - first <= _DAY_S * in_second:
            name, scale = f"{unit} since 1970", length
    return scale, Assumption("time-unit", f"times are taken as {name}", depends_only_on_forms=True)
