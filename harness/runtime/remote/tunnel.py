"""Leads clients through the agents' pipes to the ports that this host cannot reach.

:mod:`.tunnels` is the other end. A connection has at most one request with data in
each direction, and only a few requests of a node are large. So a heartbeat never waits long.
"""

from __future__ import annotations

import asyncio
import base64
import errno
import math
import os
import secrets
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, nullcontext, suppress
from typing import Any

from harness.agent.network.tcp_proxy import Streams
from harness.agent.network.tunnels import masked
from harness.core.cluster import CLIENTS, Link
from harness.core.errors import EnvironmentFailure
from harness.core.util.tasks import cancel_all
from harness.runtime.controls import Network
from harness.runtime.port_forwarder import PortForwarder
from harness.runtime.remote.agents import Agents, on_all
from harness.runtime.remote.reach import Reach, reach
from harness.runtime.transport import Requests

SMALL_BYTES, LARGE_BYTES = 1 << 12, 1 << 16
LARGE_REQUESTS = 2
"""How many requests of a node may carry more than :data:`SMALL_BYTES` at the same time."""


class _Pipe:
    """The way to one node. While clients are cut off, their data waits and counts as dropped."""

    def __init__(self, agents: Requests, node: str) -> None:
        self._agents, self._node = agents, node
        self._large = asyncio.Semaphore(LARGE_REQUESTS)
        self.open, self.dropped = asyncio.Event(), 0
        self.open.set()

    async def request(self, op: str, *, large: bool = False, **fields: Any) -> Any:
        """Has no time limit, because the heartbeats notice a lost agent."""
        await self._pass()
        async with self._large if large else nullcontext():
            answer = await self._agents.request(op, math.inf, node=self._node, **fields)
        await self._pass()
        return answer

    async def _pass(self) -> None:
        while not self.open.is_set():
            self.dropped += 1
            await self.open.wait()


class _Transport(asyncio.Transport):
    """One connection through a pipe. It behaves like the transport of a socket."""

    def __init__(self, pipe: _Pipe, protocol: asyncio.Protocol) -> None:
        super().__init__()
        self._pipe, self._protocol = pipe, protocol
        self._unsent = bytearray()
        self._ending = self._closing = self._lost = self._full = False
        self._changed, self._reading = asyncio.Event(), asyncio.Event()
        self._reading.set()
        self._tasks: list[asyncio.Task[None]] = []
        self.connected: asyncio.Future[OSError | EnvironmentFailure | None] = asyncio.Future()
        """Its result is the reason why there is no connection, or None."""

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if not (self._closing or self._ending):
            self._unsent += data
            self._changed.set()
            if len(self._unsent) > LARGE_BYTES and not self._full:
                self._full = True
                self._protocol.pause_writing()

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        self._ending = True
        self._changed.set()

    def close(self) -> None:
        self._closing = True
        self._changed.set()

    def abort(self) -> None:
        self._lose(None)

    def is_closing(self) -> bool:
        return self._closing

    def pause_reading(self) -> None:
        self._reading.clear()

    def resume_reading(self) -> None:
        self._reading.set()

    def _lose(self, error: OSError | None) -> None:
        if not self._lost:
            self._lost = self._closing = True
            for task in self._tasks:
                task.cancel()
            self._protocol.connection_lost(error)

    async def run(self, port: int, timeout_s: float) -> None:
        """Connects, carries the data, and closes the agent's socket."""
        try:
            answer = await self._pipe.request("dial", port=port, timeout_s=timeout_s)
        except EnvironmentFailure as error:
            self.connected.set_result(error)
            return
        if "failed" in answer:
            number = getattr(errno, answer["failed"], errno.EHOSTUNREACH)
            self.connected.set_result(OSError(number, os.strerror(number)))
            return
        self.connected.set_result(None)
        tunnel, orderly = answer["tunnel"], False
        try:
            if not self._lost:
                self._tasks = [
                    asyncio.create_task(it(tunnel)) for it in (self._send, self._receive)
                ]
                await asyncio.wait(self._tasks[:1])
            orderly = not self._lost
        finally:
            self._lose(None if orderly else _reset())
        with suppress(EnvironmentFailure):
            await self._pipe.request("hang_up", tunnel=tunnel, reset=not orderly)

    async def _send(self, tunnel: int) -> None:
        """Returns when the connection is closed and all data is sent."""
        ended = False
        while self._unsent or not self._closing:
            if not self._unsent and ended == self._ending:
                self._changed.clear()
                await self._changed.wait()
                continue
            data = self._unsent[:LARGE_BYTES]
            del self._unsent[:LARGE_BYTES]
            ended = self._ending and not self._unsent
            text, large = base64.b64encode(data).decode(), len(data) > SMALL_BYTES
            answer = await self._ask("send", large=large, tunnel=tunnel, data=text, end=ended)
            if answer["full"]:
                await self._ask("drain", tunnel=tunnel)
            if self._full and len(self._unsent) <= LARGE_BYTES:
                self._full = False
                self._protocol.resume_writing()

    async def _receive(self, tunnel: int) -> None:
        # A request that may wait for the server is small, so an idle connection blocks no other.
        more = False
        while await self._reading.wait():
            size, key = LARGE_BYTES if more else SMALL_BYTES, secrets.token_hex(16)
            answer = await self._ask("receive", large=more, tunnel=tunnel, size=size, key=key)
            if not answer["data"]:
                self._protocol.eof_received()
                return
            self._protocol.data_received(masked(base64.b64decode(answer["data"]), key))
            more = answer["more"]

    async def _ask(self, op: str, **fields: Any) -> Any:
        """If the agent is lost, the client gets a reset, because its data may have arrived."""
        with suppress(EnvironmentFailure):
            answer = await self._pipe.request(op, **fields)
            if not answer.get("reset"):
                return answer
        self._lose(_reset())
        raise asyncio.CancelledError


