"""Proofs for etcd."""

from __future__ import annotations

import asyncio

from published.proofs.stage import Missed, Stage

NEEDS_DISKS = True
COMMIT_S = 0.3
"""etcd commits its database every 100 ms."""


async def killed_installation(stage: Stage) -> None:
    """#7628. A follower is killed after it logs a snapshot, but before it renames the database."""
    cluster = stage.cluster
    leader, follower, lagging = await stage.leader_and_followers()
    # With an empty database, the follower would start, and only warn.
    await stage.write(lagging, 4)
    await asyncio.sleep(COMMIT_S)
    async with await cluster.inject(f"disk:slow:delay=10s:files=db@{lagging}"):
        # The second write waits for the commit of the first, and the rename waits behind it.
        for _ in range(2):
            await stage.write(leader, 1)
            await asyncio.sleep(COMMIT_S)
        await cluster.isolate(lagging)
        await stage.write(leader, 120)
        # A running server keeps 5,000 entries before its snapshot, and a restarted one keeps none.
        for node in (follower, leader):
            await stage.restart(node)
        await stage.write(leader, 1)
        logged = stage.logs(lagging, "raft applied incoming snapshot")
        await cluster.partition()
        await logged
        await cluster.kill(lagging)
    for _ in range(3):
        await cluster.start(lagging)
        await asyncio.sleep(2)
        if await stage.is_running(lagging):
            raise Missed(f"{lagging} has started.")
