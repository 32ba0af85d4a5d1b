"""Chooses the log lines that tell most about each period of a run, such as a step of a walk.

No word of a protocol is known here. A line tells much if it is an error, if few periods have its
message, or if it breaks the order of a number that otherwise grows from line to line.

The table of steps marks these lines, and can hit harmless ones. It lists files only for real nodes
with at most 2,000 files, whose data folder the harness can read.
"""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from itertools import pairwise
from typing import NamedTuple

from harness.analysis.log_entries import Level, LogEntry, rank

MOST = 3
"""How many messages of one node are chosen in one period."""
FEW, RARE_SHARE = 3, 0.1
"""A message is rare if at most this number, or this share, of the nodes' periods have it."""
QUIET = 6
"""If a node logs at most this number of messages in a period, usual ones are chosen too."""
RISES = 3
"""A number grows if it rises at least this many times for each time that it does not."""
MOST_COMPARED = 2000
"""The numbers of a message with more lines are not compared."""

_CLOCK = r"\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?UTC|[+-]\d\d:?\d\d)?"
_DATE = r"(?:\d{4}[-/]\d\d[-/]\d\d|\d\d? \w{3} \d{4}|\w{3} +\d\d?|\b[A-Z]\d{4,8})"
_STAMP = re.compile(rf"(?:\b(?:time|ts|t)=)?[\[\"]?(?:{_DATE}[T ]|^|(?<=^\[)){_CLOCK}[\]\":]?\s*")
_STAMP_REACH = 60
_MESSAGE_KEYS = ("msg", "message")
_ROUTINE_KEYS = ("t", "ts", "time", "timestamp", "@timestamp", "level", "caller", "logger")
_VALUE = re.compile(r"\b[^\W\d_]*\d[^\W_]*")
"""A word with a digit. Lines of the same shape differ only in such words."""


class Weight(IntEnum):
    """How much a line tells, or another fact about a node."""

    USUAL = 0
    FILES = 1
    RARE = 2
    TROUBLE = 3
    OUT_OF_ORDER = 4


class Chosen(NamedTuple):
    """A line of a log.

    Attributes:
        spread: how many periods of all nodes have its message.
        earlier: if it is out of order, the line that it conflicts with, without its time.
    """

    entry: LogEntry
    weight: Weight
    spread: int
    earlier: str


Periods = Mapping[tuple[str, int], Sequence[LogEntry]]
"""For a node and the number of a period, the node's entries in order."""


def choose(periods: Periods) -> dict[tuple[str, int], list[Chosen]]:
    """The most telling lines of each node in each period, in the order of its log."""
    spread: Counter[bytes] = Counter()
    for entries in periods.values():
        spread.update({entry.shape for entry in entries})
    most_spread = max(FEW, RARE_SHARE * len(periods))
    conflicts = dict(_conflicts(periods))

    def weighed(node: str, entry: LogEntry) -> Chosen:
        is_rare = spread[entry.shape] <= most_spread
        weight = Weight.RARE if is_rare else Weight.USUAL
        if entry.level >= (Level.ERROR if is_rare else Level.FATAL):
            weight = Weight.TROUBLE
        if earlier := conflicts.get((node, entry.place), ""):
            weight = Weight.OUT_OF_ORDER
        return Chosen(entry, weight, spread[entry.shape], earlier)

    chosen = {}
    for (node, period), entries in periods.items():
        messages = rank(reversed(entries), entries[-1].time or 0)
        lines = [
            min((weighed(node, entry) for entry in message), key=_order) for message in messages
        ]
        if len(lines) > QUIET:
            lines = [line for line in lines if line.weight is not Weight.USUAL]
        best = sorted(lines, key=_order)[:MOST]
        chosen[node, period] = sorted(best, key=lambda line: line.entry.place)
    return chosen


def _order(line: Chosen) -> tuple[int, int, int]:
    return -line.weight, -line.entry.level, line.spread


def message_of(line: str) -> str:
    """A line without its time. A line of JSON becomes its message, followed by its other fields."""
    if line.startswith("{"):
        with suppress(ValueError, RecursionError):
            fields = json.loads(line)
            words = [str(fields.pop(key)) for key in _MESSAGE_KEYS if key in fields]
            words += [f"{key}={value}" for key, value in fields.items() if key not in _ROUTINE_KEYS]
            return " ".join(words) or line
    if stamp := _STAMP.search(line[:_STAMP_REACH]):
        line = f"{line[: stamp.start()].rstrip()} {line[stamp.end() :]}"
    return line.strip()


class _Line(NamedTuple):
    node: str
    place: int
    text: str
    values: Sequence[str]


def _conflicts(periods: Periods) -> Iterator[tuple[tuple[str, int], str]]:
    """The node and the place of each line that is out of order, with the line before it."""
    messages = defaultdict[bytes, list[tuple[str, LogEntry]]](list)
    for (node, _), entries in periods.items():
        for entry in entries:
            messages[entry.shape].append((node, entry))
    for message in messages.values():
        if len(message) > MOST_COMPARED:
            continue
        lines = sorted(_line(node, entry) for node, entry in message)
        pairs = [
            (old, new)
            for old, new in pairwise(lines)
            if old.node == new.node and len(old.values) == len(new.values)
            if old.values != new.values
        ]
        growing = _growing(pairs)
        for old, new in pairs:
            if _is_out_of_order(old, new, growing):
                yield (new.node, new.place), old.text


def _line(node: str, entry: LogEntry) -> _Line:
    text = message_of(entry.head)
    return _Line(node, entry.place, text, _VALUE.findall(text))


def _changes(old: _Line, new: _Line) -> Iterator[tuple[int, int]]:
    """The place of each number, and by how much it has changed."""
    for place, (before, after) in enumerate(zip(old.values, new.values, strict=True)):
        with suppress(ValueError):
            yield place, int(after) - int(before)


def _growing(pairs: Sequence[tuple[_Line, _Line]]) -> set[int]:
    """The places of the numbers that nearly always rise from one line to the next."""
    rises = Counter(place for pair in pairs for place, change in _changes(*pair) if change > 0)
    return {place for place, count in rises.items() if count >= RISES * max(1, len(pairs) - count)}


def _is_out_of_order(old: _Line, new: _Line, growing: set[int]) -> bool:
    """Whether a growing number has fallen, or none has risen although the line says something new.

    An example of the second is a vote for another node in the same term.
    """
    changes = [change for place, change in _changes(old, new) if place in growing]
    return bool(changes) and (min(changes) < 0 or not any(changes))
