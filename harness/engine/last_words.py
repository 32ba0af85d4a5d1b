"""Reads from the end of a server's log whether the server crashed, or exited on purpose."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

TAIL_BYTES = 1 << 17
NEAR = 30
"""How many lines count as the end of a log. Servers also log errors that they survive."""
AFTER_TRACEBACK = 3
"""How many lines may follow the frames of a traceback that ended the server, with its message."""

_FATAL = re.compile(
    r"^panic: |^fatal error: |^SIG(SEGV|BUS|ILL|ABRT): "  # Go
    r"|^Fatal Python error: |A fatal error has been detected by the Java Runtime"
    r"|crashed by signal|=== ASSERTION FAILED ==="  # Redis
    r"|^==\d+==ERROR: \w+Sanitizer"
)
"""Lines that no server survives. The stacks of all threads may follow them."""
_FATAL_AT_THE_END = re.compile(
    r"thread '.*' (\(\d+\) )?panicked at|^Exception in thread \"main\"|^Unhandled exception\b"
    r"|^Node\.js v\d|terminate called|Assertion .* failed|Segmentation fault|core dumped"
    r"|Invariant failure"
)
_BY_DESIGN = re.compile(
    r"\b(lost|loss of|no|without) (the |its |a |our )?(quorum|majority|lease|leadership)\b"
    r"|\b(quorum|lease|leadership|leader ?election|session) (\w+ )?(lost|expired)\b"
    r"|failed to renew lease|removed from the cluster|clock synchronization error",
    re.IGNORECASE,
)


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
            # A log that is shorter than before was replaced.
            file.seek(max(offset if offset <= size else 0, size - TAIL_BYTES))
            text = file.read().decode(errors="replace")
    except OSError:
        return []
    return [line.rstrip() for line in text.splitlines() if line.strip(" ^~")]


def crash_line(lines: Sequence[str]) -> int | None:
    """The index of the line that names an uncaught exception, a panic or a fatal signal."""
    for place, line in enumerate(lines):
        if _FATAL.search(line) or (place >= len(lines) - NEAR and _FATAL_AT_THE_END.search(line)):
            return place
    for place in range(max(1, len(lines) - AFTER_TRACEBACK), len(lines)):
        frames = lines[max(0, place - 2) : place]
        is_message = lines[place - 1].startswith("  ") and not lines[place].startswith(" ")
        if is_message and any(it.startswith('  File "') for it in frames):
            return place
    return None


def is_by_design(line: str) -> bool:
    """Whether a server's last message gives a reason for which some systems exit on purpose."""
    return bool(_BY_DESIGN.search(line))
