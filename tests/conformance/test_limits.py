"""Tests limits of processor time, memory and file descriptors.

The tests check the limits from the point of view of the servers and of the kernel.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

import pytest

from harness.core.cluster import HasResources, Hits, Limit, ResourceControl
from tests.conformance.conftest import WAIT_S, World, until

pytestmark = pytest.mark.kernel


@pytest.fixture
def resources(world: World) -> Iterator[ResourceControl]:
    world.need("resources")
    assert isinstance(world.cluster, HasResources)
    made = world.cluster.resources
    yield made
    world.run(made.limit("n1", Limit()))


@pytest.mark.differs
def test_processor_time(world: World, resources: ResourceControl) -> None:
    async def is_slowed() -> bool:
        """Tries 40 ms of work with 5 ms of processor time in each 100 ms.

        If the host stalls a virtual processor, the kernel counts this time as work, and throttles
        the server only afterwards. So a single try may be too fast.
        """
        for _ in range(5):
            before = (await resources.hits("n1")).throttled
            took_ms = int(await world.ask("n1", "spin 40", WAIT_S))
            if took_ms >= 500 and (await resources.hits("n1")).throttled - before >= 4:
                return True
        return False

    async def body() -> None:
        free = int(await world.ask("n1", "spin 40"))
        await resources.limit("n1", Limit(cpu=0.05))
        assert await is_slowed()
        assert await resources.hits("n2") == Hits()
        await resources.limit("n1", Limit())
        assert await resources.hits("n1") == Hits()
        assert free >= 40

    world.run(body())


@pytest.mark.differs
def test_memory(world: World, resources: ResourceControl) -> None:
    async def body() -> None:
        assert await world.ask("n1", "hoard 1") == "done"
        await resources.limit("n1", Limit(memory=1 << 20))

        async def refused() -> bool:
            # The kernel may kill a process that needs more memory.
            with suppress(OSError, TimeoutError):
                await world.ask("n1", "hoard 4", 2.0)
            return (await resources.hits("n1")).refused > 0

        await until(refused)
        await resources.limit("n1", Limit())
        await world.cluster.processes.kill("n1")
        await world.cluster.processes.start("n1")
        await world.serving("n1")
        assert await world.ask("n1", "hoard 8") == "done"

    world.run(body())


@pytest.mark.differs
def test_descriptors(world: World, resources: ResourceControl) -> None:
    async def body() -> None:
        # The connection of the question uses one descriptor. It is closed when the next question
        # arrives.
        assert await world.ask("n1", "open") == "done"
        await resources.limit("n1", Limit(files=True))
        assert (await resources.hits("n1")).exhausted >= 1
        await resources.limit("n1", Limit())
        assert await world.ask("n1", "open") == "done"

    world.run(body())
