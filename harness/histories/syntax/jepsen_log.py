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
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from harness.columns.arrays import Numbers, numbered, numbers, offsets
from harness.columns.lazy import np
from harness.core.errors import FormatError
from harness.histories.reading import CUT_OFF
from harness.histories.source import TOO_LONG, Source, Text, is_too_long
from harness.histories.syntax.edn import forms_of
from harness.histories.syntax.records import Records
from harness.histories.syntax.tree import column_of

OPEN_END = "open-end"
"""The assumption that a last line without a line end is complete."""

_COLOURS = re.compile(r"\x1b\[[\d;]*[A-Za-z]")
_TYPE = "(?:invoke|ok|fail|info)"
_JEPSEN = r"\bjepsen\.(?:util|print)\b"
_LOGGER = r"(?:\S++[ \t]++)*?(?>[\w$-]++\.)++[\w$-]++(?:\ ?[-:])?[ \t]++"
"""Everything before a message in a log.

It ends with the name of a logger, which is a Clojure namespace.
"""
_WORDS = re.compile(
    rf"(?P<process>:?[\w.+-]+)[ \t]+:(?P<type>{_TYPE})[ \t]+"
    r""":?"?(?P<f>[^\s"\[\](){};:,]++|\[[^\]\n]*+\])"?(?!\S)[ \t]*+"""
)
_OPERATION = f"^(?P<head>{_LOGGER})?{_WORDS.pattern}"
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
_SIMPLE = re.compile(r'[^\s"#\\;,\[\](){}]++|\[[^\t"\\;\[\]]*+\]')
"""Matches the rest of most lines, which is one value without an error."""
_ZEROS = bytes.maketrans(b"123456789", b"000000000")
_BLANK_LINES = re.compile(rb"\n\s*(?=\n)")
_OPENING = frozenset({"[", "(", "{", "#{", "#("})
_CLOSING = frozenset({"]", ")", "}"})
_FILLED = re.compile(r"^[^\n]*\S", re.MULTILINE)
_HALF_WORD = re.compile(r"[ \t](?:ni?|t(?:ru?)?|f(?:a(?:ls?)?)?)\Z")
"""Matches a text that was cut off within nil, true or false."""
_EXAMPLE = "0 :invoke :write 3"


def read_jepsen_log(source: Source, records: Records) -> None:
    """Reads the events of a log. The records of other loggers are left out.

    Raises:
        FormatError: there is no event, or the file is damaged.
    """
    start, log = source.text, _Log(records, source.text.path)
    held = ""
    for text in source.lines():
        held += _COLOURS.sub("", text.decoded().replace("\r\n", "\n").replace("\r", "\n"))
        # The last record may continue in the next piece.
        held = held[log.add(held, _last_record(held)) :]
        if is_too_long(held):
            raise log.error(0, TOO_LONG)
    last = held[held.rfind("\n") + 1 :]
    log.add(held, len(held) - len(last))
    if last.strip():
        log.add_open_line(last)
    if log.is_plain is None:
        raise start.error(0, f"expected lines of operations like {_EXAMPLE!r}, found none")


def _last_record(content: str) -> int:
    """The offset of the last line that begins a record. Without one, no line has to wait."""
    end = content.rfind("\n") + 1
    at = min(end, len(content.rstrip()) + 1)
    while at > 0:
        at = content.rfind("\n", 0, at - 1) + 1
        if _RECORD.match(content, at):
            return at or (0 if OPERATION.match(content) else end)
    return end


class _Shape(NamedTuple):
    """A line with the blank ones after it. An offset is -1 if the line has no such part."""

    size: int
    lines: int
    process: int = -1
    value: int = -1
    is_simple: bool = False


def _shape_of(line: str) -> _Shape:
    lines = 1 + line.count("\r")
    if not (found := _RECORD.match(line)):
        return _Shape(len(line), lines)
    is_simple = _SIMPLE.fullmatch(line, found.end()) is not None
    return _Shape(len(line), lines, found.start("process"), found.end(), is_simple)


def _shapes_of(content: str) -> tuple[list[_Shape], Numbers]:
    """The different shapes, and that of each line. Digits make no difference.

    Blank lines join the line before them, so that millions of them need no memory.
    """
    plain = content.encode().translate(_ZEROS)
    plain = _BLANK_LINES.sub(lambda found: found[0].replace(b"\n", b"\r"), plain)
    lines, ranks = numbered(plain.split(b"\n"))
    return [_shape_of(line.decode()) for line in lines], ranks


