"""Converts between the files of a tree and a tar.gz file."""

from __future__ import annotations

import gzip
import io
import os
import stat
import tarfile
import zlib
from pathlib import PurePosixPath

from harness.agent.disk.content import ZEROS
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import Inode
from harness.agent.disk.tree import Change, Tree
from harness.agent.tools import Refused

_TYPES = {
    stat.S_IFREG: tarfile.REGTYPE,
    stat.S_IFDIR: tarfile.DIRTYPE,
    stat.S_IFLNK: tarfile.SYMTYPE,
    stat.S_IFIFO: tarfile.FIFOTYPE,
}
_MODES = {kind: mode for mode, kind in _TYPES.items()}
_XATTR = "SCHILY.xattr."


class _Reader:
    """Reads a file in parts, because a sparse one may not fit into memory."""

    def __init__(self, file: Inode) -> None:
        self._content, self._at = file.content, 0

    def read(self, size: int = BLOCK) -> bytes:
        self._at += size
        return self._content.read(self._at - size, size)


def pack(tree: Tree) -> bytes:
    """An archive of everything except sockets and devices."""
    paths: dict[Inode, str] = {}
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w:gz", compresslevel=1) as tar:
        for path, inode in (".", tree.root), *tree.root.walk():
            if kind := _TYPES.get(stat.S_IFMT(inode.mode)):
                member = tarfile.TarInfo(path)
                member.type, member.linkname, member.size = kind, inode.target, inode.content.size
                if paths.setdefault(inode, path) != path:
                    member.type, member.linkname, member.size = tarfile.LNKTYPE, paths[inode], 0
                member.mode, member.mtime = stat.S_IMODE(inode.mode), inode.changed_ns / 1e9
                member.uid, member.gid = inode.owner
                xattrs = inode.xattrs.items()
                member.pax_headers = {_XATTR + name: os.fsdecode(value) for name, value in xattrs}
                tar.addfile(member, _Reader(inode))
    return packed.getvalue()


def unpack(tree: Tree, archive: bytes) -> None:
    """Replaces all files. Folders that exist keep their inodes, because they may be mounted.

    Raises:
        Refused: the archive is damaged.
    """
    before = {".": tree.root, **dict(tree.root.walk())}
    inodes = {".": tree.root}
    for folder in before.values():
        for name in tuple(folder.entries):
            folder.put(name, None)
    try:
        with gzip.open(io.BytesIO(archive)) as plain, tarfile.open(None, "r:", plain) as tar:
            for member in tar:
                path = PurePosixPath(member.name)
                inode = before.get(str(path))
                if member.islnk():
                    inode = inodes[os.path.normpath(member.linkname)]
                elif not (inode and member.isdir() and stat.S_ISDIR(inode.mode)):
                    inode = tree.new_inode(_MODES[member.type], target=member.linkname)
                if path.name == ".." or member.isdir() != stat.S_ISDIR(inode.mode):
                    raise tarfile.ReadError(member.name)
                if path.name:
                    tree.link(inodes[str(path.parent)], path.name, inode)
                inodes[str(path)] = inode
                _fill(tree, inode, tar, member)
            plain.read()  # The checksum is at the end.
    except (tarfile.TarError, zlib.error, OSError, EOFError, KeyError, ValueError) as error:
        raise Refused(f"the archive of the data is damaged ({error}). Repeat the run.") from None


def _fill(tree: Tree, inode: Inode, tar: tarfile.TarFile, member: tarfile.TarInfo) -> None:
    if member.isreg() and (source := tar.extractfile(member)):
        inode.content.size = member.size
        for page, block in enumerate(iter(lambda: source.read(BLOCK), b"")):
            if not ZEROS.startswith(block):
                inode.content.put(page, block.ljust(BLOCK, b"\0"))
    headers = member.pax_headers
    names = [name for name in headers if name.startswith(_XATTR)]
    attributes = {
        "mode": stat.S_IFMT(inode.mode) | member.mode & 0o7777,
        "owner": (member.uid, member.gid),
        "changed_ns": int(member.mtime * 1e9),
        "xattrs": {name.removeprefix(_XATTR): os.fsencode(headers[name]) for name in names},
    }
    tree.do(Change("change", inode, attributes=attributes))
