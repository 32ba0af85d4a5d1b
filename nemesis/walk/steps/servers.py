"""The steps that stop servers, or that empty their disks."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import Self

from harness.core import checklist as rows
from harness.core.units import MILLISECOND
from harness.core.util.tasks import cancel_all
from harness.nemesis.walk.conditions import MOMENT_S
from harness.nemesis.walk.steps.base import NodeStep, Place, Step
from harness.nemesis.walk.walker import NO_WRITE, Walker
from harness.nemesis.walk.ways import EMPTY, KILL, POWER, STOP, WAYS

MILDER = {POWER: KILL, KILL: STOP}
_OF_ALL = {KILL: rows.ALL_KILLED, POWER: rows.ALL_LOSE_POWER}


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


class EmptyDisk(NodeStep, frozen=True, kw_only=True, tag="empty disk"):
    """Restarts a member with an empty disk, while all others are healthy.

    If they have served without it, it stays cut off for ``alone_ms``, and gets reads and writes.
    """

    way: str = EMPTY
    alone_ms: Place = 0

    def is_possible(self, walker: Walker) -> bool:
        node = self.node(walker)
        is_spare = walker.is_serving and walker.is_only_absent(node) and node not in walker.stopped
        is_harmed = walker.emptied or walker.harmed
        return (walker.is_healed or is_spare) and not is_harmed

    async def take(self, walker: Walker) -> None:
        node = self.node(walker)
        is_cut_off = node not in walker.majority
        await walker.stop([node], EMPTY)
        if node in walker.stopped:
            walker.emptied = node
            walker.evidence.note(rows.LOST_VOLUME, node)
            if is_cut_off:
                await self._call_alone(walker, node)
        await walker.heal()

    async def _call_alone(self, walker: Walker, node: str) -> None:
        """The checks judge the answers."""
        await walker.wake([node])
        until_ns = walker.now() + self.alone_ms * MILLISECOND
        has_written = await walker.conditions.await_write([node], node, until_ns)
        await walker.conditions.read_copies([node], 0)
        walker.say(f"It took {'a' if has_written else 'no'} write while it was cut off.")

    def subject(self, order: Sequence[str]) -> str:
        return f"a return of {self.names(order)} with an empty disk"
