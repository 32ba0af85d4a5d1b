"""The files and folders of a real node's disk, their changes, and what each sync saves.

A sync saves only what ext4, XFS and btrfs all save:

- The pages and the size of its file, or the entries of its folder. On btrfs, a file that was
  moved into the folder can keep its old name too.
- Of a write with O_SYNC or O_DSYNC, and of msync(2), only the pages in their range.
- The names of its file. After fdatasync(2), ext4 can lose those that are newer than the file's
  creation and its last allocation.
- The changes that these depend on, such as the creation of a parent folder. On btrfs, the parent
  can still lose a new name.

:mod:`harness.agent.disk.losses` says what a power loss leaves of the rest.

The disk has these limits:
- One power loss can combine losses that occur only on different file systems. A few rare states of
  btrfs are missing, and torn pages were not compared with real file systems.
- If any program on the host calls ``sync``, everything is saved, and a power loss in the next 0.5 s
  undoes nothing.
- ``msync`` saves the whole file if the harness cannot find out its range.
- At most 512 changes of names, and 16,384 page writes per file, stay unsynced.
- The disk reports a size of 1 TiB. It has no access control lists, and reads do not change
  ``atime``.
"""

from __future__ import annotations

import errno
import itertools
import stat
import sys
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from harness.agent.disk.content import ZEROS, pages_of, patched
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import RESIZE, Inode, Step

ROOT = 1
MAX_UNSYNCED, MAX_JOURNAL = 1 << 14, 512
"""With more unsynced steps of a file, or changes of names, the older half becomes durable."""


class DirectoryEntry(NamedTuple):
    """A name in a folder, with its inode before and after a change."""

    folder: Inode
    name: str
    old: Inode | None
    new: Inode | None


@dataclass(slots=True, eq=False)
class Change:
    """A file operation. :class:`.crash_states.FileOperation` explains some fields.

    Attributes:
        initial: the inode as this operation has created it.
        attributes: new values of the inode's fields.
        hole: the number of bytes from ``at`` on that become a hole.
        size: the new size of the file.
        reserved: the bytes that get space.
        began: for a sync, the moment of its start.
        only: for a sync, the bytes that it is limited to.
        is_synchronous: for a write, whether the kernel syncs it before the system call returns.
        moment: the tree's moment after it.
        after: the tree after it, if a recording has kept that.
    """

    verb: str
    inode: Inode
    path: str = ""
    detail: str = ""
    new_path: str = field(default="", kw_only=True)
    initial: Inode | None = None
    entries: tuple[DirectoryEntry, ...] = ()
    attributes: Mapping[str, Any] | None = None
    at: int = 0
    data: bytes = b""
    hole: int = 0
    size: int | None = None
    reserved: range = range(0)
    began: int | None = None
    only: range | None = None
    is_synchronous: bool = False
    is_data_only: bool = False
    is_mapped: bool = False
    has_failed: bool = False
    at_ns: int = field(default_factory=time.monotonic_ns)
    wall_ns: int = field(default_factory=time.time_ns)
    moment: int = 0
    after: Snapshot | None = None

    def inodes(self) -> set[Inode]:
        """Its inode, and one that it has replaced."""
        return {self.inode, *(entry.old for entry in self.entries if entry.old)}


class Snapshot(NamedTuple):
    """A tree at one moment. Snapshots share the copies of unchanged inodes."""

    copies: dict[Inode, Inode]
    journal: tuple[Change, ...]
    dirty: tuple[Inode, ...]
    moment: int


