"""Judges from clock readings whether clocks were skewed as planned. Pure functions.

A node reads its clock at an unknown moment between the request and the answer. So a reading does
not give the exact offset of the clock from the true time, but only a range. The reading agrees with
every offset in this range.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from harness.core.cluster import ClockSkew
from harness.core.faults import Proof
from harness.core.units import MILLISECOND
from harness.core.values import Value, freeze

SLACK_NS = 50 * MILLISECOND
"""How far the true offset may lie outside the range of a reading.

Readings need this tolerance, because a server sees a new skew only after a moment, and the host may
be busy.
"""
STROBE_READINGS = 16
"""How many readings are enough to say that a strobe did not work.

A strobe alternates between two states. If it works, the chance that all these readings show the
same state is 1 in 32,768.
"""
AS_PLANNED, NOT_AS_PLANNED, UNCLEAR = "as planned", "not as planned", "unclear"


@dataclass(frozen=True, slots=True)
class Reading:
    """The result of reading a clock once, between ``began_ns`` and ``ended_ns`` (monotonic).

    The clock's offset from the true time was between ``low_ns`` and ``high_ns``.
    """

    began_ns: int
    ended_ns: int
    low_ns: int
    high_ns: int

    @property
    def middle_ms(self) -> int:
        """The middle of the offset's range, in milliseconds."""
        return round((self.low_ns + self.high_ns) / 2 / MILLISECOND)


@dataclass(slots=True)
class ProcessReadings:
    """The clock readings of one server process.

    Attributes:
        since_ns: the earliest moment at which the skew can have begun for this process.
        until_ns: the latest moment at which the skew can have begun. None until the process has
            answered, because it may be paused or still starting.
        monotonic: whether these are readings of the monotonic clock. They are relative to the first
            reading, because the true value of this clock is unknown.
    """

    since_ns: int = 0
    until_ns: int | None = 0
    monotonic: bool = False
    readings: list[Reading] = field(default_factory=list)
    first: Reading | None = None

    def add(self, reading: Reading) -> None:
        """Adds a reading. Ignores it if it may have begun before the skew did."""
        if self.until_ns is None:
            self.until_ns = reading.ended_ns
        if reading.began_ns < self.until_ns:
            return
        if self.first is not None:
            self.readings.append(since(self.first, reading))
        elif self.monotonic:
            self.first, self.since_ns, self.until_ns = reading, reading.began_ns, reading.ended_ns
        else:
            self.readings.append(reading)


def agrees(reading: Reading, offset_ns: int, more_ns: int = 0) -> bool:
    """Whether a reading fits an offset between ``offset_ns`` and ``offset_ns + more_ns``."""
    low, high = sorted((offset_ns, offset_ns + more_ns))
    return reading.low_ns - SLACK_NS <= high and low <= reading.high_ns + SLACK_NS


def since(first: Reading, later: Reading) -> Reading:
    """How much the offset of a clock has changed between two readings."""
    low, high = later.low_ns - first.high_ns, later.high_ns - first.low_ns
    return Reading(later.began_ns, later.ended_ns, low, high)


def keeps_pace(first: Reading, later: Reading, rate: float) -> bool:
    """Whether two readings show that a clock runs at the true speed, and not at ``rate``."""
    change = since(first, later)
    skewed_ns = round((rate - 1) * (later.began_ns - first.ended_ns))
    return agrees(change, 0) and not agrees(change, skewed_ns)


def judge(
    skews: Mapping[str, ClockSkew], processes: Mapping[str, Sequence[ProcessReadings]]
) -> Proof:
    """Checks that the clocks were skewed as planned.

    ``processes`` has the readings of each node's server processes. At least one clock must have
    shown its planned skew, and no clock may have shown a different skew. Nodes with too few
    readings are ignored, because another fault may have paused or killed them.
    """
    found: dict[str, list[str]] = {AS_PLANNED: [], NOT_AS_PLANNED: [], UNCLEAR: []}
    for node, some in processes.items():
        found[classify(skews[node], some)].append(node)
    offsets = {
        node: [reading.middle_ms for process in some for reading in process.readings]
        for node, some in processes.items()
    }
    spans = {node: (min(all_), max(all_)) for node, all_ in offsets.items() if all_}
    figures: dict[str, Value] = {
        "readings": sum(map(len, offsets.values())),
        "offsets_ms": freeze(spans),
    }
    unclear = f"too few clock readings from {' '.join(found[UNCLEAR])}"
    if found[NOT_AS_PLANNED]:
        return Proof(False, f"clock not skewed: {' '.join(found[NOT_AS_PLANNED])}", figures)
    if not found[AS_PLANNED]:
        return Proof(False, unclear, figures)
    skewed = ", ".join(f"{node} {_span(*spans[node])}" for node in found[AS_PLANNED])
    more = f"; {unclear}" if found[UNCLEAR] else ""
    return Proof(True, f"clock offset read in the server: {skewed}{more}", figures)


def classify(skew: ClockSkew, processes: Sequence[ProcessReadings]) -> str:
    """Whether a node's clock was skewed: ``as planned``, ``not as planned`` or ``unclear``.

    It is enough if the readings of one of the node's server processes show the planned skew.
    """
    views = [_classify_process(skew, process) for process in processes]
    return next((view for view in (AS_PLANNED, NOT_AS_PLANNED) if view in views), UNCLEAR)


def _classify_process(skew: ClockSkew, process: ProcessReadings) -> str:
    readings = process.readings
    wrong = [reading for reading in readings if not agrees(reading, 0)]
    if skew.strobe_ns:
        forward = [reading for reading in wrong if agrees(reading, skew.strobe_ns)]
        if forward and len(wrong) < len(readings):
            return AS_PLANNED
        few = len(readings) < STROBE_READINGS and len(forward) == len(wrong)
        return UNCLEAR if few else NOT_AS_PLANNED
    if any(_fits(skew, reading, process) for reading in wrong):
        return AS_PLANNED
    return UNCLEAR if all(_fits(skew, reading, process) for reading in readings) else NOT_AS_PLANNED


def _fits(skew: ClockSkew, reading: Reading, process: ProcessReadings) -> bool:
    """Whether a reading agrees with the planned skew.

    An offset is constant, so the reading must agree with the planned offset. The error of a
    drifting clock depends on when the drift began, and this time is only known roughly. So any
    error that is possible for this time is accepted.
    """
    if skew.offset_ns:
        return agrees(reading, skew.offset_ns)
    rate = skew.rate * skew.monotonic_rate
    start = round((rate - 1) * (reading.began_ns - (process.until_ns or 0)))
    return agrees(reading, start, round((rate - 1) * (reading.ended_ns - process.since_ns)) - start)


def _span(low: int, high: int) -> str:
    return f"{low:+d} ms" if low == high else f"{low:+d} to {high:+d} ms"
