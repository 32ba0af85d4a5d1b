"""Reads what Jepsen logs and prints: ``jepsen.log``, its console output, and ``history.txt``.

Each event has a line with process, type, function, value, and perhaps an error after the value.
Tabs separate them, or blanks if the text was copied from a screen. ``history.txt`` contains nothing
else. In a log, the time, the level, the thread and the name of the logger come before the event.
Their order differs between Jepsen's versions (``log-op`` in ``jepsen/src/jepsen/util.clj``, since
0.3.12 in ``print.clj``)::

    INFO  jepsen.util - 0 :invoke :write 3
    INFO [2017-03-30 15:28:17,423] jepsen worker 2 - jepsen.util 2  :invoke :read nil
    2024-04-01 10:00:00,001{GMT} INFO [jepsen worker 0] jepsen.print: 0 :ok :write 3
"""

from __future__ import annotations

import re
from contextlib import suppress
from itertools import chain, pairwise

from harness.core.errors import FormatError
from harness.core.values import Value
from harness.histories.entry import TYPES, Entry
from harness.histories.reading import CUT_OFF, Reading
from harness.histories.source import Text
from harness.histories.syntax.edn import read_value

OPEN_END = "open-end"
"""The assumption that a last line without a line end is complete."""
COLOURS = re.compile(r"\x1b\[[\d;]*[A-Za-z]")
_TYPE = f"(?:{'|'.join(TYPES)})"
_JEPSEN = r"\bjepsen\.(?:util|print)\b"
_LOGGER = r"(?:\S++[ \t]++)*?(?>[\w$-]++\.)++[\w$-]++(?:\ ?[-:])?[ \t]++"
"""Everything before a message in a log.

It ends with the name of a logger, which is a Clojure namespace.
"""
_OPERATION = (
    rf"^(?P<head>{_LOGGER})?(?P<process>:?[\w.+-]+)[ \t]+:(?P<type>{_TYPE})[ \t]+"
    r""":?"?(?P<f>[^\s"\[\](){};:,]++|\[[^\]\n]*+\])"?(?!\S)[ \t]*+"""
)
_LOGGED = r"^[^\n\"]{0,100}?\b(?:TRACE|DEBUG|INFO|WARN|ERROR|FATAL)\b"
OPERATION = re.compile(_OPERATION, re.MULTILINE)
LOGGED = re.compile(_LOGGED)
_RECORD = re.compile(f"{_OPERATION}|{_LOGGED}", re.MULTILINE)
"""The beginning of a record. A record lasts until the next one begins."""
_BROKEN_LOGGED = re.compile(
    rf"^.*{_JEPSEN}(?:[^\n\"\[{{]*:{_TYPE}\b|(?:\ ?[-:])?[ \t]+(?:\d+|:nemesis)[ \t]+:[a-z])",
    re.MULTILINE,
)
_BROKEN_PLAIN = re.compile(
    rf"^(?:\d\S*|:nemesis)[ \t]*:(?:{_TYPE}\b|(?<=[ \t]:)[a-z])", re.MULTILINE
)
"""Matches the beginning of a line that must be an event.

If such a line cannot be read as an event, the file is damaged. This pattern is for texts that
contain only events. ``_BROKEN_LOGGED`` is for logs.
"""
_TOKEN = re.compile(r'#?[\[({]|[\])}]|"(?:[^"\\]|\\.)*+"|"|\\.|[^\s,\[\](){}"\\]++', re.DOTALL)
_OPENING = frozenset({"[", "(", "{", "#{", "#("})
_CLOSING = frozenset({"]", ")", "}"})
_FILLED = re.compile(r"^[^\n]*\S", re.MULTILINE)
_HALF_WORD = re.compile(r"[ \t](?:ni?|t(?:ru?)?|f(?:a(?:ls?)?)?)\Z")
"""Matches a text that was cut off within nil, true or false."""
_EXAMPLE = "0 :invoke :write 3"


