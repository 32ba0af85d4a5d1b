"""Translates the file operations of the FUSE protocol (linux/fuse.h) into changes of a disk.

Operations that are not in :class:`Op`, such as copy_file_range(2) and locks, fail with ENOSYS. The
kernel then handles them itself.
"""

from __future__ import annotations

import errno
import itertools
import os
import stat
import struct
import time
from collections import Counter
from enum import IntEnum
from typing import NamedTuple

from harness.agent.disk import writeback
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import Inode
from harness.agent.disk.node_disk import PAGES, NodeDisk
from harness.agent.disk.tree import ROOT, Change


class Op(IntEnum):
    """The supported operations. The numbers are those of ``fuse_opcode``."""

    LOOKUP, FORGET, GETATTR, SETATTR, READLINK, SYMLINK = 1, 2, 3, 4, 5, 6
    MKNOD, MKDIR, UNLINK, RMDIR, RENAME, LINK = 8, 9, 10, 11, 12, 13
    OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, INIT = 14, 15, 16, 17, 18, 20, 26
    OPENDIR, READDIR, RELEASEDIR, FSYNCDIR = 27, 28, 29, 30
    CREATE, INTERRUPT, IOCTL, BATCH_FORGET, FALLOCATE, RENAME2 = 35, 36, 39, 42, 43, 45
    SETXATTR, GETXATTR, LISTXATTR, REMOVEXATTR, TMPFILE = 21, 22, 23, 24, 51
    LSEEK = 46


class Request(NamedTuple):
    """A request of the kernel. ``unique`` is its ID, and ``number`` the inode that it is about."""

    opcode: int
    unique: int
    number: int
    uid: int
    gid: int
    thread: int
    body: bytes
    only: range | None = None
    """The bytes that a sync is limited to (:mod:`harness.agent.disk.sync_ranges`)."""

    def fields(self, layout: str) -> tuple[int, ...]:
        """The numbers at the beginning of the body. ``layout`` is a format of :mod:`struct`."""
        return struct.unpack_from(f"={layout}", self.body)

    @property
    def is_mapped_write(self) -> bool:
        """Whether the kernel writes pages that a process has changed through a mapping."""
        return self.opcode == Op.WRITE and bool(self.fields("20xI")[0] & _WRITE_CACHE)

    @property
    def is_synchronous_write(self) -> bool:
        """Whether a sync of the written bytes follows. O_SYNC includes the bit of O_DSYNC."""
        is_write = self.opcode == Op.WRITE and not self.is_mapped_write
        return is_write and bool(self.fields("32xI")[0] & os.O_DSYNC)

    def names(self, at: int = 0) -> list[str]:
        """The names from a position of the body on. Each ends with a zero byte."""
        return [os.fsdecode(name) for name in self.body[at:].split(b"\0")[:-1]]


MAX_WRITE = 1 << 20
_CACHED_S = 3600
"""How long the kernel may cache names and attributes. It is notified if a fault changes them."""
_CHANGES: dict[int, tuple[str, int | None]] = {
    Op.CREATE: ("create", 16),
    Op.WRITE: ("write", None),
    Op.FSYNC: ("sync", None),
    Op.FSYNCDIR: ("sync", None),
    Op.SETATTR: ("change", None),
    Op.FALLOCATE: ("allocate", None),
    Op.RENAME: ("rename", 8),
    Op.RENAME2: ("rename", 16),
    Op.LINK: ("link", 8),
    Op.UNLINK: ("remove", 0),
    Op.MKDIR: ("create", 8),
    Op.RMDIR: ("remove", 0),
}
"""The operations that change files: a verb, and the position of the file's name in the request."""
_MODE, _UID, _GID, _SIZE, _ATIME, _MTIME = 1, 2, 4, 8, 16, 32
_WRITE_CACHE, _KEEP_CACHE, _NOREPLACE, _EXCHANGE = 1, 2, 1, 2
_KEEP_SIZE, _PUNCH_HOLE, _ZERO_RANGE = 1, 2, 16
_FEATURES = 1 << 5 | 1 << 22 | 1 << 28
"""BIG_WRITES, MAX_PAGES, and HANDLE_KILLPRIV_V2, which saves a GETXATTR before most writes."""
_BACKGROUND = 4096
"""If more writes of mapped pages than this wait, later requests overtake them."""
_ATTRIBUTES = struct.Struct("=QQQqqqIIIIIIIIII")


