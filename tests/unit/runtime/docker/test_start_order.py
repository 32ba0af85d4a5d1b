"""Tests that two containers never lack their rules while a link is cut."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from harness.runtime.controls import Network
from harness.runtime.docker.start_order import StartOrder

CUT = {"a": frozenset("b")}


async def until_idle() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


class Starts:
    """Starts that last until the test ends them."""

    def __init__(self, order: StartOrder) -> None:
        self.order, self.active = order, dict[str, asyncio.Event]()
        self._tasks: list[asyncio.Task[None]] = []

    async def begin(self, nodes: str) -> None:
        self._tasks += [asyncio.create_task(self._start(node)) for node in nodes]
        await until_idle()

    async def end(self, node: str) -> None:
        self.active.pop(node).set()
        await until_idle()

    async def _start(self, node: str) -> None:
        async with self.order.turn():
            await self.active.setdefault(node, asyncio.Event()).wait()


@pytest.mark.parametrize(
    ("cut", "keeps_addresses", "together"), [({}, True, "abc"), (CUT, True, "a"), ({}, False, "a")]
)
def test_containers_start_together_only_without_a_cut(cut, keeps_addresses, together):
    async def story():
        network = Network(AsyncMock(), "abc")
        await network.cut("fault", cut)
        starts = Starts(StartOrder(network if keeps_addresses else None))
        await starts.begin("abc")
        assert "".join(starts.active) == together

    asyncio.run(story())


def test_a_cut_waits_until_only_one_container_starts():
    async def story():
        network = Network(agent := AsyncMock(), "abc")
        starts = Starts(StartOrder(network))
        await starts.begin("ab")
        cutting = asyncio.create_task(network.cut("fault", CUT))
        await starts.begin("c")
        assert not agent.request.called and [*starts.active] == ["a", "b"]
        await starts.end("b")
        assert cutting.done() and agent.request.called and [*starts.active] == ["a"]
        await starts.end("a")
        assert [*starts.active] == ["c"]

    asyncio.run(story())
