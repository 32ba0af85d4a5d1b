"""Forwards ports of this host to nodes whose network only the agent can reach.

A forwarded port accepts connections only while a server listens on the node's port. Otherwise this
host refuses them, as the node would, so the client knows that nothing was sent.

The port has the same number in the clients' network, so its address works in every thread. There
the kernel may translate the address instead, because a relay in Python costs more than the calls of
a lean server.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from functools import partial
from itertools import chain
from typing import TypeAlias

from harness.agent.network import tcp_proxy
from harness.core.errors import EnvironmentFailure
from harness.runtime.client_network import ClientNetwork
from harness.runtime.transport import RequestFailed, Requests

LOOPBACK = "127.0.0.1"
CONNECT_S = 30.0
CALM_S = 0.1
"""How often the ports are checked while all are served, unless a connection fails."""
IDLE_S = 2.0
"""How often they are checked while only the kernel forwards connections."""

Connect: TypeAlias = Callable[[str, int, float], Awaitable[tcp_proxy.Streams]]
"""Opens a connection to (node, port) within a number of seconds."""

_connections: set[asyncio.Task[None] | None] = set()
"""The tasks that relay connections. The event loop keeps only weak references to them."""


class PortForwarder:
    """Forwards ports of nodes. A port is forwarded after :meth:`address` was called for it."""

    poll_s = 0.02
    may_translate = True

    def __init__(self, agent: Requests, taken: Collection[int] = (), hub: str = "") -> None:
        """``taken`` are ports that already lead to a node in the clients' network.

        With the clients' address ``hub``, the kernel forwards their connections if it can. A port
        of this host may then open a little later than clients are served.
        """
        self._agent, self._taken = agent, taken
        self._hub = hub if self.may_translate else ""
        self._translated: set[tuple[str, int]] = set()
        self._opened: set[tuple[str, int]] = set()
        """The ports that have been open at some time."""
        self._has_relayed = False
        self._lock = threading.Lock()
        self._sockets: dict[tuple[str, int], list[socket.socket]] = {}
        """(node, port) → a socket on this host, and perhaps one in the clients' network."""
        self._numbers: dict[tuple[str, int], int] = {}
        self._servers: dict[tuple[str, int], list[asyncio.Server]] = {}
        self._clients: ClientNetwork | None = None
        self._on_host = ThreadPoolExecutor(1, "port forwarder")
        """A thread that creates sockets of this host for callers in the clients' network."""
        self._updating = asyncio.Lock()
        self._connect: Connect | None = None
        self._wake: Callable[[], object] = lambda: None

    def address(self, node: str, port: int) -> tuple[str, int]:
        """The address on this host that leads to a node's port. May be called from any thread."""
        with self._lock:
            if (node, port) not in self._sockets:
                # A socket that is bound but does not listen reserves the port and refuses clients.
                reserved = self._on_host.submit(self._reserve, 0).result()
                self._numbers[node, port] = reserved[0].getsockname()[1]
                self._sockets[node, port] = reserved
                self._wake()
            return LOOPBACK, self._numbers[node, port]

    def _reserve(self, number: int) -> list[socket.socket]:
        """Binds a port of this host and of the clients' network. 0 means any free port."""
        while True:
            on_host = bind(socket.socket(), number)
            if on_host.getsockname()[1] in self._taken:
                on_host.close()
                continue
            if self._clients is None:
                return [on_host]
            try:
                return [on_host, bind(self._clients.new_socket(), on_host.getsockname()[1])]
            except OSError as error:
                on_host.close()
                if number or error.errno != errno.EADDRINUSE:
                    raise

    @asynccontextmanager
    async def running(
        self, connect: Connect, clients: ClientNetwork | None = None
    ) -> AsyncIterator[None]:
        """Forwards connections while the block runs."""
        self._connect, self._clients = connect, clients
        self._on_host.submit(int)  # starts the thread here, in the host's network
        polling = asyncio.create_task(self._poll(), name="port forwarder")
        try:
            yield
        finally:
            polling.cancel()
            with suppress(asyncio.CancelledError, EnvironmentFailure):
                await polling
            for server in chain(*self._servers.values()):
                await stop_server(server)
            for bound in chain(*self._sockets.values()):
                bound.close()
            self._on_host.shutdown()

    async def _poll(self) -> None:
        needed = asyncio.Event()  # Most runs forward no port.
        self._wake = partial(asyncio.get_running_loop().call_soon_threadsafe, needed.set)
        if not self._sockets:
            await needed.wait()
        while True:
            needed.clear()
            await self.update()
            await asyncio.sleep(self.poll_s)
            is_idle = self._is_idle()
            if is_idle or len(self._servers) == len(self._sockets):
                with suppress(TimeoutError):
                    async with asyncio.timeout(IDLE_S if is_idle else CALM_S):
                        await needed.wait()

    def _is_idle(self) -> bool:
        """Whether the ports of this host have had their chance, and no program has used them."""
        return not self._has_relayed and len(self._translated & self._opened) == len(self._sockets)

    async def _translate(self, wanted: Collection[tuple[str, int]]) -> None:
        """Lets the kernel forward these ports in the clients' network."""
        new = [key for key in wanted if key not in self._translated]
        if not (new and self._hub and self._clients):
            return
        ports = [(self._numbers[key], *key) for key in new]
        try:
            await self._agent.request("forward", hub=self._hub, ports=ports)
        except RequestFailed:  # The kernel lacks NAT.
            self._hub = ""
        else:
            self._translated.update(new)

    async def update(self) -> None:
        """Opens the ports on which a server listens now, and closes the others."""
        async with self._updating:
            if not self._sockets or self._connect is None:
                return
            wanted = list(self._sockets)
            await self._translate(wanted)
            served = await self._served(wanted)
            for key in wanted:
                if key in served and key not in self._servers:
                    await self._open(key, self._connect)
                elif key not in served and key in self._servers:
                    await self._close(key)

    async def _served(self, wanted: Collection[tuple[str, int]]) -> set[tuple[str, int]]:
        """Those of the pairs (node, port) at which a server accepts connections."""
        ports = (await self._agent.request("served"))["ports"]
        return {(node, port) for node, port in wanted if port in ports[node]}

    async def _open(self, key: tuple[str, int], connect: Connect) -> None:
        async def connected() -> tcp_proxy.Streams:
            self._has_relayed = True
            try:
                return await connect(*key, CONNECT_S)
            except OSError:
                self._wake()
                raise

        self._opened.add(key)
        servers = self._servers[key] = []
        for bound in self._sockets[key]:
            servers.append(await forward(bound, connected))

    async def _close(self, key: tuple[str, int]) -> None:
        for server in self._servers[key]:
            await stop_server(server)
        del self._servers[key]
        self._wake()
        with self._lock:
            self._sockets[key] = self._reserve(self._numbers[key])


async def forward(
    bound: socket.socket, connect: Callable[[], Awaitable[tcp_proxy.Streams]]
) -> asyncio.Server:
    """Listens on a socket, and relays each connection to one that ``connect`` opens."""

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        _connections.add(task)
        try:
            with suppress(asyncio.CancelledError):  # the cluster ends
                try:
                    server = await connect()
                except (OSError, EnvironmentFailure):
                    tcp_proxy.reset(writer)
                else:
                    await tcp_proxy.relay((reader, writer), server)
        finally:
            writer.close()
            _connections.discard(task)

    return await asyncio.start_server(accept, sock=bound)


async def stop_server(server: asyncio.Server) -> None:
    """Closes a server.

    asyncio sets up a connection one turn of the loop after it has accepted it. If the server is
    closed in between, the connection stays open without a handler, and its client waits in vain.
    """
    for listening in server.sockets:
        asyncio.get_running_loop().remove_reader(listening.fileno())
    await asyncio.sleep(0)
    server.close()


def bind(created: socket.socket, port: int) -> socket.socket:
    """Binds a socket to a port of the loopback address. Closes the socket if this fails."""
    try:
        created.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        created.bind((LOOPBACK, port))
    except OSError:
        created.close()
        raise
    return created
