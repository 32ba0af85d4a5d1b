"""A file or folder of a real node's disk, with the earlier versions of its unsynced pages."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from harness.agent.disk.content import Content, pages_of
from harness.agent.disk.in_memory import BLOCK

RESIZE = -1
"""In place of a page: the step has set the size of the file."""


class Step(NamedTuple):
    """An unsynced change of one page.

    Attributes:
        old, old_size: the page and the size of the file before it. None is a hole.
        size: the number of written bytes. 0 if a truncation or a new hole has cleared them.
        end: the position after the written bytes.
        moves: whether it has allocated or freed the page's block, which needs the journal.
    """

    moment: int
    page: int
    old: bytes | None
    old_size: int
    size: int
    end: int
    moves: bool


@dataclass(eq=False, repr=False)
class Inode:
    """A file, folder, symbolic link, socket or pipe.

    Attributes:
        names: the folder and the name of each link to it.
        last_path: the path of the link that was removed last.
        changed_ns, touched_ns, accessed_ns: mtime, ctime and atime. Reads do not change atime.
        unsynced: the steps that a power loss can undo, the oldest first.
        changes: the last moment of each verb and path with which these steps were made.
        synchronous: the last moment and the pages of each unsynced write with O_SYNC or O_DSYNC.
        is_original: whether it was on the disk before the server started, and is unchanged.
        copy: the result of :meth:`frozen`. Each change must reset it.
    """

    number: int
    mode: int
    owner: tuple[int, int] = (0, 0)
    target: str = ""
    names: tuple[tuple[Inode, str], ...] = ()
    last_path: str = ""
    content: Content = field(default_factory=Content)
    entries: dict[str, Inode] = field(default_factory=dict)
    xattrs: Mapping[str, bytes] = field(default_factory=dict)
    changed_ns: int = field(default_factory=time.time_ns)
    touched_ns: int = field(default_factory=time.time_ns)
    accessed_ns: int = field(default_factory=time.time_ns)
    unsynced: list[Step] = field(default_factory=list)
    changes: Mapping[tuple[str, str], int] = field(default_factory=dict)
    synchronous: tuple[tuple[int, range], ...] = ()
    is_original: bool = False
    copy: Inode | None = None

    @property
    def path(self) -> str:
        """The newest path. That of the root is empty."""
        return Inode.below(*self.names[-1]) if self.names else self.last_path

    def has_space(self, end: int) -> bool:
        """Whether the file has its blocks up to a position. Holes count as allocated."""
        reserved = self.content.reserved
        return end <= max(self.content.size, reserved[-1].stop * BLOCK if reserved else 0)

    def last_allocation(self) -> int:
        """The moment of the last unsynced change of the size or of the set of blocks, or 0."""
        steps = reversed(self.unsynced)
        return next((step.moment for step in steps if step.moves or step.end > step.old_size), 0)

    def left_unsynced(self, until: int, positions: range) -> list[Step]:
        """The steps that remain after a sync of these bytes, which began at a moment.

        Such a sync also saves earlier truncations and holes, because they are in the journal, and
        the size that is needed to read its pages. It completes synchronous writes, too.
        """
        earlier = [step for step in self.unsynced if step.moment <= until]
        later = self.unsynced[len(earlier) :]
        pages = {
            page for moment, written in self.synchronous if moment <= until for page in written
        }
        pages.update(filter(pages_of(positions).__contains__, (step.page for step in earlier)))
        resizes = {step.moment for step in earlier if step.page == RESIZE}
        cleared = {
            step.page: step.moment
            for step in earlier
            # Zeros at the edge of a hole are an ordinary change of their page.
            if not step.size and (step.moves or step.moment in resizes)
        }
        resized = cleared.get(RESIZE, 0)
        needed = (max([-1, *pages, *pages_of(positions)[-1:]]) + 1) * BLOCK
        size = max(self.size_after(resized), min(needed, self.size_after(until)))
        return [
            step._replace(old_size=size) if step.moment <= resized or step.old_size < size else step
            for step in earlier
            if step.page not in pages and step.moment > cleared.get(step.page, 0)
        ] + later

    def size_after(self, moment: int) -> int:
        """The size after a moment, or the durable size if the moment is older than that."""
        sizes = (step.old_size for step in self.unsynced if step.moment > moment)
        return next(sizes, self.content.size)

    def below(self, name: str) -> str:
        """The path of an entry of this folder."""
        return f"{self.path}/{name}".lstrip("/")

    def walk(self) -> Iterator[tuple[str, Inode]]:
        """Everything in this folder and below it, each after its path."""
        for name, inode in sorted(self.entries.items()):
            yield self.below(name), inode
            yield from inode.walk()

    def put(self, name: str, inode: Inode | None) -> None:
        """Sets or removes an entry of this folder."""
        self.copy = None
        if old := self.entries.pop(name, None):
            old.names = tuple(link for link in old.names if link != (self, name))
            old.last_path, old.copy = self.below(name), None
        if inode:
            self.entries[name] = inode
            inode.names, inode.copy = (*inode.names, (self, name)), None

    def frozen(self) -> Inode:
        """A copy that nothing changes. It is the same object until this inode changes."""
        if self.copy is None:
            copy = object.__new__(Inode)
            copy.become(self)
            self.copy, copy.copy = copy, None
        return self.copy

    def become(self, copy: Inode) -> None:
        """Returns to a frozen copy. The inode keeps its identity, which mounts rely on."""
        vars(self).update(vars(copy), entries={**copy.entries}, unsynced=[*copy.unsynced])
        self.content = replace(copy.content, blocks=copy.content.blocks.copy())
        self.copy = copy
