"""Writes files in one step, and keeps those with secrets private."""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

PRIVATE = 0o600
"""The mode of a file with secrets."""
READ_BY_OTHERS = stat.S_IRGRP | stat.S_IROTH


def is_private(path: Path) -> bool:
    """Whether a file exists, and only its owner may read it."""
    with suppress(OSError):
        return not path.stat().st_mode & READ_BY_OTHERS
    return False


def regular_files(folder: Path) -> Iterator[Path]:
    """The files in a folder and below it. Links are left out, and are not followed."""
    for parent, _, names in os.walk(folder):
        for path in (Path(parent, name) for name in sorted(names)):
            if _is_regular(path):
                yield path


def _is_regular(path: Path) -> bool:
    with suppress(OSError):  # It has been removed since, or belongs to another user.
        return stat.S_ISREG(path.lstat().st_mode)
    return False


def copy_files(source: Path, target: Path) -> None:
    """Copies the :func:`regular_files`. Private ones stay private, and all become writable."""
    for file in sorted(regular_files(source)):
        copy = target / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.touch(PRIVATE if is_private(file) else 0o666)
        shutil.copyfile(file, copy)


def replace_file(path: Path, content: bytes, *, private: bool = False) -> None:
    """Replaces a file in one step, so that a reader never sees half of it.

    A private file stays private.
    """
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        temporary.touch(PRIVATE if private or is_private(path) else 0o666)
        temporary.write_bytes(content)
        temporary.replace(path)
    except BaseException as error:
        with suppress(OSError):
            temporary.unlink()
        if isinstance(error, OSError):
            error.filename = str(path)
        raise
