"""Heals a partition in two stages: the minority reaches the followers before it reaches the leader.

If all links return at once, the new leader deposes the old one within a heartbeat. A run then
rarely shows what followers do with the old leader's messages, or what it makes of their answers.

The stages are reliable only if the client has ``leader()``. A partition with ``for`` heals at once.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection, Mapping

from harness.analysis.reachability import connected
from harness.core.cluster import CountsTraffic, Link
from harness.core.protocols import FaultContext
from harness.nemesis.faults import ASK_S, until
from harness.nemesis.network.shapes import Cut, around, between

CONTACT_S = 4.0
"""How long to wait for a packet of an old leader, because TCP pauses after a long cut."""
WRITES, EVERY_S = 3, 0.2
"""The additional writes at each returning node after its first packet, and the time for each."""


async def heal_followers(
    context: FaultContext, cut: Cut, since_ns: int, dropped: Mapping[Link, int], *, of_leader: bool
) -> str | None:
    """Makes the first stage, if a majority has accepted writes without the other nodes.

    ``since_ns`` is the start of the partition, and ``dropped`` has its packets for each link.
    ``of_leader`` means that it was aimed at the leader.
    Returns the node whose links are still cut, or None if nothing was healed.
    """
    nodes, network = context.cluster.nodes, context.cluster.network
    sides = (connected(cut.links, nodes, node) for node in nodes)
    majority = sorted(next((side for side in sides if 2 * len(side) > len(nodes)), ()))
    returning = [node for node in nodes if node not in majority]
    serving = [node for node in majority if any(context.seen.acknowledged([node], since_ns))]
    if not (returning and serving):
        return None
    leader = await context.leader(ASK_S) if context.led else None
    if leader not in majority:
        leader = await _likely_leader(context, serving, returning, dropped)
    kept = cut.links & around(leader, nodes)
    await network.cut(context.id, Cut(fronts=(kept,)).drops)

    def write() -> None:
        for node in returning:
            context.seen.write(node)

    async def has_contact() -> bool:
        if not (of_leader and isinstance(network, CountsTraffic)):
            return True
        write()
        packets = await network.traffic(EVERY_S)
        return any(packets.get(link) for link in between(returning, {*majority} - {leader}))

    await until(has_contact, CONTACT_S)
    for _ in range(WRITES):
        write()
        await asyncio.sleep(EVERY_S)
    return leader


async def _likely_leader(
    context: FaultContext,
    serving: Collection[str],
    returning: Collection[str],
    dropped: Mapping[Link, int],
) -> str:
    """The serving node that tries hardest to reach the returning ones. Followers have no reason."""
    before = Counter(await context.cluster.network.dropped())
    await asyncio.sleep(EVERY_S if len(serving) > 1 else 0)
    recent = Counter(await context.cluster.network.dropped()) - before

    def attempts(node: str) -> list[int]:
        return [sum(counts.get((node, to), 0) for to in returning) for counts in (recent, dropped)]

    return max(serving, key=attempts)
