"""Reads the file to which the SDKs of a node report assertions, while it grows.

New SDKs append to the file, and older ones empty it when a process starts. A kill can cut a line.
"""

from __future__ import annotations

import json
import mmap
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Any

Report = dict[str, Any]

KEY = "antithesis_assert"
CHUNK_BYTES = 1 << 20
MOST_UNREAD_BYTES = 64 << 20
"""If a server is further ahead of the harness, its oldest output is skipped."""
LONGEST_REPORT_BYTES = 8 << 20
_COMPARED_BYTES = 4096
_BEGINNING = re.compile(rb'(?=\{\s{0,16}"%s")' % KEY.encode())
_BEGINNING_BYTES = 64


class ReportFile:
    """The file of one node. The part that was read takes no space on the disk.

    Attributes:
        skipped_bytes: how much was never read.
    """

    def __init__(self, path: Path) -> None:
        self.path, self.skipped_bytes = path, 0
        self._open()

    def _open(self) -> None:
        self._file = os.open(self.path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o666)
        with suppress(OSError):  # Some file systems have no modes.
            os.fchmod(self._file, 0o666)  # A server may change its user.
        self._rewind()

    def _rewind(self) -> None:
        self._offset = self._freed = 0
        self._last = self._incomplete = b""

    def close(self) -> None:
        os.close(self._file)

    def empty(self) -> None:
        """Prepares the file for a new server. A fault may have removed it with the node's data."""
        former = self._file
        self._open()
        os.close(former)
        os.ftruncate(self._file, 0)

    @property
    def unread_bytes(self) -> int:
        if os.pread(self._file, len(self._last), self._offset - len(self._last)) != self._last:
            self._rewind()  # Another process has emptied the file.
        return max(0, os.fstat(self._file).st_size - self._offset)

    def read(self) -> list[Report]:
        """The reports in the next :data:`CHUNK_BYTES`."""
        if not (unread := self.unread_bytes):
            return []
        if (excess := unread - MOST_UNREAD_BYTES) > 0:
            self.skipped_bytes += excess
            self._offset += excess
            self._last = self._incomplete = b""
        data = os.pread(self._file, CHUNK_BYTES, self._offset)
        self._offset += len(data)
        self._last = (self._last + data)[-_COMPARED_BYTES:]
        self._free()
        data = self._incomplete + data
        parts = _BEGINNING.split(data)[1:]
        reports = [*map(_parsed, parts)]
        # Without its first byte, a complete report is not found again.
        self._incomplete = (parts[-1][1:] if parts else data)[-_BEGINNING_BYTES:]
        if reports and reports[-1] is None:
            if len(parts[-1]) <= LONGEST_REPORT_BYTES:
                self._incomplete = parts[-1]
            else:
                self.skipped_bytes += len(parts[-1])
        return [*filter(None, reports)]

    def _free(self) -> None:
        """Makes a hole, because shortening the file would lose what a server writes meanwhile."""
        until = (self._offset - _COMPARED_BYTES) // CHUNK_BYTES * CHUNK_BYTES
        if until > self._freed:
            with (
                suppress(OSError, ValueError, AttributeError),  # Not all systems have holes.
                mmap.mmap(self._file, until - self._freed, offset=self._freed) as part,
            ):
                part.madvise(mmap.MADV_REMOVE)
            self._freed = until


def _parsed(text: bytes) -> Report | None:
    """The report with which a text begins. None if it is incomplete."""
    try:
        report = json.JSONDecoder().raw_decode(text.decode(errors="replace"))[0][KEY]
    except (ValueError, RecursionError):
        return None
    return report if isinstance(report, dict) else {}
