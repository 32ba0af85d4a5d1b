"""Serves a :class:`~harness.agent.disk.in_memory.Disk` as a file system, in a helper process.

The process speaks the kernel's FUSE protocol (fuse(4), linux/fuse.h). The kernel does not buffer
writes to this file system, so the harness knows exactly which bytes are synced.

Only the operations that servers need are supported (:class:`Op`). Others, such as symbolic links,
extended attributes and preallocation, fail with ENOSYS. For some of them the kernel has a fallback.
"""

from __future__ import annotations

import errno
import os
import random
import stat
import struct
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import IntEnum
from functools import partial
from typing import Any

from harness.agent import linux
from harness.agent.disk.in_memory import BLOCK, Disk, File
from harness.agent.helper import Timers, serve


class Op(IntEnum):
    """The supported operations. The numbers are those of ``fuse_opcode`` in linux/fuse.h."""

    LOOKUP, FORGET, GETATTR, SETATTR = 1, 2, 3, 4
    MKDIR, UNLINK, RMDIR, RENAME, LINK = 9, 10, 11, 12, 13
    OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, FLUSH, INIT = 14, 15, 16, 17, 18, 20, 25, 26
    OPENDIR, READDIR, RELEASEDIR, FSYNCDIR = 27, 28, 29, 30
    CREATE, INTERRUPT, BATCH_FORGET = 35, 36, 42


_WITHOUT_REPLY = (Op.FORGET, Op.INTERRUPT, Op.BATCH_FORGET)
_CHANGES: dict[int, tuple[str, int | None]] = {
    Op.CREATE: ("create", 16),
    Op.WRITE: ("write", None),
    Op.FSYNC: ("sync", None),
    Op.FSYNCDIR: ("sync", None),
    Op.SETATTR: ("change", None),
    Op.RENAME: ("rename", 8),
    Op.LINK: ("link", 8),
    Op.UNLINK: ("remove", 0),
}
"""The operations that change files: a verb, and the position of the file's name in the request."""
_MAJOR, _MINOR = 7, 31
_MAX_WRITE = 1 << 17
_BUFFER = _MAX_WRITE + 4096
"""The size of the buffer for requests, in bytes.

The kernel refuses a read if the buffer is smaller than the largest request.
"""
_BATCH = 64
_ROOT = 1
_MODE, _UID, _GID, _SIZE = 1, 2, 4, 8
"""The flags by which a SETATTR request marks the attributes that it changes.

There are further flags for timestamps. They are ignored, because timestamps cannot be changed.
"""

_REQUEST_HEADER = struct.Struct("=IIQQIIIHH")
_REPLY_HEADER = struct.Struct("=IiQ")
_ATTRIBUTES = struct.Struct("=QQQQQQIIIIIIIIII")
_RANGE = struct.Struct("=QQI")
"""The first fields of a read or write request: file handle, position, size."""