class Operations:
    """Executes requests. Each operation is a method, which returns the body of its reply, if any.

    Attributes:
        hidden: the file of :mod:`harness.agent.disk.writeback`.
        inodes: the inodes that the kernel knows, by number.
        uncached: the files whose cached pages may be wrong. Each open(2) drops these pages.
    """

    def __init__(self, disk: NodeDisk) -> None:
        self._disk, self._tree = disk, disk.tree
        self.hidden = disk.tree.new_inode(stat.S_IFREG | 0o600)
        self.hidden.names, self.hidden.content.size = ((disk.tree.root, writeback.NAME),), 1
        self.uncached: set[int] = set()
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

    def is_idle(self, sync: Request) -> bool:
        """Whether the sync of a file can succeed without any effect."""
        recording, file = self._disk.recording, self.inodes[sync.number]
        return bool(recording and not self._failed and recording.omits_sync(file))

    def stalls_at(self, request: Request) -> bool:
        """Whether the server stalls at this request (:mod:`harness.agent.disk.stalls`)."""
        # A process cannot die before the kernel has written its mapped pages.
        if request.opcode not in _CHANGES or request.is_mapped_write:
            return False
        (operation, name_at), inode = _CHANGES[request.opcode], self.inodes[request.number]
        name = inode.path if name_at is None else inode.below(request.names(name_at)[0])
        if request.opcode == Op.SETATTR and request.fields("I")[0] & _SIZE:
            operation = "truncate"
        if self._disk.stalls.before(operation, name):
            return True
        if request.opcode != Op.WRITE:
            return False
        at, size, flags = request.fields("8xQI12xI")
        data = request.body[40 : 40 + size]
        return not flags & os.O_DIRECT and self._disk.write_part(
            inode, at, data, synchronous=request.is_synchronous_write
        )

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
        head = struct.pack("=Q8xQQ8x", inode.number, _CACHED_S, _CACHED_S)
        return head + _attributes(inode, is_entry=True)

    def _do_init(self, *_: object) -> bytes:
        limits = _BACKGROUND, _BACKGROUND, MAX_WRITE, 1, MAX_WRITE // BLOCK
        return struct.pack("=IIIIHHIIH34x", 7, 33, MAX_WRITE, _FEATURES, *limits)

    def _do_statfs(self, *_: object) -> bytes:
        # A removed file keeps its space while it is open.
        inodes = {*(inode for _, inode in self._tree.root.walk()), *self._open.values()}
        free = self._disk.free_pages(sum(inode.content.space() for inode in inodes))
        counts = PAGES, free, free, PAGES, PAGES - len(inodes)
        return struct.pack("=QQQQQIII28x", *counts, BLOCK, 255, BLOCK)

    def _do_lseek(self, file: Inode, request: Request) -> bytes:
        at, whence = request.fields("8xqI")
        if (position := file.content.seek(at, hole=whence == os.SEEK_HOLE)) is None:
            raise OSError(errno.ENXIO, "after the end of the data")
        return struct.pack("=Q", position)

    def _do_ioctl(self, *_: object) -> None:
        raise OSError(errno.ENOTTY, "not supported")

    def _do_lookup(self, folder: Inode, request: Request) -> bytes:
        (name,) = request.names()
        inode = self.hidden if name == writeback.NAME else folder.entries.get(name)
        # With the number 0, the kernel remembers that there is no such name.
        return self._entry(inode) if inode else struct.pack("=16xQ104x", _CACHED_S)

    def _do_getattr(self, inode: Inode, _: Request) -> bytes:
        return struct.pack("=Q8x", _CACHED_S) + _attributes(inode)

    def _do_setattr(self, inode: Inode, request: Request) -> bytes:
        valid, size, seconds, nanoseconds, mode, uid, gid = request.fields("I12xQ16xq12xI4xI4xII")
        if valid & _SIZE:
            # A longer file gets a hole, which needs no space.
            self._disk.change(inode.path, frees=True)
            self._tree.resize(inode, size)
        wanted = {
            "mode": valid & _MODE and stat.S_IFMT(inode.mode) | stat.S_IMODE(mode),
            "owner": (
                uid if valid & _UID else inode.owner[0],
                gid if valid & _GID else inode.owner[1],
            ),
        }
        changed = {name: new for name, new in wanted.items() if new and new != getattr(inode, name)}
        if valid & _MTIME and not valid & _SIZE:
            changed["changed_ns"] = seconds * 10**9 + nanoseconds
        times = {"touched_ns": time.time_ns()}
        if valid & _ATIME:
            seconds, nanoseconds = request.fields("32xq16xI")
            times["accessed_ns"] = seconds * 10**9 + nanoseconds
        if changed and inode is not self.hidden:
            self._tree.do(Change("change", inode, attributes=changed | times))
        else:  # These times alone make no new crash state.
            vars(inode).update(times, copy=None)
        return self._do_getattr(inode, request)

    def _do_getxattr(self, inode: Inode, request: Request) -> bytes:
        if (value := inode.xattrs.get(request.names(8)[0])) is None:
            raise OSError(errno.ENODATA, "no such attribute")
        return _sized(value, request)

    def _do_listxattr(self, inode: Inode, request: Request) -> bytes:
        return _sized(b"".join(os.fsencode(name) + b"\0" for name in inode.xattrs), request)

    def _do_setxattr(self, inode: Inode, request: Request) -> None:
        removes = request.opcode == Op.REMOVEXATTR
        flags, at = (os.XATTR_REPLACE, 0) if removes else (request.fields("4xI")[0], 8)
        raw, _, value = request.body[at:].partition(b"\0")
        if (name := os.fsdecode(raw)).startswith("system."):
            raise OSError(errno.EOPNOTSUPP, "access control lists would have no effect")
        if flags & (os.XATTR_CREATE if name in inode.xattrs else os.XATTR_REPLACE):
            raise OSError(errno.EEXIST if name in inode.xattrs else errno.ENODATA, name)
        self._disk.change(inode.path, frees=removes)
        xattrs = {**inode.xattrs, name: value}
        if removes:
            del xattrs[name]
        self._tree.do(Change("change", inode, detail=name, attributes={"xattrs": xattrs}))

    _do_removexattr = _do_setxattr

    def _make(self, folder: Inode, request: Request, name_at: int, mode: int) -> Inode:
        inherits, (name, *target) = folder.mode & stat.S_ISGID, request.names(name_at)
        self._disk.change(folder.below(name))
        owner = request.uid, folder.owner[1] if inherits else request.gid
        inode = self._tree.new_inode(mode | inherits * stat.S_ISDIR(mode), owner, *target)
        if request.opcode == Op.TMPFILE:
            inode.last_path = folder.below("(unnamed)")
            self._tree.do(Change("create", inode, initial=inode.frozen()))
        else:
            self._tree.link(folder, name, inode)
        return inode

    def _do_mkdir(self, folder: Inode, request: Request) -> bytes:
        return self._entry(self._make(folder, request, 8, stat.S_IFDIR | request.fields("I")[0]))

    def _do_mknod(self, folder: Inode, request: Request) -> bytes:
        return self._entry(self._make(folder, request, 16, request.fields("I")[0]))

    def _do_create(self, folder: Inode, request: Request) -> bytes:
        file = self._make(folder, request, 16, stat.S_IFREG | request.fields("4xI")[0])
        return self._entry(file) + self._do_open(file, request)

    _do_tmpfile = _do_create

    def _do_symlink(self, folder: Inode, request: Request) -> bytes:
        return self._entry(self._make(folder, request, 0, stat.S_IFLNK | 0o777))

    def _do_readlink(self, link: Inode, _: Request) -> bytes:
        return os.fsencode(link.target)

    def _do_link(self, folder: Inode, request: Request) -> bytes:
        self._disk.change(folder.below(request.names(8)[0]))
        file = self.inodes[request.fields("Q")[0]]
        self._tree.link(folder, request.names(8)[0], file)
        return self._entry(file)

    def _do_unlink(self, folder: Inode, request: Request) -> None:
        self._disk.change(folder.below(request.names()[0]), frees=True)
        self._tree.remove(folder, request.names()[0])

    _do_rmdir = _do_unlink

    def _do_rename(self, folder: Inode, request: Request) -> None:
        flags, at = (request.fields("8xI")[0], 16) if request.opcode == Op.RENAME2 else (0, 8)
        if flags not in (0, _NOREPLACE, _EXCHANGE):  # The kernel has checked NOREPLACE.
            raise OSError(errno.EINVAL, "not supported")
        (old, new), to = request.names(at), self.inodes[request.fields("Q")[0]]
        self._disk.change(folder.below(old))
        self._disk.change(to.below(new))
        self._tree.rename(folder, old, to, new, swap=flags == _EXCHANGE)

    _do_rename2 = _do_rename

    def _do_open(self, inode: Inode, request: Request) -> bytes:
        if self._disk.set_up and request.fields("I")[0] & os.O_ACCMODE:
            self._disk.set_up.program_of(request.thread).files.add(inode)
        # The kernel's cache hides most reads. Many programs open a mere log with O_RDWR | O_APPEND.
        if inode.content.size and not request.fields("I")[0] & (os.O_WRONLY | os.O_APPEND):
            self._disk.rereads += not inode.is_original
        if inode.synchronous and inode not in self._open.values():
            self._tree.complete_writes(inode)
        handle = next(self._handles)
        self._open[handle] = inode
        return struct.pack("=QI4x", handle, 0 if inode.number in self.uncached else _KEEP_CACHE)

    _do_opendir = _do_open

    def _do_release(self, _: Inode, request: Request) -> None:
        (handle,) = request.fields("Q")
        self._listings.pop(handle, None)
        self._failed.discard(handle)
        del self._open[handle]

    _do_releasedir = _do_release

    def _do_read(self, file: Inode, request: Request) -> bytes:
        at, size = request.fields("8xQI")
        self._disk.rereads += not (file.is_original or file is self.hidden)
        return (
            file.content.read(at, size) if file is self.hidden else self._disk.read(file, at, size)
        )

    def _do_write(self, file: Inode, request: Request) -> bytes:
        at, size = request.fields("8xQI")
        if file is not self.hidden:
            data = request.body[40 : 40 + size]
            size = self._disk.write(
                file,
                at,
                data,
                mapped=request.is_mapped_write,
                synchronous=request.is_synchronous_write,
            )
        return struct.pack("=I4x", size)

    def _do_fallocate(self, file: Inode, request: Request) -> None:
        at, size, mode = request.fields("8xQQI")
        if mode & ~(_KEEP_SIZE | _PUNCH_HOLE | _ZERO_RANGE):
            raise OSError(errno.EOPNOTSUPP, "not supported")
        end = 0 if mode & _PUNCH_HOLE else at + size
        self._disk.change(file.path, frees=file.has_space(end))
        change = Change("allocate", file, detail=f"{size:,} bytes at {at:,}", at=at)
        if not mode & _PUNCH_HOLE:
            change.reserved = range(at, end)
        if mode & (_PUNCH_HOLE | _ZERO_RANGE):
            change.hole, change.detail = size, f"a hole of {change.detail}"
        if not mode & _KEEP_SIZE:
            change.size = max(file.content.size, end)
        self._tree.do(change)

    def _do_fsync(self, inode: Inode, request: Request) -> None:
        if error := self._disk.begin_sync(inode):
            # Linux reports lost data once to each open file.
            self._failed |= {handle for handle, it in self._open.items() if it is inode}
        if (handle := request.fields("Q")[0]) in self._failed:
            self._failed.remove(handle)
            raise OSError(error or errno.EIO, inode.path)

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


