"""Reads the file to which the SDKs of a node report assertions, while it grows.

New SDKs append to the file. Older ones empty it when a process starts, and each process writes at
its own position. So the part that was read can change.
"""

from __future__ import annotations

import mmap
import os
import stat
from contextlib import suppress
from pathlib import Path

from harness.core.server_assertions import Gap
from harness.core.units import SECOND
from harness.engine.assertions.parsing import Parser, Report

CHUNK_BYTES = 1 << 20
MOST_UNREAD_BYTES = 64 << 20
"""If a server is further ahead of the harness, its oldest output is skipped."""
_HEAD_BYTES, _TAIL_BYTES = 256 << 10, 4096
"""How much of the beginning and the end of the part that was read is watched for changes."""
_BUFFER_BYTES = 4096
"""The C library writes a buffered file in multiples of this size."""


class ReportFile:
    """The file of one node. Most of the part that was read takes no space on the disk.

    Attributes:
        gaps: why reports may be missing. It is complete after :meth:`close`.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.gaps = set[Gap]()
        former_mode = path.stat().st_mode if path.exists() else None
        self._file = _opened(path)
        self._begin()
        # The server of a container may have started already.
        self._was_claimed = former_mode not in (None, self._offered.st_mode)

    def _begin(self) -> None:
        """Remembers how the file is offered to a server."""
        with suppress(OSError):  # File times are coarse, and a server may start at once.
            earlier_ns = os.fstat(self._file).st_mtime_ns - SECOND
            os.utime(self._file, ns=(earlier_ns, earlier_ns))
        self._offered = os.fstat(self._file)
        self._was_claimed = False
        self._rewind()

    def _rewind(self) -> None:
        self._offset = 0
        self._freed = _HEAD_BYTES
        self._head = self._tail = b""
        self._parser = Parser()

    def close(self) -> None:
        self._note_ending()
        os.close(self._file)

    def _note_ending(self) -> None:
        """Notes whether the last server has left its output unfinished."""
        now = os.fstat(self._file)
        is_cut = bool(self._parser.rest)
        was_opened = now.st_mtime_ns != self._offered.st_mtime_ns
        # Only the SDK for C++ sets the mode, and only its older versions have a buffer.
        is_claimed = self._was_claimed or (was_opened and now.st_mode != self._offered.st_mode)
        ends_with_buffer = now.st_size % _BUFFER_BYTES == 0
        if (is_claimed and is_cut) or (ends_with_buffer and (is_claimed or is_cut)):
            self.gaps.add(Gap.BUFFERED)
        elif is_cut:
            self.gaps.add(Gap.UNREADABLE if self._parser.rest.endswith("\n") else Gap.CUT)

    def _reopen(self) -> None:
        self._note_ending()
        former = self._file
        self._file = _opened(self.path)
        os.close(former)
        self._begin()

    def empty(self) -> None:
        """Prepares the file for a new server. A fault may have removed it with the node's data."""
        self._reopen()
        os.ftruncate(self._file, 0)
        self._begin()

    @property
    def unread_bytes(self) -> int:
        """The number of bytes left to read. Follows the file if it was rewritten or replaced."""
        self._notice_changes()
        now = os.fstat(self._file)
        if now.st_size <= self._offset and self._is_replaced(now):
            with suppress(OSError):
                self._reopen()
        return max(0, os.fstat(self._file).st_size - self._offset)

    def _is_replaced(self, own: os.stat_result) -> bool:
        """Whether the file was removed, as by a start script, and an SDK has made a new one."""
        try:
            named = self.path.lstat()
        except OSError:
            return False
        return stat.S_ISREG(named.st_mode) and not os.path.samestat(named, own)

    def _notice_changes(self) -> bool:
        """Returns to the beginning if the part that was read has changed, and says so."""
        parts = (self._head, 0), (self._tail, self._offset - len(self._tail))
        if all(os.pread(self._file, len(part), at) == part for part, at in parts if part):
            return False
        self.gaps.add(Gap.EMPTIED)
        self._rewind()
        return True

    def read(self) -> list[Report]:
        """The reports in the next :data:`CHUNK_BYTES`."""
        if not (unread := self.unread_bytes):
            return []
        if (excess := unread - MOST_UNREAD_BYTES) > 0:
            self.gaps.add(Gap.SKIPPED)
            self._offset += excess
            self._tail = b""
            self._parser = Parser()
        data = os.pread(self._file, CHUNK_BYTES, self._offset)
        if self._notice_changes():  # The data may begin in the middle of a new line.
            return []
        if self._offset == len(self._head):
            self._head += data[: _HEAD_BYTES - len(self._head)]
        self._offset += len(data)
        self._tail = (self._tail + data)[-_TAIL_BYTES:]
        self._free()
        reports = self._parser.feed(data)
        if self._parser.has_hole:
            self.gaps.add(Gap.OVERWRITTEN)
        if self._parser.has_skipped:
            self.gaps.add(Gap.UNREADABLE)
        return reports

    def _free(self) -> None:
        """Frees the disk space of the part that was read, except its watched beginning and end.

        It makes a hole, because shortening the file would lose what a server writes meanwhile.
        """
        until = (self._offset - _TAIL_BYTES) // CHUNK_BYTES * CHUNK_BYTES
        if until > self._freed:
            with (
                suppress(OSError, ValueError, AttributeError),  # Not all systems have holes.
                mmap.mmap(self._file, until - self._freed, offset=self._freed) as part,
            ):
                part.madvise(mmap.MADV_REMOVE)
            self._freed = until


def _opened(path: Path) -> int:
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o666)
    with suppress(OSError):  # Some file systems have no modes.
        os.fchmod(file, 0o666)  # A server may change its user.
    return file
