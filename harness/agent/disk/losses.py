"""What a power loss can leave of unsynced changes on ext4, XFS or btrfs.

- The journal ends at some moment. Later changes of names and sizes are lost, and so are later
  allocations of blocks with their data. Earlier truncations and changes of names are kept.
- Each page has one of the versions that it had since its last sync, whatever other pages have.
  This includes the page in which a truncation or a hole begins.
- The growth of a file by writes can lag behind the journal, and behind or ahead of the data.
- A page that was overwritten in place can be torn between two sectors.

Every value of :class:`Loss` gives a state that follows these rules.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Mapping
from typing import NamedTuple

from harness.agent.disk.content import ZEROS, patched
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import RESIZE, Inode, Step
from harness.agent.disk.tree import Change, Tree

ALL = sys.maxsize
"""A moment after all changes."""


class Remains(NamedTuple):
    """What is left of a file: its size, the pages that differ, and the undone steps."""

    size: int
    blocks: dict[int, bytes | None]
    lost: list[Step]


class Loss(NamedTuple):
    """Up to which moments the changes have reached the disk.

    Attributes:
        files: the files to which ``data`` and ``growth`` apply.
        pages: exceptions from ``data``, by file and page.
        tear: the bytes of ``pages`` that have their newest version nevertheless.
        end: the size beyond which the growth of ``files`` is lost.
    """

    files: Collection[Inode] = ()
    data: int = ALL
    growth: int = ALL
    journal: int = ALL
    pages: Mapping[tuple[Inode, int], int] = {}
    tear: slice | None = None
    end: int = ALL

    def undone(self, tree: Tree) -> list[Change]:
        """The lost changes of names, the oldest first."""
        if self.journal == ALL:
            return []
        return [change for change in tree.journal if change.moment > self.journal]

    def remains(self, tree: Tree) -> dict[Inode, Remains]:
        """What is left of each file that can lose something."""
        others = () if self.journal == ALL else tree.dirty
        late = (file for file in others if file.unsynced[-1].moment > self.journal)
        return {file: self._remains_of(file) for file in dict.fromkeys((*self.files, *late))}

    def _remains_of(self, file: Inode) -> Remains:
        own = self if file in self.files else Loss()
        steps, journal, newest = file.unsynced, self.journal, file.content.blocks
        cleared = {
            step.page: step.moment
            for step in steps
            if not step.size and step.moves and step.moment <= journal
        }
        resized = cleared.get(RESIZE, 0)
        least = file.size_after(resized)
        grown = file.size_after(max(resized, min(own.growth, journal)))
        size = max(least, min(grown, own.end))
        _, blocks, lost = remains = Remains(size, {}, [])
        for step in steps:
            moment, page, old, _, _, end, moves = step
            until = ALL if page == RESIZE else self.pages.get((file, page), own.data)
            is_late = moment > until or (moves and moment > journal)
            if page in blocks or (is_late and moment > cleared.get(page, 0)):
                if self.tear and old and page in newest:
                    old = patched(old, self.tear.start, newest[page][self.tear])
                blocks.setdefault(page, old)
                lost.append(step)
            elif moment > resized and end > size:
                lost.append(step)
        for page in {step.page for step in steps if step.page >= size // BLOCK}:
            block, end = blocks.get(page, newest.get(page)), size - page * BLOCK
            blocks[page] = patched(block, end, ZEROS[end:]) if block and end > 0 else None
        return remains

    def inflict(self, tree: Tree) -> dict[Inode, Remains]:
        """Undoes the lost changes. The caller must make the rest durable."""
        remains = self.remains(tree)
        for file, left in remains.items():
            file.content.size, file.copy = left.size, None
            for page, block in left.blocks.items():
                file.content.put(page, block)
        for change in reversed(self.undone(tree)):
            for folder, name, old, _ in change.entries:
                folder.put(name, old)
        return remains
