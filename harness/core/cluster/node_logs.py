"""The output of a server, and when the harness received it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

LOG_TIMES = "log-times.txt"
"""Each line has a size of the node's log in bytes, and when it had this size (CLOCK_MONOTONIC)."""

TAIL_BYTES = 1 << 17

ESCAPE = re.compile(r"\x1b\[[\d;]*[mK]")
"""The codes with which programs colour their output."""


@dataclass(frozen=True, slots=True)
class NodeLog:
    """Consecutive lines of a log.

    Attributes:
        received_ns: the run time of each line. The last lines, or all, may have none.
        cut: the numbers of bytes that the file has before and after these lines.
    """

    text: str
    received_ns: Sequence[int] = ()
    cut: tuple[int, int] = (0, 0)


def log_size(log: Path) -> int:
    """The size of a log in bytes. 0 if there is none."""
    try:
        return log.stat().st_size
    except OSError:
        return 0


def lines_since(log: Path, offset: int) -> list[str]:
    """The last lines after ``offset``, without empty lines and Python's underlines."""
    size = log_size(log)
    try:
        with log.open("rb") as file:
            was_replaced = size < offset
            start = 0 if was_replaced else offset
            file.seek(max(start, size - TAIL_BYTES))
            return last_lines_of(file.read())
    except OSError:
        return []


def last_lines_of(output: bytes) -> list[str]:
    """Like :func:`lines_since`, for output that is in no file."""
    text = output[-TAIL_BYTES:].decode(errors="replace")
    return [line.rstrip() for line in text.splitlines() if line.strip(" ^~")]


def save_times(home: Path, times: Mapping[int, int]) -> None:
    """Writes :data:`LOG_TIMES`. Reports can do without it, so an error does not end the run."""
    with suppress(OSError):
        (home / LOG_TIMES).write_text("".join(f"{size} {at}\n" for size, at in times.items()))
