"""The steps that remove a member, and add it again."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Self

from harness.core import checklist as rows
from harness.core import operators
from harness.core.units import SECOND
from harness.core.util.tasks import cancel_all
from harness.nemesis.admin.membership import MembersFault, Request
from harness.nemesis.admin.rejoin import member_operator
from harness.nemesis.faults import REFUSED, until
from harness.nemesis.walk.conditions import ASK_S, MOMENT_S, POLL_S, WAITING_S
from harness.nemesis.walk.demands import await_write, request
from harness.nemesis.walk.pauses import patiently
from harness.nemesis.walk.steps.base import Place, Step
from harness.nemesis.walk.steps.hop import Hop
from harness.nemesis.walk.walker import NO_WRITE, OPERATOR_S, Walker, listed
from harness.nemesis.walk.ways import REPLACE, WAYS

MEMBERS_S = 20.0


class _Change(Step, frozen=True, kw_only=True):
    """A change of the members, while this number of ``writers`` write without pauses.

    If it has ``hops``, the leader gets the first request while it is cut off, and the hops follow.
    Then the cluster is connected, and the request is repeated until it succeeds.
    """

    hops: tuple[Hop, ...] = ()
    writers: Place = 0

    @property
    def ways(self) -> set[str]:
        return {self.way, *(hop.way for hop in self.hops)} - {""}

    def simpler(self) -> Iterator[Self]:
        yield from (self.but(hops=self.hops[:kept]) for kept in range(len(self.hops)))
        if self.writers:
            yield self.but(writers=0)

    def moved(self, places: Mapping[int, int]) -> Self | None:
        step = super().moved(places)
        hops = tuple(filter(None, (hop.moved(places) for hop in self.hops)))
        return step.but(hops=hops) if step else None

    async def _interrupt(self, walker: Walker, nodes: Sequence[str], requests: Request) -> None:
        async def ask() -> None:
            await asyncio.sleep(MOMENT_S if self.writers else 0)
            with suppress(*REFUSED):
                await requests()

        async def has_rivals() -> bool:
            leader = await walker.conditions.leader(walker.order, ASK_S[1:2])
            return bool(await walker.conditions.leader({*walker.order} - {leader}, ASK_S[1:2]))

        leader, got = walker.leader or "The leader", ", got writes" if self.writers else ""
        walker.say(f"{leader} was cut off{got}, and was asked to {self.kind} {listed(nodes)}.")
        async with walker.separating([walker.writer], walker.usual_way):
            walker.conditions.write(walker.writer, self.writers)
            asking = asyncio.create_task(ask())
        try:
            await asyncio.sleep(POLL_S * len(nodes))
            if self.kind == "add":  # A server that joins may make the request itself.
                is_listening = partial(walker.conditions.is_listening, nodes[0])
                await patiently(is_listening, WAITING_S, MOMENT_S)
            for hop in self.hops:
                if not walker.is_over:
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
    """Removes a member. It stays removed until the cluster heals again.

    All other nodes must be present. If the member is away, it keeps its data until it is added.

    While the leader is cut off, it is also asked to remove the further ``nodes``. A correct system
    makes only one change at a time. With ``in_turn``, they are removed one after the other instead.
    """

    way: str
    in_turn: bool = False

    def is_possible(self, walker: Walker) -> bool:
        if walker.emptied or walker.failing or not self.nodes:
            return False
        # The reference Raft gets its empty disk at once, so the node must not be held elsewhere.
        keeps_data = self.way != REPLACE or member_operator(walker.context.target) is not None
        is_plain = keeps_data and not (self.hops or self.nodes[1:])
        is_away = walker.is_serving and walker.is_only_absent(walker.order[self.nodes[0]])
        if walker.waiting:  # The waits end after the hops, so that the change can succeed.
            return walker.is_whole and bool(self.hops) and walker.leader not in walker.waiting
        return walker.is_healed or (is_away and is_plain)

    async def take(self, walker: Walker) -> None:
        node, *further = walker.nodes_at(self.nodes)
        also = tuple(further) if self.way != REPLACE and (self.hops or self.in_turn) else ()
        is_away, is_leader = not walker.is_whole, node == walker.leader
        hops, removed = self.hops, tuple[str, ...]()

        async def attempt() -> bool:
            nonlocal hops, removed
            fault = MembersFault(
                how="replace" if self.way == REPLACE else "remove", who="one", order=(node,)
            )
            fault.is_away, fault.also = is_away, also if hops or self.in_turn else ()
            fault.is_disturbed = is_away or bool(hops)
            if hops:
                fault.interrupt = partial(self._interrupt, walker, (node, *also))
            removed, hops = (node,) if hops else (node, *fault.also), ()
            async with walker.conditions.writing(walker.majority, self.writers):
                await asyncio.sleep(POLL_S if self.writers else 0)
                part = await walker.inject(fault, self.way, limit_s=MEMBERS_S)
            walker.is_healed, walker.removal = False, part and (fault, part)
            return part is not None

        asked = [node, *also]
        if not await request(walker, operators.REMOVE, asked, attempt, is_plain=not self.hops):
            return
        walker.roster.removed.update(removed)
        for member in removed:
            walker.say(f"{member} {WAYS[self.way].words}.")
        reached = {
            rows.MEMBERS: True,
            rows.ABSENT_REMOVED: is_away,
            rows.LEADER_REMOVED: is_leader and self.writers,
            rows.TWO_CHANGES: self.hops and also,
        }
        for row in filter(reached.__getitem__, reached):
            walker.evidence.note(row)
        walker.evidence.note_change(rows.AFTER_MEMBERS, walker.order)
        others = walker.majority = [other for other in walker.order if other not in removed]
        walker.is_serving = not walker.is_over and bool(await await_write(walker, others))
        walker.expect(walker.is_serving, NO_WRITE)
        walker.leader = await walker.conditions.leader(others)

    def subject(self, order: Sequence[str]) -> str:
        words = f"{'an interrupted' if self.hops else 'the'} removal of {self.names(order)}"
        return f"{words} during writes" if self.writers else words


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
