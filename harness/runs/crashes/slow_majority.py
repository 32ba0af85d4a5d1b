"""The recording of ``crash:copies``: single writes, while a majority is slow or paused."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import NamedTuple, cast

from harness.core.cluster import DiskControl, DiskTrouble
from harness.core.operations import Call, Completion, Operation
from harness.core.steps import only_reads
from harness.core.tasks import task_group
from harness.core.units import MILLISECOND
from harness.runs.crashes.cluster_steps import ClusterSteps
from harness.runs.crashes.servers import Servers
from harness.runs.crashes.timeline import READ, WRITE, Timeline

SLOW_SYNC_NS = 120 * MILLISECOND
PAUSE_S = 0.15
"""A longer pause would often cause an election."""
QUIET_S = 0.15
"""The time in which the nodes catch up after a write."""


class Round(NamedTuple):
    """A write that the majority ``slow`` was kept from storing.

    Attributes:
        is_paused: whether it was acknowledged while their servers were paused.
        quiet_ns: a time at which they had been free for a moment, and no call was open.
    """

    write: Operation
    slow: tuple[str, ...]
    is_paused: bool
    quiet_ns: int


class SlowMajority(ClusterSteps):
    """Each node is among the fast ones in turn, so the leader need not be known."""

    def __init__(self, servers: Servers, timeline: Timeline) -> None:
        super().__init__(servers, timeline, patient=True)
        self.running = [*servers.nodes]
        self.rounds: list[Round] = []
        self._pauses: Sequence[str] = ()
        self._resumed_ns = 0

    async def _follow(self, step: str, *, is_near_end: bool) -> None:  # noqa: ARG002
        nodes = self.servers.nodes
        for hinder in (self._with_slow_syncs, self._with_pause):
            for place in range(len(nodes)):
                order = (*nodes[place:], *nodes[:place])
                self.running, slow = [*order], order[(len(nodes) - 1) // 2 :]
                await self._take(WRITE)  # This connects the client.
                await asyncio.sleep(QUIET_S)
                began_ns = self.timeline.now()
                paused_until_ns = await hinder(slow)
                await asyncio.sleep(QUIET_S)
                self.rounds += [
                    Round(write, slow, (write.end or 0) < paused_until_ns, self.timeline.now())
                    for write in self.timeline.acknowledged()
                    if write.start >= began_ns
                ]
        await self._take(WRITE)
        await self._take(READ)

    async def _with_slow_syncs(self, nodes: Sequence[str]) -> int:
        disks = cast(DiskControl, self.servers.disk)
        for node in nodes:
            await disks.trouble(node, DiskTrouble(slow_ns=SLOW_SYNC_NS))
        try:
            await self._take(WRITE)
        finally:
            for node in nodes:
                await disks.trouble(node, DiskTrouble())
        return 0

    async def _with_pause(self, nodes: Sequence[str]) -> int:
        """Returns the end of the pause."""
        self._pauses = nodes
        await self._take(WRITE)
        return self._resumed_ns

    async def _call(self, thread: int, call: Call, node: str, timeout_s: float) -> Completion:
        """A pause begins only with a change, because a read would wait for its end."""
        if not self._pauses or only_reads(call):
            return await super()._call(thread, call, node, timeout_s)
        nodes, self._pauses, processes = self._pauses, (), self.cluster.processes
        await asyncio.gather(*map(processes.pause, nodes))
        async with task_group() as group:
            calling = group.create_task(super()._call(thread, call, node, timeout_s))
            await asyncio.wait([calling], timeout=PAUSE_S)
            self._resumed_ns = self.timeline.now()
            await asyncio.gather(*map(processes.resume, nodes))
        return calling.result()
