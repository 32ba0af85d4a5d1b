"""Creates and reads files on the agent's disk."""

from __future__ import annotations

import stat

from harness.agent.disk.inode import Inode
from harness.agent.disk.tree import Tree


def content(file: Inode) -> bytes:
    return file.content.read(0, 1 << 30)


def create(tree: Tree, name: str, data: bytes = b"") -> Inode:
    tree.link(tree.root, name, file := tree.new_inode(stat.S_IFREG))
    tree.write(file, 0, data)
    return file
