"""The output of a server, and when the harness received it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

LOG_TIMES = "log-times.txt"
"""Each line has a size of the node's log in bytes, and when it had this size (CLOCK_MONOTONIC)."""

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


def save_times(home: Path, times: Mapping[int, int]) -> None:
    """Writes :data:`LOG_TIMES`. Reports can do without it, so an error does not end the run."""
    with suppress(OSError):
        (home / LOG_TIMES).write_text("".join(f"{size} {at}\n" for size, at in times.items()))
