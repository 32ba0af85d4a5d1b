"""Finds out which syncs save only a range of their file. FUSE's request to sync does not say it.

- After a write with O_SYNC, O_DSYNC, RWF_SYNC or RWF_DSYNC, the same thread syncs what it wrote.
- For msync(2), /proc shows the arguments of the waiting thread, and the mappings of its process.

A sync whose range is unknown saves the whole file, which never harms a correct server.
"""

from __future__ import annotations

import os
import platform
import re
import threading
import time
from contextlib import suppress
from pathlib import Path

from harness.agent.disk.operations import Op, Request

_MSYNC = {"x86_64": b"26", "aarch64": b"227"}.get(platform.machine())
_USUAL_S = 0.002
"""The disk waits this long for a look. Then it answers other requests meanwhile."""
_ASLEEP_S = 5.0
"""How long a thread may take to fall asleep after its request. Only then /proc shows its call."""
_POLL_S = 0.0001
_MAPPING = re.compile(rb"^(\w+)-(\w+) ...s (\w+) \S+ (\d+) ", re.MULTILINE)


class SyncRanges:
    """Follows the requests of one disk."""

    def __init__(self) -> None:
        self._written: dict[int, dict[int, range]] = {}
        """For each open file and thread, the bytes that its next sync is about."""
        self._mapped: set[int] = set()
        """The files with mapped writes since their last sync. Only these are worth a look."""

    def wrote(self, write: Request, size: int) -> None:
        """Notes a write that has succeeded. The kernel splits a long one into several requests."""
        if write.is_mapped_write:
            self._mapped.add(write.number)
        elif write.is_synchronous_write and write.thread:  # Threads that we cannot see all have 0.
            handle, at = write.fields("QQ")
            written = self._written.setdefault(handle, {})
            earlier = written.get(write.thread)
            start = earlier.start if earlier and earlier.stop == at else at
            written[write.thread] = range(start, at + size)

    def arrived(self, request: Request) -> Request:
        """Adds its range to the sync of a write. Call it for each request, even if it will fail."""
        if request.opcode == Op.RELEASE:
            self._written.pop(request.fields("Q")[0], None)
        if request.opcode != Op.FSYNC:
            return request
        only = self._written.get(request.fields("Q")[0], {}).pop(request.thread, None)
        return request._replace(only=only)

    def look(self, sync: Request) -> MsyncLook | None:
        """Begins to look for the range of a sync, if it may come from msync(2)."""
        is_data_only = sync.fields("8xI")[0] & 1
        if sync.only or not is_data_only or sync.number not in self._mapped:
            return None
        self._mapped.remove(sync.number)
        look = MsyncLook(sync)
        look.start()
        look.join(_USUAL_S)
        return look


class MsyncLook(threading.Thread):
    """Reads /proc in a thread, because that needs a lock whose owner may wait for this disk.

    Attributes:
        only: after the thread's end, the range of the sync, if it has one.
    """

    def __init__(self, sync: Request) -> None:
        super().__init__(daemon=True)
        self._sync = sync
        self.only: range | None = None

    def run(self) -> None:
        with suppress(OSError):
            self.only = _range_of_msync(self._sync)


def _range_of_msync(sync: Request) -> range | None:
    folder = Path(f"/proc/{sync.thread}")
    deadline_s = time.monotonic() + _ASLEEP_S
    while (call := (folder / "syscall").read_bytes().split()) == [b"running"]:
        if time.monotonic() > deadline_s:
            return None
        time.sleep(_POLL_S)
    if call[:1] != [_MSYNC]:
        return None
    first = int(call[1], 16)
    last = first + int(call[2], 16)
    last += -last % os.sysconf("SC_PAGE_SIZE")
    positions = []
    for *numbers, inode in _MAPPING.findall((folder / "maps").read_bytes()):
        begin, end, offset = (int(number, 16) for number in numbers)
        if int(inode) == sync.number and first < end and begin < last:
            positions += [offset + max(first, begin) - begin, offset + min(last, end) - begin]
    return range(min(positions), max(positions)) if positions else None
