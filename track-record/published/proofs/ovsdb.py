"""Proofs for OVSDB."""

from __future__ import annotations

import asyncio

from published.proofs.stage import Missed, Stage

STUCK_S = 10
"""A server asks to join once a second, and an election takes about two seconds."""


async def _remove_one(stage: Stage) -> tuple[str, str, str]:
    """Returns the leader, its follower, and a removed node that is ready to join."""
    leader, follower, joiner = await stage.leader_and_followers()
    await stage.insist(leader, "remove_member", stage.cluster.node(joiner))
    for node in (leader, follower):
        await stage.await_members(node, 2)
    await stage.insist(leader, "write", "k", "before")
    await stage.empty(joiner)
    return leader, follower, joiner


async def join_in_progress(stage: Stage) -> None:
    """ovn#235. The leader steps down while a new server catches up, and is elected again."""
    cluster = stage.cluster
    leader, follower, joiner = await _remove_one(stage)
    async with await cluster.inject(f"slow:delay=150ms@{leader}/{joiner}"):
        adding = stage.logs(leader, "starting to add server")
        await cluster.start(joiner)
        await adding
        await cluster.pause(joiner)
    stepped_down = stage.logs(leader, "lost leadership")
    await cluster.partition([leader], [follower])
    # With this entry, only the old leader can win the next election.
    await stage.offer(leader, "write", "k", "ahead")
    await stepped_down
    # Its answer comes too late. A longer pause would close the connection, and end the addition.
    await cluster.resume(joiner)
    elected = stage.logs(leader, "elected leader")
    await cluster.partition()
    await elected
    await asyncio.sleep(STUCK_S)
    if len(await stage.insist(leader, "members")) == 3:
        raise Missed(f"{joiner} has joined.")


async def joining_leader(stage: Stage) -> None:
    """af5a997. A server whose addition is committed by another leader gets the leadership."""
    cluster = stage.cluster
    first, second, joiner = await _remove_one(stage)
    async with await cluster.inject(f"slow:delay=250ms@{first}"):
        await cluster.start(joiner)
        await stage.await_members(joiner, 3)
        await cluster.kill(first)
        # Otherwise its next request to join would succeed at the next leader.
        await cluster.pause(joiner)
    await cluster.start(first)
    leader, other = await stage.leader_first(first, second)
    await stage.insist(leader, "write", "k", "committed")
    # A leader that is removed passes the leadership to a server to which it is connected.
    await cluster.kill(other)
    await asyncio.sleep(0.1)
    await stage.call(leader, "remove_member", cluster.node(leader))
    elected = stage.logs(joiner, "elected leader", 5)
    await cluster.resume(joiner)
    await cluster.start(other)
    await elected
    await asyncio.sleep(STUCK_S)
    if await cluster.leader():
        raise Missed("The cluster has a leader that serves clients.")
