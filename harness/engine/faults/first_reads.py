"""Reads old keys at a restarted node as soon as it answers, in runs on real nodes.

A server may answer before it has loaded its data. The load rarely shows this, because it has moved
on to keys that are empty anyway.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice

from harness.core.cluster import SeesConnections
from harness.core.errors import HarnessError
from harness.core.history.steps import only_reads
from harness.core.operations import Call, Operation, Outcome, is_answer
from harness.core.units import SECOND
from harness.core.util.tasks import start_unless_ending
from harness.engine.clients.worker import Worker
from harness.engine.faults.steady_clients import read_after

NEWEST_KEYS = 2
SHORTEST_S, LONGEST_S, PAUSE_SHARE = 0.04, 0.25, 0.1
"""The pause between two tries is this share of the time since the start, within these limits."""
PORT_S = 3.0
"""For this time, a node without an open port gets no call, because a driver that was refused may
wait for seconds before it connects again."""
LIMIT_S = 10.0
"""The followers of some systems never answer."""


@dataclass(slots=True)
class FirstReads:
    """Starts one additional client for each restart. They are processes of ``worker``."""

    worker: Worker
    tasks: asyncio.TaskGroup
    _started_ns: dict[str, int] = field(default_factory=dict)
    _reading: set[str] = field(default_factory=set)
    _listening: set[str] = field(default_factory=set)
    """The nodes that have opened a port since their last start."""

    def starting(self, node: str, may_call: Callable[[], bool]) -> None:
        """Is called just before a server starts."""
        self._started_ns[node] = self.worker.journal.now()
        self._listening.discard(node)
        if node not in self._reading and (reads := self._reads()):
            self._reading.add(node)
            start_unless_ending(self.tasks, self._read(node, reads, may_call))

    def _reads(self) -> list[Call]:
        """The reads of the newest keys with data, and of the oldest one."""
        operations = self.worker.journal.operations
        newest: list[Call] = []
        for read in self._telling(reversed(operations)):
            if read not in newest:
                newest.append(read)
            if len(newest) == NEWEST_KEYS:
                break
        oldest = islice(self._telling(iter(operations)), 1)
        return [*dict.fromkeys([*newest, *oldest])]

    def _telling(self, operations: Iterator[Operation]) -> Iterator[Call]:
        """The reads that must return data, as far as these operations show."""
        for done in operations:
            call = done.call
            if done.outcome is not Outcome.OK or call.function.session or call.function.local:
                continue
            if read := read_after(call, self.worker.workload.functions):
                yield read
            elif only_reads(call) and call.key is not None and done.result:
                yield call

    async def _read(self, node: str, reads: list[Call], may_call: Callable[[], bool]) -> None:
        """Sends each read until the node answers it. Gives up :data:`LIMIT_S` after the start."""
        try:
            async with self.worker.guest(node) as send:
                while reads and self.worker.is_running and self._age_s(node) < LIMIT_S:
                    if may_call() and (self._age_s(node) > PORT_S or await self._listens(node)):
                        done = await send(reads[0])
                        if is_answer(done.outcome, done.error):
                            del reads[0]
                            continue
                    pause_s = PAUSE_SHARE * self._age_s(node)
                    await asyncio.sleep(min(max(SHORTEST_S, pause_s), LONGEST_S))
        finally:
            self._reading.remove(node)

    def _age_s(self, node: str) -> float:
        return (self.worker.journal.now() - self._started_ns[node]) / SECOND

    async def _listens(self, node: str) -> bool:
        """Whether a node has opened a port since its start. True if the runtime cannot tell."""
        if node in self._listening:
            return True
        network = self.worker.cluster.network
        with suppress(HarnessError, OSError, TimeoutError):
            if not isinstance(network, SeesConnections) or await network.listening(node):
                self._listening.add(node)
        return node in self._listening
