"""Simulated clusters for the tests of membership faults."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, cast

from harness.core.cluster import Provision
from harness.core.protocols import FaultContext, TargetOptions
from harness.runtime.sim import SimRuntime
from harness.target.adapters.operating import status_of
from harness.target.adapters.raft import RaftTarget

NODES = ("n1", "n2", "n3", "n4")
Body = Callable[[FaultContext], Coroutine[Any, Any, None]]


def in_a_cluster(folder: Path, body: Body) -> None:
    """Starts the reference cluster in a simulation, and runs ``body(context)`` while it serves."""
    target = RaftTarget(TargetOptions())

    async def serve() -> None:
        request = Provision("test", NODES, folder, target=target, seed=3)
        async with SimRuntime().provision(request) as cluster:
            for node in NODES:
                await cluster.processes.start(node)
            await target.await_ready(cluster, 10)
            await body(FaultContext(cluster, target, "M1"))
            await target.await_ready(cluster, 10)

    with asyncio.Runner(loop_factory=SimRuntime().new_loop) as runner:
        runner.run(serve())


def target_of(where: FaultContext) -> RaftTarget:
    return cast(RaftTarget, where.target)


async def identities(where: FaultContext) -> dict[str, object]:
    found = [await status_of(where.cluster, node) for node in NODES]
    return {status.node: status.identity for status in found if status is not None}
