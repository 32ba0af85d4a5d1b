"""Answers the FUSE requests (fuse(4)) with which the guest reads the host's files."""

from __future__ import annotations

import errno
import os
import posixpath
import struct
from collections.abc import Mapping

from harness.agent.disk.operations import Op
from harness.optional.vm import cache
from harness.optional.vm.inputs import CONTENT, ENTRY, LISTING, MODIFIED, look

_REQUEST = struct.Struct("<4xIQQ16x")
_FOREVER = 10**9
_CACHE_LINKS = 1 << 23
_READ_AHEAD = 128 << 10


class FileServer:
    """A file system that can only be read, and that never changes.

    Attributes:
        inputs: all questions so far, with their answers. The server has no other state.
    """

    def __init__(self, inputs: Mapping[str, str], recorded: Mapping[str, str]) -> None:
        """The answers in ``recorded`` replace today's answers."""
        self.inputs = {**inputs}
        self._recorded = recorded
        asked = (question.partition(" ")[2] for question in inputs)
        self._paths = {_inode(path): path for path in ("/", *asked)}

    def answer(self, request: bytes, /) -> bytes:
        """The reply to a request. It is empty if the kernel expects none."""
        opcode, unique, inode = _REQUEST.unpack_from(request)
        if opcode in (Op.FORGET, Op.BATCH_FORGET, Op.INTERRUPT):
            return b""
        reply = self._reply(opcode, self._paths[inode or 1], request[_REQUEST.size :])
        error, body = (reply, b"") if isinstance(reply, int) else (0, reply)
        return struct.pack("<IiQ", 16 + len(body), -error, unique) + body

    def _reply(self, opcode: int, path: str, body: bytes) -> bytes | int:
        """Returns the body of the reply to a request about ``path``, or an error number."""
        match opcode:
            case Op.INIT:
                return struct.pack("<4I4xI40x", 7, 31, _READ_AHEAD, _CACHE_LINKS, 4096)
            case Op.LOOKUP:
                path = posixpath.join(path, os.fsdecode(body.rstrip(b"\0")))
                inode = _inode(path)
                self._paths[inode] = path
                found = self._attributes(path)  # With inode 0, the kernel remembers the absence.
                return struct.pack("<Q8xQQ8x88s", inode if found else 0, _FOREVER, _FOREVER, found)
            case Op.GETATTR:
                return struct.pack("<Q8x88s", _FOREVER, self._attributes(path))
            case Op.READLINK:
                return os.fsencode(self._ask(ENTRY, path).split(" ", 2)[2])  # the link's target
            case Op.READ | Op.READDIR:
                offset, size = struct.unpack_from("<8xQI", body)
                answer = self._ask(CONTENT if opcode == Op.READ else LISTING, path)
                if not answer:
                    return errno.EACCES
                if opcode == Op.READDIR:
                    return _folder_entries(path, answer, offset, size)
                with cache.path_of(answer).open("rb") as file:
                    return os.pread(file.fileno(), size, offset)
            case Op.STATFS:
                return struct.pack("<40x3I28x", 4096, 255, 4096)
        # After ENOSYS for OPEN, the kernel opens files without a request, and keeps their pages.
        return errno.ENOTTY if opcode == Op.IOCTL else errno.ENOSYS

    def _ask(self, kind: str, path: str) -> str:
        """Returns the answer about a file, and keeps it. A recorded answer comes before today's."""
        if (question := f"{kind} {path}") not in self.inputs:
            known = self._recorded.get(question)
            self.inputs[question] = look(question) if known is None else known
        return self.inputs[question]

    def _attributes(self, path: str) -> bytes:
        """Returns the ``struct fuse_attr`` of a file. It is empty if there is no such file."""
        if not (entry := self._ask(ENTRY, path)):
            return b""
        mode, size, _ = entry.split(" ", 2)
        blocks = -(-int(size) // 512)
        times = MODIFIED, MODIFIED, MODIFIED
        links = 1
        return struct.pack("<6Q12x2I", _inode(path), int(size), blocks, *times, int(mode, 8), links)


def _inode(path: str) -> int:
    return 1 if path == "/" else int(cache.digest_of(os.fsencode(path))[:15], 16)


def _folder_entries(folder: str, listing: str, offset: int, size: int) -> bytes:
    """Returns a ``struct fuse_dirent`` for each name from ``offset`` on that fits into ``size``."""
    found = b""
    for number, line in enumerate(listing.split("/")[offset:], offset + 1):
        kind = int(line[0], 16)
        name = os.fsencode(line[1:])
        inode = _inode(posixpath.normpath(posixpath.join(folder, line[1:])))
        entry = struct.pack("<QQII", inode, number, len(name), kind) + name + bytes(-len(name) % 8)
        if len(found) + len(entry) > size:
            break
        found += entry
    return found
