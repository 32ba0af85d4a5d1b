"""A copy of a real node's disk from before a damage."""

from __future__ import annotations

from dataclasses import replace

from harness.agent.disk.tree import Inode, Tree


class Backup:
    """The files and folders of a tree at one moment."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        inodes = [tree.root, *(inode for _, inode in tree.root.walk())]
        self._copies = {inode: _copy(inode) for inode in inodes}

    def restore(self) -> None:
        """Undoes all later changes, durably. Inodes keep their identity, which mounts rely on."""
        self._tree.sync_all()
        for inode, copy in self._copies.items():
            vars(inode).update(vars(_copy(copy)))


def _copy(inode: Inode) -> Inode:
    return replace(inode, content=inode.content.copy(), entries={**inode.entries}, unsynced=[])
