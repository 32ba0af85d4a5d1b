"""The steps that ask for service: from all nodes, without one of them, and for many writes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import Self

from harness.core import checklist as rows
from harness.core.units import SECOND
from harness.nemesis.walk.conditions import MANY_WRITES
from harness.nemesis.walk.steps.base import NodeStep, Step
from harness.nemesis.walk.walker import Walker, listed
from harness.nemesis.walk.ways import CUT, HOLD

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

    def subject(self, order: Sequence[str]) -> str:  # noqa: ARG002
        return f"the return of all nodes{' during many writes' if self.floods else ''}"

    def simpler(self) -> Iterator[Self]:
        if self.floods:
            yield self.but(floods=False)


class Flood(Step, frozen=True, kw_only=True, tag="flood"):
    """Writes so much that the nodes outside the majority may need a snapshot."""

    writes: int = MANY_WRITES

    def is_possible(self, walker: Walker) -> bool:
        return walker.is_serving

    async def take(self, walker: Walker) -> None:
        writes = await walker.conditions.flood(walker.majority, self.writes)
        if absent := {*walker.order} - {*walker.majority}:
            walker.say(f"{listed(absent)} missed {writes:,} more writes.")
            walker.snapshots.note_flood(self.writes, writes)
            walker.far_behind |= absent
        else:
            walker.say(f"The nodes took {writes:,} more writes.")

    def subject(self, order: Sequence[str]) -> str:  # noqa: ARG002
        return "many writes, which may cause a snapshot"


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
            _spare(walker, node)
        elif not walker.is_over:
            tally.needed = sorted({*tally.needed, node})

    def subject(self, order: Sequence[str]) -> str:
        return f"a write while {self.names(order)} is cut off"


def _spare(walker: Walker, node: str) -> None:
    """If the cluster has served without each node, one of these was its leader."""
    evidence, is_new = walker.evidence, node not in walker.spared
    walker.spared.add(node)
    if is_new and walker.spared == {*walker.order} and walker.is_healed:
        evidence.reached[rows.WITHOUT_EACH] = 1
        evidence.reached.setdefault(rows.FAILOVER, 1)


async def serves_without(walker: Walker, node: str, way: str, limit_s: float) -> bool:
    """Separates a node from the others, and waits until these take a write.

    Gates let handshakes and keepalives pass, and a system may detect failures only by these. So
    the firewall takes over from the gates, and the time limit then begins again.
    """
    others, led, since_ns = walker.others(node), walker.leader, walker.now()
    name = walker.called(node)
    walker.conditions.set_quiet(is_quiet=True)
    walker.conditions.overwrites = False  # A refused cas is an answer, but no write.
    held_s = min(limit_s, RETRY_SHARE * walker.parts.recovery_s)
    turns = [(HOLD, held_s), (CUT, limit_s)] if way == HOLD else [(way, limit_s)]
    for means, wait_s in turns:
        await walker.leave_out(node, means, is_thorough=node not in walker.spared)
        until_ns = walker.now() + round(wait_s * SECOND)
        has_served = bool(await walker.conditions.await_write(others, led, until_ns))
        if has_served or walker.is_over:
            break
    waited_ns = walker.now() - since_ns
    if has_served:
        walker.waits_s.append(waited_ns / SECOND)
        walker.tally.failover_ns = max(walker.tally.failover_ns, waited_ns)
        walker.note_write(others, led)
    result = "took a write" if has_served else f"took no write within {waited_ns / SECOND:.1f} s"
    walker.say(f"{name} was taken away, and the others {result}.")
    return has_served


def _is_owed(walker: Walker, node: str) -> bool:
    """Whether the others must serve without a node, because they did before.

    In a system without failover, the node may have become the primary since. So either the system
    has served without each node, or its only leader is among the others.
    """
    has_leader = walker.leader not in ("", node) and not walker.context.seen.sharded
    is_able = walker.spared == {*walker.order} or has_leader
    return node in walker.spared and is_able and walker.parts.recovery_s > 0
