"""A cluster in the set-up that the suite gets, with the steps that several proofs share."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, chdir, suppress
from typing import Any
from unittest.mock import patch

import harness
from harness.core.cluster.processes import WipesData
from harness.core.operators import ChangesCommand, operator_of
from harness.manual import Cluster
from harness.runs.plan.config import read_run
from published.catalogue import Version
from published.suite import configured

NODES = 3
"""A suite walks on three and on five nodes, unless the set-up has a number."""
POLL_S = 0.01


class Missed(Exception):
    """A step of a proof did not have its effect."""


class Stage:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        # The public interface cannot read logs, stop servers gracefully or empty disks.
        self.nodes = cluster._cluster
        self.has_bytes = getattr(cluster._client, "value_type", str) is bytes

    async def leader_and_followers(self) -> tuple[str, ...]:
        leader = await self.cluster.wait_for_leader()
        return leader, *(node for node in self.cluster.nodes if node != leader)

    async def leader_first(self, *nodes: str) -> tuple[str, ...]:
        """Waits until ``leader()`` is true at one of the nodes. Other nodes may be paused."""
        async with asyncio.timeout(30):
            while True:
                for node in nodes:
                    with suppress(Exception):
                        if await self.call(node, "leader") is True:
                            return node, *(other for other in nodes if other != node)
                await asyncio.sleep(POLL_S)

    async def call(self, node: str, method: str, *arguments: object) -> Any:
        """Makes one call of the set-up's client, on a new connection."""
        client = self.cluster.client(node)
        try:
            return await getattr(client, method)(*arguments)
        finally:
            await client.close()

    async def insist(self, node: str, method: str, *arguments: object) -> Any:
        return await self.cluster.retry(self.call, node, method, *arguments)

    async def write(self, node: str, count: int, writers: int = 4) -> None:
        """Makes at least ``count`` acknowledged writes."""

        async def write_keys() -> None:
            client = self.cluster.client(node)
            for number in range(-(-count // writers)):
                key, value = f"k{number % 10}", str(number)
                arguments = key, value.encode() if self.has_bytes else value
                try:
                    await client.write(*arguments)
                except Exception:  # A connection may be unusable after an error.
                    await self.insist(node, "write", *arguments)
                    client = self.cluster.client(node)

        await asyncio.gather(*(write_keys() for _ in range(writers)))

    async def offer(self, node: str, method: str, *arguments: object) -> None:
        """Makes a call that may fail or hang, for example at a leader without a majority."""
        with suppress(Exception):
            await asyncio.wait_for(getattr(self.cluster.client(node), method)(*arguments), 0.5)

    async def restart(self, node: str) -> None:
        """Restarts a server after SIGTERM."""
        await self.nodes.processes.stop(node)
        await self.cluster.start(node)

    async def empty(self, node: str) -> None:
        """Kills a server, and prepares it to rejoin with an empty disk."""
        processes, operator = self.nodes.processes, operator_of(self.cluster._target)
        assert operator
        assert isinstance(processes, WipesData) and isinstance(processes, ChangesCommand)
        await processes.kill(node)
        await processes.set_command(node, operator.rejoining(self.nodes.place(node)))
        await processes.wipe(node, ())

    async def is_running(self, node: str) -> bool:
        return (await self.nodes.processes.state(node)).state == "running"

    def log(self, node: str) -> str:
        return (self.nodes.home(node) / "log.txt").read_text(errors="replace")

    def logs(self, node: str, pattern: str, within_s: float = 15) -> Awaitable[None]:
        """Waits for a match in what a server logs after this call."""
        start = len(self.log(node))

        async def has_logged() -> bool:
            return bool(re.search(pattern, self.log(node)[start:]))

        return until(has_logged, f"{node} logs '{pattern}'", within_s)

    async def await_members(self, node: str, count: int) -> None:
        async def has_them() -> bool:
            return len(await self.insist(node, "members")) == count

        await until(has_them, f"{node} knows {count} members")


async def until(holds: Callable[[], Awaitable[bool]], goal: str, within_s: float = 15) -> None:
    try:
        async with asyncio.timeout(within_s):
            while True:
                if await holds():
                    return
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        raise Missed(f"Waited {within_s:g} s in vain until {goal}.") from None


@asynccontextmanager
async def staged(version: Version, *, disks: bool) -> AsyncIterator[Stage]:
    with (
        configured(version) as (config, environment),
        patch.dict(os.environ, environment),
        chdir(version.folder),
    ):
        options = {name.replace("-", "_"): value for name, value in read_run(config).items()}
        async with harness.cluster(disks=disks, **{"nodes": NODES, **options}) as cluster:
            yield Stage(cluster)
