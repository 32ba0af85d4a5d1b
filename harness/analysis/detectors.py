"""Finds the reports of race detectors, sanitizers and Valgrind in a server's output.

With ``log_path`` or ``--log-file``, reports in a node's home are named too, but only those in the
output can make an exit a violation. For any other path of a ``--server``, the verdict says that
reports may be missing.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from harness.core.cluster.node_logs import ESCAPE

REPORTS_FILE = "detector-reports.txt"
"""The file beside a node's log with the reports that were written to other files of its home."""
MOST_KEPT_BYTES = 1 << 20
_BEGINNING_BYTES = 1 << 14
"""A file of a detector has its first report within this many bytes."""
STACK_LINES = 12
"""How many lines of a report may pass before it names a place in the source."""

_UNDEFINED = r"\S*[A-Za-z]:\d+:\d+: runtime error: "
_HEAD = re.compile(
    r"WARNING: DATA RACE(?! *\w)"
    r"|(?<=\d==)(WARNING|ERROR): \w+Sanitizer: .+?(?= \(pid=| on (unknown )?(address|0x)|$)"
    r"|WARNING: \w+Sanitizer: .+?(?= \(pid=\d+\))"
    rf"|(?<!\S){_UNDEFINED}[^:\n]{{,100}}"
    r"|(?<=\d== )(Invalid (read|write|free)|Possible data race|.*uninitialised (value|byte)"
    r"|Mismatched free|Source and destination overlap|Jump to the invalid address"
    r"|.*unaddressable byte|Argument .* has a fishy|Conflicting (load|store))"
)
"""The first line of a report. That of a sanitizer has its process id, or a place in the source."""
_HINTS = re.compile("DATA RACE|Sanitizer|runtime error|== ")
"""Every head has one of these texts. Looking for them is much faster."""
_END = re.compile(r"^(SUMMARY: \w+Sanitizer|={18}$)")
_HALT = re.compile(r"\d== Exit program on first error")
_STACK_OR_NOTE = re.compile(r"\s|\S+ note: |note: |<memory cannot be printed>|$")
"""The lines that follow the head of a report of undefined behaviour, which may have no summary."""
_PLACE = re.compile(r"(?<![^\s(])[^\s(]+\.[a-z]{1,4}:\d+")
OF_RUNTIME = re.compile(
    r"sanitizer|compiler-rt/|vg_replace|/src/(internal/)?runtime/"
    r"|^\s*(internal/)?runtime/\S+\.(go|s):"  # after `go build -trimpath`
)
_NUMBERS = re.compile(r"(?<= )(0x[0-9a-f]+|-?\d+)")


def is_report(line: str) -> bool:
    """Whether a report begins with this line."""
    return bool(_head(line))


def ends_with_report(lines: Sequence[str]) -> bool:
    """Whether a report is the last thing that a server has logged."""
    head, *rest = _last_report(lines) or [""]
    if not head:
        return False
    if re.search(_UNDEFINED, head) and all(map(_STACK_OR_NOTE.match, rest)):
        return True
    # MemorySanitizer says "Exiting" after its summary.
    ending = [line for line in rest[-2:] if line != "Exiting"]
    return bool(ending and _END.search(ending[-1]))


def ends_with_halt(lines: Sequence[str]) -> bool:
    """Whether Valgrind says that it ends the server. The user chooses the exit code for that."""
    return bool(lines and _HALT.search(ESCAPE.sub("", lines[-1])) and _last_report(lines))


def _last_report(lines: Sequence[str]) -> list[str]:
    """The lines from the last head on, without colours."""
    for at in reversed(range(len(lines))):
        if is_report(lines[at]):
            return [ESCAPE.sub("", line) for line in lines[at:]]
    return []


def reports_among(files: Iterable[Path]) -> bytes:
    """The content of those files that a detector has written, as with ``log_path``."""
    kept = b""
    for path in files:
        with suppress(OSError), path.open("rb") as file:
            beginning = file.read(_BEGINNING_BYTES)
            text = beginning.decode(errors="replace")
            is_text = "\0" not in text
            if is_text and _HINTS.search(text) and any(map(is_report, text.splitlines())):
                kept += beginning + file.read(MOST_KEPT_BYTES // 8) + b"\n"
        if len(kept) >= MOST_KEPT_BYTES:
            break
    return kept


def excerpts(output: str) -> dict[str, str]:
    """The beginning of each different report in some output, by its words without numbers."""
    if not _HINTS.search(output):
        return {}
    found = _with_stacks(iter(output.splitlines(keepends=True)))
    return {_NUMBERS.sub("", _words(head, stack)): head + "".join(stack) for head, stack in found}


def reports(log: Path) -> Mapping[str, int]:
    """Counts the reports by their kind and their first place in the server's source.

    Those in :data:`REPORTS_FILE` are included. A server may write a copy of its log to a file.
    """
    first: dict[str, str] = {}
    return _counted(log, first) | _counted(log.with_name(REPORTS_FILE), first)


def _counted(log: Path, first: dict[str, str]) -> Counter[str]:
    """Counts the reports in one file.

    ``first`` maps the words of a report, without numbers, to those of its first occurrence.
    """
    counts: Counter[str] = Counter()
    with suppress(OSError), log.open(encoding="utf-8", errors="replace") as file:
        for head, stack in _with_stacks(file):
            words = _words(head, stack)
            first_words = first.setdefault(_NUMBERS.sub("", words), words)
            counts[first_words] += 1
    return counts


def _words(line: str, stack: Sequence[str]) -> str:
    """Quotes the head of a report, with its first place in the source outside the runtime."""
    head = _head(line)
    places = (place for frame in stack for place in _PLACE.findall(frame))
    place = next((place for place in places if not OF_RUNTIME.search(place)), "")
    return f"“{head}” at {place}" if place and not _PLACE.match(head) else f"“{head}”"


def _head(line: str) -> str:
    match = _HEAD.search(ESCAPE.sub("", line)) if _HINTS.search(line) else None
    return match[0].strip() if match else ""


def _with_stacks(lines: Iterator[str]) -> Iterator[tuple[str, list[str]]]:
    """Yields the first line of each report, with up to :data:`STACK_LINES` lines after it."""
    head, stack = "", list[str]()
    for line in lines:
        if is_report(line):
            if head:
                yield head, stack
            head, stack = line, []
        elif head and len(stack) < STACK_LINES:
            stack.append(line)
    if head:
        yield head, stack
