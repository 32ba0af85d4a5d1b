"""Decides whether the harness may replace or delete a path in a folder of the user.

It may do so only if it has written the path itself. The content decides, and never the name.
"""

from __future__ import annotations

import stat
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.results.seals import is_report
from harness.core.util.files import replace_file

_STREAMS = (stat.S_IFCHR, stat.S_IFIFO, stat.S_IFSOCK)
"""The types of files that store nothing, such as /dev/null and a pipe."""


@dataclass(frozen=True, slots=True)
class Output:
    """A kind of file that the harness writes.

    Attributes:
        is_ours: whether the harness has written a path of the type ``file_type``.
        file_type: a constant such as ``stat.S_IFREG``. With None, nothing is ever replaced.
        is_in_place: whether the writer opens the path, and so follows a link. Other writers would
            replace the link itself, which is the user's.
    """

    is_ours: Callable[[Path], bool]
    file_type: int | None = stat.S_IFREG
    is_in_place: bool = False


REPORT = Output(is_report)
"""A report whose name the harness chooses. :func:`replace_report` writes it."""
NAMED_REPORT = Output(is_report, is_in_place=True)
"""A report whose path the user has given. It can be /dev/stdout."""
NEW = Output(lambda _: False, file_type=None)
"""A file that belongs to the user once it is written, such as a test."""


def may_replace(path: Path, output: Output) -> bool:
    """Whether the user loses nothing if the harness writes an output to ``path``."""
    try:
        status = path.stat(follow_symlinks=output.is_in_place)
    except OSError:
        return True  # Nothing is there, or the write fails too and reports the reason.
    file_type = stat.S_IFMT(status.st_mode)
    if file_type != output.file_type:
        return output.is_in_place and file_type in _STREAMS
    try:
        return status.st_size == 0 or output.is_ours(path)
    except OSError:
        return False


def require_replaceable(path: Path, output: Output, advice: str = "") -> None:
    """Raises UsageError unless :func:`may_replace` holds. Call it before the work begins.

    ``advice`` is a second way out for the user, such as ``pass another folder to --out``.
    """
    if not may_replace(path, output):
        reason = "" if output is NEW else ", and the harness did not write it, or it was edited"
        steps = f"Move it away, or {advice}" if advice else "Move it away"
        raise UsageError(f"{path} already exists{reason}. {steps}.")


def replace_report(path: Path, content: bytes) -> None:
    """Writes a report in one step. Raises UsageError if a file of the user has this path."""
    require_replaceable(path, REPORT)
    replace_file(path, content)
