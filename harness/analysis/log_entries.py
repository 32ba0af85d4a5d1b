"""Parses a log into entries, and orders them by how much they tell."""

from __future__ import annotations

import re
import string
from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum, StrEnum
from functools import lru_cache

from harness.core.units import SECOND

RECENT_NS = 10 * SECOND
"""A message is new at a moment if its first entry is at most this far away."""
TRACEBACK = "Traceback (most"
SEGMENTATION_FAULT = r"Segmentation fault(?! (?!at 0x)[a-z])"
"""As shells and runtimes report it. In a sentence, another word would follow."""
C_ASSERTION = r"Assertion [`'\"].*['\"] failed"
_TERMINATE = r"terminate called (after|without|recursively)"


def _level_pattern(names: str, letter: str) -> str:
    """Matches a level as logging libraries write it: a word, a field, or a single letter."""
    return (
        rf"(?<![\w=-])({names.upper()})\b"
        rf"|(?i:(^|\[|\t|(level|severity)\W{{1,4}})({names})[\]\t:\" ])"
        rf"|^{letter}\d{{4,8}} \d\d:|\"s\":\"{letter}\""
    )


class Sign(StrEnum):
    """The patterns by which languages and logging libraries report trouble.

    :mod:`.crash_log` and :mod:`.panics` decide verdicts by them, except by the last two.
    """

    DEATH = (
        r"^Fatal Python error: |A fatal error has been detected by the Java Runtime"
        r"|crashed by signal|=== ASSERTION FAILED ==="  # Redis
        r"|^==\d+==ERROR: \w+Sanitizer"
    )
    """No server survives these lines. The stacks of all threads may follow them."""
    GO_DEATH = r"^panic: |^fatal error: |^SIG(SEGV|BUS|ILL|ABRT): "
    """The same, but only with a stack, because an ordinary line can begin like this."""
    DEATH_AT_THE_END = (
        r"thread '.*' (\(\d+\) )?panicked at|^Exception in thread \"main\"|^Unhandled exception\b"
        rf"|^Node\.js v\d|{_TERMINATE}|{C_ASSERTION}|{SEGMENTATION_FAULT}|\(core dumped\)"
        r"|Invariant failure\b"
    )
    PANIC = (
        r"(^|[\s\[])PANIC(:  |[\]\t])"  # The level of an entry, as a word or as a field.
        r"|(?<![\w-])(?i:(level|severity)\"?[=:] ?\"?panic\b.*\b(msg|message)\b)"
        r"|thread '.*' (\(\d+\) )?panicked at|\bpanicked at .*\.rs:\d"
        rf"|\bTRAP: (failed Assert|\w+\()|{C_ASSERTION}|{SEGMENTATION_FAULT}|{_TERMINATE}"
    )
    """A broken assumption of a program. It may survive that, for example in a thread."""
    ASSERTION = (
        r"\bAssertionError(:| \[|\s*$|\\n)|(^|\] |# )Check failed: |Invariant failure\b"
        r"|(?i:\b(failed|fatal) assert(ion)?\b"
        r"|\bassert(ion)?(:? ?[`'\"(\[].{0,200}[`'\")\]])? (has )?fail(ed|ure)\b"
        r"|\bassert(ion)?\b.{0,200}\bfailed (at|in) \S+:\d)"
    )
    """The same, if the line has a place in the source or a stack."""
    NAMED_PANIC = r"(^|[\s\"\[])(panic(: | serving )|PANIC\b)"
    """The same, if the line has a stack."""
    FATAL = _level_pattern("fatal|ftl|crit|critical|emerg", "F") + "|^Kernel pid terminated"
    WARNING = _level_pattern("warn|warning|wrn", "W") + r"|\d W \| |\d\.\d{3} # "
    ERROR = _level_pattern("error|err|severe", "E")
    OTHER_ERROR = r"\d [CE] \| |^[\w.]+(Error|Exception)\b"
    CAUSE = "^Caused by: "
    EXCEPTION = CAUSE + r"|^[\w.]*(Error|Exception)\b"


_PANIC_HINTS = re.compile(
    "panic|assert|fatal|check failed|invariant|trap: |sanitizer|crashed"
    "|sig(segv|bus|ill|abrt)|segmentation|terminate called"
)
"""Every line about a panic has one of these texts. Looking for them is much faster."""
_SPLIT_WORDS = bytes.maketrans(string.punctuation.encode(), b" " * len(string.punctuation))
_NOT_MARKS = f"{string.digits}{string.ascii_lowercase}. µ".encode()


