"""The steps that stop servers, or that harm their disks."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import Self

from harness.core import checklist as rows
from harness.core.cluster import DiskTrouble
from harness.core.units import SECOND
from harness.core.util.tasks import cancel_all
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import until
from harness.nemesis.walk.absence import DiskError
from harness.nemesis.walk.conditions import MOMENT_S, WAITING_S
from harness.nemesis.walk.steps.base import NodeStep, Step
from harness.nemesis.walk.walker import NO_WRITE, Walker
from harness.nemesis.walk.ways import EMPTY, KILL, POWER, STALL, STOP, WAYS

MILDER = {POWER: KILL, KILL: STOP}
_OF_ALL = {KILL: rows.ALL_KILLED, POWER: rows.ALL_LOSE_POWER}
STALLED_SYNC_NS = 2 * SECOND


class Stop(Step, frozen=True, kw_only=True, tag="stop"):
    """Pauses, stops or kills servers, or cuts their power. They return when a hop needs one.

    ``writes`` are under way meanwhile.
    """

    way: str
    writes: int = 0

    def _running(self, walker: Walker) -> list[str]:
        """A node that will return with an empty disk is down already."""
        fault = walker.removal[0] if walker.removal else None
        gone = fault.nodes if fault and fault.how == "replace" else ()
        return [
            node for node in walker.nodes_at(self.nodes) if node not in (*walker.stopped, *gone)
        ]

    def is_possible(self, walker: Walker) -> bool:
        return bool(self._running(walker))

    async def take(self, walker: Walker) -> None:
        writer, running = walker.writer, self._running(walker)
        row = ""
        is_whole = walker.is_healed and len(running) == len(walker.order)
        if is_whole and self.writes and self.way in _OF_ALL:
            walker.conditions.overwrites = False
            until_ns = walker.now() + walker.tally.patience_ns
            if await walker.conditions.await_write(running, writer, until_ns):
                row = _OF_ALL[self.way]
            walker.expect(row, NO_WRITE)

        async def write() -> None:
            for _ in range(self.writes):  # One of them is likely to meet the stop.
                walker.conditions.write(writer)
                await asyncio.sleep(MOMENT_S)

        writing = asyncio.create_task(write())
        try:
            await asyncio.sleep(MOMENT_S / 4 if self.writes else 0)
            await walker.stop(running, self.way)
        finally:
            await cancel_all([writing])
        if row and walker.stopped:
            walker.evidence.note(row)

    def subject(self, order: Sequence[str]) -> str:
        nodes = "all nodes" if len(self.nodes) == len(order) else self.names(order)
        return f"{WAYS[self.way].noun} of {nodes}{' during writes' if self.writes else ''}"

    def simpler(self) -> Iterator[Self]:
        if self.way in MILDER:
            yield self.but(way=MILDER[self.way])
        if self.writes:
            yield self.but(writes=0)
        if self.nodes[1:]:
            yield from (self.but(nodes=(node,)) for node in self.nodes)


class KillInSync(NodeStep, frozen=True, kw_only=True, tag="kill in sync"):
    """Kills a server that has written a new value, but has not synced it yet."""

    way: str = KILL

    @property
    def ways(self) -> set[str]:
        return {self.way, STALL}

    def is_possible(self, walker: Walker) -> bool:
        return walker.is_serving and self.node(walker) in walker.majority

    async def take(self, walker: Walker) -> None:
        node, disks = self.node(walker), disks_of(walker.context)
        before = (await disks.counts(node)).slowed

        async def is_syncing() -> bool:
            return (await disks.counts(node)).slowed > before

        await disks.trouble(node, DiskTrouble(slow_ns=STALLED_SYNC_NS))
        try:
            walker.conditions.write(walker.writer)
            if has_begun := await until(is_syncing, WAITING_S, MOMENT_S):
                walker.say(f"{node} began a sync.")
            walker.expect(has_begun, "the server began no sync")
            await walker.stop([node], self.way)
            if has_begun:
                walker.evidence.killed_in_sync.add(node)
        finally:
            await disks.trouble(node, DiskTrouble())

    def subject(self, order: Sequence[str]) -> str:
        return f"a kill of {self.names(order)} between a write and its sync"


class FailDisk(NodeStep, frozen=True, kw_only=True, tag="fail disk"):
    """Lets a disk fail for a moment. Only one server at a time keeps running after this."""

    way: str

    def is_possible(self, walker: Walker) -> bool:
        is_used = walker.is_serving and self.node(walker) in walker.majority
        return is_used and not (walker.failing or walker.emptied or walker.removal)

    async def take(self, walker: Walker) -> None:
        node = self.node(walker)
        fault = DiskError(node=node, way=self.way, calls=walker.conditions, writer=walker.writer)
        walker.failing, walker.is_healed, walker.is_serving = node, False, False
        if await walker.once(fault, self.way, f"{node} {WAYS[self.way].words} for a moment."):
            walker.evidence.note(rows.DISK_ERROR, node)

    def subject(self, order: Sequence[str]) -> str:
        return f"{WAYS[self.way].noun} at {self.names(order)}"


class EmptyDisk(NodeStep, frozen=True, kw_only=True, tag="empty disk"):
    """Restarts a member with an empty disk, while all others are healthy."""

    way: str = EMPTY

    def is_possible(self, walker: Walker) -> bool:
        return walker.is_healed and not walker.emptied

    async def take(self, walker: Walker) -> None:
        walker.emptied = self.node(walker)
        await walker.stop([walker.emptied], EMPTY)
        await walker.heal()

    def subject(self, order: Sequence[str]) -> str:
        return f"a return of {self.names(order)} with an empty disk"
