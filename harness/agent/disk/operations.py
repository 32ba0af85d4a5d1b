"""Translates the file operations of the FUSE protocol (linux/fuse.h) into changes of a disk.

Operations that are not in :class:`Op`, such as extended attributes, fail with ENOSYS. The kernel
handles locks itself.
"""

from __future__ import annotations

import errno
import itertools
import os
import stat
import struct
from collections import Counter
from enum import IntEnum
from typing import NamedTuple

from harness.agent.disk import writeback
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.node_disk import NodeDisk
from harness.agent.disk.tree import ROOT, Inode


class Op(IntEnum):
    """The supported operations. The numbers are those of ``fuse_opcode``."""

    LOOKUP, FORGET, GETATTR, SETATTR, READLINK, SYMLINK = 1, 2, 3, 4, 5, 6
    MKNOD, MKDIR, UNLINK, RMDIR, RENAME, LINK = 8, 9, 10, 11, 12, 13
    OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, INIT = 14, 15, 16, 17, 18, 20, 26
    OPENDIR, READDIR, RELEASEDIR, FSYNCDIR = 27, 28, 29, 30
    CREATE, INTERRUPT, IOCTL, BATCH_FORGET, FALLOCATE, RENAME2 = 35, 36, 39, 42, 43, 45


class Request(NamedTuple):
    """A request of the kernel. ``unique`` is its ID, and ``number`` the inode that it is about."""

    opcode: int
    unique: int
    number: int
    uid: int
    gid: int
    thread: int
    body: bytes

    def fields(self, layout: str) -> tuple[int, ...]:
        """The numbers at the beginning of the body. ``layout`` is a format of :mod:`struct`."""
        return struct.unpack_from(f"={layout}", self.body)

    @property
    def is_mapped_write(self) -> bool:
        """Whether the kernel writes pages that a process has changed through a mapping."""
        return self.opcode == Op.WRITE and bool(self.fields("20xI")[0] & _WRITE_CACHE)

    def names(self, at: int = 0) -> list[str]:
        """The names from a position of the body on. Each ends with a zero byte."""
        return [os.fsdecode(name) for name in self.body[at:].split(b"\0")[:-1]]


MAX_WRITE = 1 << 17
CACHED_NS = 200_000_000
"""How long the kernel may cache a folder, which saves two requests for each part of a path.

It may not cache files, because faults change them without its knowledge.
"""
_CHANGES: dict[int, tuple[str, int | None]] = {
    Op.CREATE: ("create", 16),
    Op.WRITE: ("write", None),
    Op.FSYNC: ("sync", None),
    Op.FSYNCDIR: ("sync", None),
    Op.SETATTR: ("change", None),
    Op.FALLOCATE: ("change", None),
    Op.RENAME: ("rename", 8),
    Op.RENAME2: ("rename", 16),
    Op.LINK: ("link", 8),
    Op.UNLINK: ("remove", 0),
}
"""The operations that change files: a verb, and the position of the file's name in the request."""
_MODE, _UID, _GID, _SIZE, _MTIME = 1, 2, 4, 8, 32
_BIG_WRITES, _WRITE_CACHE, _KEEP_SIZE, _NOREPLACE, _EXCHANGE = 32, 1, 1, 1, 2
_ATTRIBUTES = struct.Struct("=QQQqqqIIIIIIIIII")


