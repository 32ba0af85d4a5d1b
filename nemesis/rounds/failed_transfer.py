"""A transfer of the leadership to a node that cannot take it.

The leader has to give the transfer up, and the node has to rejoin, perhaps from a later term.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from random import Random
from typing import Any, Literal

from harness.core.faults import Effect
from harness.core.protocols import (
    FaultContext,
    HasTransfer,
    NodeStatus,
    ReportsLogs,
    Resolved,
    Variant,
)
from harness.nemesis.faults import having
from harness.nemesis.network.shapes import around, between
from harness.nemesis.rounds.base import (
    POLL_S,
    Steering,
    SteeringFault,
    await_system,
    logs_of,
    transfer,
)
from harness.nemesis.rounds.pace import is_paced

RESUME_S = 7.0
"""How long a fault waits for the next write. The availability check allows less time."""


@dataclass(kw_only=True)
class FailedTransferFault(SteeringFault):
    """Holds the packets of a follower, and transfers the leadership to it. There is one round.

    With ``how="mute"``, the follower still hears the leader, so it begins an election in vain. It
    stays cut off until the others write again. Then its packets arrive, or are lost.
    """

    how: Literal["mute", "away"]

    async def begin(self, context: FaultContext) -> Resolved:
        self.chosen: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        await super().begin(context)
        self.over = True
        waiting: list[asyncio.Future[Any]] = [self.chosen, *self.tasks]
        await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        if not self.chosen.done():
            await self.finish()  # raises the exception that ended the round
        node = self.chosen.result()
        state = "is not heard" if self.how == "mute" else "is cut off"
        words = f"leadership offered to {node}, which {state}"
        effects = having((node,), Effect.INTERRUPTED, Effect.CONFINED)
        return Resolved(words, {"nodes": (node,)}, effects=effects)

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        node = self.followers(rng, leader.node)[0]
        self.chosen.set_result(node)
        mute = between((node,), self.order)
        if self.how == "away":
            await self.hold(context, around(node, self.order))
            context.burst(leader.node, rng.choice((0, 4)))
            await self.hops(2)
        else:
            # The leader must still hear that the follower has all entries.
            await self.hold(context, mute - {(node, leader.node)})
        self.counts["transfers"] += await transfer(context, node, 1.0)
        if self.how == "mute":
            await self.hops(1)
            await self.hold(context, mute)

        async def ends() -> int:
            logs = await logs_of(context)
            return max((it.last_index for it in logs.values()), default=0)

        before = await ends()

        async def resumed() -> bool:
            return await ends() > before

        if is_paced(context) or not isinstance(context.target, ReportsLogs):
            self.counts["resumed"] += await self.written(context, self.order)
        else:
            self.counts["resumed"] += await await_system(context, resumed, RESUME_S, 4 * POLL_S)
        if rng.random() < 0.5:
            self.take(context, self.held)

    def outcome(self) -> str:
        accepted = "accepted" if self.counts["transfers"] else "refused"
        writes = "writes" if self.counts["resumed"] else "no writes"
        return f"the transfer was {accepted}, and {writes} followed"


class FailedTransfer(Steering):
    """Transfers the leadership to a node that cannot take it."""

    name = "failed-transfer"
    letter = "I"
    injection = FailedTransferFault
    requires = (HasTransfer, "its leadership cannot be transferred")
    latency_ms = (2, 4)
    variants: Mapping[str, Variant] = {
        "mute": Variant("the node begins its election, but the others do not hear it"),
        "away": Variant("the node is cut off"),
    }
