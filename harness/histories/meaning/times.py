"""Turns the times of a file into nanoseconds, and decides what orders its operations."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from functools import lru_cache

from harness.columns.arrays import Flags, Numbers, distinct_of
from harness.columns.codes import NIL, is_integer
from harness.columns.lazy import np
from harness.core.values import Value, show
from harness.histories.meaning.calls import FAIL, INFO, NO_ROW, Calls
from harness.histories.syntax.tree import FLOAT, LARGE, SCALAR, Tree

_UNITS = (("seconds", 10**9), ("milliseconds", 10**6), ("microseconds", 10**3), ("nanoseconds", 1))
"""Units of time, with the nanoseconds in each."""
_SINCE_1970_S = (1_000_000_000, 4_000_000_000)
"""The years 2001 to 2096. Other times count from another instant, such as the boot of the host."""
_DAY_S = 86_400
_MOST_NS = 2**62
_LARGEST = (2**31 - 1, 2**32 - 1, 2**53 - 1)
"""The largest whole numbers of small types, and of JavaScript."""
_ISO = re.compile(r"(.*\d\d:\d\d:\d\d)(?:[.,](\d{1,9})\d*)?(.*)", re.DOTALL)
_DECIMAL = re.compile(r"-?\d{1,19}(?:[.,]\d+)?", re.ASCII)
_NEVER = re.compile(r"\+?inf(inity)?|\d{20}|(0001-01-01|9999-12-31)[T ].*", re.IGNORECASE)
_1970 = datetime(1970, 1, 1, tzinfo=UTC)

_NONE, _WHOLE, _FRACTION, _DATE, _ENDLESS, _WRONG = range(6)


class Times:
    """A column of times. Each is a whole number, a float or a date, which has nanoseconds."""

    def __init__(self, tree: Tree, codes: Numbers) -> None:
        self.codes = codes
        kinds = tree.kinds(codes)
        self.bits = tree.bits(codes)
        self.kind = np.full(len(codes), _WRONG, np.int8)
        self.kind[is_integer(codes) | (kinds == LARGE)] = _WHOLE
        self.kind[kinds == FLOAT] = _FRACTION
        self.kind[codes == NIL] = _NONE
        if len(others := np.flatnonzero((self.kind == _WRONG) & (kinds == SCALAR))):
            distinct, ranks = distinct_of(codes[others])
            parsed = np.array([*map(_parsed, tree.codes.decode(distinct))], np.int64)
            self.kind[others], self.bits[others] = parsed[ranks].T

    @property
    def is_known(self) -> Flags:
        """Which times are numbers or dates."""
        return (self.kind >= _WHOLE) & (self.kind <= _DATE)

    def numbers(self) -> Numbers:
        """The times as floats, which is exact enough to compare their sizes."""
        return np.where(self.kind == _FRACTION, self.bits.view(np.float64), self.bits)

    def scaled(self, scale: int) -> Numbers:
        """The times in nanoseconds, if their unit has ``scale`` of them."""
        found = self.bits * scale
        fractions = np.flatnonzero(self.kind == _FRACTION)
        found[fractions] = np.rint(self.bits[fractions].view(np.float64) * scale)
        return found

    def means_never(self) -> Flags:
        """Which times are the largest of their type."""
        is_large = (self.numbers() >= _MOST_NS) | np.isin(self.numbers(), _LARGEST)
        found: Flags = (self.kind == _ENDLESS) | (is_large & self.is_known)
        return found


def _parsed(time: Value) -> tuple[int, int]:
    """The kind and the bits of a time that is no ordinary number."""
    if isinstance(time, str) and _NEVER.fullmatch(time):
        return _ENDLESS, 0
    number = as_number(time)
    if number is None:
        return _WRONG, 0
    if abs(number) >= 2**63:
        return _ENDLESS, 0
    if isinstance(number, float):
        return _FRACTION, int(np.float64(number).view(np.int64))
    return _DATE if isinstance(time, str) and ":" in time else _WHOLE, number


def as_number(time: object) -> int | float | None:
    """A number, or an ISO 8601 text in nanoseconds. None for anything else."""
    if not isinstance(time, str):
        return time if isinstance(time, int | float) and not isinstance(time, bool) else None
    if _DECIMAL.fullmatch(time):
        return int(time) if time.removeprefix("-").isdecimal() else float(time.replace(",", "."))
    if (found := _ISO.fullmatch(time)) is None or (seconds := _seconds(found[1], found[3])) is None:
        return None
    return seconds * 10**9 + int((found[2] or "0").ljust(9, "0"))


@lru_cache(maxsize=10_000)
def _seconds(whole: str, zone: str) -> int | None:
    day = "" if len(whole) > len("hh:mm:ss") else "1970-01-01T"
    try:
        moment = datetime.fromisoformat(day + whole + zone)
    except ValueError:
        return None
    return int((moment.replace(tzinfo=moment.tzinfo or UTC) - _1970).total_seconds())


def is_date(time: float) -> bool:
    """Whether a number can be a time since 1970 in some unit."""
    low, high = _SINCE_1970_S
    return any(low <= time * length / 10**9 <= high for _, length in _UNITS)


def _unit_of(first: float, last: float, *, has_fractions: bool) -> tuple[str, int]:
    """The name of the unit of some times, and its length in nanoseconds."""
    low, high = _SINCE_1970_S
    for unit, length in reversed(_UNITS):
        in_second = 10**9 // length
        if low * in_second <= first <= high * in_second and last - first <= _DAY_S * in_second:
            return f"{unit} since 1970", length
    return _UNITS[0 if has_fractions else -1]


def to_nanoseconds(calls: Calls) -> tuple[Flags, Flags]:
    """Converts the starts and the ends. Returns which of them are known.

    Whole numbers in a defined format are nanoseconds already. In a home-made file, an end that
    means never makes the outcome unknown, as Porcupine's users record it.

    Raises:
        FormatError: this is not a time, or the file has both dates and numbers.
    """
    start, end = Times(calls.tree, calls.start), Times(calls.tree, calls.end)
    if calls.is_home_made:
        _take_endless(calls, start, end)
    numbers = [times.numbers()[np.isin(times.kind, (_WHOLE, _FRACTION))] for times in (start, end)]
    has_numbers = any(map(len, numbers))
    has_fractions = any((times.kind == _FRACTION).any() for times in (start, end))
    scale = 1
    if has_numbers and (calls.is_home_made or has_fractions):
        first = min(some.min(initial=np.inf) for some in numbers)
        last = max(some.max(initial=-np.inf) for some in numbers)
        unit, scale = _unit_of(first, last, has_fractions=has_fractions)
        if calls.timed:
            calls.assume("time-unit", f"times are taken as {unit}")
    for times, rows in ((start, calls.row), (end, calls.end_row)):
        is_wrong = (times.kind > _DATE) | ((times.kind == _DATE) & has_numbers)
        is_wrong |= times.is_known & (np.abs(times.numbers()) >= _MOST_NS / scale)
        for place in np.flatnonzero(is_wrong)[:1]:
            words = "a number" if has_numbers else "a number or an ISO 8601 text"
            found = show(calls.tree.value(times.codes[place]))
            raise calls.records.error(rows[place], f"expected {words} as time, found {found:.100}")
    calls.start, calls.end = start.scaled(scale), end.scaled(scale)
    return start.is_known, end.is_known


def _take_endless(calls: Calls, start: Times, end: Times) -> None:
    is_endless = end.means_never()
    if calls.are_records:  # A record may also have 0 or -1 in place of its end.
        is_unset = (end.kind == _WHOLE) & np.isin(end.bits, (0, -1))
        is_endless |= is_unset & (start.numbers() > end.bits)
    if count := np.count_nonzero(is_endless):
        calls.assume(
            "no-end", f"operations without a real end may take effect at any time: {count}"
        )
    if calls.are_records:
        is_endless |= end.kind == _NONE
    calls.outcome = np.where(is_endless & (calls.outcome != FAIL), INFO, calls.outcome)
    if calls.are_records:  # An unanswered operation must not delay the next one of its client.
        is_endless |= calls.outcome == INFO
    end.kind[is_endless] = start.kind[is_endless]
    end.bits[is_endless] = start.bits[is_endless]


class Timeline:
    """The events of the operations in the order of the file."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._ended = np.flatnonzero(calls.end_row != NO_ROW)
        is_event = np.zeros(len(calls.records), np.bool_)
        is_event[calls.row] = is_event[calls.end_row[self._ended]] = True
        self.rows = np.flatnonzero(is_event)

    def of(self, of_calls: Numbers | Flags, of_ends: Numbers | Flags) -> Numbers:
        """One value for each event."""
        calls = self._calls
        found = np.zeros(len(calls.records), np.int64)
        found[calls.row] = of_calls
        found[calls.end_row[self._ended]] = of_ends[self._ended]
        return found[self.rows]

    def set(self, times: Numbers) -> None:
        """Gives each event its instant."""
        calls = self._calls
        by_row = np.zeros(len(calls.records), np.int64)
        by_row[self.rows] = times
        calls.start = by_row[calls.row]
        calls.end = np.where(calls.end_row == NO_ROW, calls.start, by_row[calls.end_row])

    def take_times(self) -> bool:
        """Converts the times, and returns whether they order the events.

        Raises:
            FormatError: neither the times nor the lines can.
        """
        calls = self._calls
        is_known = self.of(*to_nanoseconds(calls)).astype(np.bool_)
        times = self.of(calls.start, calls.end)
        if (np.diff(times[is_known]) < 0).any():
            for row in self.rows[~is_known][:1]:
                words = "the times of events go back, and this event has none, so it has no order"
                raise calls.records.error(row, words)
            self.sort_by(times, "times")
        elif is_known.any() and not is_known.all():
            calls.assume("missing-times", "some events have no time: the order of the lines counts")
        return bool(is_known.all())

    def sort_by(self, times: Numbers, what: str) -> None:
        """Uses numbers that go back in the file, which was probably joined from several files."""
        self.set(times)
        calls = self._calls
        earlier, later = calls.successions()
        _require_order(calls, calls.end < calls.start, calls.end_row, what)
        goes_back = np.zeros(len(calls), np.bool_)
        goes_back[later] = calls.start[later] < calls.end[earlier]
        _require_order(calls, goes_back, calls.row, what)
        words = f"the {what} of events go back: events are sorted as if they had one clock"
        calls.assume("one-clock", words)


def _require_order(calls: Calls, goes_back: Flags, rows: Numbers, what: str) -> None:
    if goes_back.any():
        place = int(goes_back.argmax())
        words = f"the {what} of process {calls.tree.value(calls.process[place])} go back"
        advice = f"If the lines are in order, remove the {what}"
        raise calls.records.error(rows[place], f"{words}. {advice}")
