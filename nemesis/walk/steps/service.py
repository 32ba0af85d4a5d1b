"""The steps that ask for service: from all nodes, without one of them, and for many writes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import Self

from harness.core import checklist as rows
from harness.core.promises import OFF, STANDBY
from harness.core.units import SECOND
from harness.core.verdict import Sign
from harness.nemesis.walk.conditions import MANY_WRITES
from harness.nemesis.walk.demands import (
    FIRST_SHARE,
    PATIENCE,
    is_able,
    owes_write,
    require_write,
    try_write,
)
from harness.nemesis.walk.steps.base import NodeStep, Step
from harness.nemesis.walk.walker import NO_WRITE, Walker, listed

RESTED = "write after a rest"
"""The name in ``Step.owed`` of the demand on a system that has not passed the circle."""


class Heal(Step, frozen=True, kw_only=True, tag="heal"):
    """Ends an episode. All nodes return, and each is read.

    If it ``floods``, the majority gets many writes while the others catch up. Only stored walks
    do this.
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
        walker.expect(writes >= self.writes, "too few writes were acknowledged")
        walker.expect(walker.conditions.has_made_file, "the writes led to no new file")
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
        node, tally = self.node(walker), walker.tally
        has_served = await self._serves_without(walker, node)
        walker.expect(has_served, NO_WRITE)
        await walker.heal()
        if has_served:
            _spare(walker, node)
        elif not walker.is_over:
            tally.needed = sorted({*tally.needed, node})

    async def _serves_without(self, walker: Walker, node: str) -> bool:
        promises, others, recovery_s = walker.promises, walker.others(node), walker.parts.recovery_s
        if owes_write(walker, others) and is_able(walker, others):
            return await serves_without(walker, node, self.way, None)
        if RESTED in self.owed:
            return await self._with_second_try(walker, node)
        if not (promises.owes_failover and recovery_s):
            share = FIRST_SHARE if promises.failover == OFF else 1
            return await serves_without(walker, node, self.way, share * recovery_s)
        if promises.failover == STANDBY or _has_served_without(walker, node):
            return await self._with_second_try(walker, node)
        return await serves_without(walker, node, self.way, None, Sign.NO_FAILOVER)

    async def _with_second_try(self, walker: Walker, node: str) -> bool:
        """The healed cluster rests in between, because a standby may still have to catch up."""
        first_s = FIRST_SHARE * walker.parts.recovery_s
        limit_s = max(first_s, PATIENCE * max(walker.waits_s, default=0))
        if await serves_without(walker, node, self.way, limit_s):
            return True
        await walker.heal()
        if walker.is_over:
            return False
        await asyncio.sleep(first_s)
        if not (RESTED in self.owed or _has_served_without(walker, node)):
            return await serves_without(walker, node, self.way, None, Sign.NO_FAILOVER)
        has_served = await serves_without(walker, node, self.way, None)
        if walker.unmet:
            walker.owed = {RESTED}
        return has_served

    def subject(self, order: Sequence[str]) -> str:
        return f"a write while {self.names(order)} is cut off"


def _spare(walker: Walker, node: str) -> None:
    """If the cluster has served without each node, one of these was its leader."""
    evidence, is_new = walker.evidence, node not in walker.spared
    walker.spared.add(node)
    if is_new and walker.spared == {*walker.order} and walker.is_healed:
        evidence.reached[rows.WITHOUT_EACH] = 1
        evidence.reached.setdefault(rows.FAILOVER, 1)


async def serves_without(
    walker: Walker, node: str, way: str, limit_s: float | None, question: str = ""
) -> bool:
    """Separates a node from the others, and waits for a write. Without a limit, it is required."""
    others, led, since_ns = walker.others(node), walker.leader, walker.now()
    name = walker.called(node)
    walker.conditions.set_quiet(is_quiet=True)
    walker.conditions.overwrites = False  # A refused cas is an answer, but no write.
    await walker.leave_out(node, way, is_thorough=node not in walker.spared)
    if limit_s is None:
        before = "" if question else ", and they had served without it before"
        reason = f"The cluster had been healthy until then{before}."
        writer = await require_write(walker, others, way, led, reason=reason, question=question)
        has_served = bool(writer)
    else:
        has_served = bool(await try_write(walker, others, way, led, limit_s))
    waited_ns = walker.now() - since_ns
    if has_served:
        walker.waits_s.append(waited_ns / SECOND)
        walker.tally.failover_ns = max(walker.tally.failover_ns, waited_ns)
        walker.note_write(others, led)
        # The time begins again when the firewall takes over from the gates.
        allowed_s = FIRST_SHARE * walker.parts.recovery_s + walker.failover_limit_s
        if walker.promises.owes_failover and waited_ns > allowed_s * SECOND > 0:
            walker.tally.late_failovers.append((node, since_ns, since_ns + waited_ns))
    result = "took a write" if has_served else f"took no write within {waited_ns / SECOND:.1f} s"
    walker.say(f"{name} was taken away, and the others {result}.")
    return has_served


def _has_served_without(walker: Walker, node: str) -> bool:
    """Whether the others have served without a node, and should still be able to.

    In a system without failover, the node may have become the primary since. So either the system
    has served without each node, or its only leader is among the others.
    """
    has_leader = walker.leader not in ("", node) and not walker.context.seen.sharded
    is_able = walker.spared == {*walker.order} or has_leader
    return node in walker.spared and is_able and walker.parts.recovery_s > 0