class Level(IntEnum):
    """How severe a line is."""

    ORDINARY = 0
    WARNING = 1
    ERROR = 2
    FATAL = 3
    CRASH = 4


@dataclass(slots=True)
class LogEntry:
    """A line of a log with its indented lines.

    Attributes:
        time: in run nanoseconds. None if it is unknown.
        head: the line with the message. Python prints it below the stack.
        place: the index of ``head`` among the lines.
        stack: the indexes of the other lines.
    """

    time: int | None
    level: Level
    shape: bytes
    head: str
    place: int
    stack: list[int]


@lru_cache(maxsize=4096)  # A server that cannot start logs the same lines hundreds of times.
def has(sign: Sign, line: str) -> bool:
    """Whether a line matches a pattern."""
    return re.search(sign, line) is not None


def names_panic(line: str) -> bool:
    """Whether a line has the words of a panic. :mod:`.panics` decides whether it reports one."""
    signs = Sign.PANIC, Sign.DEATH, Sign.GO_DEATH, Sign.ASSERTION, Sign.NAMED_PANIC
    has_hint = _PANIC_HINTS.search(line.lower()) is not None
    return has_hint and any(has(sign, line) for sign in signs)


def level_of(line: str) -> Level:
    """The level that a line has without its neighbours."""
    if names_panic(line) or line.startswith((TRACEBACK, "Exception in thread")):
        return Level.CRASH
    if has(Sign.FATAL, line):
        return Level.FATAL
    if has(Sign.WARNING, line):
        return Level.WARNING
    return Level.ERROR if has(Sign.ERROR, line) or has(Sign.OTHER_ERROR, line) else Level.ORDINARY


def shape_of(line: str) -> bytes:
    """What lines have in common if they differ only in numbers, identifiers and durations.

    These are the words without a digit, where a UUID is one word. Then follow the marks: capitals,
    punctuation and characters beyond ASCII. They keep the level in ``E0102``, the sign in
    ``-sdown``, and languages without spaces. A pattern would be several times slower.
    """
    data = line.encode()
    words = filter(bytes.isalpha, data.translate(_SPLIT_WORDS, delete=b"-").split())
    return b" ".join(words) + data.translate(None, delete=_NOT_MARKS)


def parse(lines: Iterable[tuple[int | None, str]]) -> list[LogEntry]:
    """The entries in the lines of one log. Each line comes with its time."""
    entries: list[LogEntry] = []
    levels: dict[bytes, Level] = {}
    for place, (time, line) in enumerate(lines):
        shape = shape_of(line)
        if shape not in levels:
            levels[shape] = level_of(line)
        entry = LogEntry(time, levels[shape], shape, line, place, [])
        above = entries[-1] if entries else None
        in_traceback = above is not None and above.head.startswith(TRACEBACK)
        # Some loggers indent the names of their levels.
        if above and line[:1].isspace() and (in_traceback or not entry.level):
            above.stack.append(place)
            continue
        if above and in_traceback and above.stack:
            entry.level = Level.CRASH
            entry.stack = [above.place, *entries.pop().stack]
        elif above and entry.level <= Level.ERROR and has(Sign.EXCEPTION, line):
            # An exception has the level of the logger's line above it, and passes it to its causes.
            belongs_to_above = has(Sign.CAUSE, line) or not above.stack
            entry.level = above.level if belongs_to_above and above.level else Level.ERROR
        entries.append(entry)
    return entries


def rank(entries: Iterable[LogEntry], moment: int) -> list[list[LogEntry]]:
    """Groups entries by their shape into messages, with the most telling message first.

    The level decides first. Then messages that are new at ``moment`` come before the others, and
    near ones before distant ones. A message begins with its nearest entry. An entry without a time
    counts as near, and equally near entries keep their order.
    """

    def distance(entry: LogEntry) -> int:
        return 0 if entry.time is None else abs(entry.time - moment)

    def weight(message: list[LogEntry]) -> tuple[Level, bool]:
        first = min(message, key=lambda entry: entry.time or 0)
        return message[0].level, distance(first) <= RECENT_NS

    messages: dict[bytes, list[LogEntry]] = {}
    for entry in sorted(entries, key=distance):
        messages.setdefault(entry.shape, []).append(entry)
    return sorted(messages.values(), key=weight, reverse=True)