class Operations:
    """Executes requests. Each operation is a method, which returns the body of its reply, if any.

    Attributes:
        hidden: the file of :mod:`harness.agent.disk.writeback`.
        inodes: the inodes that the kernel knows, by number.
    """

    def __init__(self, disk: NodeDisk) -> None:
        self._disk, self._tree = disk, disk.tree
        self.hidden = disk.tree.new_inode(stat.S_IFREG | 0o600)
        self.hidden.links = self.hidden.content.size = 1
        self.inodes = {ROOT: disk.tree.root}
        self._lookups = Counter({ROOT: 1})
        self._handles = itertools.count(1)
        self._open: dict[int, Inode] = {}
        self._failed: set[int] = set()
        """The open files whose next sync reports that data was lost."""
        self._listings: dict[int, list[bytes]] = {}
        """Handle of an open folder → its encoded entries."""
        self._methods = {it.value: getattr(self, f"_do_{it.name.lower()}", None) for it in Op}

    def answer(self, request: Request) -> bytes:
        """Executes a request and returns the body of the reply.

        Raises:
            OSError: the request is refused.
            KeyError: there is no such name.
        """
        if (method := self._methods.get(request.opcode)) is None:
            raise OSError(errno.ENOSYS, "not supported")
        return method(self.inodes[request.number or ROOT], request) or b""

    def stalls_at(self, request: Request) -> bool:
        """Whether the server stalls at this request (:mod:`harness.agent.disk.stalls`)."""
        # A process cannot die before the kernel has written its mapped pages.
        if request.opcode not in _CHANGES or request.is_mapped_write:
            return False
        (operation, name_at), inode = _CHANGES[request.opcode], self.inodes[request.number]
        name = "directory" if stat.S_ISDIR(inode.mode) else inode.path.rpartition("/")[2]
        name = name if name_at is None else request.names(name_at)[0]
        if self._disk.stalls.before(operation, name):
            return True
        if request.opcode != Op.WRITE:
            return False
        at, size, flags = request.fields("8xQI12xI")
        data = request.body[40 : 40 + size]
        return not flags & os.O_DIRECT and self._disk.write_part(inode, at, data)

    def forget(self, request: Request) -> None:
        """Handles FORGET and BATCH_FORGET, which name inodes that the kernel no longer uses."""
        single = [(request.number, *request.fields("Q"))]
        for number, count in list(struct.iter_unpack("=QQ", request.body[8:])) or single:
            self._lookups[number] -= count
            if self._lookups[number] <= 0:
                del self._lookups[number]
                self.inodes.pop(number, None)

    def _entry(self, inode: Inode) -> bytes:
        self.inodes[inode.number] = inode
        self._lookups[inode.number] += 1
        cached_ns = CACHED_NS * stat.S_ISDIR(inode.mode)
        return struct.pack("=Q24xII", inode.number, cached_ns, cached_ns) + _attributes(inode)

    def _do_init(self, *_: object) -> bytes:
        return struct.pack("=IIIIHHII36x", 7, 31, MAX_WRITE, _BIG_WRITES, 16, 12, MAX_WRITE, 1)

    def _do_statfs(self, *_: object) -> bytes:
        return struct.pack("=QQQQQIII28x", *[1 << 28] * 5, BLOCK, 255, BLOCK)

    def _do_ioctl(self, *_: object) -> None:
        raise OSError(errno.ENOTTY, "not supported")

    def _do_lookup(self, folder: Inode, request: Request) -> bytes:
        (name,) = request.names()
        inode = self.hidden if name == writeback.NAME else folder.entries[name]
        inode.path = folder.below(name)
        return self._entry(inode)

    def _do_getattr(self, inode: Inode, _: Request) -> bytes:
        return struct.pack("=8xI4x", CACHED_NS * stat.S_ISDIR(inode.mode)) + _attributes(inode)

    def _do_setattr(self, inode: Inode, request: Request) -> bytes:
        valid, size, seconds, nanoseconds, mode, uid, gid = request.fields("I12xQ16xq12xI4xI4xII")
        if valid & _SIZE:
            self._disk.change(frees=size <= inode.content.size)
            self._tree.resize(inode, size)
            inode.reserved = 0
        if valid & _MODE:
            inode.mode = stat.S_IFMT(inode.mode) | stat.S_IMODE(mode)
        if valid & _MTIME:
            inode.changed_ns = seconds * 10**9 + nanoseconds
        before = inode.owner
        inode.owner = uid if valid & _UID else before[0], gid if valid & _GID else before[1]
        return self._do_getattr(inode, request)

    def _make(self, folder: Inode, request: Request, name_at: int, mode: int) -> Inode:
        self._disk.change()
        inherits = folder.mode & stat.S_ISGID
        owner = request.uid, folder.owner[1] if inherits else request.gid
        inode = self._tree.new_inode(mode | inherits * stat.S_ISDIR(mode), owner)
        self._tree.link(folder, request.names(name_at)[0], inode)
        return inode

    def _do_mkdir(self, folder: Inode, request: Request) -> bytes:
        return self._entry(self._make(folder, request, 8, stat.S_IFDIR | request.fields("I")[0]))

    def _do_mknod(self, folder: Inode, request: Request) -> bytes:
        return self._entry(self._make(folder, request, 16, request.fields("I")[0]))

    def _do_create(self, folder: Inode, request: Request) -> bytes:
        file = self._make(folder, request, 16, stat.S_IFREG | request.fields("4xI")[0])
        return self._entry(file) + self._do_open(file, request)

    def _do_symlink(self, folder: Inode, request: Request) -> bytes:
        link = self._make(folder, request, 0, stat.S_IFLNK | 0o777)
        link.content.write(0, os.fsencode(request.names()[1]))
        return self._entry(link)

    def _do_readlink(self, link: Inode, _: Request) -> bytes:
        return link.content.read(0, BLOCK)

    def _do_link(self, folder: Inode, request: Request) -> bytes:
        self._disk.change()
        file = self.inodes[request.fields("Q")[0]]
        self._tree.link(folder, request.names(8)[0], file)
        return self._entry(file)

    def _do_unlink(self, folder: Inode, request: Request) -> None:
        self._disk.change(frees=True)
        self._tree.remove(folder, request.names()[0])

    _do_rmdir = _do_unlink

    def _do_rename(self, folder: Inode, request: Request) -> None:
        flags, at = (request.fields("8xI")[0], 16) if request.opcode == Op.RENAME2 else (0, 8)
        if flags not in (0, _NOREPLACE, _EXCHANGE):  # The kernel has checked NOREPLACE.
            raise OSError(errno.EINVAL, "not supported")
        self._disk.change()
        (old, new), to = request.names(at), self.inodes[request.fields("Q")[0]]
        self._tree.rename(folder, old, to, new, swap=flags == _EXCHANGE)

    _do_rename2 = _do_rename

    def _do_open(self, inode: Inode, request: Request) -> bytes:
        if self._disk.set_up and request.fields("I")[0] & os.O_ACCMODE:
            self._disk.set_up.opened(inode, request.thread)
        handle = next(self._handles)
        self._open[handle] = inode
        return struct.pack("=Q8x", handle)

    _do_opendir = _do_open

    def _do_release(self, _: Inode, request: Request) -> None:
        (handle,) = request.fields("Q")
        self._listings.pop(handle, None)
        self._failed.discard(handle)
        del self._open[handle]

    _do_releasedir = _do_release

    def _do_read(self, file: Inode, request: Request) -> bytes:
        return file.content.read(*request.fields("8xQI"))

    def _do_write(self, file: Inode, request: Request) -> bytes:
        at, size = request.fields("8xQI")
        if file is not self.hidden:
            data = request.body[40 : 40 + size]
            size = self._disk.write(file, at, data, mapped=request.is_mapped_write)
        return struct.pack("=I4x", size)

    def _do_fallocate(self, file: Inode, request: Request) -> None:
        at, size, mode = request.fields("8xQQI")
        if mode & ~_KEEP_SIZE:
            raise OSError(errno.EOPNOTSUPP, "not supported")
        self._disk.change(frees=file.has_space(at + size))
        file.reserved = max(file.reserved, at + size)
        if not mode:
            self._tree.resize(file, max(file.content.size, at + size))

    def _do_fsync(self, inode: Inode, request: Request) -> None:
        if not self._disk.begin_sync(inode):
            # Linux reports lost data once to each open file.
            self._failed |= {handle for handle, it in self._open.items() if it is inode}
        if (handle := request.fields("Q")[0]) in self._failed:
            self._failed.remove(handle)
            raise OSError(errno.EIO, inode.path)

    _do_fsyncdir = _do_fsync

    def _do_readdir(self, folder: Inode, request: Request) -> bytes:
        handle, at, size = request.fields("QQI")
        if not at or handle not in self._listings:
            entries = {".": folder, "..": folder, **folder.entries}.items()
            self._listings[handle] = [_dirent(place, *it) for place, it in enumerate(entries, 1)]
        joined = b""
        for part in self._listings[handle][at:]:
            if len(joined) + len(part) > size:
                break
            joined += part
        return joined


def _attributes(inode: Inode) -> bytes:
    """What stat(2) returns, as a ``fuse_attr``."""
    size, (seconds, rest) = inode.content.size, divmod(inode.changed_ns, 10**9)
    times, blocks = (seconds, seconds, seconds, rest, rest, rest), -(-size // 512)
    return _ATTRIBUTES.pack(
        inode.number, size, blocks, *times, inode.mode, inode.links, *inode.owner, 0, BLOCK, 0
    )


def _dirent(position: int, name: str, inode: Inode) -> bytes:
    raw = os.fsencode(name)
    head = struct.pack("=QQII", inode.number, position, len(raw), stat.S_IFMT(inode.mode) >> 12)
    return head + raw + bytes(-len(raw) % 8)
