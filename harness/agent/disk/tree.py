"""The files and folders of a real node's disk, and what a power loss leaves of them.

The model is a file system with one journal. Real ones can lose more (docs/nemeses.md):

- Changes of names and sizes reach the disk in the order in which they were made.
- A sync saves all such changes from before its start, but only the data of its own file.
- A power loss undoes everything after some moment since the last sync. Of the unsynced writes
  before that moment, each file keeps the oldest ones.
"""

from __future__ import annotations

import errno
import itertools
import random
import stat
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.agent.disk.content import Content
from harness.agent.disk.in_memory import BLOCK

ROOT = 1
WORST = 0.8
"""The probability that a power loss keeps no change of the journal, or no write of a file."""
SIZE_FIRST = 0.25
"""The probability that a file's new size reached the disk before its data, which reads as zeros."""


class Write(NamedTuple):
    """A write that is not durable, with the data and the size of the file before it."""

    moment: int
    at: int
    size: int
    old: bytes
    old_size: int


@dataclass(eq=False)
class Inode:
    """A file, folder, symbolic link, socket or pipe.

    Attributes:
        path: where it was last seen, for messages.
        links: the number of its names.
        unsynced: the writes that a power loss can undo, the oldest first.
        is_original: whether it was on the disk before the server started, and is unchanged.
        reserved: the end of the space that fallocate(2) has reserved. It may exceed the size.
    """

    number: int
    mode: int
    owner: tuple[int, int] = (0, 0)
    path: str = ""
    content: Content = field(default_factory=Content)
    entries: dict[str, Inode] = field(default_factory=dict)
    links: int = 0
    changed_ns: int = field(default_factory=time.time_ns)
    unsynced: list[Write] = field(default_factory=list)
    is_original: bool = False
    reserved: int = 0

    def has_space(self, end: int) -> bool:
        """Whether the file has its blocks up to a position. Holes count as allocated."""
        return end <= max(self.content.size, self.reserved)

    def below(self, name: str) -> str:
        """The path of an entry of this folder."""
        return f"{self.path}/{name}" if self.path else name

    def walk(self) -> Iterator[tuple[str, Inode]]:
        """Everything in this folder and below it, each after its path."""
        for name, inode in sorted(self.entries.items()):
            inode.path = self.below(name)
            yield inode.path, inode
            yield from inode.walk()

    def put(self, name: str, inode: Inode | None) -> Inode | None:
        """Sets or removes an entry of this folder. Returns what had the name before."""
        if old := self.entries.pop(name, None):
            old.links -= 1
        if inode:
            self.entries[name], inode.path = inode, self.below(name)
            inode.links += 1
        self.changed_ns = time.time_ns()
        return old

    def undo_writes(self, after: int) -> list[Write]:
        """Undoes the unsynced writes after a moment, and returns them, the newest first."""
        lost = []
        while self.unsynced and self.unsynced[-1].moment > after:
            write = self.unsynced.pop()
            self.content.write(write.at, write.old)
            self.content.resize(write.old_size)
            lost.append(write)
        return lost


class Change(NamedTuple):
    """An entry of the journal. ``resized`` is the file whose size it has set."""

    moment: int
    words: str
    undo: Callable[[], None]
    resized: Inode | None = None


class Loss(NamedTuple):
    """What a power loss has undone.

    Attributes:
        written: path → the number of lost bytes.
        oldest: path → the moment of the oldest lost write.
        changes: the other changes, in their original order.
    """

    written: dict[str, int]
    oldest: dict[str, int]
    changes: list[str]


