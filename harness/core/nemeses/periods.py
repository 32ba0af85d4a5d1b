"""Periods, from which planners compose a schedule.

A period is a group of faults that take place together. It does not know when it begins. So a
planner is an iterator of periods, and planners compose with ``chain``, ``cycle`` and
:func:`interleave`, like Jepsen's generators. :func:`lay_out` turns the result into a schedule.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import zip_longest
from typing import TypeVar

from harness.core.faults import FaultStep
from harness.core.units import SECOND

T = TypeVar("T")

Period = tuple[FaultStep, ...]
"""Faults in order of time. Their ``at_ns`` counts from the beginning of the first one."""

FIRST_NS = 2 * SECOND
"""When the first period begins, unless the load is very short."""
FAULT_NS = 2 * SECOND
"""The longest fault of a short period. The engine adds the time for a failover or a last round."""
GAP_NS = {"calm": 4 * SECOND, "normal": SECOND // 2, "brutal": 0}
"""The time between two periods, by intensity."""


def short_period(first: FaultStep, *others: FaultStep) -> Period:
    """A period of at most :data:`FAULT_NS`. The other faults fill the middle 80 % of the first."""
    duration_ns = min(FAULT_NS, first.duration_ns)
    inner_ns = duration_ns * 8 // 10
    inner = (replace(step, at_ns=duration_ns // 10, duration_ns=inner_ns) for step in others)
    return (replace(first, at_ns=0, duration_ns=duration_ns), *inner)


def length_ns(period: Period) -> int:
    """The time until the last fault of a period ends."""
    return max(step.at_ns + step.duration_ns for step in period)


def interleave(*streams: Iterable[T]) -> Iterator[T]:
    """Takes one item from each stream in turn, until all streams have ended."""
    for row in zip_longest(*streams):
        yield from (item for item in row if item is not None)


def lay_out(
    periods: Iterable[Period], load_ns: int, intensity: str, at_least: int
) -> tuple[FaultStep, ...]:
    """The schedule in which the periods follow each other until the load is full.

    It has the first period and the first ``at_least`` periods even if they do not fit the load.
    """
    at_ns = min(FIRST_NS, load_ns // 4)
    steps: list[FaultStep] = []
    for number, period in enumerate(periods, start=1):
        steps += shifted(period, at_ns)
        at_ns += length_ns(period) + GAP_NS[intensity]
        has_room_for_another = at_ns + FAULT_NS + SECOND <= load_ns
        if number >= at_least and not has_room_for_another:
            break
    return tuple(numbered(steps))


def periods_of(schedule: Iterable[FaultStep]) -> dict[int, Period]:
    """Groups the faults that overlap. The keys are the start times of the periods, in order."""
    periods: dict[int, Period] = {}
    end_ns = -1
    for step in sorted(schedule, key=lambda step: step.at_ns):
        if step.at_ns >= end_ns:
            start_ns = step.at_ns
        periods[start_ns] = periods.get(start_ns, ()) + shifted([step], -start_ns)
        end_ns = max(end_ns, step.at_ns + step.duration_ns)
    return periods


def shifted(steps: Iterable[FaultStep], by_ns: int) -> tuple[FaultStep, ...]:
    """The same faults, ``by_ns`` later."""
    return tuple(replace(step, at_ns=step.at_ns + by_ns) for step in steps)


def numbered(steps: Iterable[FaultStep]) -> Iterator[FaultStep]:
    """Numbers the faults of each nemesis from 1."""
    numbers: Counter[str] = Counter()
    for step in steps:
        prefix = step.id.rstrip("0123456789")
        numbers[prefix] += 1
        yield replace(step, id=f"{prefix}{numbers[prefix]}")
