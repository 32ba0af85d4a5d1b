"""Turns the times of other tools into nanoseconds, and chooses what orders the events."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from operator import ge

from harness.histories.assemble import EventError, check_order
from harness.histories.entry import Entry
from harness.histories.reading import Assumption, Reading
from harness.histories.times import GO_BACK, LARGEST, MOST_NS, unit_of, usable_times

_ISO = re.compile(r"(.*\d\d:\d\d:\d\d)(?:[.,](\d{1,9})\d*)?(.*)", re.DOTALL)
_DECIMAL = re.compile(r"\d{1,19}(?:\.\d+)?", re.ASCII)
_1970 = datetime(1970, 1, 1, tzinfo=UTC)
_NEVER = re.compile(r"\+?inf(inity)?|\d{20}|(0001-01-01|9999-12-31)[T ].*", re.IGNORECASE)


def order(reading: Reading) -> list[Assumption]:
    """Without usable times, the indexes of the events or their places stand for the times."""
    events = reading.events
    timed, assumed = usable_times(events)
    if timed and (reading.records or any(it.time != events[0].time for it in events)):
        return assumed
    reading.change(timed=False)
    indexes = [it.index or 0 for it in events]
    unsorted = any(map(ge, indexes, indexes[1:]))
    for place, event in enumerate(events):
        event.time = event.index if unsorted else place
    if unsorted:
        check_order(events, "indexes")
        assumed.append(GO_BACK["indexes"])
    return assumed


def endless_calls(reading: Reading) -> Iterator[Assumption]:
    """A completion at the end of time has an unknown outcome, as Porcupine's users record it.

    A record may also have 0 or -1 in place of its end.
    """
    if not reading.hand_made:
        return
    pairs = [(call, end) for call, end, _ in reading.records] or _after_calls(reading.events)
    unset = (0, -1) if reading.records else ()
    count = 0
    for call, end in pairs:
        if _is_never(end.time, call.time, unset):
            end.type, end.time, count = (
                "fail" if end.type == "fail" else "info",
                call.time,
                count + 1,
            )
    if count:
        yield Assumption(
            "no-end", f"operations without a real end may take effect at any time: {count}"
        )


def _after_calls(events: Sequence[Entry]) -> Iterator[tuple[Entry, Entry]]:
    """Like :func:`~harness.histories.assemble.pair`, for events that have no indexes yet."""
    pending: dict[int | str, Entry] = {}
    for event in events:
        if event.type == "invoke":
            pending[event.process] = event
        elif call := pending.pop(event.process, None):
            yield call, event


def _is_never(end: object, start: object, unset: Sequence[int]) -> bool:
    if isinstance(end, str) and isinstance(end := _number(end), str):
        return bool(_NEVER.fullmatch(end))
    if not isinstance(end, int | float):
        return False
    if end in unset:
        return not isinstance(start, int | float) or start > end
    return end >= MOST_NS or end in LARGEST


def nanoseconds(reading: Reading) -> Iterator[Assumption]:
    """Converts the times to nanoseconds. Whole numbers of Jepsen are nanoseconds already.

    Texts are read as ISO 8601. The unit of numbers is guessed. If there is a unit in which all of
    them lie between 2001 and 2096 and within one day, they are times since 1970 in this unit.
    Otherwise they count from another instant: in nanoseconds if all are whole numbers, in seconds
    if not.

    Raises:
        EventError: this is not a time, or the file has both texts and numbers.
    """
    times = [it.time for it in reading.events]
    if not reading.hand_made and {*map(type, times)} <= {int, type(None)}:
        return
    times = [_number(time) if isinstance(time, str) else time for time in times]
    numbers = [time for time in times if isinstance(time, int | float)]
    scale, unit = unit_of(numbers)
    for entry, time in zip(reading.events, times, strict=True):
        if isinstance(time, int | float) and abs(time) * scale < MOST_NS:
            entry.time = round(time * scale)
        elif isinstance(time, str) and not numbers and (instant := _iso(time)) is not None:
            entry.time = instant
        elif time is not None:
            words = "a number" if numbers else "a number or an ISO 8601 text"
            raise EventError(entry, f"expected {words} as time, found {time!r}"[:200])
    if numbers and reading.history.timed:
        yield unit


def as_number(time: object) -> int | float | None:
    """A number, or an ISO 8601 text in nanoseconds. None for anything else."""
    if isinstance(time, str) and isinstance(time := _number(time), str):
        return _iso(time)
    return time if isinstance(time, int | float) and not isinstance(time, bool) else None


def _number(time: str) -> object:
    """The number in a text such as ``"0.25"``. The text itself if it is not a number."""
    if _DECIMAL.fullmatch(time):
        return float(time) if "." in time else int(time)
    return time


def _iso(time: str) -> int | None:
    found = _ISO.fullmatch(time)
    if found is None:
        return None
    seconds, fraction, zone = found.groups()
    day = "" if len(seconds) > len("hh:mm:ss") else "1970-01-01T"
    try:
        moment = datetime.fromisoformat(day + seconds + zone)
    except ValueError:
        return None
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=UTC)
    whole = (moment - _1970).total_seconds()
    return int(whole) * 10**9 + int((fraction or "0").ljust(9, "0"))
