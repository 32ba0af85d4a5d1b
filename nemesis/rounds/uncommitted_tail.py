"""Servers take snapshots and restart while their logs are far ahead of the commit index.

Usually a snapshot covers nearly the whole log. So it hardly matters which entries a server keeps,
and the next snapshot repairs a mistake before a restart can show it.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from random import Random

from harness.core.cluster import HoldsPackets
from harness.core.protocols import FaultContext, HasCompaction, NodeStatus, Variant
from harness.nemesis.faults import until
from harness.nemesis.network.shapes import between
from harness.nemesis.rounds.base import POLL_S, Steering, SteeringFault, compact, follows
from harness.nemesis.rounds.pace import is_paced

HEARTBEAT_S = 0.15
"""How long a restarted follower may take to hear the commit index. The leader steps down soon."""


class UncommittedTailFault(SteeringFault):
    """Holds the answers to a leader during many writes. Then a node compacts and restarts."""

    what = "servers compact their logs and restart while many entries are not committed"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        node = rng.choice((leader.node, *self.followers(rng, leader.node)[:2]))
        await self.hold(context, between(self.order, (leader.node,)))
        context.burst(leader.node, rng.randint(2, 6))
        await self.hops(4)
        answers = self.take(context, self.held)
        for _ in range(rng.randint(1, 3)):
            context.burst(leader.node, rng.randint(6, 16))
            await self.hops(2)
        for deliver in answers:  # The leader commits only the first writes.
            deliver()
        if is_paced(context) and isinstance(network := context.cluster.network, HoldsPackets):
            for link in sorted(self.held):
                await network.let_go(link, rng.randint(1, 4))
        if node != leader.node and rng.random() < 0.6:
            await self.restart_now(context, node)
            await until(partial(follows, context, node, leader.node), HEARTBEAT_S, POLL_S)
        await compact(context, node)
        await self.hops(rng.uniform(1, 4))
        for name in self.order if rng.random() < 0.2 else (node,):
            await self.restart_now(context, name)
        await self.hold(context, ())
        await self.hops(20)


class UncommittedTail(Steering):
    """Compacts and restarts with many uncommitted entries."""

    name = "uncommitted-tail"
    letter = "BA"
    colour = "process"
    injection = UncommittedTailFault
    requires = HasCompaction, "it cannot be asked for a snapshot"
    latency_ms = (1, 3)
    variants: Mapping[str, Variant] = {
        "tail": Variant("a snapshot ends long before the end of the log, and the server restarts")
    }
