"""Splits the output of the SDKs into reports, and notices what is no JSON."""

from __future__ import annotations

import codecs
import json
import re
from contextlib import suppress
from typing import Any

Report = dict[str, Any]

KEY = "antithesis_assert"
LONGEST_REPORT = 8 << 20

_DECODER = json.JSONDecoder()
_GAP = re.compile(r"[\s\0]*")
_BEGINNING = re.compile(rf'\{{\s*"{KEY}"')
_MOST_BEGINNINGS = 16
_STRING_OR_NUMBER = re.compile(r'("(?:[^"\\]|\\.)*+"?)|-?(?:nan|inf)\b')


class Parser:
    """Reads one stream of JSON values. A report in the details of another one is only data.

    Attributes:
        rest: the beginning of a value whose end has not arrived.
        has_skipped: whether a line was no JSON, or too long.
        has_hole: whether a process has written beyond the end of another one's output.
    """

    def __init__(self) -> None:
        self.rest = ""
        self.has_skipped = False
        self.has_hole = False
        self._has_begun = False
        self._decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")

    def feed(self, data: bytes) -> list[Report]:
        """The reports that end in the next part of the stream."""
        text = self.rest + self._decoder.decode(data)
        if not self._has_begun:  # A process may have kept its position when the file was emptied.
            text = text.lstrip("\0")
            self._has_begun = bool(text)
        self.has_hole |= "\0" in text
        values = []
        at = _after_gap(text, 0)
        while at < len(text) and (found := self._next(text, at)):
            parsed, end = found
            values.append(parsed)
            at = _after_gap(text, end)
        self.rest = text[at:]
        if len(self.rest) > LONGEST_REPORT:
            self.rest = ""
            self.has_skipped = True
        reports = (value.get(KEY) for value in values if isinstance(value, dict))
        return [report for report in reports if isinstance(report, dict)]

    def _next(self, text: str, at: int) -> tuple[object, int] | None:
        """Returns the value at a position, and its end. None if more text may complete it.

        A line without a readable value gives the value None.
        """
        try:
            return _DECODER.raw_decode(text, at)
        except (ValueError, RecursionError) as error:
            wrong_at = error.pos if isinstance(error, json.JSONDecodeError) else at
            if text.find("\n", wrong_at) < 0:
                return None
        end = text.index("\n", at)
        line = text[at:end]
        # A kill can cut a line, which another process then continues with a whole report.
        beginnings = [match.start() for match in _BEGINNING.finditer(line, 1)]
        for start in (0, *beginnings[:_MOST_BEGINNINGS]):
            with suppress(ValueError, RecursionError):
                value = json.loads(_with_quoted_numbers(line[start:]))
                self.has_skipped |= start > 0
                return value, end
        self.has_skipped = True
        return None, end


def _after_gap(text: str, at: int) -> int:
    gap = _GAP.match(text, at)
    return gap.end() if gap else at


def _with_quoted_numbers(line: str) -> str:
    """The SDK for C++ prints ``nan`` and ``inf``, which JSON lacks."""
    return _STRING_OR_NUMBER.sub(lambda match: match[1] or f'"{match[0]}"', line)
