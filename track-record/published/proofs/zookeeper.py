"""Proofs for ZooKeeper."""

from __future__ import annotations

import asyncio

from published.proofs.stage import Missed, Stage

NEEDS_DISKS = True
SYNC_S = 4


async def late_log(stage: Stage) -> None:
    """ZOOKEEPER-4712. A follower loses its leader while transactions wait for its slow log."""
    cluster = stage.cluster
    leader, _, slow = await stage.leader_and_followers()
    writer, keys = cluster.client(leader), [f"key{number}" for number in range(10)]
    await writer.write("first", "1")
    async with await cluster.inject(f"disk:slow:delay={SYNC_S}s:files=log.*@{slow}"):
        # The first write starts the slow sync, and the others queue behind it.
        for key in keys:
            await writer.write(key, "acknowledged")
            await asyncio.sleep(0.05)
        # The follower has applied the writes. It gives up its leader before the sync ends.
        await cluster.isolate(slow)
        await asyncio.sleep(SYNC_S)
    await cluster.partition()
    await stage.insist(slow, "write", "last", "1")
    await asyncio.sleep(1)
    await cluster.kill(slow)
    await cluster.start(slow)
    copies = [[await stage.insist(node, "read", key) for key in keys] for node in (slow, leader)]
    if copies[0] == copies[1]:
        raise Missed("The replicas are equal.")
