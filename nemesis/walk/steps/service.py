"""The steps that ask for service: from all nodes, without one of them, and for many writes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Self

from harness.core.units import SECOND
from harness.nemesis.network.shapes import between
from harness.nemesis.walk.links import OPEN
from harness.nemesis.walk.steps.base import NodeStep, Step
from harness.nemesis.walk.walker import Walker, listed

RETRY_SHARE = 1 / 6
"""A majority that has served before gets this share of the time for a recovery at first. Then the
healed cluster rests as long, because a node may still be catching up."""


class Heal(Step, frozen=True, kw_only=True, tag="heal"):
    """Ends an episode. All nodes return, and each is read.

    If it ``floods``, the majority gets many writes while the others catch up.
    """

    floods: bool = False

    async def take(self, walker: Walker) -> None:
        if self.floods and walker.is_serving:
            writers = walker.majority
            await walker.reconnect()
            writes = await walker.conditions.flood(writers)
            walker.say(f"The other nodes returned during {writes:,} writes.")
        walker.say("The cluster was healed.")
        await walker.heal()

    def simpler(self) -> Iterator[Self]:
        if self.floods:
            yield self.but(floods=False)


class Flood(Step, frozen=True, kw_only=True, tag="flood"):
    """Writes so much that the nodes outside the majority may need a snapshot."""

    def is_possible(self, walker: Walker) -> bool:
        return walker.is_serving

    async def take(self, walker: Walker) -> None:
        writes = await walker.conditions.flood(walker.majority)
        if absent := {*walker.order} - {*walker.majority}:
            walker.say(f"{listed(absent)} missed {writes:,} more writes.")
            walker.most_missed = max(walker.most_missed, writes)
        else:
            walker.say(f"The nodes took {writes:,} more writes.")


class Without(NodeStep, frozen=True, kw_only=True, tag="without"):
    """Takes one node of a healed cluster away, and requires a write from the others."""

    def is_possible(self, walker: Walker) -> bool:
        return walker.is_healed

    async def take(self, walker: Walker) -> None:
        node, tally, recovery_s = self.node(walker), walker.tally, walker.parts.recovery_s
        is_owed = _is_owed(walker, node)
        limit_s = tally.patience_ns / SECOND
        if is_owed:
            limit_s = max(RETRY_SHARE * recovery_s, 2 * max(walker.waits_s))
        has_served = await serves_without(walker, node, self.way, limit_s)
        await walker.heal()
        if is_owed and not (has_served or walker.is_over):
            await asyncio.sleep(RETRY_SHARE * recovery_s)
            is_owed, since_ns = _is_owed(walker, node), walker.now()
            has_served = await serves_without(walker, node, self.way, max(limit_s, recovery_s))
            until_ns = walker.now()
            await walker.heal()
            # The same clients are served again now, so they were not stuck.
            if is_owed and not (has_served or walker.is_over):
                tally.lost, tally.lost_ns, tally.gave_up_ns = node, since_ns, until_ns
                walker.obstacle = f"the other nodes no longer serve without {node}"
        if has_served:
            walker.spared.add(node)
        elif not walker.is_over:
            tally.needed = sorted({*tally.needed, node})


async def serves_without(walker: Walker, node: str, way: str, limit_s: float) -> bool:
    """Separates a node from the others, and waits until these take a write."""
    others = [other for other in walker.order if other != node]
    walker.conditions.set_quiet(is_quiet=True)
    async with walker.separating(others, way, is_thorough=node not in walker.spared):
        await walker.gates.order(dict.fromkeys(between(others, others), OPEN))
    since_ns = walker.now()
    until_ns = since_ns + round(limit_s * SECOND)
    has_served = bool(await walker.conditions.await_write(others, walker.leader, until_ns))
    waited_s = (walker.now() - since_ns) / SECOND
    walker.waits_s += [waited_s] * has_served
    result = "took a write" if has_served else f"took no write within {waited_s:.1f} s"
    walker.say(f"{node} was taken away, and the others {result}.")
    return has_served


def _is_owed(walker: Walker, node: str) -> bool:
    """Whether the others must serve without a node, because they did before.

    In a system without failover, the node may have become the primary since. So either the system
    has served without each node, or its only leader is among the others.
    """
    has_leader = walker.leader not in ("", node) and not walker.context.seen.sharded
    is_able = walker.spared == {*walker.order} or has_leader
    return node in walker.spared and is_able and walker.parts.recovery_s > 0
