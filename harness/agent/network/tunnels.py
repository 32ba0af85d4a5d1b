"""Connects clients to a node through the agent's pipe, if the harness cannot reach the node itself.

The agent sends data only as the answer to a request, so the harness decides how much is in the
pipe. :mod:`harness.runtime.remote.tunnel` is the other end.
"""

from __future__ import annotations

import asyncio
import base64
import errno
import hashlib
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any, cast

from harness.agent import linux, machines
from harness.agent.machines import LISTEN, Machine, tcp_sockets
from harness.agent.network.tcp_proxy import reset_at_close

BUFFER_BYTES = 1 << 17
"""With more data than this in a buffer, its source must wait."""
_TRY_S = 1.0


def masked(data: bytes, key: str) -> bytes:
    """Encrypts or decrypts data with a key that is used only once.

    Kubernetes logs what an agent writes, but not what it reads. So each request brings the key for
    its answer, and the log shows nothing that a server has sent.
    """
    pad = hashlib.shake_256(key.encode()).digest(len(data))
    mixed = int.from_bytes(data, "big") ^ int.from_bytes(pad, "big")
    return mixed.to_bytes(len(data), "big")


class _Connection(asyncio.Protocol):
    """A connection to a server. Unlike a stream, it keeps the data that came before a reset."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.received = bytearray()
        self.is_reset = self.has_ended = False
        self.readable, self.writable = asyncio.Event(), asyncio.Event()
        self.writable.set()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        self.received += data
        self.readable.set()
        if len(self.received) > BUFFER_BYTES:
            self.transport.pause_reading()

    def eof_received(self) -> bool:
        self.has_ended = True
        self.readable.set()
        return True  # the client may still send

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        self.is_reset = not self.has_ended
        self.eof_received()
        self.writable.set()

    def pause_writing(self) -> None:
        self.writable.clear()

    def resume_writing(self) -> None:
        self.writable.set()


class Tunnels:
    """Each public method is the request of the same name."""

    def __init__(self, machine: Callable[[str], Machine]) -> None:
        self._machine = machine
        self._connections: dict[tuple[str, int], _Connection] = {}
        self._published: set[tuple[str, int]] = set()
        """Ports that accept connections although no socket listens on them."""
        self._expecting: dict[tuple[str, int], socket.socket] = {}

    async def dial(self, node: str, port: int, timeout_s: float) -> dict[str, Any]:
        """Connects to the node's address. Returns the ``tunnel``, or why this has ``failed``."""
        try:
            connected = await self._connect(node, port, timeout_s)
        except (OSError, asyncio.TimeoutError) as error:  # noqa: UP041
            self._published.discard((node, port))
            # The name is sent, because the numbers differ between operating systems.
            return {"failed": errno.errorcode.get(getattr(error, "errno", 0), "ETIMEDOUT")}
        # A Pod can move to another agent, where an old number must not mean another connection.
        loop, number = asyncio.get_running_loop(), int.from_bytes(os.urandom(6), "big")
        _, self._connections[node, number] = await loop.create_connection(
            _Connection, sock=connected
        )
        return {"tunnel": number}

    async def _connect(self, node: str, port: int, timeout_s: float) -> socket.socket:
        machine = self._machine(node)
        with linux.in_netns(machine.netns):
            made = socket.socket(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP)
        try:
            made.setblocking(False)
            connecting = asyncio.get_running_loop().sock_connect(made, (machine.address, port))
            await asyncio.wait_for(connecting, timeout_s)
            if made.getsockname() == (machine.address, port):
                # If no server listens, the kernel can choose this port as the source. The socket is
                # then connected to itself, and the client would read its own request.
                reset_at_close(made)
                raise OSError(errno.ECONNREFUSED, "no server listens")
        except BaseException:
            made.close()
            raise
        return made

    def send(self, node: str, tunnel: int, data: str, end: bool) -> dict[str, Any]:
        """Answers at once. If the buffer is ``full``, the harness waits with :meth:`drain`."""
        connection = self._connections[node, tunnel]
        if not connection.transport.is_closing():
            connection.transport.write(base64.b64decode(data))
        if end:
            with suppress(OSError):  # the next read finds the error
                connection.transport.write_eof()
        return {
            "reset": connection.transport.is_closing(),
            "full": not connection.writable.is_set(),
        }

    async def drain(self, node: str, tunnel: int) -> None:
        await self._connections[node, tunnel].writable.wait()

    async def receive(self, node: str, tunnel: int, size: int, key: str) -> dict[str, Any]:
        """Waits for ``data``. It is empty at the end, which was orderly unless it was a ``reset``.

        With ``more``, the next request does not wait. The data is :func:`masked` with the ``key``.
        """
        connection = self._connections[node, tunnel]
        await connection.readable.wait()
        data = bytes(connection.received[:size])
        del connection.received[:size]
        if not connection.has_ended:
            if not connection.received:
                connection.readable.clear()
            if len(connection.received) <= BUFFER_BYTES:
                connection.transport.resume_reading()
        return {
            "data": base64.b64encode(masked(data, key)).decode(),
            "more": bool(connection.received),
            "reset": connection.is_reset and not data,
        }

    def hang_up(self, node: str, tunnel: int, reset: bool) -> None:
        transport = self._connections.pop((node, tunnel)).transport
        if reset and not transport.is_closing():
            reset_at_close(transport.get_extra_info("socket"))
            transport.abort()
        transport.close()

    async def accepting(self, node: str, ports: list[int]) -> dict[str, Any]:
        """Returns those of the ``ports`` that accept connections.

        Docker can publish a port by address translation alone, so a port without a listening socket
        is tried. If it accepts, it is not tried again until a client's connection fails.
        """
        listening = machines.listening_ports(self._machine(node))
        for port in ports:
            if port in listening:
                self._published.discard((node, port))
            elif (node, port) not in self._published:
                with suppress(OSError, asyncio.TimeoutError):
                    (await self._connect(node, port, _TRY_S)).close()
                    self._published.add((node, port))
        return {"ports": [it for it in ports if it in listening or (node, it) in self._published]}

    def expect(self, node: str) -> dict[str, Any]:
        """Opens a ``port`` until :meth:`arrived`. Also returns the ports of the ``server``."""
        machine = self._machine(node)
        with linux.in_netns(machine.netns):
            opened = socket.create_server(("", 0))
        port = opened.getsockname()[1]
        self._expecting[node, port] = opened
        own = machines.socket_inodes(it.pid for it in machines.server_processes(machine))
        hosts = ("0.0.0.0", "::", machine.address)
        rows = (it for it in tcp_sockets(machine.netns) if it.state == LISTEN and it.host in hosts)
        return {"port": port, "server": sorted({it.port for it in rows if it.inode in own})}

    def arrived(self, node: str, port: int, sent: list[tuple[int, int]]) -> dict[str, Any]:
        """Closes the port of :meth:`expect`, and returns the ``ports`` that the harness reached.

        ``sent`` are the harness's connections as [port, source port]. A router may change a source
        port. That does not matter at the agent's port, because only the harness knows that port.
        """
        with self._expecting.pop((node, port)):
            rows = tcp_sockets(self._machine(node).netns)
            found = {(it.port, it.source) for it in rows if it.state != LISTEN}
        used = port in (to for to, _ in found)
        return {"ports": [to for to, at in sent if (to, at) in found or (to == port and used)]}