class Tree:
    """Changes files and folders, and remembers how to undo what is not durable.

    Attributes:
        moment: the number of changes so far.
    """

    def __init__(self, rng: random.Random) -> None:
        self.root = Inode(ROOT, stat.S_IFDIR | 0o777, links=1)
        self.moment = 0
        self._rng = rng
        self._numbers = itertools.count(ROOT + 1)
        self._journal: list[Change] = []
        self._dirty: dict[Inode, None] = {}

    def files(self) -> dict[str, Inode]:
        """The regular files by path."""
        return {path: it for path, it in self.root.walk() if stat.S_ISREG(it.mode)}

    def new_inode(self, mode: int, owner: tuple[int, int] = (0, 0)) -> Inode:
        """An inode that has no name yet."""
        return Inode(next(self._numbers), mode, owner)

    def link(self, folder: Inode, name: str, inode: Inode) -> None:
        """Gives an inode its first name, or a further one."""
        if name in folder.entries:
            raise OSError(errno.EEXIST, name)
        self._set_names(f"the creation of {folder.below(name)}", (folder, name, inode))

    def remove(self, folder: Inode, name: str) -> None:
        """Removes a file or an empty folder."""
        if folder.entries[name].entries:
            raise OSError(errno.ENOTEMPTY, name)
        self._set_names(f"the removal of {folder.below(name)}", (folder, name, None))

    def rename(self, source: Inode, old: str, to: Inode, new: str, *, swap: bool = False) -> None:
        """Renames atomically. With ``swap``, two files exchange their names."""
        moved, other = source.entries[old], to.entries.get(new)
        if other is moved:
            return
        if other and other.entries and not swap:
            raise OSError(errno.ENOTEMPTY, new)
        words = f"the rename of {source.below(old)} to {to.below(new)}"
        self._set_names(words, (source, old, other if swap else None), (to, new, moved))

    def _set_names(self, words: str, *entries: tuple[Inode, str, Inode | None]) -> None:
        before = [(folder, name, folder.put(name, inode)) for folder, name, inode in entries]

        def undo() -> None:
            for folder, name, inode in before:
                folder.put(name, inode)

        self.moment += 1
        self._journal.append(Change(self.moment, words, undo))

    def resize(self, file: Inode, size: int) -> None:
        """Shortens a file, or appends zeros."""
        if (old_size := file.content.size) == size:
            return
        removed = file.content.resize(size)

        def undo() -> None:
            file.content.resize(old_size)
            for at, data in removed.items():
                file.content.write(at, data)

        self._touch(file)
        words = f"the {'truncation' if size < old_size else 'extension'} of {file.path}"
        self._journal.append(Change(self.moment, words, undo, file))

    def write(self, file: Inode, at: int, data: bytes) -> None:
        """Writes to a file. Each block is a change of its own, so a write can be torn."""
        self._dirty[file] = None
        content, end = file.content, at + len(data)
        for block in range(at - at % BLOCK, end, BLOCK):
            start = max(at, block)
            part = data[start - at : block + BLOCK - at]
            self._touch(file)
            old = content.read(start, len(part))
            file.unsynced.append(Write(self.moment, start, len(part), old, content.size))
            content.write(start, part)

    def _touch(self, file: Inode) -> None:
        self.moment += 1
        file.changed_ns, file.is_original = time.time_ns(), False

    def sync(self, inode: Inode, began: int) -> None:
        """Completes a sync of a file or folder that began at a moment."""
        for change in self._journal:
            if change.resized and change.moment <= began:
                self._save(change.resized, change.moment)
        self._journal = [it for it in self._journal if it.moment > began]
        self._save(inode, began)

    def _save(self, file: Inode, until: int) -> None:
        file.unsynced = [it for it in file.unsynced if it.moment > until]
        if not file.unsynced:
            self._dirty.pop(file, None)

    def sync_all(self) -> None:
        """Makes everything durable."""
        for inode in (self.root, *self._dirty):
            self.sync(inode, self.moment)

    def lose_power(self) -> Loss:
        """Undoes changes that are not durable. What is left is durable."""
        kept = 0 if self._rng.random() < WORST else self._rng.randint(0, len(self._journal))
        self._journal, undone = self._journal[:kept], self._journal[kept:]
        lost: defaultdict[Inode, list[Write]] = defaultdict(list)
        for change in reversed(undone):
            if change.resized:
                lost[change.resized] += change.resized.undo_writes(change.moment)
            change.undo()
        self.sync(self.root, self.moment)
        for file in tuple(self._dirty):
            lost[file] += file.undo_writes(undone[0].moment if undone else self.moment)
            lost[file] += self.lose_writes(file)
        loss = Loss({}, {}, [it.words for it in undone])
        paths = {file: path for path, file in self.files().items()}
        for file, writes in lost.items():
            if writes and file in paths:
                loss.written[paths[file]] = sum(it.size for it in writes)
                loss.oldest[paths[file]] = writes[-1].moment
        return loss

    def lose_writes(self, file: Inode) -> list[Write]:
        """Undoes the newest unsynced writes of a file, and returns them, the newest first."""
        self.sync(self.root, self.moment)
        size = file.content.size
        if self._rng.random() < WORST:
            lost = file.undo_writes(0)
        else:
            lost = file.undo_writes(self._rng.choice([0, *(it.moment for it in file.unsynced)]))
        if self._rng.random() < SIZE_FIRST:
            file.content.resize(size)
        self._save(file, self.moment)
        return lost
