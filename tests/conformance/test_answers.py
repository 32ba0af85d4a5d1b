"""Tests what a client sees if its answer is late or lost, and that its request takes effect."""

from __future__ import annotations

import asyncio

import pytest

from harness.core.cluster import CLIENTS, LinkBehaviour
from harness.core.units import MILLISECOND
from tests.conformance.conftest import World, until
from tests.conformance.counts import counts

pytestmark = pytest.mark.kernel


async def hit(world: World, how: str, share: float = 1, node: str = "n1") -> None:
    behaviour = LinkBehaviour(answers=how, answer_share=share, late_ns=200 * MILLISECOND)
    await world.cluster.network.shape("a", {(CLIENTS, node): behaviour})


@pytest.mark.differs
def test_a_reset_replaces_the_answer_to_a_request_that_took_effect(world: World) -> None:
    async def body() -> None:
        count, before = int(await world.ask("n1", "count")), await counts(world)
        await hit(world, "reset")
        for request in ("count", "echo " + "x" * 30_000):
            with pytest.raises(ConnectionResetError):
                await world.ask("n1", request)
        assert await world.ask_peer("n2", "n1") == "hello"
        assert (await counts(world)).reset == before.reset + 2
        await world.cluster.network.shape("a", {})
        assert int(await world.ask("n1", "count")) == count + 2

    world.need("answers")
    world.run(body())


def test_a_lost_answer_blocks_only_its_connection_until_the_fault_ends(world: World) -> None:
    """It uses n2, because n1 may still repeat answers that another test has replaced."""

    async def body() -> None:
        before = await counts(world, "n2")

        async def is_lost() -> bool:
            return (await counts(world, "n2")).lost > before.lost

        await hit(world, "lost", node="n2")
        waiting = asyncio.create_task(world.ask("n2", "echo lost", 30))
        await until(is_lost)
        await hit(world, "lost", share=0, node="n2")
        assert await world.ask("n2", "echo other") == "other"
        assert not waiting.done()
        await world.cluster.network.shape("a", {})
        with pytest.raises(ConnectionResetError):
            await waiting

    world.need("answers")
    world.run(body())


def test_a_late_answer_arrives_unchanged(world: World) -> None:
    async def body() -> None:
        clock, text = asyncio.get_running_loop().time, "late" * 5000
        await hit(world, "late")
        began = clock()
        assert await world.ask("n1", f"echo {text}") == text
        assert clock() - began >= 0.2

    world.need("answers")
    world.run(body())
