"""Finds the records of JSON and EDN by their brackets, however they are spread over lines."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple

from harness.columns.arrays import Numbers
from harness.columns.lazy import np
from harness.core.util.depth import MAX_DEPTH, TOO_DEEP
from harness.histories.source import Source, Text

OPENING = b"[{("
CLOSING = b"]})"
_STEP = bytes(1 if byte in OPENING else 255 if byte in CLOSING else 0 for byte in range(256))


class Batch(NamedTuple):
    """A text that ends with a record, and the offsets at which its records begin and end."""

    text: Text
    starts: Numbers
    ends: Numbers


def brackets(content: bytes) -> tuple[Numbers, Numbers]:
    """The offset of each bracket outside of quotes, and the depth after it."""
    view = np.frombuffer(content, np.uint8)
    is_bracket = np.zeros(len(view), np.bool_)
    for bracket in filter(content.__contains__, OPENING + CLOSING):
        is_bracket |= view == bracket
    marks = np.flatnonzero(is_bracket)
    if len(marks) and b'"' in content:
        quotes = np.add.reduceat((view == ord('"')).view(np.uint8), np.append(0, marks), dtype="u1")
        marks = marks[quotes[:-1].cumsum(dtype=np.uint8) & 1 == 0]
    steps = np.frombuffer(_STEP, np.int8).take(view.take(marks))
    return marks, np.cumsum(steps, dtype=np.int32)


def batches(source: Source, hide: Callable[[bytes], bytes]) -> Iterator[Batch]:
    """Takes whole records, up to the end of the file or a bracket that closes no record.

    ``hide`` overwrites the quotes and brackets that do not count, such as those in comments.

    Raises:
        FormatError: a record is too deep or too long.
    """
    while True:
        places, depth = brackets(hide(source.text.content))
        closing = np.flatnonzero(depth < 0)[:1]
        if len(closing):
            depth = depth[: closing[0]]
        if len(deep := np.flatnonzero(depth > MAX_DEPTH)[:1]):
            raise source.text.error(int(places[deep[0]]), TOO_DEEP)
        if len(lasts := np.flatnonzero(depth == 0)):
            ends = places[lasts] + 1
            yield Batch(source.take(int(ends[-1])), places[np.append(0, lasts[:-1] + 1)], ends)
        if len(closing) or not source.read_more():
            return
