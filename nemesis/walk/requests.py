"""An operator's request that is made only once, because the system may rightly refuse it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from harness.core.errors import NodeFailure
from harness.core.faults import Effect, Proof
from harness.core.operators import OutcomeUnknown, actions_of
from harness.core.protocols import FaultContext, HasTransfer, Resolved
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.walk.walker import STORM, Part, Walker
from harness.nemesis.walk.ways import TRANSFER

TIMER_SLACK_S = 0.01
"""A time-out can end slightly early."""


@dataclass
class Request:
    """The fault that asks for a transfer to a node, or for an action there.

    Attributes:
        action: the client's own method, if the way is an action.
        leader: the node that is to hand over, if it is certain.
    """

    way: str
    action: str
    node: str
    limit_s: float
    leader: str = ""
    _error: str = ""

    @property
    def words(self) -> str:
        if self.way == TRANSFER:
            return f"a transfer of the leadership to {self.node}"
        return f"a call of {self.action or self.way}() at {self.node}"

    async def make(self, walker: Walker) -> None:
        """Begins and ends the fault beside other ones."""
        await walker.undo(Part((await walker.begin_part(self, self.way)).id, STORM))

    async def begin(self, context: FaultContext) -> Resolved:
        actions, name = actions_of(context.target, context.cluster), self.action or self.way
        facts: dict[str, Value] = {"leader": self.leader, "to": (self.node,)} if self.leader else {}
        if self.way == TRANSFER and isinstance(context.target, HasTransfer):
            actions[TRANSFER] = partial(context.target.transfer, context.cluster)
            leaders = (self.leader,) if self.leader else context.cluster.nodes
            context.effects.begin(Effect.LEADER_MOVED, leaders)
        if name not in actions:
            raise NodeFailure(f"the client has no {name}()")
        asked_ns = context.seen.now()
        try:
            await actions[name](self.node, self.limit_s)
        except OutcomeUnknown as error:
            # Many servers answer only when the work is done. After an earlier error, the request
            # may not have arrived.
            if (context.seen.now() - asked_ns) / SECOND < self.limit_s - TIMER_SLACK_S:
                self._error = str(error)
        return Resolved(self.words, facts)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        words = self._error or "the request was accepted, or had no answer yet"
        return Proof(not self._error, words)

    async def end(self, context: FaultContext) -> Proof:  # noqa: ARG002
        return Proof(True, "nothing to undo")
