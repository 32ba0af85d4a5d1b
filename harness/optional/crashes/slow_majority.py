"""The recording of ``crash:copies``: single writes, while a majority is slow or paused."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from typing import NamedTuple, cast

from harness.core.capabilities.marks import STORING
from harness.core.cluster import DiskControl, DiskTrouble
from harness.core.history.steps import only_reads
from harness.core.operations import Call, Completion, Operation
from harness.core.traits import WorkloadTraits
from harness.core.units import MILLISECOND
from harness.core.util.tasks import task_group
from harness.optional.crashes.cluster_steps import ClusterSteps
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import READ, WRITE, Timeline

SLOW_SYNC_NS = 120 * MILLISECOND
PAUSE_S = 0.15
"""A longer pause would often cause an election."""
TRIES = 3
"""A round needs another write after a refused one, or one that repeats a value."""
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

    @property
    def took_ns(self) -> int:
        return (self.write.end or 0) - self.write.start


class SlowMajority(ClusterSteps):
    """Each node is among the fast ones in turn, so the leader need not be known.

    After an election, the leader may miss its turn. A write that no majority had is then not seen,
    and the search can prove at most that a majority had not synced one.
    """

    def __init__(self, servers: Servers, timeline: Timeline) -> None:
        super().__init__(servers, timeline, patient=True)
        self.running = [*servers.nodes]
        self.rounds: list[Round] = []
        self._pauses: Sequence[str] = ()
        self._resumed_ns = 0
        self._has_labels = WorkloadTraits.of(self.workload).has_payloads

    async def _follow(self, step: str, *, is_near_end: bool) -> None:  # noqa: ARG002
        """Makes one round for each node with slow syncs, then one with a pause, and then reads."""
        nodes = self.servers.nodes
        orders = [(*nodes[place:], *nodes[:place]) for place in range(len(nodes))]
        took_ns = {order: await self._round(order, self._with_slow_syncs) for order in orders}
        # A node that answers early comes first, because a pause may end its leadership.
        for order in sorted(orders, key=took_ns.__getitem__):
            await self._round(order, self._with_pause)
        await self._take(WRITE)
        await self._take(READ)

    async def _round(
        self, order: tuple[str, ...], hinder: Callable[[Sequence[str]], Awaitable[int]]
    ) -> float:
        """Writes at the first node of ``order``, while ``hinder`` holds back the last ones.

        Returns how long the acknowledged write took, in nanoseconds, or infinity if there was none.
        """
        self.running = [*order]
        slow = order[(len(order) - 1) // 2 :]
        await self._take(WRITE)  # This connects the client.
        await asyncio.sleep(QUIET_S)
        for _ in range(TRIES):
            earlier = [write.call for write in self.timeline.acknowledged()]
            paused_until_ns = await hinder(slow)
            await asyncio.sleep(QUIET_S)
            for write in self.timeline.acknowledged()[len(earlier) :]:
                repeats_value = (
                    write.call.f in STORING and self._has_labels and write.call in earlier
                )
                if write.end and not repeats_value:
                    is_paused = write.end < paused_until_ns
                    self.rounds.append(Round(write, slow, is_paused, self.timeline.now()))
                    return write.end - write.start
        return inf

    async def _with_slow_syncs(self, nodes: Sequence[str]) -> int:
        """Writes while the syncs of these nodes are slow. Returns 0, because there is no pause."""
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
        """Writes while these nodes are paused. Returns when the pause ended."""
        self._pauses = nodes
        await self._take(WRITE)
        return self._resumed_ns

    async def _call(self, thread: int, call: Call, node: str, timeout_s: float) -> Completion:
        """Makes a call. If a pause is due, it lasts until the answer, at most ``PAUSE_S``.

        A pause begins only with a change, because a read would wait for its end.
        """
        if not self._pauses or only_reads(call):
            return await super()._call(thread, call, node, timeout_s)
        nodes = self._pauses
        self._pauses = ()
        processes = self.cluster.processes
        await asyncio.gather(*map(processes.pause, nodes))
        async with task_group() as group:
            calling = group.create_task(super()._call(thread, call, node, timeout_s))
            await asyncio.wait([calling], timeout=PAUSE_S)
            self._resumed_ns = self.timeline.now()
            await asyncio.gather(*map(processes.resume, nodes))
        return calling.result()
