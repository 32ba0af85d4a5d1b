"""The steps that harm a server in the middle of its work. Their stored names tell of crashes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack, suppress
from typing import Self

from harness.core import checklist as rows
from harness.core.operators import actions_of
from harness.core.points import LOAD
from harness.core.util.tasks import cancel_all
from harness.nemesis.faults import REFUSED
from harness.nemesis.walk.conditions import MOMENT_S, WAITING_S
from harness.nemesis.walk.harms import harm, may_harm
from harness.nemesis.walk.pauses import patiently
from harness.nemesis.walk.steps.base import NodeStep, Place
from harness.nemesis.walk.traps import IN_SYNC, MISSED_POINT, Trap, Where, where_words
from harness.nemesis.walk.walker import NO_WRITE, OPERATOR_S, Walker
from harness.nemesis.walk.ways import DISK_ERRORS, ENDS, KILL, POWER, STALL, WAIT, WAYS

HEAVY = 8
"""This number of writers without pauses is a heavy load."""
WORK_S = 0.6
"""How long a step waits for its point."""


class CrashStep(NodeStep, frozen=True, kw_only=True):
    """Causes some work. At ``point``, the server crashes, gets an error or waits, as ``way`` says.

    Attributes:
        point: the taken step has the name of the point that it hit, so a replay hits the same.
        writers: the number of clients that write without pauses meanwhile.
        for_ms: how long a disk keeps failing. With 0, it fails once.
    """

    point: Where = ""
    writers: Place = 0
    for_ms: Place = 0

    @property
    def ways(self) -> set[str]:
        return super().ways | (set() if self.point == "" else {STALL})

    def is_possible(self, walker: Walker) -> bool:
        return self.can_cause(walker) and may_harm(walker, self.node(walker), self.way)

    def can_cause(self, walker: Walker) -> bool:
        """Whether the node can do the work now."""
        return walker.serves_with(self.node(walker))

    async def cause(self, walker: Walker, trap: Trap, rest: AsyncExitStack) -> str:
        """Arms the trap, and waits. Returns the row that a crash at a point would reach.

        Work that must last until the harm is done goes into ``rest``.
        """
        raise NotImplementedError

    async def take(self, walker: Walker) -> Self:
        node = self.node(walker)
        walker.conditions.set_quiet(is_quiet=True)
        walker.evidence.forget_changes()
        async with walker.traps.at(node, self.way) as trap, AsyncExitStack() as rest:
            row = await self.cause(walker, trap, rest)
            walker.has_hit_point = bool(trap.point)
            # The taken step has no point if it has hit none, so a replay expects none either.
            walker.expect(trap.point or self.point in ("", None), MISSED_POINT)
            if self.way:
                await harm(walker, trap, row, self.for_ms)
            if self.way in ENDS:
                walker.majority = [other for other in walker.majority if other != node]
        return self.but(point=trap.point) if self.point is None else self

    def crash_words(self, order: Sequence[str], during: str) -> str:
        """The subject of a step that harms its node ``during`` some work."""
        when = where_words(self.point) if isinstance(self.point, str) and self.point else during
        of = "at" if self.way in DISK_ERRORS else "of"
        return f"{WAYS[self.way].noun} {of} {self.names(order)} {when}"

    def simpler(self) -> Iterator[Self]:
        if self.way == POWER:
            yield self.but(way=KILL)
        if self.point != "" and self.way != WAIT:
            yield self.but(point="")
        if self.for_ms:
            yield self.but(for_ms=0)
        if self.writers > 1:
            yield self.but(writers=1)

    def freer(self, walker: Walker) -> Self:
        """A change of the server may have renamed the point, without removing its defect."""
        if not isinstance(self.point, str) or self.point in ("", IN_SYNC, *walker.traps.visits):
            return self
        return self.but(point=walker.traps.similar_to(self.point) or self.point)


class CrashInWrites(CrashStep, frozen=True, kw_only=True, tag="crash in writes"):
    """Harms a node of a serving majority while clients write, after at least ``after_ms``.

    Without this time, the trap is there before the first write.
    """

    after_ms: Place = 0

    async def take(self, walker: Walker) -> Self:
        since_ns, node = walker.now(), self.node(walker)
        taken = await CrashStep.take(self, walker)
        has_written = any(walker.context.seen.acknowledged(walker.order, since_ns))
        walker.expect(has_written or not self.after_ms, NO_WRITE)
        if self.writers >= HEAVY and has_written and self.way in ENDS:
            walker.evidence.note(rows.IN_LOAD, node)
        return taken

    async def cause(self, walker: Walker, trap: Trap, rest: AsyncExitStack) -> str:
        walker.say(f"{self.writers} clients wrote." if self.writers > 1 else "A client wrote.")
        if self.point != "":
            await trap.arm(LOAD, "" if self.after_ms else self.point)
        await rest.enter_async_context(walker.conditions.writing(walker.majority, self.writers))
        await asyncio.sleep(self.after_ms / 1000)
        if self.point != "":
            if self.after_ms:
                await trap.look()
                await trap.arm(LOAD, self.point)
            await patiently(trap.look, WORK_S, 2 * MOMENT_S)
        return rows.IN_WRITE

    def subject(self, order: Sequence[str]) -> str:
        return self.crash_words(order, "during writes")


class CrashInAction(CrashStep, frozen=True, kw_only=True, tag="crash in action"):
    """Harms a node of a serving majority during an operator's action, such as ``compact``."""

    action: str

    def can_cause(self, walker: Walker) -> bool:
        actions = actions_of(walker.context.target, walker.context.cluster)
        return CrashStep.can_cause(self, walker) and self.action in actions

    async def cause(self, walker: Walker, trap: Trap, rest: AsyncExitStack) -> str:  # noqa: ARG002
        action = actions_of(walker.context.target, walker.context.cluster)[self.action]

        async def act() -> None:
            with suppress(*REFUSED):
                await action(trap.node, OPERATOR_S)
            await asyncio.sleep(WAITING_S / 3)  # The work may continue in the background.

        async def is_over() -> bool:
            return bool(await trap.look()) or acting.done()

        await trap.arm(f"{self.action}()", self.point)
        walker.say(f"{self.action}() was called at {trap.node}.")
        acting = asyncio.create_task(act())
        try:
            async with walker.conditions.writing(walker.majority, self.writers):
                await patiently(is_over, OPERATOR_S, 2 * MOMENT_S)
        finally:
            await cancel_all([acting])
        return rows.IN_COMPACTION

    def subject(self, order: Sequence[str]) -> str:
        return self.crash_words(order, f"during or just after {self.action}()")
