"""The data directory of a node, on a real disk."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Sequence
from pathlib import Path


class InUse(OSError):
    """Another server uses the directory."""


PART = ".part"
LOCK = "lock"


class Directory:
    """A data directory, locked by one server at a time. Implements
    :class:`harness.core.simulation.Files`."""

    def __init__(self, folder: Path) -> None:
        """Creates the directory if necessary, and removes files that a crash left incomplete.

        Raises:
            InUse: another server uses the directory.
            OSError: the disk failed.
        """
        self._folder = folder
        folder.mkdir(parents=True, exist_ok=True)
        self._open: tuple[str, int] | None = None
        self._lock = os.open(folder / LOCK, os.O_RDWR | os.O_CREAT, 0o644)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(self._lock)
            raise InUse(f"{folder}: another server uses this directory") from None
        for stray in folder.glob(f"*{PART}"):
            stray.unlink()
        # The last process may have been killed between a rename and its sync. The recovery relies
        # on the names that it sees, for example when it resets the log to a new snapshot.
        _sync_path(folder)

    def names(self) -> Sequence[str]:
        """The names of all files, sorted."""
        return sorted(path.name for path in self._folder.iterdir() if path.name != LOCK)

    def read(self, name: str) -> bytes:
        """The contents of a file."""
        return (self._folder / name).read_bytes()

    def append(self, name: str, data: bytes) -> None:
        """Appends data to an existing file."""
        descriptor = self._descriptor(name)
        while data:
            data = data[os.write(descriptor, data) :]

    def sync(self, name: str) -> None:
        """Makes the contents of a file durable."""
        sync = os.fdatasync if hasattr(os, "fdatasync") else os.fsync  # macOS lacks it.
        sync(self._descriptor(name))

    def _descriptor(self, name: str) -> int:
        """The descriptor for writing to a file. It stays open until another file is written to."""
        if self._open is None or self._open[0] != name:
            descriptor = os.open(self._folder / name, os.O_WRONLY | os.O_APPEND)
            self._close_file()
            self._open = (name, descriptor)
        return self._open[1]

    def _close_file(self) -> None:
        if self._open is not None:
            os.close(self._open[1])
            self._open = None

    def create(self, name: str, data: bytes) -> None:
        """Creates a complete and durable file. After a crash there is the whole file or none."""
        part = self._folder / f"{name}{PART}"
        part.write_bytes(data)
        _sync_path(part)
        part.rename(self._folder / name)
        _sync_path(self._folder)

    def truncate(self, name: str, size: int) -> None:
        """Shortens a file durably."""
        os.truncate(self._folder / name, size)
        _sync_path(self._folder / name)

    def remove(self, name: str) -> None:
        """Deletes a file.

        If there is a crash before the directory is synced, the file may be back.
        """
        (self._folder / name).unlink()

    def path(self, name: str) -> str:
        """The path of a file, for messages."""
        return str(self._folder / name)

    def close(self) -> None:
        """Closes and unlocks the directory."""
        self._close_file()
        os.close(self._lock)


def _sync_path(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
