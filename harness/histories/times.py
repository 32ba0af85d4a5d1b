"""Turns the times of other tools into nanoseconds, and checks whether times can order events."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from operator import gt

from harness.histories.entry import Entry
from harness.histories.syntax.edn import Text

_UNITS = (("seconds", 10**9), ("milliseconds", 10**6), ("microseconds", 10**3), ("nanoseconds", 1))
"""Units of time, with the nanoseconds in each."""
_SINCE_1970_S = (1_000_000_000, 4_000_000_000)
"""The years 2001 to 2096, in seconds since 1970.

Times outside this range count from another instant, such as the boot of the host.
"""
_DAY_S = 86_400
_MOST_NS = 2**62
_ISO = re.compile(r"(.*\d\d:\d\d:\d\d)(?:[.,](\d{1,9})\d*)?(.*)", re.DOTALL)
_DECIMAL = re.compile(r"\d{1,19}(?:\.\d+)?", re.ASCII)
_1970 = datetime(1970, 1, 1, tzinfo=UTC)


class EventError(Exception):
    """Raised if the event at ``place`` contradicts the others."""

    def __init__(self, place: int, words: str) -> None:
        super().__init__(words)
        self.place = place


def checked_instants(
    processes: Iterable[int | str], instants: Sequence[int | None], what: str, warnings: list[str]
) -> list[int]:
    """Checks that events can be sorted by ``instants``, and returns the instants.

    This is for files whose lines are not in order of time. Such a file was probably joined from the
    files of several clients. Its events can be sorted if the instants of each process never go
    back. ``what`` is the word for the instants in messages, such as ``times``.

    Raises:
        EventError: an instant is missing, or those of one process go back.
    """
    latest: dict[int | str, int] = {}
    found = []
    for place, (process, instant) in enumerate(zip(processes, instants, strict=True)):
        if instant is None:
            words = f"the {what} of events go back, and this event has none, so it has no order"
            raise EventError(place, words)
        if instant < latest.get(process, instant):
            words = (
                f"the {what} of process {process} go back. If the lines are in order, remove "
                f"the {what}"
            )
            raise EventError(place, words)
        latest[process] = instant
        found.append(instant)
    warnings.append(goes_back(what))
    return found


def goes_back(what: str) -> str:
    """The warning that the times or the indexes of events are not in order."""
    return f"the {what} of events go back: events are sorted as if they had one clock"


def ordered(
    processes: Iterable[int | str], times: Sequence[int | None], warnings: list[str]
) -> list[int] | None:
    """The time of each event.

    None if some events have no time. Then the order of the lines is the order of the events.

    Raises:
        EventError: see :func:`checked_instants`.
    """
    known = [time for time in times if time is not None]
    if any(map(gt, known, known[1:])):
        return checked_instants(processes, times, "times", warnings)
    if len(known) == len(times):
        return known
    if known:
        warnings.append("some events have no time: the order of the lines counts")
    return None


def with_nanoseconds(
    text: Text, entries: Sequence[Entry], times: Sequence[object]
) -> tuple[list[Entry], list[str]]:
    """Converts the times of entries to nanoseconds. Also returns a warning with the assumed unit.

    Texts are read as ISO 8601. The unit of numbers is guessed. If there is a unit in which all of
    them lie between 2001 and 2096 and within one day, they are times since 1970 in this unit.
    Otherwise they count from another instant: in nanoseconds if all are whole numbers, in seconds
    if not.

    Raises:
        FormatError: this is not a time, or the file has both texts and numbers.
    """
    numbers = [time for time in times if isinstance(time, int | float)]
    if len(numbers) < len(times):
        times = [_number(time) if isinstance(time, str) else time for time in times]
        numbers = [time for time in times if isinstance(time, int | float)]
    scale, warning = unit_of(numbers)
    found: list[Entry] = []
    for entry, time in zip(entries, times, strict=True):
        match time:
            case None:
                instant = None
            case int() | float() if abs(time) * scale < _MOST_NS:
                instant = round(time * scale)
            case str() if not numbers and (instant := _iso(time)) is not None:
                pass
            case _:
                words = "a number" if numbers else "a number or an ISO 8601 text"
                raise text.error(entry.at, f"expected {words} as time, found {time!r}"[:200])
        found.append(entry.numbered(entry.index, instant))
    return found, [warning] if numbers else []


def _number(time: str) -> object:
    """The number in a text such as ``"0.25"``. The text itself if it is not a number."""
    if _DECIMAL.fullmatch(time):
        return float(time) if "." in time else int(time)
    return time


def unit_of(numbers: Sequence[int | float]) -> tuple[int, str]:
    """Guesses the unit of times. Returns its length in nanoseconds, and a warning that names it."""
    if numbers:
        first, last = min(numbers), max(numbers)
        low, high = _SINCE_1970_S
        for unit, scale in _UNITS:
            in_second = 10**9 // scale
            if low * in_second <= first <= high * in_second and last - first <= _DAY_S * in_second:
                return scale, f"times are taken as {unit} since 1970"
    name, scale = _UNITS[0 if any(isinstance(it, float) for it in numbers) else -1]
    return scale, f"times are taken as {name}"


def _iso(time: str) -> int | None:
    found = _ISO.fullmatch(time)
    if found is None:
        return None
    seconds, fraction, zone = found.groups()
    try:
        moment = datetime.fromisoformat(seconds + zone)
    except ValueError:
        return None
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=UTC)
    whole = (moment - _1970).total_seconds()
    return int(whole) * 10**9 + int((fraction or "0").ljust(9, "0"))
