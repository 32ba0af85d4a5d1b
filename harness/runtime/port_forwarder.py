"""Forwards ports of this host to nodes whose network only the agent can reach.

A forwarded port accepts connections only while a server listens on the node's port. Otherwise this
host refuses them, as the node would, so the client knows that nothing was sent.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import TypeAlias

from harness.agent import tcp_proxy
from harness.core.errors import EnvironmentFailure
from harness.runtime.transport import Agent

LOOPBACK = "127.0.0.1"
POLL_S = 0.02
CONNECT_S = 30.0

Connect: TypeAlias = Callable[[str, int, float], Awaitable[tcp_proxy.Streams]]
"""Opens a connection to (node, port) within a number of seconds."""


class PortForwarder:
    """Forwards ports of nodes. A port is forwarded after :meth:`address` was called for it."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._lock = threading.Lock()
        self._sockets: dict[tuple[str, int], socket.socket] = {}
        self._servers: dict[tuple[str, int], asyncio.Server] = {}
        self._connections: set[asyncio.Task[None] | None] = set()
        self._updating = asyncio.Lock()
        self._connect: Connect | None = None

    def address(self, node: str, port: int) -> tuple[str, int]:
        """The address on this host that leads to a node's port. May be called from any thread."""
        with self._lock:
            if (node, port) not in self._sockets:
                # A socket that is bound but does not listen reserves the port and refuses clients.
                self._sockets[node, port] = _bind(0)
            return LOOPBACK, int(self._sockets[node, port].getsockname()[1])

    @asynccontextmanager
    async def running(self, connect: Connect) -> AsyncIterator[None]:
        """Forwards connections while the block runs."""
        self._connect = connect
        polling = asyncio.create_task(self._poll(), name="port forwarder")
        try:
            yield
        finally:
            polling.cancel()
            with suppress(asyncio.CancelledError, EnvironmentFailure):
                await polling
            for server in self._servers.values():
                await _stop(server)
            for bound in self._sockets.values():
                bound.close()

    async def _poll(self) -> None:
        while True:
            await self.update()
            await asyncio.sleep(POLL_S)

    async def update(self) -> None:
        """Opens the ports on which a server listens now, and closes the others."""
        async with self._updating:
            if not self._sockets or self._connect is None:
                return
            served = (await self._agent.request("served"))["ports"]
            for key in list(self._sockets):
                node, port = key
                if port in served[node] and key not in self._servers:
                    await self._open(key, self._connect)
                elif port not in served[node] and key in self._servers:
                    await self._close(key)

    async def _open(self, key: tuple[str, int], connect: Connect) -> None:
        async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            # The event loop keeps only weak references to tasks, so a connection that waits for
            # the node after its client has left could be garbage-collected.
            task = asyncio.current_task()
            self._connections.add(task)
            try:
                with suppress(asyncio.CancelledError):  # the cluster ends
                    await _forward((reader, writer), connect, *key)
            finally:
                writer.close()
                self._connections.discard(task)

        self._servers[key] = await asyncio.start_server(accept, sock=self._sockets[key])

    async def _close(self, key: tuple[str, int]) -> None:
        number = self._sockets[key].getsockname()[1]
        await _stop(self._servers[key])
        del self._servers[key]
        with self._lock:
            self._sockets[key].close()
            self._sockets[key] = _bind(number)


async def _stop(server: asyncio.Server) -> None:
    """Closes a server.

    asyncio sets up a connection one turn of the loop after it has accepted it. If the server is
    closed in between, the connection stays open without a handler, and its client waits in vain.
    """
    for listening in server.sockets:
        asyncio.get_running_loop().remove_reader(listening.fileno())
    await asyncio.sleep(0)
    server.close()


def _bind(port: int) -> socket.socket:
    bound = socket.socket()
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    bound.bind((LOOPBACK, port))
    return bound


async def _forward(client: tcp_proxy.Streams, connect: Connect, node: str, port: int) -> None:
    try:
        server = await connect(node, port, CONNECT_S)
    except (OSError, TimeoutError, EnvironmentFailure):
        tcp_proxy.reset(client[1])
        return
    await tcp_proxy.relay(client, server)
