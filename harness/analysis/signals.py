"""Finds out whether a server has crashed by a signal, from its exit code and its log."""

from __future__ import annotations

import re
from collections.abc import Sequence

from harness.analysis.crash_log import NEAR, fatal_line
from harness.analysis.detectors import is_report
from harness.analysis.log_entries import C_ASSERTION, SEGMENTATION_FAULT

ABORT = "SIGABRT"
SIGNALS = {4: "SIGILL", 5: "SIGTRAP", 6: ABORT, 7: "SIGBUS", 8: "SIGFPE", 11: "SIGSEGV"}
"""The signals that a program causes itself, by their number on Linux."""
SHELL_OFFSET = 128
"""Shells and Docker report a signal as this exit code plus its number."""

_HANDLED = re.compile(
    r"(?:^|^#  |^\[signal )(SIG[A-Z]+)(?:: | \(0x)"  # Go, Java
    r"|(?i:\b(?:got|crashed by|terminated by) signal:? (\d+)\b)"  # MySQL, Redis, PostgreSQL
)
"""A server that handles a fatal signal logs it, and may then end with any exit code."""
_DISK_ERROR = re.compile(
    r"no space left|disk (is )?full|(input/output|\bI/?O) ?error|read-only file ?system"
    r"|\b(ENOSPC|EIO|EROFS)\b",
    re.IGNORECASE,
)
_BUG = re.compile(rf"{C_ASSERTION}|double free|^(free|malloc|realloc)\(\): |stack smashing")
_SEGMENTATION_FAULT = re.compile(SEGMENTATION_FAULT)


def fatal_signal(exit_code: int | None, lines: Sequence[str]) -> str:
    """The name of the signal by which a server has crashed. Empty if there was none."""
    for match in filter(None, map(_HANDLED.search, reversed(lines))):
        logged_name, logged_number = match.groups()
        name = logged_name or SIGNALS.get(int(logged_number), "")
        if name in SIGNALS.values():
            return name
    code = exit_code or 0
    name = SIGNALS.get(-code if code < 0 else code - SHELL_OFFSET, "")
    # A start script can hide the exit code, but its shell reports the crash.
    return name or ("SIGSEGV" if any(map(_SEGMENTATION_FAULT.search, lines[-NEAR:])) else "")


def may_be_on_purpose(signal: str, lines: Sequence[str]) -> bool:
    """Whether a signal comes from abort(3), and the log shows no bug that has led to it."""
    return signal == ABORT and not any(_BUG.search(line) or is_report(line) for line in lines)


def is_deliberate(signal: str, lines: Sequence[str]) -> bool:
    """Whether a server has reported an error and called abort(3), as PostgreSQL does to stop."""
    if not may_be_on_purpose(signal, lines):
        return False
    return fatal_line(lines) is not None or any(map(_DISK_ERROR.search, lines))
