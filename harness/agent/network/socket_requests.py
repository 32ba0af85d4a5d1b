"""Passes sockets of the clients' network from the agent to other processes.

Each run starts a process that needs little else, so this module does not import asyncio.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from contextlib import suppress

from harness.agent import linux

REQUEST = struct.Struct("=iii")
"""A request for a socket: its family, type and protocol."""
ANSWER = struct.Struct("=i")
"""The answer: an errno, or 0 together with the socket."""


def serve_sockets(channel: socket.socket) -> None:
    """Serves requests for sockets until the channel is closed.

    Each request comes with a socket for its answer, so several processes can share the channel.
    """
    while True:
        request, descriptors, _, _ = socket.recv_fds(channel, REQUEST.size, 1)
        if not descriptors:
            return
        with socket.socket(fileno=descriptors[0]) as caller, suppress(ConnectionError):
            try:
                family, kind, protocol = REQUEST.unpack(request)
                created = linux.new_socket(family, kind, protocol)
            except OSError as error:
                caller.send(ANSWER.pack(error.errno))
                continue
            try:
                socket.send_fds(caller, [ANSWER.pack(0)], [created])
            finally:
                os.close(created)


def request_socket(channel: socket.socket, family: int, kind: int, protocol: int = 0) -> int:
    """Asks the agent for a socket of the clients' network. Returns its file descriptor.

    Raises:
        ConnectionError: the agent has ended.
        OSError: the kernel refused.
    """
    ours, theirs = socket.socketpair()
    with ours:
        ours.setblocking(True)  # whatever default time-out a client has set
        with theirs:
            theirs.setblocking(True)
            socket.send_fds(channel, [REQUEST.pack(family, kind, protocol)], [theirs.fileno()])
        answer, descriptors, _, _ = socket.recv_fds(ours, ANSWER.size, 1)
    if not answer:
        raise ConnectionResetError(errno.ECONNRESET, "the agent has ended")
    if not descriptors:
        number = ANSWER.unpack(answer)[0] or errno.EMFILE
        raise OSError(number, os.strerror(number))
    os.set_inheritable(descriptors[0], False)
    return descriptors[0]
