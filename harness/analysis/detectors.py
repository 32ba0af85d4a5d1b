"""Finds the reports of race detectors, sanitizers and Valgrind in a server's log."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from harness.core.cluster.node_logs import ESCAPE

STACK_LINES = 12
"""How many lines of a report may pass before it names a place in the source."""

_UNDEFINED = r"\S+:\d+:\d+: runtime error: "
_HEAD = re.compile(
    r"WARNING: DATA RACE"
    r"|(WARNING|ERROR): \w+Sanitizer: .+?(?= \(pid=| on (unknown )?(address|0x)|$)"
    rf"|(?<!\S){_UNDEFINED}[^:\n]{{,100}}"
    r"|(?<=\d== )(Invalid (read|write|free)|Possible data race|.*uninitialised (value|byte))"
)
_HINTS = re.compile("DATA RACE|Sanitizer|runtime error|== ")
"""Every head has one of these texts. Looking for them is much faster."""
_END = re.compile(rf"^(SUMMARY: \w+Sanitizer|={{18}}$|{_UNDEFINED})")
_PLACE = re.compile(r"(?<![^\s(])[^\s(]+\.[a-z]{1,4}:\d+")
_OF_RUNTIME = re.compile(r"sanitizer|compiler-rt/|vg_replace|/src/(internal/)?runtime/")
_NUMBERS = re.compile(r"(?<= )(0x[0-9a-f]+|-?\d+)")


def is_report(line: str) -> bool:
    """Whether a report begins with this line."""
    return bool(_head(line))


def ends_with_report(lines: Sequence[str]) -> bool:
    """Whether a report is the last thing that a server has logged."""
    # MemorySanitizer says "Exiting" after its summary.
    last = [ESCAPE.sub("", line) for line in lines[-2:] if line != "Exiting"][-1:]
    return any(map(_END.search, last)) and any(map(is_report, lines))


def reports(log: Path) -> Mapping[str, int]:
    """Counts the reports by their kind and their first place in the server's source."""
    first: dict[str, str] = {}
    counts: Counter[str] = Counter()
    with suppress(OSError), log.open(encoding="utf-8", errors="replace") as file:
        for head, stack in _with_stacks(file):
            places = (place for line in stack for place in _PLACE.findall(line))
            place = next((place for place in places if not _OF_RUNTIME.search(place)), "")
            words = f"“{head}” at {place}" if place and not _PLACE.match(head) else f"“{head}”"
            counts[first.setdefault(_NUMBERS.sub("", words), words)] += 1
    return counts


def _head(line: str) -> str:
    match = _HEAD.search(ESCAPE.sub("", line)) if _HINTS.search(line) else None
    return match[0].strip() if match else ""


def _with_stacks(lines: Iterator[str]) -> Iterator[tuple[str, list[str]]]:
    head, stack = "", list[str]()
    for line in lines:
        if following := _head(line):
            if head:
                yield head, stack
            head, stack = following, []
        elif head and len(stack) < STACK_LINES:
            stack.append(line)
    if head:
        yield head, stack
