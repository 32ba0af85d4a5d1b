"""Leadership transfers, as an operator may ask for them."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, HasTransfer, NodeStatus, Resolved, Variant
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


@dataclass(kw_only=True)
class TransferFault:
    """Transfers the leadership ``moves`` times, each time to the next node of ``order``."""

    order: tuple[str, ...]
    moves: int

    def __post_init__(self) -> None:
        self.leaders: list[NodeStatus] = []
        """All leaders, including the first one."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Asks for transfers until all have succeeded or the time is over.

        Raises:
            EnvironmentFailure: no transfer succeeded in time.
        """
        why = "the leadership of this system cannot be transferred"
        target = required(context.target, HasTransfer, why)
        loop = asyncio.get_running_loop()
        deadline = loop.time() + BEGIN_LIMIT_S
        turn = 0
        while len(self.leaders) <= self.moves and loop.time() < deadline and not context.is_late():
            leader = await context.leading(STATUS_S)
            if leader is not None:
                self.leaders = self.leaders or [leader]
                others = [node for node in self.order if node != leader.node]
                to = others[turn % len(others)]
                turn += 1
                if turn == 1:
                    context.effects.begin(Effect.LEADER_MOVED, (leader.node,))
                with suppress(*REFUSED):
                    await target.transfer(context.cluster, to, ASK_S)
                    await self._await_move(context, leader)
                    continue
            await asyncio.sleep(POLL_S)
        if len(self.leaders) < 2:
            give_up_if_late(context, "a transfer")
            raise EnvironmentFailure("no node took over the leadership")
        first, *others = (status.node for status in self.leaders)
        words = f"leadership transferred from {first} to {', then '.join(others)}"
        return Resolved(words, {"leader": first, "to": tuple(others)})

    async def _await_move(self, context: FaultContext, before: NodeStatus) -> None:
        """Waits for a leader in a later term, and records it."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + MOVE_LIMIT_S
        while loop.time() < deadline:
            leader = await context.leading(STATUS_S)
            if leader is not None and leader.term > before.term:
                self.leaders += [leader] if leader.node != before.node else []
                return
            await asyncio.sleep(POLL_S)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Checks that the leadership moved: another node became leader in a later term."""
        leaders = ", then ".join(f"{it.node} in term {it.term}" for it in self.leaders)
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
