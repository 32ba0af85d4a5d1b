"""Converts the times of other machines to the harness's clock, and bounds the error.

The harness asks each machine for its time before, during and after a run. The machine reads its
clock between the request and the answer, so a reading is wrong by at most half its round trip
(Cristian 1989). Times between two readings are interpolated, which corrects drift.

The error of a converted time is at most the sum of:

- half the round trip of the slower reading;
- the change of the offset between the two readings;
- 0.05 % of the time between them. This assumes that the speeds of two clocks differ by at most
  0.1 %, unless the readings show more.

Events of two nodes may be in the wrong order if they are closer than the sum of the two largest
errors. A plug-in check gets the clocks in ``Evidence.clocks``.
``evidence.clocks[node].to_harness(t)`` converts a time, and ``error_ns`` is the error.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import pairwise

READINGS = "clock-readings.jsonl"
"""The file with a :class:`ClockReading` on each line, in the node's home on this host."""

REMOTE_TRACE = "remote-trace.jsonl"
"""The copy of a trace from another machine, in the node's home on this host.

It is not named ``trace.jsonl``, so that older programs do not read it without correcting its times.
"""

MAX_DRIFT = 1e-3
"""How much the speeds of two clocks may differ between two readings without being noticed.

NTP changes the speed of each clock by at most 0.05 %.
"""


@dataclass(frozen=True, slots=True)
class ClockReading:
    """One answer of a machine to the question for its time. Times are in nanoseconds.

    Attributes:
        sent_ns, received_ns: the harness's CLOCK_MONOTONIC at the request and at the answer.
        monotonic_ns: the machine's CLOCK_MONOTONIC.
        wall_offset_ns: how far the machine's wall clock was ahead of the harness's.
        final: whether the node's server had ended, and the harness had fetched its whole trace.
    """

    sent_ns: int
    received_ns: int
    monotonic_ns: int
    wall_offset_ns: int = 0
    final: bool = False

    @property
    def error_ns(self) -> int:
        """Half the round trip, rounded up."""
        return (self.received_ns - self.sent_ns + 1) // 2

    @property
    def offset_ns(self) -> int:
        """How far the machine's monotonic clock was ahead of the harness's."""
        return self.monotonic_ns - (self.sent_ns + self.received_ns) // 2


class MachineClock:
    """The clocks of another machine, as far as at least one reading shows them.

    Attributes:
        error_ns: the largest error of :meth:`to_harness` from the first reading to the last.
        wall_offset_ns, wall_error_ns: how far the machine's wall clock was ahead of the harness's,
            and the largest difference from this value during the run.
        last: the last reading.
    """

    def __init__(self, readings: Iterable[ClockReading]) -> None:
        kept: list[ClockReading] = []
        for new in readings:
            while len(kept) > 1 and _is_needless(kept[-1], before=kept[-2], after=new):
                kept.pop()
            kept.append(new)
        self.last = kept[-1]
        self._times = [reading.monotonic_ns for reading in kept]
        self._offsets = [reading.offset_ns for reading in kept]
        self.error_ns = max((_error(*pair) for pair in pairwise(kept)), default=self.last.error_ns)
        fastest = min(kept, key=lambda answer: answer.error_ns)
        self.wall_offset_ns = fastest.wall_offset_ns
        wall_change_ns = max(abs(reading.wall_offset_ns - self.wall_offset_ns) for reading in kept)
        self.wall_error_ns = self.error_ns + wall_change_ns

    def to_harness(self, monotonic_ns: int) -> int:
        """Converts a time of the machine's CLOCK_MONOTONIC. The order of times stays the same."""
        times = self._times
        offsets = self._offsets
        after = bisect_right(times, monotonic_ns)
        if after == 0:  # The time is before the first reading.
            return monotonic_ns - offsets[0]
        if after == len(times):
            return monotonic_ns - offsets[-1]
        before = after - 1
        change = (offsets[after] - offsets[before]) * (monotonic_ns - times[before])
        return monotonic_ns - offsets[before] - change // (times[after] - times[before])


def _error(first: ClockReading, second: ClockReading) -> int:
    """The largest error of a time between two readings.

    The measured change of the offset counts in full, because it may have been one jump, for example
    when a virtual machine was suspended. Drift can also move the offset away and back unnoticed.
    """
    change = abs(second.offset_ns - first.offset_ns)
    unnoticed = MAX_DRIFT * (second.received_ns - first.sent_ns) / 2
    return max(first.error_ns, second.error_ns) + change + round(unnoticed)


def _is_needless(reading: ClockReading, *, before: ClockReading, after: ClockReading) -> bool:
    """Whether the neighbours of a reading alone give no larger error, as after a slow answer."""
    return _error(before, after) <= max(_error(before, reading), _error(reading, after))


def uncertainty_ns(clocks: Mapping[str, MachineClock]) -> int:
    """Two corrected times that are closer than this may be in the wrong order."""
    two_largest = sorted(clock.error_ns for clock in clocks.values())[-2:]
    return sum(two_largest)
