"""Writes files in one step, and keeps those with secrets private."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path

PRIVATE = 0o600
"""The mode of a file with secrets."""


def is_private(path: Path) -> bool:
    """Whether a file exists, and only its owner may read it."""
    with suppress(OSError):
        return not path.stat().st_mode & (stat.S_IRGRP | stat.S_IROTH)
    return False


def replace_file(path: Path, content: bytes, *, private: bool = False) -> None:
    """Replaces a file in one step, so that a reader never sees half of it.

    A private file stays private.
    """
    half = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        half.touch(PRIVATE if private or is_private(path) else 0o666)
        half.write_bytes(content)
        half.replace(path)
    except BaseException as error:
        with suppress(OSError):
            half.unlink()
        if isinstance(error, OSError):
            error.filename = str(path)
        raise
