"""Tests the TCP proxy. Clients must not notice that they are not connected directly."""

from __future__ import annotations

import asyncio
import functools
import socket
from contextlib import AbstractAsyncContextManager

import pytest

from harness.agent.network import tcp_proxy
from tests.unit.agent.listeners import LOOPBACK, listening


def running_proxy() -> AbstractAsyncContextManager[int]:
    return listening(functools.partial(tcp_proxy.serve, LOOPBACK))


def test_relays_bytes_and_ends_in_both_directions() -> None:
    async def shout(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Answers after the client has closed its side, so half-closed connections must work.
        writer.write((await reader.read()).upper())
        writer.close()

    async def body() -> None:
        async with listening(shout) as port, running_proxy() as proxy_port:
            reader, writer = await tcp_proxy.dial(LOOPBACK, proxy_port, port)
            writer.write(b"x" * 300_000)
            writer.write_eof()
            assert await reader.read() == b"X" * 300_000
            writer.close()
            await writer.wait_closed()

    asyncio.run(body())


def test_reports_a_refused_connection() -> None:
    async def body() -> None:
        with socket.socket() as unused:
            unused.bind((LOOPBACK, 0))
            async with running_proxy() as proxy_port:
                with pytest.raises(ConnectionRefusedError):
                    await tcp_proxy.dial(LOOPBACK, proxy_port, unused.getsockname()[1])

    asyncio.run(body())


def test_relays_a_reset_as_a_reset() -> None:
    async def reset(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(1)
        tcp_proxy.reset(writer)

    async def body() -> None:
        async with listening(reset) as port, running_proxy() as proxy_port:
            reader, writer = await tcp_proxy.dial(LOOPBACK, proxy_port, port)
            writer.write(b"?")
            with pytest.raises(ConnectionResetError):
                await reader.read()
            writer.close()

    asyncio.run(body())


def test_a_proxy_that_closes_without_an_answer() -> None:
    async def close(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.close()

    async def body() -> None:
        async with listening(close) as proxy_port:
            with pytest.raises(ConnectionResetError):
                await tcp_proxy.dial(LOOPBACK, proxy_port, 1)

    asyncio.run(body())
