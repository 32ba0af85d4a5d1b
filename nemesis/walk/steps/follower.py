"""The steps in which one node falls behind and returns. They need no election."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack
from typing import Self

from harness.core import checklist as rows
from harness.core.cluster.network import GateOrder
from harness.core.points import RECOVERY
from harness.core.units import MILLISECOND, SECOND
from harness.core.wording import counted
from harness.nemesis.faults import until
from harness.nemesis.network.shapes import across, between
from harness.nemesis.walk.conditions import MOMENT_S, READ_S
from harness.nemesis.walk.demands import await_write
from harness.nemesis.walk.links import ANSWER_NS, CLOSED, LOSING, OPEN
from harness.nemesis.walk.pauses import patiently, pause_after
from harness.nemesis.walk.steps.base import NodeStep, Place
from harness.nemesis.walk.steps.crashes import CrashStep
from harness.nemesis.walk.traps import Trap
from harness.nemesis.walk.walker import NO_WRITE, Walker
from harness.nemesis.walk.ways import HOLD

SETTLE_NS = 50 * MILLISECOND
"""How long a node may still work on its files after it has answered, or opened its port."""
MOST_SETTLES = 8
UNSEEN_SETTLE_NS = 300 * MILLISECOND
"""How long a catch-up may take after its first file operation, if followers answer no reads."""


class Miss(NodeStep, frozen=True, kw_only=True, tag="miss"):
    """Lets the other nodes take ``writes`` without a node. If it runs, it is cut off.

    Attributes:
        unanswered: the node first gets this number of writes. It can pass them on, but hears
            nothing, so it may repeat them after its return.
        least_ms: how long the step lasts at least, so that the node's time-outs expire.
    """

    writes: int = 1
    overwrites: bool = False
    unanswered: int = 0
    least_ms: Place = 0

    def is_possible(self, walker: Walker) -> bool:
        return walker.stopped.keys() <= {self.node(walker)} and not walker.removal

    async def take(self, walker: Walker) -> None:
        node, calls, led = self.node(walker), walker.conditions, walker.leader
        others, end_ns = walker.others(node), walker.now() + self.least_ms * MILLISECOND
        calls.set_quiet(is_quiet=True)
        calls.overwrites = self.overwrites
        is_asked = self.unanswered and walker.gates.exist and node not in walker.stopped
        waiting = await self._leave_unanswered(walker, node) if is_asked else []
        await walker.leave_out(node, self.way)
        writer, written = walker.leader, 0
        while written < self.writes and (
            writer := await await_write(walker, others, self.way, writer)
        ):
            written += 1
        walker.is_serving = written == self.writes
        walker.expect(walker.is_serving, NO_WRITE)
        if led not in others:
            walker.leader = await calls.leader(others)
        if written:
            walker.note_write(others, led)
        await asyncio.sleep(max(0, end_ns - walker.now()) / SECOND)
        if not all(call.done() for call in waiting):
            walker.evidence.note_change(rows.AFTER_REQUEST, others)
        writes = ("no write", "a write", f"{written} writes")[min(written, 2)]
        walker.say(f"The others took {writes} without {node}.")

    async def _leave_unanswered(self, walker: Walker, node: str) -> list[asyncio.Future[None]]:
        await walker.gates.order(dict.fromkeys(between(walker.others(node), [node]), CLOSED))
        calls = walker.conditions.write(node, self.unanswered)
        await asyncio.sleep(ANSWER_NS / SECOND)
        walker.say(f"{node} got writes while it could send, but not receive.")
        return calls

    def subject(self, order: Sequence[str]) -> str:
        node = self.names(order)
        if self.unanswered:
            return f"writes that {node} passes on without getting an answer"
        writes = "a write" if self.writes == 1 else f"{self.writes} writes"
        kind = ", with updates and deletions," if self.overwrites else ""
        return f"{writes}{kind} that {node} misses"

    def simpler(self) -> Iterator[Self]:
        plain = self.but(unanswered=0, least_ms=0), self.but(overwrites=False), self.but(writes=1)
        return (step for step in plain if step != self)


class CutCatchUp(NodeStep, frozen=True, kw_only=True, tag="cut catch-up"):
    """Lets a node that is behind get a number of ``messages``, and loses the next ones."""

    way: str = HOLD
    messages: Place = 0

    def is_possible(self, walker: Walker) -> bool:
        return walker.gates.exist and walker.is_only_absent(self.node(walker))

    async def take(self, walker: Walker) -> None:
        node, gates, calls = self.node(walker), walker.gates, walker.conditions
        incoming = between(walker.others(node), [node])
        await gates.order(dict.fromkeys(across([node], walker.others(node)), LOSING))
        await walker.wake([node])
        await walker.let_in()
        await gates.order(dict.fromkeys({*gates.links} - incoming, OPEN))
        since_ns, passed = walker.now(), 0
        until_ns = since_ns + walker.catch_up_ns
        passed_ns = since_ns
        while walker.now() < until_ns and not walker.is_over:
            calls.keep_calling([node], since_ns)
            await asyncio.sleep(pause_after(walker.now() - passed_ns, 2 * MOMENT_S))
            waiting = [*await gates.look(incoming)]
            if waiting and passed == self.messages:
                break
            if waiting:
                await gates.order({waiting[passed % len(waiting)]: GateOrder(False, 1)})
                passed += 1
                passed_ns = walker.now()
        walker.expect(passed == self.messages, "too few messages were sent")
        if not calls.has_answered(node, since_ns):
            walker.evidence.note(rows.CUT_CATCH_UP, node)
        await gates.order(dict.fromkeys(incoming, LOSING))
        await walker.leave_out(node, self.way)
        messages = counted(passed, "message")
        walker.say(f"{node} got {messages}, lost the next ones, and was cut off again.")

    def subject(self, order: Sequence[str]) -> str:
        return f"the loss of messages in a catch-up of {self.names(order)}"


class CrashInStart(CrashStep, frozen=True, kw_only=True, tag="crash in start"):
    """Starts a server that is down, and harms it before it hears from the others."""

    def can_cause(self, walker: Walker) -> bool:
        return walker.is_down_alone(self.node(walker))

    async def cause(self, walker: Walker, trap: Trap, rest: AsyncExitStack) -> str:  # noqa: ARG002
        await trap.arm(RECOVERY, self.point)
        await _start(walker, trap, awaits_ports=True)
        return rows.IN_RECOVERY

    def subject(self, order: Sequence[str]) -> str:
        return self.crash_words(order, "just after its start")


class Return(CrashStep, frozen=True, kw_only=True, tag="return"):
    """Lets a node catch up. With a ``way``, it is harmed in this.

    Without one, it is read at once, before a snapshot or a later write can repair it.
    """

    def can_cause(self, walker: Walker) -> bool:
        return walker.is_only_absent(self.node(walker))

    async def cause(self, walker: Walker, trap: Trap, rest: AsyncExitStack) -> str:  # noqa: ARG002
        node, calls = trap.node, walker.conditions
        is_restarted = node in walker.stopped
        if is_restarted:
            if walker.sees_points:
                await trap.arm(RECOVERY, "")
            await _start(walker, trap)
        if walker.sees_points:
            await trap.arm(walker.catch_up_of(node), self.point)
        await walker.let_in()
        since_ns, links = walker.now(), across([node], walker.others(node))
        calls.read([node])
        if not is_restarted:  # Otherwise the held messages would replace the catch-up.
            await walker.gates.order(dict.fromkeys(links, LOSING))
        await walker.gates.order(dict.fromkeys(walker.gates.links, OPEN))
        walker.say(f"{node} returned{' during writes' if self.writers else ''}.")
        until_ns = since_ns + walker.catch_up_ns
        async with calls.writing(walker.others(node), self.writers):
            while not (await trap.look() or walker.is_over) and walker.now() < until_ns:
                until_ns = min(until_ns, self._end_ns(walker, trap, since_ns))
                pause_s = pause_after(walker.now() - since_ns, 2 * MOMENT_S)
                await asyncio.sleep(min(pause_s, SETTLE_NS / SECOND))
        if self.way and not trap.point and calls.followers_serve:
            walker.expect(calls.has_answered(node, since_ns), "the node had not caught up")
        if not self.way:
            await walker.heal()
            walker.catch_ups_ns.append(walker.now() - since_ns)
            await trap.look()
        return rows.IN_CATCH_UP

    def subject(self, order: Sequence[str]) -> str:
        if self.way:
            return self.crash_words(order, "at the end of a catch-up")
        return f"a read at {self.names(order)} as soon as it returns"

    def _end_ns(self, walker: Walker, trap: Trap, since_ns: int) -> int:
        """When the catch-up will be over, as far as is known now."""
        calls, unknown_ns = walker.conditions, since_ns + walker.catch_up_ns
        if not calls.followers_serve:
            has_begun = trap.passed or not (walker.sees_points and walker.traps.can_aim)
            return walker.now() + UNSEEN_SETTLE_NS if has_begun else unknown_ns
        if calls.has_answered(trap.node, since_ns):
            # A driver or the node itself may have passed the read on, long before the catch-up.
            is_early = walker.now() < since_ns + walker.tally.failover_ns // 4
            if self.point is None and is_early and not trap.passed:
                return unknown_ns
            return walker.now() + (SETTLE_NS if self.way else 0)
        calls.keep_calling([trap.node], since_ns)
        return unknown_ns


async def _start(walker: Walker, trap: Trap, *, awaits_ports: bool = False) -> None:
    """Starts a server behind closed gates, and waits until it stalls or has recovered.

    Some servers open their ports first. So a recovery lasts until its file operations pause.
    """

    async def is_over() -> bool:
        return bool(await trap.look()) or await walker.conditions.is_listening(trap.node)

    await walker.gates.order(dict.fromkeys(across([trap.node], walker.others(trap.node)), LOSING))
    await walker.end_absence(walker.stopped[trap.node])
    await patiently(is_over, READ_S, 4 * MOMENT_S)
    if awaits_ports:
        await walker.conditions.await_ports(trap.node, trap.look)
    for _ in range(MOST_SETTLES):
        passed = trap.passed
        if await until(trap.look, SETTLE_NS / SECOND, 4 * MOMENT_S) or trap.passed == passed:
            break
