"""The steps that make an operator's request, except those that change the members."""

from __future__ import annotations

from collections.abc import Sequence

from harness.core import checklist as rows
from harness.core import operators
from harness.nemesis.admin.action import ActionFault
from harness.nemesis.admin.snapshot import SnapshotFault
from harness.nemesis.admin.transfer import TransferFault
from harness.nemesis.walk.conditions import WAITING_S
from harness.nemesis.walk.demands import request
from harness.nemesis.walk.requests import Request
from harness.nemesis.walk.steps.base import NodeStep, Step
from harness.nemesis.walk.walker import Walker, listed
from harness.nemesis.walk.ways import ACTION, COMPACT, TRANSFER


class Compact(Step, frozen=True, kw_only=True, tag="compact"):
    """Lets nodes of the majority compact their logs."""

    way: str = COMPACT

    def is_possible(self, walker: Walker) -> bool:
        return _can_be_asked(self, walker)

    async def take(self, walker: Walker) -> None:
        nodes = tuple(walker.nodes_at(self.nodes))
        words = f"{listed(nodes)} compacted {'their logs' if nodes[1:] else 'its log'}."

        async def attempt() -> bool:
            return await walker.once(SnapshotFault(who="all", order=nodes), COMPACT, words)

        if await request(walker, operators.COMPACT, nodes, attempt):
            walker.evidence.note_change(rows.AFTER_COMPACTION, nodes)
            walker.far_behind |= {*walker.order} - {*walker.majority}

    def subject(self, order: Sequence[str]) -> str:
        return f"a compaction at {self.names(order)}"


class Act(NodeStep, frozen=True, kw_only=True, tag="act"):
    """Calls one of the client's own actions at a node of the majority."""

    way: str = ACTION
    action: str

    def is_possible(self, walker: Walker) -> bool:
        return _can_be_asked(self, walker)

    async def take(self, walker: Walker) -> None:
        node, action = self.node(walker), self.action

        async def attempt() -> bool:
            fault = ActionFault(action=action, order=(node,), at_leader=False)
            return await walker.once(fault, ACTION, f"{action}() was called at {node}.", action)

        await request(walker, action, [node], attempt)

    def subject(self, order: Sequence[str]) -> str:
        return f"a call of {self.action}() at {self.names(order)}"


class Transfer(NodeStep, frozen=True, kw_only=True, tag="transfer"):
    """Lets the leader hand over to a node of its majority."""

    way: str = TRANSFER

    def is_possible(self, walker: Walker) -> bool:
        return _can_be_asked(self, walker) and walker.leader not in ("", self.node(walker))

    async def take(self, walker: Walker) -> None:
        node, leader = self.node(walker), walker.leader

        async def attempt() -> bool:
            fault = TransferFault(order=(node, leader), moves=1)
            return await walker.once(fault, TRANSFER, f"{leader} transferred its leadership.")

        if walker.waiting:
            once = Request(TRANSFER, "", node, WAITING_S)
            walker.say(f"An operator asked for {once.words}.")
            await once.make(walker)
        elif await request(walker, operators.TRANSFER, [node], attempt):
            walker.evidence.note(rows.TRANSFER)
        walker.leader = await walker.conditions.leader(walker.majority)

    def subject(self, order: Sequence[str]) -> str:
        return f"a transfer of the leadership to {self.names(order)}"


def _can_be_asked(step: Step, walker: Walker) -> bool:
    nodes = {*walker.nodes_at(step.nodes)}
    return walker.is_serving and bool(nodes) and nodes <= {*walker.majority}
