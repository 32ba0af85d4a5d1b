"""Proofs for dqlite."""

from __future__ import annotations

from published.proofs.stage import Stage

COMPACTED = 8192 + 1024
"""dqlite takes a snapshot every 1,024 entries, and keeps the 8,192 entries before it."""


async def compacted_members(stage: Stage) -> None:
    """raft#250. A leader must undo a removal after it has compacted the previous members."""
    cluster = stage.cluster
    old, follower, _ = await stage.leader_and_followers()
    await stage.write(old, COMPACTED + 100, writers=1)
    await cluster.isolate(old)
    await stage.offer(old, "remove_member", cluster.node(follower))
    new = await cluster.wait_for_leader(other_than=old)
    await stage.insist(new, "write", "k", "conflict")
    # Otherwise a late heartbeat makes the new leader believe that the logs are equal.
    await stage.restart(new)
    await stage.insist(await cluster.wait_for_leader(other_than=old), "write", "k", "next term")
    crash = stage.logs(old, "Segmentation fault", 30)
    await cluster.partition()
    await crash
