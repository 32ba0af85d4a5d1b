"""Reads a file in chunks of whole lines, with one event on each line."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import BinaryIO

import numpy as np

from harness.histories.fast import require
from harness.histories.fast.holes import Spans, hiding_escapes, with_escapes
from harness.histories.fast.syntaxes import EDN, JSON, LOG, NotOneEvent, Syntax

_CHUNK = 1 << 19
"""Smaller chunks need more calls of NumPy, and larger ones leave the processor's cache."""
_HEAD = 4096
_LONGEST_LINE = 1 << 26
_OPENING = re.compile(rb"(?:\s|;[^\n:\r]*+\r?\n)*+([\[(])\s*(?=[{#])")
_CLOSING = {b"[": b"]", b"(": b")"}


class Chunks:
    """The text from the current position of a file, without the brackets around all events.

    It can be iterated several times. With ``reflow``, the line ends of the file do not count, and
    each event gets a line of its own.
    """

    def __init__(self, file: BinaryIO, syntax: Syntax) -> None:
        self._file, self._syntax, self._start = file, syntax, file.tell()
        head = file.read(_HEAD)
        found = _OPENING.match(head) if syntax in (EDN, JSON) else None
        self._opening = found[0] if found else b""
        self._closing = _CLOSING[found[1]] if found else b""
        self.reflow = bool(found) and b"\n" not in head[len(self._opening) :]

    def __iter__(self) -> Iterator[bytes]:
        self._file.seek(self._start + len(self._opening))
        return self._reflowed() if self.reflow else self._lines()

    def _lines(self) -> Iterator[bytes]:
        chunk = self._next_lines()
        while following := self._next_lines():
            if not chunk.endswith(b"\n"):
                raise NotOneEvent
            yield chunk
            chunk = following
        if self._closing:
            chunk = chunk.rstrip()
            require(chunk.endswith(self._closing), "no closing bracket")
            require(b";" not in chunk.rpartition(b"\n")[2], "a comment at the end")
            chunk = chunk[:-1]
        require(chunk.endswith(b"\n") or self._syntax is not LOG, "no line end")
        yield chunk.removesuffix(b"\n") + b"\n"

    def _next_lines(self) -> bytes:
        return self._file.read(_CHUNK) + self._file.readline(_LONGEST_LINE)

    def _reflowed(self) -> Iterator[bytes]:
        require(self._syntax in (EDN, JSON), "a line without exactly one event")
        rest = b""
        while more := self._file.read(max(_CHUNK, len(rest))):
            require(len(rest) < _LONGEST_LINE, "a very long event")
            lines, rest = _as_lines(rest + more)
            if lines:
                yield lines
        require(rest.strip() == self._closing, "text after the last event")

    def around(self, lines: bytes) -> bytes:
        """Some lines in the brackets of the file."""
        return self._opening + lines + self._closing


def _as_lines(chunk: bytes) -> tuple[bytes, bytes]:
    """Each whole map of a chunk on one line, without needless blanks. Also returns the rest."""
    hidden = hiding_escapes(chunk)
    text = np.frombuffer(hidden, np.uint8).copy()
    quotes = np.flatnonzero(text == ord('"'))
    quotes = np.append(quotes, len(text))[: len(quotes) + len(quotes) % 2]
    bare = text * ~Spans(quotes[::2], quotes[1::2]).mask(len(text))
    braces = np.flatnonzero((bare == ord("{")) | (bare == ord("}")))
    depth = np.cumsum(np.where(bare[braces] == ord("{"), 1, -1))
    ends = braces[depth == 0] + 1
    if not len(ends):
        return b"", chunk
    text, bare = text[: ends[-1]], bare[: ends[-1]]
    is_blank = (bare == ord(" ")) | (bare == ord("\n")) | (bare == ord("\r")) | (bare == ord("\t"))
    require(not any(it in bare for it in b";\\\x06\x07"), "a comment or a character")
    edges = np.flatnonzero(np.diff(is_blank, prepend=False, append=False))
    blanks = Spans(edges[::2], edges[1::2])
    is_at_bracket = (bare[blanks.starts - 1] == ord("[")) | (bare[blanks.ends] == ord("]"))
    kept = blanks.starts[~is_at_bracket]
    text[kept], is_blank[kept] = ord(" "), False
    lines = np.insert(text, ends, ord("\n"))[np.insert(~is_blank, ends, True)]
    return with_escapes(lines.tobytes()), with_escapes(hidden[ends[-1] :])