class _Log:
    """Adds the pieces of a log to the records.

    Attributes:
        is_plain: whether the text contains only events. In a log, the name of a logger comes before
            each event, and events without one are repetitions that a checker printed.
    """

    def __init__(self, records: Records, path: str) -> None:
        self.is_plain: bool | None = None
        self._records = records
        self._path = path
        self._line = 1
        self._content = ""

    def add(self, content: str, stop: int) -> int:
        """Adds the whole records before an offset, and returns this offset."""
        if self.is_plain is None and (first := OPERATION.search(content)):
            self.is_plain = first["head"] is None
        self._content = content = content[:stop]
        shapes, ranks = _shapes_of(content)
        sizes, lines, process, value, is_simple = np.array(shapes, np.int64).T
        line_numbers = self._line + offsets(lines.take(ranks))
        line_starts = offsets((sizes + 1).take(ranks))
        rows = np.flatnonzero((value >= 0).take(ranks))
        process, value, is_simple = (part[ranks[rows]] for part in (process, value, is_simple))
        bounds = np.append(line_starts[rows], len(content))
        starts, ends = bounds[:-1], bounds[1:]
        is_event = process >= (0 if self.is_plain else 1)
        is_usual = is_event & (is_simple == 1) & (ends == line_starts[rows + 1])
        value_starts, value_ends = starts + value, ends.copy()
        strays = self._strays(0, int(bounds[0]), allowed=not self.is_plain)
        errors: dict[int, str] = {}
        for row in np.flatnonzero(~is_usual).tolist():
            start, at, end = starts.item(row), value_starts.item(row), ends.item(row)
            if not is_event[row]:
                strays += self._strays(start, end, allowed=True)
                continue
            rest = content[at:end]
            size = _first_form(rest)
            length = rest.find("\n", size) + 1 or len(rest)
            value_ends[row] = at + size
            errors[row] = rest[size:length].strip()
            # An error may continue in further lines.
            strays += self._strays(at + length, end, allowed=not self.is_plain or bool(errors[row]))
            if errors[row] and _words(content[start + process[row] : at])[1] == "invoke":
                raise self.error(at, f"expected one value, found {rest.strip()[:40]!r}")
        if len(events := np.flatnonzero(is_event)):
            places = value_starts[events].tolist()
            words = self._parts((starts + process)[events].tolist(), places)
            columns = self._word_columns(words)
            values = self._parts(places, value_ends[events].tolist())
            columns["value"] = self._values(values, places)
            codes = self._errors([*errors.values()])
            columns["error"] = column_of(len(rows), numbers(errors), codes)[events]
            self._records.add(self._path, columns, line_numbers[rows[events]], np.ones_like(events))
        left_out = line_numbers[np.searchsorted(line_starts[1:], strays, "right")]
        self._records.left_out += left_out.tolist()
        self._line = int(line_numbers[-1]) - 1
        return stop

    def _parts(self, starts: Sequence[int], ends: Sequence[int]) -> list[str]:
        content = self._content
        return [content[start:end] for start, end in zip(starts, ends, strict=True)]

    def _word_columns(self, texts: Sequence[str]) -> dict[str, Numbers]:
        distinct, ranks = numbered(texts)
        columns = zip(_WORDS.groupindex, zip(*map(_words, distinct), strict=True), strict=True)
        return {name: self._records.tree.encode(words)[ranks] for name, words in columns}

    def add_open_line(self, line: str) -> None:
        """A last line without a line end counts if it is a whole event."""
        number = self._line
        if OPERATION.match(line) and not _HALF_WORD.search(line):
            with suppress(FormatError):
                self.add(line, len(line))
                self._records.assume(OPEN_END, f"line {number} has no line end: it may be cut off")
                return
        self._records.assume(CUT_OFF, f"line {number} is cut off and was left out")

    def error(self, at: int, words: str) -> FormatError:
        """The exception for an error at an offset from the first line that was not yet added."""
        before = self._content[:at].encode()
        return Text(before, self._path, self._line).error(len(before), words)

    def _strays(self, start: int, stop: int, *, allowed: bool) -> list[int]:
        """The offset of each line that is not blank in a part of the text without events.

        Raises:
            FormatError: a line is a damaged event, or such lines are not ``allowed``.
        """
        if start == stop:
            return []
        content = self._content
        lines = [line.start() for line in _FILLED.finditer(content, start, stop)]
        broken = (_BROKEN_PLAIN if self.is_plain else _BROKEN_LOGGED).search(content, start, stop)
        if broken or (lines and not allowed):
            at = broken.start() if broken else lines[0]
            found = content[at:stop].partition("\n")[0]
            raise self.error(at, f"expected an operation like {_EXAMPLE!r}, found {found[-60:]!r}")
        return lines

    def _parsed(self, texts: Sequence[str]) -> Numbers | None:
        """The codes of some values. None unless each text is one value in EDN."""
        listed = "[" + "\n][".join(texts) + "\n]"
        try:
            forms = forms_of(Text(listed.encode(), self._path), self._records.tree)
        except FormatError:
            return None
        return forms.items if len(forms.sizes) == len(texts) and (forms.sizes == 1).all() else None

    def _values(self, texts: Sequence[str], places: Sequence[int]) -> Numbers:
        if (codes := self._parsed(texts)) is not None:
            return codes
        while len(texts) > 1:
            half = len(texts) // 2
            wrong = slice(half) if self._parsed(texts[:half]) is None else slice(half, None)
            texts, places = texts[wrong], places[wrong]
        raise self.error(places[0], f"expected one value, found {texts[0].strip()[:40]!r}")

    def _errors(self, texts: Sequence[str]) -> Numbers:
        """An error is a value or free text."""
        known = {text: self._records.tree.codes.code(text or None) for text in dict.fromkeys(texts)}
        values = [text for text in known if text and _first_form(text) == len(text)]
        batches = [values] if values else []
        for some in batches:
            if (codes := self._parsed(some)) is not None:
                known.update(zip(some, codes.tolist(), strict=True))
            elif len(some) > 1:
                batches += (some[::2], some[1::2])
        return numbers(map(known.__getitem__, texts), len(texts))


def _words(text: str) -> tuple[str, ...]:
    """The process, the type and the function of an event."""
    found = _WORDS.match(text)
    assert found is not None
    return found.groups()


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
