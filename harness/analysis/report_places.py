"""Finds the place in a server's source at which it has crashed, or about which a detector reports.

A place is a function and its file. Line numbers change with each edit, so they count only if the
report names no function.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import PurePosixPath
from typing import NamedTuple

from harness.analysis.detectors import OF_RUNTIME
from harness.analysis.log_entries import parse
from harness.core.cluster.node_logs import ESCAPE

_FRAME = re.compile(
    r"\s+#\d+ +(0x\w+ +)?(in )?(?P<function>.*?) *"
    r"((?P<file>[^\s()]+\.\w+)(:\d+)+(?!\S)|\((?P<binary>[^\s()]+\+0x\w+)\))"
)
_CALLS = (
    re.compile(r'\s+File "(?P<file>[^"]+)", line \d+, in (?P<function>\w+|<module>)'),  # Python
    re.compile(r"\s+at (?P<function>[^\s(]+) ?\((?P<file>[^\s():]+)(:\d+)*\)"),  # Java, Node.js
)
_GO_ARGUMENTS = re.compile(r"\([^()]*\)$")
_GO_SOURCE = re.compile(r"\s+(?P<file>\S+\.go):\d+")
_HEAD_SOURCE = re.compile(r"[^\s/]+:\d+(?=:\d+: )")
_OF_LIBRARY = re.compile(
    rf"{OF_RUNTIME.pattern}|sysdeps/|/usr/(include|lib)|/rustc/|/lib/python\d|/node_modules/"
    r"|\blib(c|[a-z]+san|stdc\+\+)\.so| __(interceptor|[a-z]+san)_|\bat (java|jdk|sun)\."
)
_UNSTABLE = re.compile(r"<null>|::h[0-9a-f]{16}\b")
"""Stands for a missing name, or is a hash that Rust changes with each build."""


class _Frame(NamedTuple):
    place: str
    is_of_library: bool
    has_source: bool


def place_of(report: Sequence[str]) -> str:
    """The place for the lines of a report, from its head on. Empty if it names none.

    A race has two places, and chance decides which comes first.
    """
    head, *lines = (ESCAPE.sub("", line) for line in report)
    groups = groupby(_frames(lines), key=lambda frame: frame is not None)
    stacks = [[*filter(None, frames)] for is_stack, frames in groups if is_stack]
    accesses = stacks[:2] if "data race" in head.lower() else stacks[:1]
    places = {min(stack, key=_distance).place for stack in accesses}
    return " and ".join(sorted(places or _HEAD_SOURCE.findall(head)))


def place_of_crash(lines: Sequence[str], message: int) -> str:
    """The place for the exception or the panic in a line of a log. Empty if it has no stack."""
    entries = parse(enumerate(ESCAPE.sub("", line) for line in lines))
    stack_above = [
        at for entry in entries if entry.place == message for at in entry.stack if at < message
    ]
    if stack_above:  # Python prints its stack first, and the innermost call last.
        frames = [*filter(None, _frames([lines[at] for at in reversed(stack_above)]))]
        return min(frames, key=_distance).place if frames else ""
    return place_of(["", *lines[message + 1 :]])


def _distance(frame: _Frame) -> tuple[bool, bool]:
    """A sort key that puts the server's own frames first, and then those with a source file."""
    return frame.is_of_library, not frame.has_source


def _frames(lines: Sequence[str]) -> Iterator[_Frame | None]:
    """The frames of all stacks. None stands for a line between two stacks."""
    for before, line in zip(("", *lines), lines, strict=False):
        is_of_library = bool(_OF_LIBRARY.search(line))
        if frame := _FRAME.match(line):
            function = _UNSTABLE.sub("", frame["function"]).strip()
            file = PurePosixPath(frame["file"] or frame["binary"]).name
            place = f"{function} ({file})" if function and frame["file"] else function or file
            yield _Frame(place, is_of_library, bool(frame["file"]))
        elif frame := _GO_SOURCE.match(line):  # Go prints the function on the line before.
            function = _GO_ARGUMENTS.sub("()", before.strip())
            yield _Frame(f"{function} ({PurePosixPath(frame['file']).name})", is_of_library, True)
        elif frame := next(filter(None, (call.match(line) for call in _CALLS)), None):
            file = PurePosixPath(frame["file"]).name
            yield _Frame(f"{frame['function']} ({file})", is_of_library, has_source=True)
        elif not line.startswith("    ") and not line.endswith(")"):
            yield None
