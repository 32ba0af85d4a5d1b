"""The step in which the leader hands over to a node that it cannot reach."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from harness.core.faults import Effect, Proof
from harness.core.operators import OutcomeUnknown
from harness.core.protocols import FaultContext, HasTransfer, Resolved
from harness.core.units import SECOND
from harness.nemesis.faults import required
from harness.nemesis.walk.conditions import WAITING_S
from harness.nemesis.walk.steps.base import NodeStep
from harness.nemesis.walk.steps.service import serves_without
from harness.nemesis.walk.walker import Walker
from harness.nemesis.walk.ways import TRANSFER

MEANS = "transfers to absent nodes"
TIMER_SLACK_NS = SECOND // 100
"""A time-out can end slightly early."""


class FailedTransfer(NodeStep, frozen=True, kw_only=True, tag="failed transfer"):
    """Takes a follower away, asks to make it the leader, and requires a write from the others."""

    @property
    def ways(self) -> set[str]:
        return super().ways | {TRANSFER}

    def is_possible(self, walker: Walker) -> bool:
        """Without automatic failover, a system may wait for its operator after this step."""
        fails_over = walker.spared == {*walker.order} and walker.parts.recovery_s > 0
        return walker.is_healed and fails_over and walker.leader not in ("", self.node(walker))

    async def take(self, walker: Walker) -> None:
        node, tally = self.node(walker), walker.tally
        outage = None
        if await serves_without(walker, node, self.way, tally.patience_ns / SECOND):
            outage = await self._outage(walker, node)
        await walker.heal()
        # The same clients are served again now, so they were not stuck.
        if outage and not walker.is_over:
            tally.lost, tally.is_lost_by_transfer = node, True
            tally.lost_ns, tally.gave_up_ns = outage
            walker.obstacle = f"the other nodes no longer serve without {node}"

    def subject(self, order: Sequence[str]) -> str:
        return f"a transfer of the leadership to {self.names(order)}, which is cut off"

    async def _outage(self, walker: Walker, node: str) -> tuple[int, int] | None:
        """Makes the request. Returns the period of the wait if no write has followed."""
        leader, calls = walker.leader, walker.conditions
        if not (part := await walker.inject(_Request(leader, node), TRANSFER, MEANS)):
            return None
        since_ns = walker.now()
        until_ns = since_ns + round(walker.parts.recovery_s * SECOND)
        has_served = await calls.await_write(walker.majority, leader, until_ns)
        await walker.undo(part)
        result = "another write" if has_served else "no further write"
        walker.say(f"{leader} was asked to hand over to {node}, and they took {result}.")
        return None if has_served else (since_ns, until_ns)


@dataclass
class _Request:
    """The fault that asks for a transfer once. It has no effect if the leader refuses."""

    leader: str
    to: str
    error: str = ""

    async def begin(self, context: FaultContext) -> Resolved:
        target = required(context.target, HasTransfer, "the leadership cannot be transferred")
        context.effects.begin(Effect.LEADER_MOVED, (self.leader,))
        asked_ns = context.seen.now()
        try:
            await target.transfer(context.cluster, self.to, WAITING_S)
        except OutcomeUnknown as error:
            # Many leaders answer only when the transfer has ended. After an earlier error, the
            # request may not have arrived.
            if context.seen.now() - asked_ns < WAITING_S * SECOND - TIMER_SLACK_NS:
                self.error = str(error)
        words = f"{self.leader} was asked to hand over to {self.to}, which was cut off"
        return Resolved(words, {"leader": self.leader, "to": (self.to,)})

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        return Proof(not self.error, self.error or "the request was accepted, or had no answer yet")

    async def end(self, context: FaultContext) -> Proof:  # noqa: ARG002
        return Proof(True, "nothing to undo")
