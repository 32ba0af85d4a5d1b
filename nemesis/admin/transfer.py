"""Leadership transfers, as an operator may ask for them."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass

from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect, Proof
from harness.core.operators import ACTION_S, TRANSFER, OutcomeUnknown, leader_of, operator_of
from harness.core.protocols import (
    FaultContext,
    HasLeader,
    HasTransfer,
    NodeStatus,
    Resolved,
    Variant,
)
from harness.core.values import Value
from harness.nemesis.faults import REFUSED, give_up_if_late, required
from harness.nemesis.planner import Draft, Family

ASK_S = 1.0
BEGIN_LIMIT_S = 50.0
"""How long a fault waits for a leader. Other faults of the run may have taken the majority away."""
MOVE_LIMIT_S = 1.0
"""How long a transfer may take. The old leader gives it up after an election timeout."""
STATUS_S = 0.2
POLL_S = 0.01
SLOWER = 5
"""How much longer all waits are for a third-party system, whose speed is unknown."""
OPERATOR_LIMIT_S = 25.0
"""Replaces ``BEGIN_LIMIT_S`` there, so that there is time for a last action that hangs."""


@dataclass(kw_only=True)
class TransferFault:
    """Transfers the leadership ``moves`` times, each time to the next node of ``order``."""

    order: tuple[str, ...]
    moves: int
    method = TRANSFER

    def __post_init__(self) -> None:
        self.leaders: list[NodeStatus] = []
        """All leaders, including the first one."""
        self.factor = 1
        self.refusal = ""

    def again(self, order: tuple[str, ...]) -> TransferFault:
        return TransferFault(order=order, moves=1)

    async def begin(self, context: FaultContext) -> Resolved:
        """Asks for transfers until all have succeeded or the time is over.

        Raises:
            EnvironmentFailure: no transfer succeeded in time.
        """
        why = "the leadership of this system cannot be transferred"
        target = required(context.target, HasTransfer, why)
        loop, operator = asyncio.get_running_loop(), operator_of(target)
        deadline = loop.time() + (OPERATOR_LIMIT_S if operator else BEGIN_LIMIT_S)
        self.factor = SLOWER if operator else 1
        turn = 0
        while len(self.leaders) <= self.moves and loop.time() < deadline and not context.is_late():
            leader = await self._leader(context)
            if leader is not None:
                self.leaders = self.leaders or [leader]
                others = [node for node in self.order if node != leader.node]
                to = others[turn % len(others)]
                turn += 1
                if turn == 1:
                    context.effects.begin(Effect.LEADER_MOVED, (leader.node,))
                try:
                    await target.transfer(context.cluster, to, ACTION_S if operator else ASK_S)
                    await self._await_move(context, leader)
                    continue
                except REFUSED as error:
                    context.seen.last_refusal = str(error)
                    self.refusal = f": {error}" if operator else ""
                    if isinstance(error, OutcomeUnknown):
                        # Some leaders close their connections when they step down.
                        await self._await_move(context, leader, only_to=to)
            await asyncio.sleep(POLL_S * self.factor)
        if len(self.leaders) < 2:
            give_up_if_late(context, "a transfer")
            raise EnvironmentFailure(f"no node took over the leadership{self.refusal}")
        first, *others = (status.node for status in self.leaders)
        words = f"leadership transferred from {first} to {', then '.join(others)}"
        return Resolved(words, {"leader": first, "to": tuple(others)})

    async def _leader(self, context: FaultContext) -> NodeStatus | None:
        target = required(context.target, HasLeader, "the client does not name the leader")
        return leader_of(await target.statuses(context.cluster, STATUS_S * self.factor))

    async def _await_move(
        self, context: FaultContext, before: NodeStatus, only_to: str = ""
    ) -> None:
        """Waits for a leader in a later term, or without terms for another one. Records it."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + MOVE_LIMIT_S * self.factor
        while loop.time() < deadline:
            leader = await self._leader(context)
            if leader and (
                leader.term > before.term if before.term else leader.node != before.node
            ):
                if leader.node != before.node and only_to in ("", leader.node):
                    self.leaders.append(leader)
                return
            await asyncio.sleep(POLL_S * self.factor)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Checks that another node became the leader."""
        leaders = ", then ".join(
            f"{it.node} in term {it.term}" if it.term else it.node for it in self.leaders
        )
        figures: dict[str, Value] = {"terms": tuple(it.term for it in self.leaders)}
        return Proof(len(self.leaders) > 1, f"leader: {leaders or 'none'}", figures)

    async def end(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Does nothing, because any node may be the leader."""
        return Proof(True, "nothing to undo")


class Transfer(Family):
    """Transfers the leadership, once or several times in a row. By default, the two alternate."""

    name = capability = "transfer"
    letter = "T"
    least_nodes = 2
    colour = "membership"
    injection = TransferFault
    requires = HasTransfer, "its leadership cannot be transferred on request"
    variants: Mapping[str, Variant] = {
        "once": Variant("one transfer"),
        "row": Variant("several transfers, each as soon as the new leader is known"),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        moves = 1 if draft.variant == "once" else draft.rng.randint(2, 4)
        return {"moves": moves, "order": draft.order()}
