"""Tests the tunnel with a real agent on this host. Its node is the loopback address."""

from __future__ import annotations

import asyncio
import base64
import functools
import random
import socket
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

import pytest

from harness.agent import machines
from harness.agent.handlers.state import NO_HOME
from harness.agent.machines import Machine
from harness.agent.network import tcp_proxy
from harness.agent.network.tunnels import Tunnels
from harness.runtime.remote.agents import Agents, started
from harness.runtime.remote.site import FIRST_LINE, Site
from harness.runtime.remote.tunnel import LARGE_REQUESTS, SMALL_BYTES, Tunnel
from tests.conformance.conftest import until
from tests.unit.agent.listeners import LOOPBACK, listening

pytestmark = [pytest.mark.skipif(sys.platform != "linux", reason="the agent needs Linux")]

Reader = asyncio.StreamReader
Writer = asyncio.StreamWriter


def synchronous(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    @functools.wraps(test)
    def run(**fixtures: Any) -> None:
        asyncio.run(asyncio.wait_for(test(**fixtures), 60))

    return run


@asynccontextmanager
async def running() -> AsyncIterator[tuple[Tunnel, Agents]]:
    site = Site("here", [sys.executable, "-I", "-S", "-c", FIRST_LINE], {"a": {}})
    async with started([site]) as agents:
        # Without a role the agent takes no lock, so several tests can run at once.
        service = {"kind": "command"}
        await agents.request("adopt", node="a", service=service, roles=[], address=LOOPBACK)
        tunnel = Tunnel(agents, ["a"])
        async with tunnel.running():
            yield tunnel, agents


async def echo(reader: Reader, writer: Writer) -> None:
    while data := await reader.read(1 << 16):
        writer.write(data)
        await writer.drain()
    writer.close()


async def forwarded(tunnel: Tunnel, port: int) -> tcp_proxy.Streams:
    address = tunnel.forwarder.address("a", port)
    await tunnel.forwarder.update()
    return await asyncio.open_connection(*address)


async def dialled(tunnel: Tunnel, port: int) -> tcp_proxy.Streams:
    return await tunnel.dial("a", port, 30)


both_ways = pytest.mark.parametrize("connect", [dialled, forwarded])


@synchronous
async def test_much_data_arrives_intact_and_little_is_in_the_pipe(monkeypatch: Any) -> None:
    large = most = 0

    async def exchange(seed: int) -> None:
        reader, writer = await (forwarded if seed % 2 else dialled)(tunnel, port)
        data = random.Random(seed).randbytes(400_000)
        writer.write(data)
        writer.write_eof()
        assert await reader.read() == data
        writer.close()

    async def counted(op: str, *limit_s: float, **fields: Any) -> Any:
        nonlocal large, most
        is_large = max(fields.get("size", 0), len(fields.get("data", "")) // 2) > SMALL_BYTES
        large += is_large
        most = max(most, large)
        try:
            return await request(op, *limit_s, **fields)
        finally:
            large -= is_large

    async with listening(echo) as port, running() as (tunnel, agents):
        request = agents.request
        monkeypatch.setattr(agents, "request", counted)
        await asyncio.gather(*map(exchange, range(8)))
    assert most == LARGE_REQUESTS


@synchronous
async def test_what_the_agent_writes_does_not_show_the_data(monkeypatch: Any) -> None:
    secret, written = b"token=Otter6Flint24\n", []

    async def logged(op: str, *limit_s: float, **fields: Any) -> Any:
        answer = await request(op, *limit_s, **fields)
        if op == "receive" and answer["data"]:
            written.append(base64.b64decode(answer["data"]))
        return answer

    async with listening(echo) as port, running() as (tunnel, agents):
        request = agents.request
        monkeypatch.setattr(agents, "request", logged)
        reader, writer = await dialled(tunnel, port)
        for _ in range(2):
            writer.write(secret)
            assert await reader.readline() == secret
        writer.close()
    assert len({secret, *written}) == 3


@both_ways
@synchronous
async def test_refusal_reset_and_orderly_end_stay_apart(connect: Any) -> None:
    ends: asyncio.Queue[str] = asyncio.Queue()

    async def serve(reader: Reader, writer: Writer) -> None:
        try:
            if await reader.read(5) == b"reset":
                tcp_proxy.reset(writer)
                return
            writer.write(b"hello")
            await reader.read()
            ends.put_nowait("orderly")
        except ConnectionResetError:
            ends.put_nowait("reset")
        writer.close()

    async with listening(serve) as port, running() as (tunnel, _):
        with socket.socket() as unused, pytest.raises(ConnectionRefusedError):
            unused.bind((LOOPBACK, 0))
            await connect(tunnel, unused.getsockname()[1])

        reader, writer = await connect(tunnel, port)
        writer.write(b"reset")
        with pytest.raises(ConnectionResetError):
            await reader.read()
        writer.close()

        for name, end in (("orderly", Writer.close), ("reset", tcp_proxy.reset)):
            reader, writer = await connect(tunnel, port)
            writer.write(b"hello")
            assert await reader.readexactly(5) == b"hello"
            end(writer)
            assert await ends.get() == name


@both_ways
@synchronous
async def test_a_lost_agent_resets_the_connection(connect: Any) -> None:
    async with listening(echo) as port, running() as (tunnel, agents):
        reader, writer = await connect(tunnel, port)
        writer.write(b"x")
        assert await reader.readexactly(1) == b"x"
        await agents.connections[0].close()
        with pytest.raises(ConnectionResetError):
            await reader.read()
        writer.close()


@synchronous
async def test_a_side_that_does_not_read_stops_only_its_own_sender() -> None:
    sent = 0

    async def flood(writer: Writer) -> None:
        nonlocal sent
        while True:
            writer.write(bytes(1 << 16))
            await writer.drain()
            sent += 1

    async def serve(_: Reader, writer: Writer) -> None:
        with suppress(OSError):
            await flood(writer)
        writer.close()

    async def has_stopped() -> bool:
        before = sent
        for _ in range(50):
            other.write(b"x")
            assert await answers.readexactly(1) == b"x"
        return sent == before > 0

    async with listening(serve) as port, listening(echo) as other_port, running() as (tunnel, _):
        answers, other = await dialled(tunnel, other_port)
        stuck = [(await dialled(tunnel, port))[1] for _ in range(LARGE_REQUESTS)]
        floods = [asyncio.create_task(flood(it)) for it in stuck]
        await until(has_stopped, 50)
        for task, writer in zip(floods, stuck, strict=True):
            assert task.cancel()
            writer.transport.abort()
        other.close()


@synchronous
async def test_a_port_without_a_listening_socket_is_found(monkeypatch: Any) -> None:
    """Docker can publish a port by address translation. It is tried once, not at every poll."""
    monkeypatch.setattr(machines, "listening_ports", lambda _: [])
    with open("/proc/self/ns/net") as netns, socket.create_server((LOOPBACK, 0)) as server:  # noqa: ASYNC230, PTH123
        tunnels = Tunnels(lambda node: Machine(node, LOOPBACK, netns.fileno(), NO_HOME))
        port = server.getsockname()[1]
        for _ in range(3):
            assert await tunnels.accepting("a", [port]) == {"ports": [port]}
        server.setblocking(False)
        server.accept()[0].close()
        with pytest.raises(BlockingIOError):
            server.accept()
        server.close()
        assert await tunnels.dial("a", port, 30) == {"failed": "ECONNREFUSED"}
        assert await tunnels.accepting("a", [port]) == {"ports": []}
