"""Disks that record their file operations, and can return to any state that a crash may leave."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import NamedTuple, Protocol, runtime_checkable

KILL, CUT_WRITE, UNSYNCED, NAMES = "kill", "cut write", "unsynced", "names"
ASSUMPTIONS = {
    KILL: "a kill suffices",
    CUT_WRITE: "a kill in the middle of a write suffices",
    UNSYNCED: "a power loss undid what was not synced",
    NAMES: "a power loss undid unsynced changes of a folder",
    "tail": "a power loss kept only the older unsynced pages",
    "zeros": "a file's size reached the disk before its data",
    "reordered": "unsynced pages were reordered",
    "torn": "a power loss tore a page at a multiple of 512 bytes",
}
"""The kinds of crash states, and what each assumes. The most common ones are first."""


class FileOperation(NamedTuple):
    """A change of a disk.

    Attributes:
        at_ns: a time of CLOCK_MONOTONIC before the server could learn of its success.
        verb: create, write, sync, rename, link, remove, truncate, allocate or change. The disk
            itself adds ``writeback``, which saves everything, ``crash``, and a failed ``read``.
        name: the verb with the pattern of the path, such as ``write wal/*.log``.
        detail: such as ``4,096 bytes at 8,192`` or ``to snapshot``.
        is_mapped: whether the kernel wrote pages that the server had changed earlier in memory.
        has_failed: whether :meth:`RecordsFiles.fail` has hit it.
        new_path: for a rename, the path after it.
    """

    at_ns: int
    verb: str
    path: str
    name: str
    detail: str = ""
    is_mapped: bool = False
    has_failed: bool = False
    new_path: str = ""

    @property
    def pattern(self) -> str:
        """The pattern of its path. A name may have a ``?`` for each random letter instead."""
        return re.sub(r"\?+", "*", self.name.partition(" ")[2])


class CrashState(NamedTuple):
    """What a disk holds after a crash. The same log and state always give the same files.

    Attributes:
        position: the number of operations of the log that came before the crash.
        kind: a key of :data:`ASSUMPTIONS`.
        file: the pattern of the only files, or for ``NAMES`` folders, that lose something. If it
            is empty, all can. ``UNSYNCED`` then also undoes the changes of folders, in its
            variant 0. A lost change of a name or a lost truncation takes along all later unsynced
            changes of names and sizes, because they are in one journal.
        variant: tells apart states whose other fields are equal.
    """

    position: int
    kind: str = KILL
    file: str = ""
    variant: int = 0


class SavedLog(NamedTuple):
    """The end of a log.

    Attributes:
        operations: those from the requested position on.
        first: the position after the last operation of a start script.
        now_ns: the disk's time.
    """

    operations: Sequence[FileOperation]
    first: int
    now_ns: int


@runtime_checkable
class RecordsFiles(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` with a log of its file operations.

    ``log`` is a name that :meth:`save_log` got. ``synced`` has names of operations, and adds a
    sync of the file or folder after each of them. With ``is_early``, the crash comes before the
    sync of the last operation. Another kind of name stands for a sync at the next start.
    """

    async def record(self, node: str, archive: bytes | None = None) -> None:
        """Begins an empty log, with the present files or those of an archive. They are durable."""

    async def save_log(self, node: str, log: str, since: int = 0) -> SavedLog:
        """Keeps the current log under a name, in place of an earlier one."""

    async def crash_states(self, node: str, log: str, since: int, until: int) -> list[CrashState]:
        """The distinct states at the positions from ``since`` to ``until``, including both.

        Of power losses that leave the same files, only the last one is listed, because most was
        acknowledged by then. At one position, it is the one that assumes and hits least.
        Idle files and those with many unsynced pages skip some positions, but never ``until``.
        In a long log, and while many files are at risk, each point has power losses at only a few
        of its positions.
        """

    async def return_to(
        self,
        node: str,
        log: str,
        state: CrashState,
        synced: Collection[str] = (),
        *,
        is_early: bool = False,
    ) -> None:
        """Gives the disk a state, listed or not. The server must not run.

        The current log becomes the operations before the crash, and one operation ``crash``. What
        was not synced at a kill is still not synced. An order of :meth:`fail` ends.
        """

    async def fates(
        self,
        node: str,
        log: str,
        state: CrashState,
        synced: Collection[str] = (),
        *,
        is_early: bool = False,
    ) -> dict[int, str]:
        """``kept``, ``lost`` or ``partly kept``, by the index of each operation at risk.

        These are the operations that were not durable at the crash, and a write that it cut.
        """

    async def fail(self, node: str, name: str, skip: int, how: str) -> None:
        """Fails one operation with this name, after ``skip`` of them have succeeded.

        ``how`` is ``io-error``, ``full``, or ``short``, which writes and reports only a part.
        After ``short-then-full``, the next write to the file fails too. A failed sync may lose the
        file's unsynced data. Mapped writes neither fail nor count.

        With the verb ``read``, one page stays unreadable, and the log gets its first failed read.
        ``skip // 10`` chooses among the files, the last name first. ``skip % 10`` chooses among the
        pages with data, from 0 for the first to 9 for the last.
        """

    async def archive(self, node: str) -> bytes:
        """The present files as a tar.gz file, with owners, modes, links and attributes."""
