"""Finds the lines of a server's log that report a crash, or the reason for an exit.

:func:`crash_line`, :func:`fatal_line` and :func:`exit_line` decide verdicts. They do not rank
entries, so that a better choice of quotes never changes a verdict.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

from harness.analysis.log_entries import Level, Sign, has, level_of, names_panic, parse, rank
from harness.analysis.panics import GO_REACH, STACK_REACH, is_panic, is_panic_at_exit

NEAR = 30
"""How many lines count as the end of a log. Servers also log errors that they survive."""
NEAR_ERROR = 5
"""The same for errors that are not fatal."""
ROUTINE = 5
"""A line that a log has more often than this is part of the normal operation."""
LONGEST_LINE = 300
PART_LINES = 1000
"""How many lines of a log are read at once."""
AFTER_TRACEBACK = 3
"""How many lines may follow the frames of a traceback that ended the server, with its message."""

_NUMBERS = re.compile(r"(\.[a-z]+:\d+)|0x[0-9a-f]+|\d+")
"""Matches numbers. Unlike a shape, its group keeps the place in the source of a fatal error."""
_ANNOUNCES = re.compile(
    r"\bpanicked at \S+:\s*$|terminate called after throwing .*'\s*$|=== ASSERTION FAILED ===\s*$"
)
"""Rust, C++ and Redis print the message on the next line."""
_SETTING = re.compile(r"(panic|error) ?[:=] ?\S*$", re.IGNORECASE)
"""A name with a single value."""
_BY_DESIGN = re.compile(
    r"\b(lost|loss of|no|without) (the |its |a |our )?(quorum|majority|lease|leadership)\b"
    r"|\b(quorum|lease|leadership|leader ?election|session) (\w+ )?(lost|expired)\b"
    r"|failed to renew lease|removed from the cluster|clock synchronization error",
    re.IGNORECASE,
)


def crash_line(lines: Sequence[str]) -> int | None:
    """The index of the line that names an uncaught exception, a panic or a fatal signal."""
    for place, line in enumerate(lines):
        is_near = place >= len(lines) - NEAR
        if has(Sign.DEATH, line) or (is_near and has(Sign.DEATH_AT_THE_END, line)):
            return place
        if has(Sign.GO_DEATH, line) and is_panic_at_exit(lines, place):
            return place
    return _traceback_message(lines)


def _traceback_message(lines: Sequence[str]) -> int | None:
    """The index of the message of a Python traceback at the end of a log. None without one."""
    for place in range(max(1, len(lines) - AFTER_TRACEBACK), len(lines)):
        frames = lines[max(0, place - 2) : place]  # A frame names its file, and may quote a line.
        is_message = lines[place - 1].startswith("  ") and not lines[place].startswith(" ")
        if is_message and any(frame.startswith('  File "') for frame in frames):
            return place
    return None


def fatal_line(lines: Sequence[str]) -> int | None:
    """The index of the last panic, or else of the last fatal error.

    A fatal error that is logged again and again is left out, because some servers give this level
    to each connection that they refuse.
    """
    fatal: dict[int, str] = {}
    for place in reversed(range(len(lines))):
        if is_panic_at_exit(lines, place):
            return place
        if has(Sign.FATAL, lines[place]):
            fatal[place] = _NUMBERS.sub(r"\1", lines[place])
    counts = Counter(fatal.values())
    return next((place for place, text in fatal.items() if counts[text] <= ROUTINE), None)


def exit_line(lines: Sequence[str]) -> int:
    """The index of the line in which a server reports its end. -1 if there are no lines.

    The first of these that exists is chosen: a crash, an error above a help text, a panic, a fatal
    error or an error near the end, an earlier fatal error, the error above a final stack, and the
    last line.
    """
    if (crash := crash_line(lines)) is not None:
        return crash
    backwards = range(len(lines))[::-1]
    for place in backwards[1 : NEAR + 1]:
        # Libraries for command lines print their help after any error.
        if lines[place + 1].lower().startswith("usage") and has(Sign.ERROR, lines[place]):
            return place
    for place in backwards[:NEAR]:
        # Without a stack, it proves no crash. But it is the best reason, and has given ids.
        if names_panic(lines[place]) and not _SETTING.search(lines[place]):
            return place
    if (fatal := fatal_line(lines[-NEAR:])) is not None:
        return max(0, len(lines) - NEAR) + fatal
    for sign, reach in ((Sign.FATAL, NEAR), (Sign.ERROR, NEAR_ERROR)):
        for place in backwards[:reach]:
            if has(sign, lines[place]):
                return place
    if (fatal := fatal_line(lines)) is not None:  # The stacks of all threads may follow it.
        return fatal
    if lines and lines[-1][:1].isspace():  # A stack ends the log, and its error is above it.
        heads = [place for place in backwards if not lines[place][:1].isspace()]
        for place in heads[:AFTER_TRACEBACK]:
            if level_of(lines[place]) is Level.ERROR:
                return place
    return len(lines) - 1


def telling_line(lines: Sequence[str]) -> int:
    """The index of the line that says most about why a server ended. -1 if there are no lines.

    This is the exit line, unless the cause of an exception beside it is at least as severe. If the
    exit line names no error, any exception beside it counts.
    """
    end = exit_line(lines)
    sign = Sign.CAUSE if lines and level_of(lines[end]) >= Level.ERROR else Sign.EXCEPTION
    if not any(has(sign, line) for line in lines):
        return end  # Parsing takes much longer.
    entries = parse(enumerate(lines))  # The index of a line serves as its time.
    entries_to_end = sum(entry.place <= end for entry in entries)
    beside = entries[max(0, entries_to_end - AFTER_TRACEBACK) :]
    reasons = [entry for entry in beside if entry.place == end or has(sign, entry.head)]
    # Java ends a stack with the exception that began it.
    causes = [entry.place for entry in reasons if has(Sign.CAUSE, entry.head)]
    messages = rank(reasons, max(causes, default=end))
    if not messages:
        return end
    most_telling = messages[0]
    return most_telling[0].place


def panics(log: Path) -> Mapping[str, int]:
    """Counts each panic and failed assertion in a log. Lines with other numbers count as equal."""
    first: dict[str, str] = {}
    counts: Counter[str] = Counter()
    with suppress(OSError), log.open(encoding="utf-8", errors="replace") as file:
        for lines, place in _with_neighbours(file):
            if is_panic(lines, place):
                words = _NUMBERS.sub(r"\1", quoted(lines[place]))
                first_quote = first.setdefault(words, quoted_at(lines, place))
                counts[first_quote] += 1
    return counts


def _with_neighbours(log: Iterator[str]) -> Iterator[tuple[Sequence[str], int]]:
    """Yields each line of a long log as a part of the log and its index in that part.

    The part has enough lines before and after the line to contain its stack.
    """
    lines: list[str] = []
    place = 0
    while more := [*islice(log, PART_LINES)]:
        lines += more
        while place < len(lines) - GO_REACH:
            yield lines, place
            place += 1
        done = max(0, place - STACK_REACH)
        lines = lines[done:]
        place -= done
    for rest in range(place, len(lines)):
        yield lines, rest


def quoted(line: str, longest: int = LONGEST_LINE) -> str:
    """A line for a sentence. A long one loses its middle, because errors often stand at the end."""
    line = line.strip()
    half = longest // 2
    return line if len(line) <= longest else f"{line[:half]}…{line[1 - half :]}"


def quoted_at(lines: Sequence[str], place: int) -> str:
    """:func:`message_at` for a sentence."""
    return quoted(message_at(lines, place))


def message_at(lines: Sequence[str], place: int) -> str:
    """A line of a log. If it only announces a panic, the message follows it."""
    following = lines[place + 1 : place + 2] if _ANNOUNCES.search(lines[place]) else ()
    return " ".join(line.strip() for line in (lines[place], *following))


def is_by_design(line: str) -> bool:
    """Whether a server's last message gives a reason for which some systems exit on purpose."""
    return bool(_BY_DESIGN.search(line))


def is_crash_by_design(line: str) -> bool:
    """Whether a panic or an exception has such a reason as its whole message.

    The messages of broken invariants have the same words, but say more.
    """
    kind, _, message = line.partition(": ")
    return "assert" not in kind.lower() and bool(_BY_DESIGN.fullmatch(message.rstrip(".!")))
