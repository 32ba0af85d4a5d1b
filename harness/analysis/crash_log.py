"""Finds the lines of a server's log that report a crash, or the reason for an exit."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import pairwise
from pathlib import Path

TAIL_BYTES = 1 << 17
NEAR = 30
"""How many lines count as the end of a log. Servers also log errors that they survive."""
ROUTINE = 5
"""A line that a log has more often than this is part of the normal operation."""
LONGEST_LINE = 300
AFTER_TRACEBACK = 3
"""How many lines may follow the frames of a traceback that ended the server, with its message."""
WARNING, ERROR, FATAL, CRASH = range(1, 5)

_CAUSE = "Caused by: "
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
_PANIC = re.compile(
    r"\bpanicked at\b|(^|[\s\"])panic(: | serving )|\bAssertionError\b|\bTRAP: "
    r"|(?i:\bassert(ion)?\b.{0,200}\bfail(ed|ure)\b|\b(failed|fatal) assert)|\bCheck failed: "
    r"|Invariant failure|Segmentation fault|terminate called"
)
"""Lines about a broken assumption of a program. It may survive them, for example in a thread."""
_PANIC_HINTS = (
    *("panic", "assert", "fatal", "check failed", "invariant", "trap: ", "sanitizer", "crashed"),
    *("sigsegv", "sigbus", "sigill", "sigabrt", "segmentation", "terminate called"),
)
"""Every line about a panic has one of these texts. Looking for them is much faster."""


def _level(names: str, letter: str) -> re.Pattern[str]:
    """Matches a level as logging libraries write it: a word, a field, or a single letter."""
    return re.compile(
        rf"(?<![\w=-])({names.upper()})\b"
        rf"|(?i:(^|\[|\t|(level|severity)\W{{1,4}})({names})[\]\t:\" ])"
        rf"|^{letter}\d{{4,8}} \d\d:|\"s\":\"{letter}\""
    )


_PANIC_LEVEL = _level("panic", "P")
_FATAL_LEVEL = re.compile(
    _level("fatal|ftl|crit|critical|emerg", "F").pattern + "|^Kernel pid terminated"  # Erlang
)
_ERROR_LEVEL = _level("error|err|severe", "E")
_WARNING_LEVEL = _level("warn|warning|wrn", "W")
_OTHER_ERROR = re.compile(r"\d [CE] \| |^[\w.]+(Error|Exception)\b")
_OTHER_WARNING = re.compile(r"\d W \| |\d\.\d{3} # ")
_NUMBERS = re.compile(r"(\.[a-z]+:\d+)|0x[0-9a-f]+|\d+")
"""Matches numbers. Its group has a place in the source code, which tells two panics apart."""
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
        if _has(_FATAL, line) or (place >= len(lines) - NEAR and _has(_FATAL_AT_THE_END, line)):
            return place
    for place in range(max(1, len(lines) - AFTER_TRACEBACK), len(lines)):
        frames = lines[max(0, place - 2) : place]
        is_message = lines[place - 1].startswith("  ") and not lines[place].startswith(" ")
        if is_message and any(it.startswith('  File "') for it in frames):
            return place
    return None


@lru_cache(maxsize=4096)  # A server that cannot start logs the same lines hundreds of times.
def _has(pattern: re.Pattern[str], line: str) -> bool:
    return pattern.search(line) is not None


@lru_cache(maxsize=4096)
def _is_panic(line: str) -> bool:
    lower = line.lower()
    return any(it in lower for it in _PANIC_HINTS) and any(
        it.search(line) for it in (_PANIC, _PANIC_LEVEL, _FATAL)
    )


def severity(line: str) -> int:
    """How severe a line is, from ``WARNING`` to ``CRASH``. 0 for an ordinary line."""
    if _is_panic(line) or line.startswith(("Traceback (most", "Exception in thread")):
        return CRASH
    if _FATAL_LEVEL.search(line):
        return FATAL
    if _WARNING_LEVEL.search(line) or _OTHER_WARNING.search(line):
        return WARNING
    return ERROR if _ERROR_LEVEL.search(line) or _OTHER_ERROR.search(line) else 0


def fatal_line(lines: Sequence[str]) -> int | None:
    """The index of the last panic, or else of the last fatal error.

    A fatal error that is logged again and again is left out, because some servers give this level
    to each connection that they refuse.
    """
    places = range(len(lines) - 1, -1, -1)
    if (panic := next((it for it in places if _is_panic(lines[it])), None)) is not None:
        return panic
    fatal = {it: _NUMBERS.sub(r"\1", lines[it]) for it in places if _has(_FATAL_LEVEL, lines[it])}
    counts = Counter(fatal.values())
    return next((place for place, text in fatal.items() if counts[text] <= ROUTINE), None)


def telling_line(lines: Sequence[str]) -> int:
    """The index of the line that says most about why a server ended. -1 if there are no lines."""
    end = exit_line(lines)
    for place in _last_heads(lines):  # Java ends a stack with the exception that began it.
        if lines[place].startswith(_CAUSE) and place > (crash_line(lines) or 0):
            was_survived = end > place and severity(lines[end]) > _severity_of_stack(lines, place)
            return end if was_survived else place
    return end


def _severity_of_stack(lines: Sequence[str], place: int) -> int:
    """The severity with which the stack around a line was logged. By default, that of an error."""
    while place and (lines[place][:1].isspace() or lines[place].startswith(_CAUSE)):
        place -= 1
    # A logger writes its own line above the exception.
    heads = lines[max(0, place - 1) : place + 1]
    return next(filter(None, map(severity, heads)), ERROR)


def exit_line(lines: Sequence[str]) -> int:
    """The index of the line in which a server reports its end. -1 if there are no lines."""
    if (crash := crash_line(lines)) is not None:
        return crash
    for place, (line, following) in reversed([*enumerate(pairwise(lines))][-NEAR:]):
        # Libraries for command lines print their help after any error.
        if following.lower().startswith("usage") and _has(_ERROR_LEVEL, line):
            return place
    near = range(len(lines))[-NEAR:][::-1]
    if (fatal := fatal_line(lines[-NEAR:])) is not None:
        return near[-1] + fatal
    found = (
        *(it for it in near if _has(_FATAL_LEVEL, lines[it])),
        *(it for it in near[: NEAR // 6] if _has(_ERROR_LEVEL, lines[it])),
        fatal_line(lines),  # The stacks of all threads may follow it.
    )
    return _above_stack(lines) if found[0] is None else found[0]


def _last_heads(lines: Sequence[str]) -> list[int]:
    """The indexes of the last lines that are not indented, from the end backwards."""
    heads = [place for place, line in enumerate(lines) if not line[:1].isspace()]
    return heads[-AFTER_TRACEBACK:][::-1]


def _above_stack(lines: Sequence[str]) -> int:
    """The index of the error whose indented stack ends a log, or else of the last line."""
    if lines and lines[-1][:1].isspace():
        for place in _last_heads(lines):
            if severity(lines[place]) == ERROR:
                return place
    return len(lines) - 1


def panics(log: Path) -> Mapping[str, int]:
    """Counts each panic and failed assertion in a log. Lines with other numbers count as equal."""
    first: dict[str, str] = {}
    counts: Counter[str] = Counter()
    with suppress(OSError), log.open(encoding="utf-8", errors="replace") as file:
        for line in map(quoted, filter(_is_panic, file)):
            counts[first.setdefault(_NUMBERS.sub(r"\1", line), line)] += 1
    return counts


def quoted(line: str) -> str:
    """A line for a sentence. A long one loses its middle, because errors often stand at the end."""
    line, half = line.strip(), LONGEST_LINE // 2
    return line if len(line) <= LONGEST_LINE else f"{line[:half]}…{line[1 - half :]}"


def is_by_design(line: str) -> bool:
    """Whether a server's last message gives a reason for which some systems exit on purpose."""
    return bool(_BY_DESIGN.search(line))
