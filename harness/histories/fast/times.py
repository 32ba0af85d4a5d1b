"""Gives each event its instant, as ``guesses/times.py`` and ``guesses/ties.py`` do."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, auto
from typing import NamedTuple

import numpy as np

from harness.columns.arrays import Numbers, numbers
from harness.histories.fast import require
from harness.histories.fast.events import NO_LINE, Pairs, has, is_float, tokens
from harness.histories.fast.holes import INTEGER
from harness.histories.fast.lines import Lines
from harness.histories.fast.syntaxes import JSON, OWN
from harness.histories.fast.templates import Hole, Kind, Pattern
from harness.histories.reading import Assumption
from harness.histories.times import LARGEST, MOST_NS, unit_of


class Order(Enum):
    """How the times of the events follow each other in the file."""

    UNTIMED = auto()
    RISING = auto()
    TIED = auto()
    """No time is lower than the one before it, but some are equal."""
    UNSORTED = auto()
    """Times go back, but not those of any process."""


class Span(NamedTuple):
    """When each operation began and ended. The end means nothing without a completion."""

    start: Numbers
    end: Numbers


class Times(NamedTuple):
    """The instants of all operations.

    Attributes:
        given: as the file has them, in nanoseconds.
        separated: the same, but with equal times in the order of their lines.
        unit: the assumption about their unit, if one is needed.
    """

    order: Order
    given: Span
    separated: Span
    unit: Assumption | None = None


def times_of(lines: Lines, pairs: Pairs) -> Times:
    """Reads the times. Without any, the places of the events stand for them."""
    events = pairs.events

    def span(times: Numbers) -> Span:
        of_line = np.zeros(len(pairs.kinds), np.int64)
        of_line[events] = times
        return Span(of_line[pairs.call], of_line[pairs.end])

    patterns = [it.fields.get("time") for it in lines.templates if it.kind < Kind.NEMESIS]
    if all(it is None for it in patterns):
        has_nemesis = any(it.kind is Kind.NEMESIS for it in lines.templates)
        require(not (has_nemesis and lines.syntax is OWN), "places that count the nemesis")
        places = span(np.arange(len(events)))
        return Times(Order.UNTIMED, places, places)
    require(all(map(_is_number, patterns)), "a time that is no number")
    times, unit = _nanoseconds(lines, pairs, events)
    given = span(times)
    if (times[1:] < times[:-1]).any():
        earlier, later = pairs.successions()
        goes_back = ((given.end < given.start) & (pairs.end != NO_LINE)).any()
        require(not (goes_back or (given.start[later] < given.end[earlier]).any()), "times go back")
        return Times(Order.UNSORTED, given, given, unit)
    require(times[-1] > times[0], "only one time")
    if not (times[1:] == times[:-1]).any():
        return Times(Order.RISING, given, given, unit)
    if lines.syntax is OWN:
        return Times(Order.TIED, given, given, unit)
    times -= np.arange(len(times))
    np.maximum.accumulate(times, out=times)
    times += np.arange(len(times))
    return Times(Order.TIED, given, span(times), unit)


def _is_number(pattern: Pattern) -> bool:
    return is_float(pattern) or (isinstance(pattern, Hole) and pattern.kind == INTEGER)


def _bits(pattern: Pattern) -> int:
    return int(np.float64(pattern).view(np.int64)) if isinstance(pattern, float) else 0


def _nanoseconds(lines: Lines, pairs: Pairs, events: Numbers) -> tuple[Numbers, Assumption | None]:
    times, is_inexact = tokens(lines, "time", events, _bits), has(lines, "time", events, is_float)
    if lines.syntax is OWN or not (lines.syntax is JSON or is_inexact.any()):
        require(not any(map(is_float, _times_of_nemesis(lines, pairs))), "a float as a time")
        return times, None
    floats = times[is_inexact].view(np.float64)
    integers = times[~is_inexact] if len(floats) else times
    ends = [end.item() for it in (floats, integers) if len(it) for end in (it.min(), it.max())]
    ends += _times_of_nemesis(lines, pairs)
    scale, unit = unit_of(ends)
    require(max(map(abs, ends)) * scale < MOST_NS, "a time that is too large")
    is_last = any((it == end).any() for it in (floats, integers) for end in LARGEST)
    require(not is_last, "a time that may mean never")
    scaled = np.rint(floats * scale).astype(np.int64)
    if lines.syntax is not JSON:  # In EDN, 1.0 is a whole number.
        scaled = np.where(floats % 1 == 0, floats.astype(np.int64) * scale, scaled)
    times *= scale
    times[is_inexact] = scaled
    return times, unit


def _times_of_nemesis(lines: Lines, pairs: Pairs) -> list[int | float]:
    """They count for the unit. The sample has them all, so it shows any other problem."""
    places = np.flatnonzero(pairs.kinds == Kind.NEMESIS).tolist()
    times = ((lines.syntax.event(lines.text(it)) or {}).get("time") for it in places)
    return [it for it in times if isinstance(it, int | float)]


def may_be_recorded_twice(pairs: Pairs, given: Span, chunks: Iterable[bytes]) -> bool:
    """Whether some lines are equal, and each completion still has its call without the repetitions.

    With a coarse clock, a client often makes the same call twice at the same time. Different
    completions show that these are separate operations.
    """
    earlier, later = pairs.successions()
    if not any((times[earlier] == times[later]).any() for times in given):
        return False
    hashes = np.concatenate([numbers(map(hash, it.split(b"\n")[:-1])) for it in chunks])
    order = np.argsort(hashes)  # A stable sort would be several times slower.
    runs = np.flatnonzero(np.diff(hashes[order], prepend=~hashes[order[0]]))
    is_first = np.zeros(len(hashes), np.bool_)
    is_first[np.minimum.reduceat(order, runs)] = True
    events = np.stack((pairs.call, pairs.end), axis=1)[pairs.by_process].ravel()
    is_kept = is_first[events] & (events != NO_LINE)
    if is_kept.sum() == (events != NO_LINE).sum():
        return False
    kept = np.flatnonzero(is_kept)
    process = pairs.process[pairs.by_process[kept // 2]]
    same_kind = (kept[1:] - kept[:-1]) % 2 == 0
    return not (same_kind & (process[1:] == process[:-1])).any()
