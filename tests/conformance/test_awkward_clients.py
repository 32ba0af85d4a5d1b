"""Tests that the kernels of client and server react to changed segments as the fault expects."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

import pytest

from harness.agent.network.tcp_proxy import Streams
from harness.core.cluster import CLIENTS, LinkBehaviour
from harness.core.units import SECOND
from tests.conformance.conftest import WAIT_S, World
from tests.conformance.counts import counts
from tests.conformance.echo_server import PORT

pytestmark = pytest.mark.kernel


@asynccontextmanager
async def awkward(world: World, how: str) -> AsyncIterator[Streams]:
    behaviour = LinkBehaviour(awkward=how, awkward_share=1, turn_ns=600 * SECOND)
    await world.cluster.network.shape("a", {(CLIENTS, "n1"): behaviour})
    reader, writer = await world.cluster.dial("n1", PORT, WAIT_S)
    with closing(writer):
        async with asyncio.timeout(WAIT_S):
            yield reader, writer
    await world.cluster.network.shape("a", {})


def test_answers_wait_in_the_server_while_the_window_is_closed(world: World) -> None:
    async def body() -> None:
        before = await counts(world)
        async with awkward(world, "stop-reading") as (reader, writer):
            while (await counts(world)).stalled == before.stalled:
                writer.write(b"echo early\n")
            writer.write(b"echo late\n")
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(reader.readuntil(b"late\n"), 0.3)
            await world.cluster.network.shape("a", {})
            await reader.readuntil(b"late\n")

    world.need("answers")
    world.run(body())


def test_split_and_batched_requests_arrive_unchanged(world: World) -> None:
    async def body() -> None:
        before = now = await counts(world)
        async with awkward(world, "slow-requests") as (reader, writer):
            while now.split == before.split or now.batched == before.batched:
                for word in (b"first\n", b"second\n"):
                    writer.write(b"echo " + word)
                assert await reader.readuntil(b"second\n") == b"first\nsecond\n"
                now = await counts(world)

    world.need("answers")
    world.run(body())


def test_a_client_that_leaves_never_reads_the_answer_to_half_a_request(world: World) -> None:
    async def body() -> None:
        before = await counts(world)
        async with awkward(world, "disconnect") as (reader, writer):
            with pytest.raises(ConnectionResetError):
                while True:
                    writer.write(b"echo whole\n")
                    assert await reader.readline() == b"whole\n"
        assert (await counts(world)).disconnected == before.disconnected + 1

    world.need("answers")
    world.run(body())