def _sized(value: bytes, request: Request) -> bytes:
    """The reply about extended attributes. A request without a buffer asks for the size."""
    (room,) = request.fields("I")
    if 0 < room < len(value):
        raise OSError(errno.ERANGE, "the buffer is too small")
    return value if room else struct.pack("=I4x", len(value))


def _attributes(inode: Inode, *, is_entry: bool = False) -> bytes:
    """What stat(2) returns, as a ``fuse_attr``."""
    size = len(os.fsencode(inode.target)) if inode.target else inode.content.size
    # The kernel itself takes the link away from a new file of O_TMPFILE.
    links = len(inode.names) or int(is_entry or inode.number == ROOT)
    times_ns = inode.accessed_ns, inode.changed_ns, inode.touched_ns
    times = [at_ns // 10**9 for at_ns in times_ns] + [at_ns % 10**9 for at_ns in times_ns]
    blocks = inode.content.space() * (BLOCK // 512)
    return _ATTRIBUTES.pack(
        inode.number, size, blocks, *times, inode.mode, links, *inode.owner, 0, BLOCK, 0
    )


def _dirent(position: int, name: str, inode: Inode) -> bytes:
    raw = os.fsencode(name)
    head = struct.pack("=QQII", inode.number, position, len(raw), stat.S_IFMT(inode.mode) >> 12)
    return head + raw + bytes(-len(raw) % 8)