@dataclass(slots=True)
class Inode:
    """A file or a directory. ``entries`` are the entries of a directory.

    ``links`` is the number of names that the file has.
    """

    number: int
    mode: int
    owner: tuple[int, int]
    file: File = field(default_factory=File)
    entries: dict[str, Inode] = field(default_factory=dict)
    links: int = 1
    changed_ns: int = field(default_factory=time.time_ns)

    @property
    def is_folder(self) -> bool:
        """Whether it is a directory."""
        return stat.S_ISDIR(self.mode)

    def attributes(self) -> bytes:
        """The attributes that stat(2) returns, as a ``fuse_attr``."""
        size, (seconds, rest) = len(self.file.data), divmod(self.changed_ns, 10**9)
        times = (seconds, seconds, seconds, rest, rest, rest)
        blocks = -(-size // 512)
        return _ATTRIBUTES.pack(
            self.number, size, blocks, *times, self.mode, self.links, *self.owner, 0, BLOCK, 0
        )


class FileSystem(Disk):
    """A disk that also has directories and inodes, as the kernel expects of a file system."""

    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self._root = Inode(_ROOT, stat.S_IFDIR | 0o777, (0, 0))
        self._inodes = {_ROOT: self._root}
        self._last_number = _ROOT
        self._listings: dict[int, list[bytes]] = {}
        """Handle of an open directory → its encoded entries at that time."""

    def wipe(self) -> int:
        self._root.entries.clear()
        self._inodes = {_ROOT: self._root}
        return super().wipe()

    def listing(self) -> list[tuple[str, int]]:
        """(path, size) of each file."""
        return [(path, len(file.data)) for path, file in sorted(self.files.items())]

    def settle(self, number: int) -> None:
        """Ends the sync of the file with this inode number."""
        if number in self._inodes:
            self._inodes[number].file.settle()

    def stalls_before(self, opcode: int, number: int, body: bytes) -> bool:
        """Whether the server stalls before this request (:mod:`harness.agent.disk.stalls`)."""
        if opcode not in _CHANGES:
            return False
        operation, name_at = _CHANGES[opcode]
        if name_at is not None:
            return self.stalls.before(operation, _names(body[name_at:])[0])
        file = self._inodes[number].file if number in self._inodes else None
        path = next((path for path, it in self.files.items() if it is file), "directory")
        return self.stalls.before(operation, path.rpartition("/")[2])

    def forget(self, opcode: int, number: int, body: bytes) -> None:
        """Handles a request that gets no reply: FORGET, BATCH_FORGET or INTERRUPT.

        The first two name inodes that the kernel no longer uses. These inodes are removed, unless a
        file name still refers to them. An INTERRUPT has no effect.
        """
        numbers = [number] if opcode == Op.FORGET else []
        if opcode == Op.BATCH_FORGET:
            numbers = [one for one, _ in struct.iter_unpack("=QQ", body[8:])]
        for one in numbers:
            if one in self._inodes and not self._inodes[one].links:
                del self._inodes[one]

    def answer(  # noqa: C901
        self, opcode: int, number: int, owner: tuple[int, int], unique: int, body: bytes
    ) -> bytes:
        """Executes a request and returns the body of the reply.

        Args:
            opcode: the operation; see :class:`Op`.
            number: the inode that the request is about.
            owner: (user, group) of the process that made the request.
            unique: the request's ID.
            body: the request after its header.

        Raises:
            OSError: the request is refused.
            KeyError: there is no such name.
        """
        inode = self._inodes[number]
        match opcode:
            case Op.LOOKUP:
                return self._entry(inode.entries[_names(body)[0]])
            case Op.GETATTR:
                return bytes(16) + inode.attributes()
            case Op.SETATTR:
                self._set_attributes(inode, body)
                return bytes(16) + inode.attributes()
            case Op.MKDIR:
                mode, umask = struct.unpack_from("=II", body)
                created = self._create(inode, body[8:], stat.S_IFDIR | mode & ~umask, owner)
                return self._entry(created)
            case Op.CREATE:
                _, mode, umask = struct.unpack_from("=III", body)
                created = self._create(inode, body[16:], stat.S_IFREG | mode & ~umask, owner)
                return self._entry(created) + bytes(16)
            case Op.UNLINK | Op.RMDIR:
                self._remove(inode, _names(body)[0])
            case Op.RENAME:
                target = self._inodes[struct.unpack_from("=Q", body)[0]]
                old, new = _names(body[8:])
                moved = inode.entries[old]
                self.change()
                if new in target.entries and target.entries[new] is not moved:
                    self._remove(target, new)
                target.entries[new] = inode.entries.pop(old)
                self._update_files()
            case Op.LINK:
                self.change()
                other = self._inodes[struct.unpack_from("=Q", body)[0]]
                inode.entries[_names(body[8:])[0]] = other
                other.links += 1
                self._update_files()
                return self._entry(other)
            case Op.READ:
                _, at, size = _RANGE.unpack_from(body)
                return bytes(inode.file.data[at : at + size])
            case Op.WRITE:
                self.change()
                _, at, size = _RANGE.unpack_from(body)
                inode.file.write(at, body[40 : 40 + size])
                inode.changed_ns = time.time_ns()
                return struct.pack("=II", size, 0)
            case Op.FSYNC | Op.FSYNCDIR:
                self.begin_sync(inode.file)
            case Op.OPEN:
                return bytes(16)
            case Op.OPENDIR:
                self._listings[unique] = [*_encoded_entries(inode)]
                return struct.pack("=QII", unique, 0, 0)
            case Op.READDIR:
                handle, at, size = _RANGE.unpack_from(body)
                return _join_up_to(size, self._listings[handle][at:])
            case Op.RELEASEDIR:
                del self._listings[struct.unpack_from("=Q", body)[0]]
            case Op.STATFS:
                free = 1 << 28
                return struct.pack(
                    "=QQQQQIIII24x", free, free, free, free, free, BLOCK, 255, BLOCK, 0
                )
            case Op.FLUSH | Op.RELEASE:
                pass
            case _:
                raise OSError(errno.ENOSYS, "not supported")
        return b""

    def _entry(self, inode: Inode) -> bytes:
        # The kernel may cache nothing (all validity times are 0), because a power loss changes
        # files without the kernel's knowledge.
        return struct.pack("=Q32x", inode.number) + inode.attributes()

    def _set_attributes(self, inode: Inode, body: bytes) -> None:
        valid, size = struct.unpack_from("=I12xQ", body)
        mode, uid, gid = struct.unpack_from("=I4xII", body, 68)
        if valid & _SIZE:
            self.change(frees=size <= len(inode.file.data))
            inode.file.truncate(size)
        if valid & _MODE:
            inode.mode = stat.S_IFMT(inode.mode) | stat.S_IMODE(mode)
        before = inode.owner
        inode.owner = uid if valid & _UID else before[0], gid if valid & _GID else before[1]

    def _create(self, folder: Inode, names: bytes, mode: int, owner: tuple[int, int]) -> Inode:
        self.change()
        (name,) = _names(names)
        if name in folder.entries:
            raise OSError(errno.EEXIST, name)
        self._last_number += 1
        inode = Inode(self._last_number, mode, owner)
        self._inodes[self._last_number] = folder.entries[name] = inode
        self._update_files()
        return inode

    def _remove(self, folder: Inode, name: str) -> None:
        self.change(frees=True)
        if folder.entries[name].entries:
            raise OSError(errno.ENOTEMPTY, name)
        folder.entries.pop(name).links -= 1
        self._update_files()

    def _update_files(self) -> None:
        self.files = dict(_walk(self._root, ""))


def _walk(folder: Inode, path: str) -> Iterator[tuple[str, File]]:
    """(path, file) of each file in a directory and below it."""
    for name, inode in folder.entries.items():
        if inode.is_folder:
            yield from _walk(inode, f"{path}{name}/")
        else:
            yield f"{path}{name}", inode.file


def _names(body: bytes) -> list[str]:
    """Decodes names, each of which ends with a zero byte."""
    return [os.fsdecode(name) for name in body.split(b"\0")[:-1]]


def _encoded_entries(folder: Inode) -> Iterator[bytes]:
    """The entries of a directory, each as a ``fuse_dirent``."""
    for position, (name, inode) in enumerate(folder.entries.items(), start=1):
        raw = os.fsencode(name)
        head = struct.pack("=QQII", inode.number, position, len(raw), stat.S_IFMT(inode.mode) >> 12)
        yield head + raw + bytes(-len(raw) % 8)


def _join_up_to(size: int, parts: Sequence[bytes]) -> bytes:
    """Joins as many of the first parts as fit into ``size`` bytes."""
    joined = b""
    for part in parts:
        if len(joined) + len(part) > size:
            break
        joined += part
    return joined


class Mount:
    """A file system with its connection to the kernel."""

    def __init__(self, connection: int, timers: Timers) -> None:
        self.files = FileSystem(random.SystemRandom())
        self._connection = connection
        self._timers = timers
        self._delayed: dict[int, tuple[bytes, int]] = {}
        """Request ID → the delayed reply, and the inode number of a sync (0 for other requests)."""
        self._holds_syncs = False
        self._stalled: set[int] = set()
        """The IDs of the requests at which the server has stalled."""
        os.set_blocking(connection, False)

    def receive(self) -> None:
        """Reads and handles the kernel's requests. The reply to a sync may be delayed."""
        # An error means that there is no further request, or that the mount no longer exists.
        with suppress(OSError):
            for _ in range(_BATCH):
                self._handle(os.read(self._connection, _BUFFER))

    def _handle(self, message: bytes) -> None:
        _, opcode, unique, number, uid, gid, *_ = _REQUEST_HEADER.unpack_from(message)
        body = message[_REQUEST_HEADER.size :]
        if opcode == Op.INTERRUPT and (stalled := struct.unpack("=Q", body)[0]) in self._stalled:
            # A process that waits for its disk cannot die before the disk has answered.
            self._stalled.remove(stalled)
            self._reply(stalled, error=errno.EINTR)
        elif self.files.stalls.chance and self.files.stalls_before(opcode, number, body):
            self._stalled.add(unique)
        elif opcode in _WITHOUT_REPLY:
            self.files.forget(opcode, number, body)
        elif opcode == Op.INIT:
            flags = 1 << 5  # FUSE_BIG_WRITES: a write may have more than one page
            sizes = _MAX_WRITE, flags, 16, 12, _MAX_WRITE, 1, 0, 0, 0
            self._reply(unique, struct.pack("=IIIIHHIIHHI28x", _MAJOR, _MINOR, *sizes))
        else:
            try:
                answer = self.files.answer(opcode, number, (uid, gid), unique, body)
            except (OSError, KeyError) as error:
                self._reply(unique, error=getattr(error, "errno", None) or errno.ENOENT)
                return
            is_sync = opcode == Op.FSYNC
            self._delayed[unique] = answer, number if is_sync else 0
            delay_ns = self.files.extra_ns() if is_sync else 0
            if is_sync and self._holds_syncs:
                return
            if delay_ns:
                due_ns = time.monotonic_ns() + delay_ns
                self._timers.add(due_ns, partial(self._release, unique))
            else:
                self._release(unique)

    def _release(self, unique: int) -> None:
        """Sends a delayed reply, unless it was sent before."""
        if unique in self._delayed:
            answer, synced = self._delayed.pop(unique)
            if synced:
                self.files.settle(synced)
            self._reply(unique, answer)

    def _reply(self, unique: int, body: bytes = b"", error: int = 0) -> None:
        with suppress(OSError):
            header = _REPLY_HEADER.pack(_REPLY_HEADER.size + len(body), -error, unique)
            os.write(self._connection, header + body)

    def request(self, method: str, arguments: dict[str, Any]) -> object:
        """Handles a request of the agent. ``method`` is one of these:

        - ``hold_syncs``: prevents syncs from ending, until ``fail_syncs``. Returns whether a sync
          is in progress.
        - ``fail_syncs``: ends all syncs in progress with an error. Their data is not durable. Later
          syncs work again.
        - ``stall``: see :meth:`harness.agent.disk.stalls.Stalls.arm`.
        - The name of a method of :class:`FileSystem`, which is then called. If it is ``obey``,
          syncs that were delayed by the old faults end at once.
        """
        if method == "hold_syncs":
            self._holds_syncs = True
            return bool(self._stalled) or any(synced for _, synced in self._delayed.values())
        if method == "stall":
            while self._stalled and not arguments["chance"]:
                self._reply(self._stalled.pop(), error=errno.EIO)
            return self.files.stalls.arm(**arguments)
        if method == "fail_syncs":
            self._holds_syncs = False
            for unique in [unique for unique, (_, synced) in self._delayed.items() if synced]:
                del self._delayed[unique]
                self._reply(unique, error=errno.EIO)
            return None
        result = getattr(self.files, method)(**arguments)
        if method == "obey":
            for unique in tuple(self._delayed):
                self._release(unique)
        return result


def main(descriptors: Sequence[int]) -> None:
    """Runs the helper process until the agent closes the connection.

    ``descriptors`` are inherited file descriptors: the socket to the agent, then each disk's
    connection to the kernel.
    """
    # The last process that leaves a mount namespace unmounts its file systems. This process must
    # not be the one, so it leaves the namespace in which the disks will be mounted.
    linux.unshare(linux.CLONE_NEWNS)
    agent, *connections = descriptors
    timers = Timers()
    mounts = [Mount(connection, timers) for connection in connections]

    def answer(request: tuple[int, str, dict[str, Any]]) -> object:
        number, method, arguments = request
        return mounts[number].request(method, arguments)

    receive = [mount.receive for mount in mounts]
    serve(agent, answer, dict(zip(connections, receive, strict=True)), timers)
