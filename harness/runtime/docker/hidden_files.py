"""Explains a failed start by a file of this host that nodes in containers cannot see."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

LAST_LINES = 10
"""How many lines at the end of a log may name the file."""

_WORD = re.compile(r"[\w./+@~-]+")
_NOT_FOUND = re.compile("not found|no such file", re.IGNORECASE)


def why_hidden(programs: Sequence[str], lines: Sequence[str], shown: Sequence[str]) -> str:
    """Two sentences about the first such file. Empty if there is none.

    Args:
        programs: those of the server's command.
        lines: the log of a server that has not started.
        shown: the folders of this host that nodes see.
    """
    for file in _files(programs, lines):
        for path in (file, file.resolve()):
            if not any(map(path.is_relative_to, shown)):
                return (
                    f"Nodes cannot see {path}, because containers do not share this host's "
                    f"/{path.parts[1]}. Move it to another folder, or pass --runtime netns"
                )
    return ""


def _files(programs: Sequence[str], lines: Sequence[str]) -> Iterator[Path]:
    """The files of this host that the log misses or names, and then the server's programs."""
    names: list[str] = []
    for line in reversed(lines[-LAST_LINES:]):
        words = _WORD.findall(line)
        names += (word for word in words if word.startswith("/") or _NOT_FOUND.search(line))
    for name in (*names, *programs):
        found = name if name.startswith("/") else shutil.which(name)
        if found and os.path.isfile(found):  # noqa: PTH113 - it raises no error for a long word.
            yield Path(found).absolute()
