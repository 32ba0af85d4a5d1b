"""The step in which the leader hands over to a node that it cannot reach."""

from __future__ import annotations

from collections.abc import Sequence

from harness.nemesis.walk.conditions import WAITING_S
from harness.nemesis.walk.demands import WRITE, require_write
from harness.nemesis.walk.requests import Request
from harness.nemesis.walk.steps.base import NodeStep
from harness.nemesis.walk.steps.service import serves_without
from harness.nemesis.walk.walker import NO_WRITE, REFUSABLE, Walker
from harness.nemesis.walk.ways import TRANSFER


class FailedTransfer(NodeStep, frozen=True, kw_only=True, tag="failed transfer"):
    """Takes a follower away, asks to make it the leader, and requires a write from the others."""

    @property
    def ways(self) -> set[str]:
        return super().ways | {TRANSFER}

    def is_possible(self, walker: Walker) -> bool:
        """Without automatic failover, a system may wait for its operator after this step."""
        has_shown = walker.promises.owes_failover and walker.spared == {*walker.order}
        fails_over = bool(self.owed) or has_shown
        is_follower = walker.leader not in ("", self.node(walker))
        return walker.is_healed and fails_over and is_follower and walker.parts.recovery_s > 0

    async def take(self, walker: Walker) -> None:
        node = self.node(walker)
        walker.owed.add(WRITE)  # A replay may lack the opening, which has shown the failover.
        has_served = await serves_without(walker, node, self.way, walker.parts.recovery_s)
        walker.expect(has_served, NO_WRITE)
        if has_served:
            await self._ask(walker, node)
        await walker.heal()

    def subject(self, order: Sequence[str]) -> str:
        return f"a transfer of the leadership to {self.names(order)}, which is cut off"

    async def _ask(self, walker: Walker, node: str) -> None:
        leader = walker.leader
        request = Request(TRANSFER, "", node, WAITING_S, leader)
        if not (part := await walker.inject(request, TRANSFER, REFUSABLE)):
            return
        reason = (
            f"They had served until {leader} was asked to hand over to {node}, "
            "so the cluster does not give up a transfer that fails."
        )
        has_served = await require_write(walker, walker.majority, self.way, leader, reason=reason)
        await walker.undo(part)
        result = "another write" if has_served else "no further write"
        walker.say(f"{leader} was asked to hand over to {node}, and they took {result}.")
