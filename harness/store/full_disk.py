"""Reports a full disk as a failure of the environment, and keeps room for the results."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryFile

from harness.core.errors import DiskFull, is_full_disk

RESERVED_BYTES = 64 << 10


@contextmanager
def reporting_full_disk(folder: Path) -> Iterator[None]:
    """Names the folder, because the error of a write to an open file has no path."""
    try:
        yield
    except OSError as error:
        if not is_full_disk(error):
            raise
        raise DiskFull(str(error.filename or folder), str(error.strerror)) from error


@contextmanager
def reserve(folder: Path) -> Iterator[None]:
    """Occupies some space, so that results fit on the disk after the block even if it has filled.

    The file has no name, so a killed process leaves nothing behind.
    """
    with ExitStack() as held:
        with suppress(OSError):  # The next write of the caller reports the error.
            file = held.enter_context(TemporaryFile(buffering=0, dir=folder))
            file.write(os.urandom(RESERVED_BYTES))  # A file system may compress zeros.
        yield


def full_disk_line(path: str, folder: Path, advice: str) -> str:
    """The line with which a series ends. Names ``folder`` if the unwritten ``path`` is in it."""
    place = folder if Path(path).absolute().is_relative_to(folder.absolute()) else path
    return f"The disk is full: No space left in {place}. Free some space, {advice}."