def read_jepsen_log(reading: Reading, *, cut_off: bool = False) -> None:
    """Reads the events of a log. The records of other loggers are left out.

    With ``cut_off``, a last line without a line end is left out even if it looks complete.

    Raises:
        FormatError: there is no event, or the file is damaged.
    """
    text = reading.text = Text(COLOURS.sub("", reading.text.content), reading.text.path)
    first = OPERATION.search(text.content)
    if first is None:
        raise text.error(0, f"expected lines of operations like {_EXAMPLE!r}, found none")
    plain = first["head"] is None
    half = text.content.rfind("\n") + 1
    reading.events, strays = _read(text, 0, half, plain=plain)
    reading.left_out += strays
    last: list[Entry] = []
    with suppress(FormatError):
        last, _ = _read(text, half, len(text.content), plain=plain)
    if last and not cut_off and not _HALF_WORD.search(text.content):
        reading.events += last
        reading.assume(OPEN_END, f"line {text.line(half)} has no line end: it may be cut off")
    elif text.content[half:].strip():
        reading.assume(CUT_OFF, f"line {text.line(half)} is cut off and was left out")


def _read(text: Text, start: int, stop: int, *, plain: bool) -> tuple[list[Entry], list[int]]:
    """The events in a part of the text, and the offsets of other lines that were left out.

    ``plain`` text contains only events. In a log, the name of a logger comes before each event.
    Events without a logger are repetitions that a checker printed, so they are left out.
    """
    entries: list[Entry] = []
    strays: list[int] = []
    known: dict[str, tuple[Value, Value, int]] = {}
    records = _RECORD.finditer(text.content, start, stop)
    for record, following in pairwise(chain((None,), records, (None,))):
        end = following.start() if following else stop
        if record is None:
            strays += _strays(text, start, end, plain=plain, alone=plain)
            continue
        if record["process"] is None or (record["head"] is None and not plain):
            strays += _strays(text, record.start(), end, plain=plain)
            continue
        kind, rest = record["type"], text.content[record.end() : end]
        parsed = known.get(rest)
        if parsed is None:
            parsed = known[rest] = _parse_rest(text, record.end(), rest)
        value, error, length = parsed
        if length < len(rest):
            # An error may continue in further lines.
            alone = plain and error is None
            strays += _strays(text, record.end() + length, end, plain=plain, alone=alone)
        if kind == "invoke" and error is not None:
            raise text.error(record.end(), f"expected one value, found {rest.strip()[:40]!r}")
        name = record["process"].removeprefix(":")
        process = int(name) if name.isdecimal() and len(name) < 19 else name
        entries.append(Entry(record.start(), process, kind, record["f"], value, error=error))
    return entries, strays


def _strays(text: Text, start: int, stop: int, *, plain: bool, alone: bool = False) -> list[int]:
    """The offset of each line in a part of the text that has no readable events.

    Blank lines are left out. ``alone`` means that the part must not have any other lines.

    Raises:
        FormatError: a line is a damaged event, or is not allowed because of ``alone``.
    """
    lines = [line.start() for line in _FILLED.finditer(text.content, start, stop)]
    broken = (_BROKEN_PLAIN if plain else _BROKEN_LOGGED).search(text.content, start, stop)
    if broken or (alone and lines):
        at = broken.start() if broken else lines[0]
        found = text.content[at:stop].partition("\n")[0]
        words = f"expected an operation like {_EXAMPLE!r}, found {found[-60:]!r}"
        raise text.error(at, words)
    return lines


def _parse_rest(text: Text, at: int, rest: str) -> tuple[Value, Value, int]:
    """Reads the value that begins at ``at``, and the error after it.

    The value may have several lines. The third item of the result is the number of characters that
    were read, up to the end of the line with the error.
    """
    end = _first_form(rest)
    length = rest.find("\n", end) + 1 or len(rest)
    try:
        value, error = read_value(rest[:end]), rest[end:length].strip()
    except ValueError:
        raise text.error(at, f"expected one value, found {rest.strip()[:40]!r}") from None
    with suppress(ValueError):  # Then the error is free text.
        return value, read_value(error or "nil"), length
    return value, error, length


def _first_form(rest: str) -> int:
    """The offset at which the first value in a text ends."""
    depth = 0
    for found in _TOKEN.finditer(rest):
        token = found[0]
        depth += (token in _OPENING) - (token in _CLOSING)
        tag = token[0] == "#" and token[1:2] != "#"
        if depth <= 0 and not tag:
            return found.end()
    return len(rest)
