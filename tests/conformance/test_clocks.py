"""Tests both ways to skew clocks: by the file ``clock.json``, and in the processes."""

from __future__ import annotations

import json
import time

import pytest

from harness.core.capabilities.process_clocks import PROCESS_CLOCKS, SkewsProcesses
from harness.core.cluster import ClockSkew
from tests.conformance.conftest import World, until

SECOND = 1_000_000_000
DAY = 86_400 * SECOND

pytestmark = pytest.mark.kernel


def test_a_skew_is_in_the_nodes_home(world: World) -> None:
    async def body() -> None:
        skew = ClockSkew(-3 * SECOND, 1.5, SECOND, 2 * SECOND, 0.5)
        await world.cluster.clocks.skew("n1", skew)
        assert json.loads(await world.read("n1", "clock.json") or "") == {
            "offset_ns": -3 * SECOND,
            "rate": 1.5,
            "strobe_ns": SECOND,
            "strobe_period_ns": 2 * SECOND,
            "monotonic_rate": 0.5,
        }
        assert await world.read("n2", "clock.json") is None
        await world.cluster.clocks.skew("n1", ClockSkew())
        text = await world.read("n1", "clock.json") or ""
        assert json.loads(text)["offset_ns"] == 0

    world.run(body())


def test_a_reader_never_sees_an_incomplete_file(world: World) -> None:
    async def body() -> None:
        await world.cluster.clocks.skew("n3", ClockSkew(1))
        assert await world.ask("n3", "watch") == "done"
        try:
            for number in range(2, 60):
                await world.cluster.clocks.skew("n3", ClockSkew(number))
        finally:
            watched = await world.ask("n3", "watched")
        seen = [int(it) for it in watched.split()]
        assert seen == sorted(seen)
        assert (seen[0], seen[-1]) == (1, 59)

    world.run(body())


@pytest.mark.differs
def test_only_the_processes_of_one_node_are_skewed(world: World) -> None:
    world.need(PROCESS_CLOCKS)
    clocks, processes = world.cluster.clocks, world.cluster.processes
    assert isinstance(clocks, SkewsProcesses)

    async def shows(node: str, days: int) -> bool:
        return round((int(await world.ask(node, "wall")) - time.time_ns()) / DAY) == days

    async def reports_its_error() -> bool:
        """A starved tracer lets its lease expire, and then skews the process again."""
        await clocks.errors("n1")
        is_skewed = await shows("n1", -1)
        return is_skewed and getattr(await clocks.errors("n1"), "wall_ns", None) == -DAY

    async def body() -> None:
        await clocks.skew_processes("n1", ClockSkew(-DAY))
        try:
            await until(lambda: shows("n1", -1))
            assert await shows("n2", 0)
            await processes.pause("n1")
            assert (await processes.state("n1")).state == "stopped"
            await processes.kill("n1")
            await world.heal()
            await until(lambda: shows("n1", -1))
            await until(reports_its_error)
        finally:
            assert await clocks.restore_processes("n1")
        assert await shows("n1", 0)

    world.run(body())