class Tree:
    """Changes files and folders, and remembers what is not durable.

    Attributes:
        moment: grows with each change, and with each page of a write.
        journal: the changes of names that are not durable, the oldest first.
        dirty: the files with unsynced steps.
        latest: the newest change.
        guard: returns the errno with which a new change fails, or 0.
        observer, watcher: get each new change.
    """

    def __init__(self) -> None:
        self.root = Inode(ROOT, stat.S_IFDIR | 0o777)
        self.moment = 0
        self.journal: list[Change] = []
        self.dirty: dict[Inode, None] = {}
        self.latest: Change | None = None
        self.guard: Callable[[Change], int] | None = None
        self.observer: Callable[[Change], None] | None = None
        self.watcher: Callable[[Change], None] | None = None
        self._numbers = itertools.count(ROOT + 1)

    def files(self) -> dict[str, Inode]:
        """The regular files by path."""
        return {path: inode for path, inode in self.root.walk() if stat.S_ISREG(inode.mode)}

    def new_inode(self, mode: int, owner: tuple[int, int] = (0, 0), target: str = "") -> Inode:
        """An inode that has no name yet. ``target`` is that of a symbolic link."""
        return Inode(next(self._numbers), mode, owner, target)

    def link(self, folder: Inode, name: str, inode: Inode) -> None:
        """Gives an inode its first name, or a further one."""
        if name in folder.entries:
            raise OSError(errno.EEXIST, name)
        verb, initial = ("link", None) if inode.path else ("create", inode.frozen())
        entries = (DirectoryEntry(folder, name, None, inode),)
        self.do(Change(verb, inode, folder.below(name), initial=initial, entries=entries))

    def remove(self, folder: Inode, name: str) -> None:
        """Removes a file or an empty folder."""
        if (inode := folder.entries[name]).entries:
            raise OSError(errno.ENOTEMPTY, name)
        entries = (DirectoryEntry(folder, name, inode, None),)
        self.do(Change("remove", inode, folder.below(name), entries=entries))

    def rename(self, source: Inode, old: str, to: Inode, new: str, *, swap: bool = False) -> None:
        """Renames atomically. With ``swap``, two files exchange their names."""
        moved, other = source.entries[old], to.entries.get(new)
        if other is moved:
            return
        if other and other.entries and not swap:
            raise OSError(errno.ENOTEMPTY, new)
        entries = (
            DirectoryEntry(source, old, moved, other if swap else None),
            DirectoryEntry(to, new, other, moved),
        )
        path = source.below(old)
        new_path = to.below(new)
        self.do(Change("rename", moved, path, f"to {new_path}", entries=entries, new_path=new_path))

    def resize(self, file: Inode, size: int) -> None:
        """Shortens a file, or appends zeros."""
        detail = f"to {size:,} bytes"
        self.do(Change("truncate", file, detail=detail, size=size))

    def write(
        self, file: Inode, at: int, data: bytes, *, mapped: bool = False, synchronous: bool = False
    ) -> int:
        """Returns the number of written bytes. A gap after the end of the file is a hole."""
        change = Change(
            "write", file, at=at, data=data, is_mapped=mapped, is_synchronous=synchronous
        )
        self.do(change)
        return len(change.data)

    def sync(
        self, inode: Inode, began: int, *, data_only: bool = False, only: range | None = None
    ) -> None:
        """Completes a sync of a file or folder that began at a moment."""
        self.do(Change("sync", inode, began=began, is_data_only=data_only, only=only))

    def complete_writes(self, file: Inode) -> None:
        """Saves the synchronous writes of a killed server, because Linux would finish them."""
        if file.synchronous:
            self.save(file, self.moment, data_only=True, only=range(0))

    def sync_all(self) -> None:
        """Makes everything durable."""
        if self.journal or self.dirty:
            self.do(Change("writeback", self.root))

    def do(self, change: Change) -> None:
        """Makes a new change, unless the guard refuses it."""
        if self.guard and (error := self.guard(change)):
            failed = Change(change.verb, change.inode, change.path, change.detail, has_failed=True)
            failed.new_path = change.new_path
            self.do(failed)
            raise OSError(error, change.path)
        self.apply(change)
        change.moment, self.latest = self.moment, change
        if self.watcher:
            self.watcher(change)
        if self.observer:
            self.observer(change)

    def apply(self, change: Change) -> None:
        """Makes or repeats a change."""
        inode = change.inode
        if change.verb == "writeback":
            self.settle()
        elif change.began is not None:
            self.save(inode, change.began, data_only=change.is_data_only, only=change.only)
        else:
            self.moment += 1
            if change.initial:
                inode.become(change.initial)
            if change.data or change.hole or change.size is not None:
                self._change_content(inode, change)
            inode.content.reserve(pages_of(change.reserved))
            for touched in change.inodes() if change.data or not change.has_failed else ():
                touched.touched_ns = change.wall_ns
            vars(inode).update(change.attributes or (), copy=None)
            for folder, name, _, new in change.entries:
                folder.put(name, new)
                folder.changed_ns = folder.touched_ns = change.wall_ns
            if change.entries:
                self.journal.append(change)
            if len(self.journal) > MAX_JOURNAL:
                self.settle(self.journal[MAX_JOURNAL // 2].moment)
            if len(inode.unsynced) > MAX_UNSYNCED:
                self.settle(inode.unsynced[-MAX_UNSYNCED // 2].moment)

    def _change_content(self, file: Inode, change: Change) -> None:
        content, at, end = file.content, change.at, change.at + len(change.data)
        file.changed_ns, file.is_original = change.wall_ns, False
        earlier = file.changes if file.unsynced else {}
        self._clear(file, at, at + change.hole)
        if change.verb == "truncate" and change.size is not None and change.size <= content.size:
            content.reserve(range(-(-change.size // BLOCK), sys.maxsize), on=False)
        content.reserve(range(-(-at // BLOCK), (at + change.hole) // BLOCK), on=False)
        if change.size is not None and change.size != content.size:
            self._step(file, RESIZE, None)
            if change.size < content.size:
                self._clear(file, change.size, content.size + BLOCK)
            content.size = change.size
        while at < end:
            page, start = divmod(at, BLOCK)
            part = change.data[at - change.at : at - change.at + BLOCK - start]
            self.moment += 1
            at += len(part)
            self._step(file, page, patched(content.blocks.get(page), start, part), len(part), at)
            content.size = max(content.size, at)
        file.changes = {**earlier, (change.verb, file.path): self.moment}
        if change.is_synchronous:
            file.synchronous += ((self.moment, pages_of(range(change.at, end))),)

    def _clear(self, file: Inode, at: int, end: int) -> None:
        blocks, pages = file.content.blocks, range(at // BLOCK, -(-end // BLOCK))
        for page in sorted(filter(pages.__contains__, blocks)) if at < end else ():
            start = max(0, at - page * BLOCK)
            zeros = ZEROS[start : end - page * BLOCK]
            self._step(file, page, None if zeros == ZEROS else patched(blocks[page], start, zeros))

    def _step(
        self, file: Inode, page: int, block: bytes | None, size: int = 0, end: int = 0
    ) -> None:
        old = file.content.blocks.get(page)
        moves = old is None or block is None
        file.unsynced.append(Step(self.moment, page, old, file.content.size, size, end, moves))
        file.content.put(page, block)
        self.dirty[file] = None

    def save(
        self, inode: Inode, until: int, *, data_only: bool = False, only: range | None = None
    ) -> None:
        """Makes durable what a sync saves that began at a moment."""
        named, at_risk = until, self.names_at_risk(inode)
        if at_risk and data_only and stat.S_ISREG(inode.mode):
            named = min(until, inode.last_allocation())
        self._save_pages(inode, until, only)
        if saved := {
            change
            for change in at_risk
            if change.moment <= named or (change.initial and change.moment <= until)
        }:
            self.save_names(saved, inode)

    def names_at_risk(self, inode: Inode) -> list[Change]:
        """The changes of the journal that concern the names or the entries of an inode."""
        return [change for change in self.journal for entry in change.entries if inode in entry]

    def save_names(self, changes: Collection[Change], synced: Inode) -> None:
        """Saves changes of the journal, and the earlier ones without which they are impossible."""
        names: set[tuple[Inode, str]] = set()
        inodes: set[Inode] = set()
        parents: set[Inode] = set()
        emptied: set[Inode | None] = set()
        has_moved_folder, left = False, []
        for change in reversed(self.journal):
            source, to = change.entries[0], change.entries[-1]
            moves = source.folder is not to.folder
            moves_folder = moves and any(stat.S_ISDIR(inode.mode) for inode in change.inodes())
            needs_source = source[:2] in names or source.folder in emptied
            if not (
                change in changes
                or needs_source
                or to[:2] in names
                or (change.initial and change.inode in parents)
                or not inodes.isdisjoint(change.inodes())
                or (moves_folder and has_moved_folder)  # Otherwise a folder could contain itself.
            ):
                left.append(change)
                continue
            is_whole = needs_source or moves_folder or source.new or synced in source
            if moves and not is_whole and stat.S_ISDIR(synced.mode):
                left.append(
                    replace(change, verb="remove", detail="", entries=(source,), after=None)
                )
            names |= {source[:2], to[:2]}
            inodes |= change.inodes()
            parents |= {source.folder, to.folder}
            emptied.add(to.old)
            has_moved_folder |= moves_folder
        self.journal = left[::-1]

    def _save_pages(self, file: Inode, until: int, only: range | None = None) -> None:
        if file.unsynced:
            if only is None:
                file.unsynced = [step for step in file.unsynced if step.moment > until]
            else:
                file.unsynced = file.left_unsynced(until, only)
            file.synchronous = tuple(write for write in file.synchronous if write[0] > until)
            file.copy = None
        if not file.unsynced:
            self.dirty.pop(file, None)

    def settle(self, until: int | None = None) -> None:
        """Makes everything durable up to a moment, by default the present one."""
        until = self.moment if until is None else until
        self.journal = [change for change in self.journal if change.moment > until]
        for file in tuple(self.dirty):
            self._save_pages(file, until)

    def snapshot(self, inodes: Iterable[Inode] = ()) -> Snapshot:
        """The present state of these inodes, by default of all that have a path."""
        inodes = inodes or [self.root, *(inode for _, inode in self.root.walk())]
        copies = {inode: inode.copy or inode.frozen() for inode in inodes}
        return Snapshot(copies, tuple(self.journal), tuple(self.dirty), self.moment)

    def restore(self, snapshot: Snapshot) -> None:
        """Returns to an earlier state."""
        for inode, copy in snapshot.copies.items():
            if inode.copy is not copy:
                inode.become(copy)
        self.journal, self.dirty = [*snapshot.journal], dict.fromkeys(snapshot.dirty)
        self.moment = snapshot.moment
