"""Fails one chosen file operation (:meth:`.crash_states.RecordsFiles.fail`)."""

from __future__ import annotations

import errno
from collections.abc import Mapping
from dataclasses import dataclass

from harness.agent.disk.content import pages_of
from harness.agent.disk.in_memory import BLOCK, SECTOR
from harness.agent.disk.inode import Inode
from harness.agent.disk.points import has_template
from harness.agent.disk.states import pattern_of
from harness.agent.disk.tree import Change


@dataclass
class DiskFailure:
    """An order to fail an operation. The next write to the file ``full`` fails too."""

    name: str
    skip: int
    how: str
    full: Inode | None = None

    def error_of(self, change: Change) -> int:
        """Counts an operation, and returns its errno or 0. May shorten a write instead."""
        if change.is_mapped or change.has_failed or change.began is not None:
            return 0  # A sync fails at its start.
        if change.data and change.inode is self.full:
            self.full = None
            return errno.ENOSPC
        path = change.path or change.inode.path
        is_named = f"{change.verb} {pattern_of(path)}" == self.name
        if not (is_named or has_template(f"{change.verb} {path}", self.name)):
            return 0
        self.skip -= 1
        if self.skip != -1:
            return 0
        if self.how.startswith("short") and (half := len(change.data) // 2):
            change.data, change.has_failed = change.data[: half - half % SECTOR or half], True
            self.full = change.inode if self.how == "short-then-full" else None
            return 0
        return errno.EIO if self.how == "io-error" else errno.ENOSPC


@dataclass
class BadPage:
    """A page that cannot be read. A single error would not do, because the kernel tries again."""

    file: Inode
    page: int

    @classmethod
    def among(cls, files: Mapping[str, Inode], pattern: str, place: int) -> BadPage | None:
        """The page at a ``place`` in the files with this pattern. None if they have no data."""
        paths = [path for path in sorted(files, reverse=True) if pattern_of(path) == pattern]
        if not (used := [files[path] for path in paths if files[path].content.used_blocks()]):
            return None
        number, ninth = divmod(place, 10)
        file = used[number % len(used)]
        blocks = file.content.used_blocks()
        return cls(file, blocks[(len(blocks) - 1) * ninth // 9] // BLOCK)

    def is_in(self, file: Inode, at: int, size: int) -> bool:
        """Whether a read of these bytes needs the page."""
        return file is self.file and self.page in pages_of(range(at, at + size))
