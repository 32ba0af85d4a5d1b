"""Runs an agent in a container and talks to it over the container's standard input and output.

The agent always ends with the harness, because nothing else is connected to the container's
standard input. When the harness ends in any way, the kernel closes its sockets, the engine closes
the agent's standard input, and the agent undoes its changes and ends.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections import defaultdict
from contextlib import suppress

from harness.core.util.children import last_lines
from harness.core.util.tasks import is_set_within
from harness.runtime.docker.engine import ContainerSpec
from harness.runtime.docker.hostbase import PYTHON
from harness.runtime.docker.images import CODE
from harness.runtime.transport import END_S, LAST_LINES, agent_command

HOMES = "/homes"
"""The folder in which the agent sees the nodes' homes."""

_CAPABILITIES = (
    *("NET_ADMIN", "NET_RAW", "NET_BIND_SERVICE", "SYS_ADMIN", "SYS_PTRACE", "KILL"),
    *("DAC_OVERRIDE", "CHOWN", "FOWNER", "FSETID", "SETUID", "SETGID"),
)
_DISK_CAPABILITIES = ("MKNOD", "SYS_CHROOT")
_DISK_DEVICES = ("c 10:229 rwm",)
"""The device cgroup rule that lets the agent's container use the FUSE device."""
_SECURITY = ("seccomp=unconfined", "apparmor=unconfined", "label=disable")
STDOUT, STDERR = 1, 2
_HEADER = struct.Struct(">BxxxI")
"""The header before each chunk of output: the stream's number and the chunk's length (Docker Engine
API, "Attach to a container", stream format)."""


def agent_container(name: str, image: str, labels: dict[str, str], *, disks: bool) -> ContainerSpec:
    """The settings of the agent's container.

    Each capability has a purpose:

    - NET_ADMIN: change firewall rules, interfaces and the shaping of links.
    - NET_RAW: open the socket that iptables needs.
    - NET_BIND_SERVICE: be the name server of the clients.
    - SYS_ADMIN: enter a node's network, and create temporary namespaces to test tools.
    - SYS_PTRACE: open the namespaces of processes that belong to other users, and skew clocks.
    - KILL: send signals to processes that belong to other users.
    - DAC_OVERRIDE: write the file with the clock's skew into a home that belongs to another user.
    - CHOWN, FOWNER and FSETID: give copies of the user's files their owners and permissions.
    - SETUID and SETGID: limit the open files of processes that belong to other users.
    - MKNOD and SYS_CHROOT, only with ``disks``: create the FUSE device, and enter a node's mounts.

    Docker's seccomp profile forbids setns and unshare, and its AppArmor profile forbids signals to
    other containers, so both profiles are off. SYS_TIME is never added, because ``date`` would then
    set the host's clock.
    """
    return ContainerSpec(
        name=name,
        image=image,
        command=tuple(agent_command(PYTHON, CODE)),
        labels=labels,
        capabilities=(*_CAPABILITIES, *_DISK_CAPABILITIES) if disks else _CAPABILITIES,
        devices=_DISK_DEVICES if disks else (),
        security=_SECURITY,
        host_namespaces=True,
    )


class AttachedTransport:
    """A :class:`~harness.runtime.transport.Transport` over the socket of an attached container."""

    def __init__(self, attached: socket.socket) -> None:
        attached.setblocking(False)
        self._socket = attached
        self._sending = asyncio.Lock()
        self._output: defaultdict[int, bytes] = defaultdict(bytes)
        """The number of a stream → what has arrived and was not returned yet."""
        self._reading = False
        self._ended = asyncio.Event()

    async def send(self, line: bytes) -> None:
        # A long line is sent in parts. Another line must not come between them.
        async with self._sending:
            await asyncio.get_running_loop().sock_sendall(self._socket, line)

    async def receive(self) -> bytes:
        self._reading = True
        try:
            while b"\n" not in self._output[STDOUT]:
                stream, length = _HEADER.unpack(await self._read_exactly(_HEADER.size))
                self._output[stream] += await self._read_exactly(length)
        except (OSError, EOFError):
            self._ended.set()
            return b""
        line, end, self._output[STDOUT] = self._output[STDOUT].partition(b"\n")
        return line + end

    async def close(self) -> None:
        """Ends the agent's standard input. If the agent does not end in time, closes the
        connection."""
        self._shutdown(socket.SHUT_WR)
        if self._reading:
            await is_set_within(self._ended, END_S)
            # A task may still read. It sees the end of the stream before the socket is closed.
            self._shutdown(socket.SHUT_RDWR)
            await is_set_within(self._ended, END_S)
        self._socket.close()

    def last_lines(self) -> str:
        complete, _, _ = self._output[STDERR].rpartition(b"\n")
        return last_lines(complete.decode(errors="replace"), LAST_LINES)

    def _shutdown(self, how: int) -> None:
        # The other side may be gone, or this was closed before.
        with suppress(OSError):
            self._socket.shutdown(how)

    async def _read_exactly(self, size: int) -> bytes:
        """The next ``size`` bytes. Raises EOFError if the stream ends before."""
        loop, data = asyncio.get_running_loop(), b""
        while len(data) < size:
            if not (chunk := await loop.sock_recv(self._socket, size - len(data))):
                raise EOFError
            data += chunk
        return data
