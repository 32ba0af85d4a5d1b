"""Proofs for Consul."""

from __future__ import annotations

import asyncio

from published.proofs.stage import Missed, Stage


async def snapshot_loop(stage: Stage) -> None:
    """raft#697. The new leader's snapshot ends inside the old leader's uncommitted entries."""
    old, *_ = await stage.leader_and_followers()
    await stage.write(old, 20)
    # Consul accepts 200 connections from one address.
    writers = [stage.cluster.client(old) for _ in range(150)]
    await asyncio.gather(*(writer.leader() for writer in writers))
    await stage.cluster.isolate(old)
    # The leader steps down after half a second, so the writers have connected beforehand.
    tail = asyncio.gather(*(it.write("tail", b"lost") for it in writers), return_exceptions=True)
    new = await stage.cluster.wait_for_leader(other_than=old)
    snapshot = stage.logs(new, "snapshot complete")
    await stage.write(new, 80)
    await snapshot
    await stage.insist(new, "compact")
    await stage.write(new, 4)
    await tail
    loop = stage.logs(old, r"(?s)(Installed remote snapshot.*?){10}", 40)
    await stage.cluster.partition()
    await loop
    await stage.insist(new, "write", "healed", b"yes")
    try:
        await stage.call(old, "read", "healed")
    except Exception as error:
        if "lags behind" in str(error):
            return
        raise
    raise Missed(f"{old} has caught up.")
