"""Finds out whether a server that has ended still occupies its ports.

A pending request of io_uring keeps its socket open, and the kernel ends the ring only some time
after the last thread.
"""

from __future__ import annotations

import os
import re
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress

from harness.agent import linux
from harness.agent.machines import LISTEN, Process, dump_sockets, open_files, socket_inodes

_BOUND = ((socket.IPPROTO_TCP, 1 << LISTEN), (socket.IPPROTO_UDP, 0xFFFFFFFF))
"""The protocols, each with the states in which a socket keeps others from its port."""
_INODE = struct.Struct("=68xI")
"""The inode in an ``inet_diag_msg``."""
_SOCKET = re.compile(r"socket:\[(\d+)\]")


class Ports:
    """The sockets of a server. Create this object before the server ends, and close it."""

    def __init__(self, server: Sequence[Process]) -> None:
        pids = {process.pid for process in server}
        self._parents = {process.parent for process in server} - pids
        self._sockets: set[int] = set()
        self._netns: int | None = None
        for pid in pids:
            self._sockets.update(_sockets_of(pid))
            if self._netns is None and self._sockets:
                with suppress(OSError):  # The process has ended.
                    self._netns = linux.open_netns(pid)

    def are_free(self) -> bool:
        """A socket that the server has inherited, as from systemd, stays and does not count."""
        if self._netns is None:
            return True
        left = self._sockets & _bound_in(self._netns)
        return not left or left <= socket_inodes(self._parents)

    def close(self) -> None:
        """Releases the server's network namespace."""
        if self._netns is not None:
            os.close(self._netns)


def _sockets_of(pid: int) -> Iterator[int]:
    """A socket that is registered with a ring needs no descriptor. The ring's fdinfo lists it."""
    for descriptor, target in open_files(pid):
        names = target
        if target == "anon_inode:[io_uring]":
            with suppress(OSError):
                info = descriptor.parent.with_name("fdinfo") / descriptor.name
                names = info.read_text(errors="replace")
        yield from map(int, _SOCKET.findall(names))


def _bound_in(netns: int) -> set[int]:
    inodes: set[int] = set()
    for protocol, states in _BOUND:
        with suppress(OSError), linux.in_netns(netns):  # The kernel may lack sock_diag(7).
            inodes.update(_INODE.unpack_from(it)[0] for _, it in dump_sockets(protocol, states))
    return inodes