def _reset() -> OSError:
    return OSError(errno.ECONNRESET, os.strerror(errno.ECONNRESET))


class _Forwarder(PortForwarder):
    poll_s = 0.1

    async def _served(self, wanted: Collection[tuple[str, int]]) -> set[tuple[str, int]]:
        ports = defaultdict(list)
        for node, port in wanted:
            ports[node].append(port)

        async def of(node: str) -> list[tuple[str, int]]:
            with suppress(EnvironmentFailure):  # the ports of other nodes must still be updated
                answer = await self._agent.request("accepting", node=node, ports=ports[node])
                return [(node, port) for port in answer["ports"]]
            return []

        return {it for some in await on_all(map(of, ports)) for it in some}


class Tunnel:
    """Decides which connections go through the agents, and carries them.

    Attributes:
        hidden: the nodes that this host does not reach at their own addresses.
    """

    def __init__(self, agents: Agents, nodes: Sequence[str]) -> None:
        self._agents = agents
        self.pipes = {node: _Pipe(agents, node) for node in nodes}
        self.forwarder = _Forwarder(agents)
        self.hidden = frozenset(nodes)
        self._direct: Mapping[str, Reach] = dict.fromkeys(nodes, Reach())
        self._running: set[asyncio.Task[None]] = set()

    async def choose(self) -> str:
        """Tests the nodes' addresses. Returns a line that says how clients reach the nodes."""
        own = {node: self._agents.adopted[node]["addresses"][0] for node in self.pipes}
        sites = {node: self._agents.of_server[node].site for node in own}
        reached_at = {node: sites[node].reached_at.get(node) or own[node] for node in own}
        pairs = [*{*own.items(), *reached_at.items()}]
        answers = await on_all(reach(self._agents, *it) for it in pairs)
        found = dict(zip(pairs, answers, strict=True))
        self._direct = {node: found[node, host] for node, host in reached_at.items()}
        self.hidden = frozenset(node for node, host in own.items() if not found[node, host])
        through = []
        for node, direct in self._direct.items():
            closed = [port for port, is_open in direct.ports.items() if not is_open]
            for port in closed:
                self.forwarder.address(node, port)  # so that it is open at a client's first call
            through += [f"{node}:{port}" for port in closed] if direct else [node]
        if not through:
            return "clients: connect to the nodes directly"
        limit = "; only node.address(PORT) works" if self.hidden else ""
        return f"clients: through the agents, as this host cannot reach {', '.join(through)}{limit}"

    def carries(self, node: str, port: int) -> bool:
        return not self._direct[node].includes(port)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Carries connections while the block runs."""
        try:
            async with self.forwarder.running(self.dial):
                await self.forwarder.update()
                yield
        finally:
            await cancel_all(self._running)

    async def dial(self, node: str, port: int, timeout_s: float) -> Streams:
        """See :meth:`~harness.core.cluster.Cluster.dial`."""
        reader = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(reader)
        transport = _Transport(self.pipes[node], protocol)
        protocol.connection_made(transport)
        task = asyncio.create_task(transport.run(port, timeout_s), name="tunnel")
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        try:
            async with asyncio.timeout(timeout_s):
                if error := await asyncio.shield(transport.connected):
                    raise error
        except BaseException:
            transport.abort()
            raise
        return reader, asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())


class TunnelNetwork(Network):
    """Also cuts clients off in the tunnel, because their data there passes no firewall."""

    def __init__(self, agents: Requests, tunnel: Tunnel) -> None:
        super().__init__(agents, [*tunnel.pipes])
        self._pipes = tunnel.pipes
        self._cut_off: dict[str, set[str]] = {}

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        await super().cut(owner, drops, reject=reject)
        self._cut_off[owner] = {node for node, senders in drops.items() if CLIENTS in senders}
        for node, pipe in self._pipes.items():
            if any(node in it for it in self._cut_off.values()):
                pipe.open.clear()
            else:
                pipe.open.set()

    async def dropped(self) -> Mapping[Link, int]:
        counts = Counter(await super().dropped())
        counts.update({(CLIENTS, n): it.dropped for n, it in self._pipes.items() if it.dropped})
        return dict(counts)
