"""The steps that do what an operator does."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Self

from harness.core import checklist as rows
from harness.core.units import SECOND
from harness.core.util.tasks import cancel_all
from harness.nemesis.admin.action import ActionFault
from harness.nemesis.admin.membership import MembersFault, Request
from harness.nemesis.admin.snapshot import SnapshotFault
from harness.nemesis.admin.transfer import TransferFault
from harness.nemesis.faults import REFUSED, until
from harness.nemesis.walk.conditions import ASK_S, POLL_S
from harness.nemesis.walk.steps.base import NodeStep, Step
from harness.nemesis.walk.steps.hop import Hop
from harness.nemesis.walk.walker import OPERATOR_S, Walker, listed
from harness.nemesis.walk.ways import ACTION, COMPACT, REPLACE, TRANSFER, WAYS

MEMBERS_S = 20.0


class Compact(Step, frozen=True, kw_only=True, tag="compact"):
    """Lets nodes of the majority compact their logs."""

    way: str = COMPACT

    def is_possible(self, walker: Walker) -> bool:
        return _can_be_asked(self, walker)

    async def take(self, walker: Walker) -> None:
        nodes = tuple(walker.nodes_at(self.nodes))
        words = f"{listed(nodes)} compacted {'their logs' if nodes[1:] else 'its log'}."
        if await walker.once(SnapshotFault(who="all", order=nodes), COMPACT, words):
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
        fault = ActionFault(action=action, order=(node,), at_leader=False)
        await walker.once(fault, ACTION, f"{action}() was called at {node}.", action)

    def subject(self, order: Sequence[str]) -> str:
        return f"a call of {self.action}() at {self.names(order)}"


class Transfer(NodeStep, frozen=True, kw_only=True, tag="transfer"):
    """Lets the leader hand over to a node of its majority."""

    way: str = TRANSFER

    def is_possible(self, walker: Walker) -> bool:
        return _can_be_asked(self, walker) and walker.leader not in ("", self.node(walker))

    async def take(self, walker: Walker) -> None:
        node, leader = self.node(walker), walker.leader
        fault = TransferFault(order=(node, leader), moves=1)
        if await walker.once(fault, TRANSFER, f"{leader} transferred its leadership."):
            walker.evidence.note(rows.TRANSFER)
        walker.leader = await walker.conditions.leader(walker.majority)

    def subject(self, order: Sequence[str]) -> str:
        return f"a transfer of the leadership to {self.names(order)}"


def _can_be_asked(step: Step, walker: Walker) -> bool:
    nodes = {*walker.nodes_at(step.nodes)}
    return walker.is_serving and bool(nodes) and nodes <= {*walker.majority}


class _Change(Step, frozen=True, kw_only=True):
    """A change of the members.

    If it has ``hops``, the leader gets the first request while it is cut off, and the hops follow.
    Then the cluster is connected, and the request is repeated until it succeeds.
    """

    hops: tuple[Hop, ...] = ()

    @property
    def ways(self) -> set[str]:
        return {self.way, *(hop.way for hop in self.hops)} - {""}

    def simpler(self) -> Iterator[Self]:
        return (self.but(hops=self.hops[:kept]) for kept in range(len(self.hops)))

    def moved(self, places: Mapping[int, int]) -> Self | None:
        step = super().moved(places)
        hops = tuple(filter(None, (hop.moved(places) for hop in self.hops)))
        return step.but(hops=hops) if step else None

    async def _interrupt(self, walker: Walker, nodes: Sequence[str], request: Request) -> None:
        async def ask() -> None:
            with suppress(*REFUSED):
                await request()

        async def has_rivals() -> bool:
            leader = await walker.conditions.leader(walker.order, ASK_S[1:2])
            return bool(await walker.conditions.leader({*walker.order} - {leader}, ASK_S[1:2]))

        leader = walker.leader or "The leader"
        walker.say(f"{leader} was cut off, and asked to {self.kind} {listed(nodes)}.")
        async with walker.separating([walker.writer], walker.usual_way):
            asking = asyncio.create_task(ask())
        try:
            await asyncio.sleep(POLL_S * len(nodes))
            for hop in self.hops:
                await hop.take(walker)
            await walker.reconnect()
            others = [other for other in walker.order if other != nodes[0]]
            await walker.conditions.await_write(
                others, "", walker.now() + round(OPERATOR_S * SECOND)
            )
            # The next request must not go to a leader that has not heard of its successor.
            await until(has_rivals, OPERATOR_S, none=True)
            await asking
        finally:
            await cancel_all([asking])


class Remove(_Change, frozen=True, kw_only=True, tag="remove"):
    """Removes a member of a healed cluster. It stays removed until the cluster heals again.

    While the leader is cut off, it is also asked to remove the further ``nodes``. A correct system
    makes only one change at a time. With ``in_turn``, they are removed one after the other instead.
    """

    way: str
    in_turn: bool = False

    def is_possible(self, walker: Walker) -> bool:
        return walker.is_healed and not walker.emptied and bool(self.nodes)

    async def take(self, walker: Walker) -> None:
        node, *further = walker.nodes_at(self.nodes)
        fault = MembersFault(
            how="replace" if self.way == REPLACE else "remove", who="one", order=(node,)
        )
        if self.hops:
            fault.also = tuple(further) if self.way != REPLACE else ()
            fault.interrupt = partial(self._interrupt, walker, (node, *fault.also))
        elif self.in_turn and self.way != REPLACE:
            fault.also = tuple(further)
        removed = (node,) if self.hops else (node, *fault.also)
        part = await walker.inject(fault, self.way, limit_s=MEMBERS_S)
        walker.is_healed = False
        if part:
            walker.removal = fault, part
            for member in removed:
                walker.say(f"{member} {WAYS[self.way].words}.")
            walker.evidence.note(rows.MEMBERS)
            walker.evidence.note_change(rows.AFTER_MEMBERS, walker.order)
            others = walker.majority = [other for other in walker.order if other not in removed]
            until_ns = walker.now() + walker.tally.patience_ns
            walker.is_serving = bool(await walker.conditions.await_write(others, "", until_ns))
            walker.leader = await walker.conditions.leader(others)

    def subject(self, order: Sequence[str]) -> str:
        return f"{'an interrupted' if self.hops else 'the'} removal of {self.names(order)}"


class Add(_Change, frozen=True, kw_only=True, tag="add"):
    """Adds the removed member again, and heals the cluster."""

    def is_possible(self, walker: Walker) -> bool:
        return walker.removal is not None

    async def take(self, walker: Walker) -> None:
        assert walker.removal
        fault, _ = walker.removal
        fault.interrupt = partial(self._interrupt, walker, fault.nodes) if self.hops else None
        await walker.heal()
        walker.evidence.note_change(rows.AFTER_MEMBERS, walker.order)

    def subject(self, order: Sequence[str]) -> str:  # noqa: ARG002
        return f"{'an interrupted' if self.hops else 'the'} addition of a member"
