"""Recognises panics and failed assertions in a log by their form.

A word proves nothing, because ``panic: false`` may be a setting. So a line must have the whole form
in which a runtime reports such a failure, or come with a stack or a place in the source.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from harness.analysis.log_entries import Sign, has, names_panic

STACK_REACH = 3
"""How far from its message a stack may be, in lines."""
GO_REACH = 30
"""The same for the stack of a panic in Go, whose message may have many lines."""

_GOROUTINE = re.compile(r"\bgoroutine \d+( \[|:| gp=)|^runtime stack:")
_FRAME = re.compile(
    r"^\s+\S+\.go:\d+"
    r"|^\s+at \S"  # Java, .NET, Node.js
    r"|^\s*#\d+ +0x|^\s+@ +0x|: 0x\w+ in "  # C, C++, Zig
    r"|^stack backtrace:"  # Rust
    r'|\\n(\\t| +at | +File \\")'  # A stack within a line of JSON.
)
_PYTHON_FRAME = re.compile(r'^\s+File ".*", line \d+')
_PLACE = re.compile(r"\w\.[A-Za-z]{1,5}(:\d+|\(\d+\)|: \w+: \d+|\W{1,3}(?i:line)\W{1,3}\d+)")


def is_panic(lines: Sequence[str], place: int) -> bool:
    """Whether a line of a log reports a panic, a failed assertion or a fatal signal."""
    line = lines[place]
    if not names_panic(line):
        return False
    if has(Sign.PANIC, line) or has(Sign.DEATH, line):
        return True
    if has(Sign.ASSERTION, line):
        above = lines[max(0, place - STACK_REACH) : place]
        if _PLACE.search(line) or any(map(_PYTHON_FRAME.match, above)):
            return True
    return _has_stack(lines, place)


def is_panic_at_exit(lines: Sequence[str], place: int) -> bool:
    """Like :func:`is_panic`, for a server that has ended.

    Its last line and a failed assertion then need no stack.
    """
    if place == len(lines) - 1 or has(Sign.ASSERTION, lines[place]):
        return names_panic(lines[place])
    return is_panic(lines, place)


def _has_stack(lines: Sequence[str], place: int) -> bool:
    """Whether a stack follows a line, and belongs to no later panic."""
    for distance, line in enumerate(lines[place : place + GO_REACH + 1]):
        if _GOROUTINE.search(line) or (distance <= STACK_REACH and _FRAME.search(line)):
            return True
        if distance and has(Sign.GO_DEATH, line):
            return False
    return False
