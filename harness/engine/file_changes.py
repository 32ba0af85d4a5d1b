"""Looks at files only while they change, because each wake-up of a waiting run is expensive.

Linux reports the changes (inotify(7)). Without such reports, the files always count as changing.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from harness.core.util.clock import Timekeeper

CALM_S = 1.0
"""The time between looks without a report. A shared file system may report no changes."""
_MODIFIED, _MOVED_HERE, _CREATED = 0x2, 0x80, 0x100
_REPORT_BYTES = 1 << 16


class FileWatch:
    """Calls ``look`` after each change of a file in some folders, until :meth:`close`.

    After each look, it pauses for ``pause_s``. If ``look`` returns a true value, it has more to do,
    and is called again after the pause.
    """

    def __init__(self, folders: Iterable[Path], look: Callable[[], object], pause_s: float) -> None:
        self._look, self._pause_s = look, pause_s
        self._loop = asyncio.get_running_loop()
        self._reports = None if isinstance(self._loop, Timekeeper) else _open_reports(folders)
        self._has_more = True
        self._timer = self._loop.call_later(pause_s, self._after_pause)

    def _after_pause(self) -> None:
        """Looks again at once if there is a reason, or else waits for a report of a change."""
        if self._reports is None or self._has_more:
            self._wake()
        else:
            self._loop.add_reader(self._reports, self._wake)
            self._timer = self._loop.call_later(CALM_S, self._wake)

    def _wake(self) -> None:
        """Discards the reports so far, calls ``look``, and begins the next pause."""
        self._stop_waiting()
        self._timer = self._loop.call_later(self._pause_s, self._after_pause)
        if self._reports is not None:
            with suppress(BlockingIOError):
                os.read(self._reports, _REPORT_BYTES)
        self._has_more = bool(self._look())

    def _stop_waiting(self) -> None:
        self._timer.cancel()
        if self._reports is not None:
            self._loop.remove_reader(self._reports)

    def close(self) -> None:
        self._stop_waiting()
        if self._reports is not None:
            os.close(self._reports)


def _open_reports(folders: Iterable[Path]) -> int | None:
    """A descriptor that is readable after a change. None if the kernel refuses, as at a limit."""
    if sys.platform != "linux":
        return None
    libc = ctypes.CDLL(None)
    reports: int = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
    if reports < 0:
        return None
    for folder in folders:
        events = _MODIFIED | _MOVED_HERE | _CREATED
        if libc.inotify_add_watch(reports, os.fsencode(folder), events) < 0:
            os.close(reports)
            return None
    return reports
