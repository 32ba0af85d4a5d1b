"""Moves a thread into the clients' network, with every thread and process that it starts later.

setns(2) could do this only for root. So the thread gets a seccomp filter instead, which needs no
privileges (seccomp_unotify(2), Linux 5.14). When the thread creates an IP socket, the kernel asks a
supervisor, which puts a socket of the agent in its place. This also works for C libraries and for
programs in any language.

The supervisor is a process of its own, because a library may create a socket while it holds
Python's global lock. It runs until the last thread with the filter has ended. Some libraries, such
as gRPC, keep their threads after the cluster has ended. These threads then use the newest cluster.
If there is none, they reach only the host's loopback, because they may still look for the nodes.
"""

from __future__ import annotations

import ctypes
import errno
import os
import platform
import re
import select
import socket
import struct
from contextlib import suppress

from harness.agent.network.socket_requests import request_socket

_MACHINES = {"x86_64": (0xC000003E, 41, 317), "aarch64": (0xC00000B7, 198, 277)}
"""Processor → its AUDIT_ARCH, and the numbers of the system calls socket and seccomp."""
_OLDEST_KERNEL = (5, 14)

# Constants of linux/filter.h, linux/seccomp.h and linux/prctl.h.
_LOAD, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
_CALL_AT, _ARCHITECTURE_AT, _FIRST_ARGUMENT_AT = 0, 4, 16
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_SET_FILTER, _KEEP_SPECULATION, _NEW_LISTENER = 1, 4, 8
_NO_NEW_PRIVILEGES = 38
_RECEIVE, _SEND, _ADD_FD = 0xC0502100, 0xC0182101, 0x40182103
_AS_RESULT = 2
_NOTIFICATION = struct.Struct("=Q24xi4xi4xi28x")
"""The id of a notification, and the first three arguments of its system call."""
_RESPONSE = struct.Struct("=QqiI")
_ADDITION = struct.Struct("=QIIII")


def install_filter() -> int:
    """Gives the calling thread the filter. Returns the descriptor that the supervisor needs.

    Raises:
        OSError: this host does not support it.
    """
    version = tuple(int(it) for it in re.findall(r"\d+", platform.release())[:2])
    if version < _OLDEST_KERNEL or platform.machine() not in _MACHINES:
        raise OSError(errno.ENOSYS, "this needs root, or Linux 5.14 on x86-64 or ARM64")
    architecture, socket_call, seccomp_call = _MACHINES[platform.machine()]
    # Each jump has the number of instructions to skip if the value is equal, and if it is not.
    instructions = (
        (_LOAD, 0, 0, _ARCHITECTURE_AT),
        (_JUMP_IF_EQUAL, 0, 5, architecture),
        (_LOAD, 0, 0, _CALL_AT),
        (_JUMP_IF_EQUAL, 0, 3, socket_call),
        (_LOAD, 0, 0, _FIRST_ARGUMENT_AT),
        (_JUMP_IF_EQUAL, 2, 0, socket.AF_INET),
        (_JUMP_IF_EQUAL, 1, 0, socket.AF_INET6),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _NOTIFY),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *it) for it in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    libc = ctypes.CDLL(None, use_errno=True)
    arguments = (seccomp_call, _SET_FILTER, _KEEP_SPECULATION | _NEW_LISTENER)
    listener: int = libc.syscall(*map(ctypes.c_long, arguments), program)
    if listener < 0 and ctypes.get_errno() == errno.EACCES:
        # An ordinary user must first give up programs such as sudo, for this thread.
        libc.prctl(*map(ctypes.c_long, (_NO_NEW_PRIVILEGES, 1, 0, 0, 0)))
        listener = libc.syscall(*map(ctypes.c_long, arguments), program)
    if listener < 0 and ctypes.get_errno() == errno.EBUSY:
        raise OSError(
            errno.EBUSY,
            "another program has the only seccomp listener. Run as root, or in WSL2 set "
            "networkingMode=nat in .wslconfig",
        )
    if listener < 0:
        raise OSError(ctypes.get_errno(), f"seccomp: {os.strerror(ctypes.get_errno())}")
    return listener


def supervise(control: socket.socket) -> None:
    """The supervisor's main function.

    Over ``control`` it receives the filter's descriptor, and then the channels to agents. The first
    channel is that of its own cluster.
    """
    _, listeners, _, _ = socket.recv_fds(control, 1, 1)
    channels: list[socket.socket] = []
    waiting = select.poll()
    for descriptor in (control.fileno(), *listeners):
        waiting.register(descriptor, select.POLLIN)
    while listeners:
        events = dict(waiting.poll())
        if control.fileno() in events:
            _, received, _, _ = socket.recv_fds(control, 1, 1)
            if not received:
                return
            channels.insert(1, socket.socket(fileno=received[0]))
        elif events[listeners[0]] & select.POLLIN:
            # The kernel reports an error if the thread has stopped waiting.
            with suppress(OSError):
                _answer(listeners[0], channels)
        else:
            return


def _answer(listener: int, channels: list[socket.socket]) -> None:
    """Answers one call of socket(2)."""
    import fcntl  # Windows lacks it

    received = fcntl.ioctl(listener, _RECEIVE, bytes(_NOTIFICATION.size))
    number, family, kind, protocol = _NOTIFICATION.unpack(received)
    try:
        created = _new_socket(channels, family, kind, protocol)
        try:
            addition = _ADDITION.pack(number, _AS_RESULT, created, 0, kind & os.O_CLOEXEC)
            fcntl.ioctl(listener, _ADD_FD, addition)
        finally:
            os.close(created)
    except OSError as error:
        fcntl.ioctl(listener, _SEND, _RESPONSE.pack(number, 0, -(error.errno or 1), 0))


def _new_socket(channels: list[socket.socket], family: int, kind: int, protocol: int) -> int:
    """Gets a socket from the first agent that runs. Removes the channels of those that ended."""
    while channels:
        try:
            return request_socket(channels[0], family, kind, protocol)
        except ConnectionError:
            channels.pop(0).close()
    with socket.socket(family, kind, protocol) as created:
        created.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        return created.detach()
