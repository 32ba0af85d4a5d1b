"""Writes at the nodes that a fault separates from the majority, in runs on real nodes.

An old leader may wrongly acknowledge writes at the moment of its return. The load rarely shows
this. Few of its calls meet that moment, and a write that has waited for seconds overlaps other
writes of its key, which may have overwritten it. So additional clients make the last write of a
key. If such a write is acknowledged, every later read must return it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from harness.analysis.reachability import spared_majority
from harness.core.cluster.services import called_nodes
from harness.core.faults import FaultRecord
from harness.core.operations import Call, is_answer
from harness.core.units import SECOND
from harness.engine.clients.worker import POLL_S, Worker

EVERY_S = 0.08
"""The longest time between two writes at a node that is about to return."""
MOST = 16
"""How many of these writes may wait at one node, because each needs a connection."""
RETURN_S = 3.0
"""How long writes continue after the fault, because TCP may take seconds to send again."""
ENOUGH = 2
"""A node has returned when it has answered this number of writes that began after the fault."""


@dataclass(slots=True)
class _Visit:
    """The writes at one node for one fault. Only the ``newest`` client tries again."""

    node: str
    fault: str
    newest: asyncio.Task[None] | None = None
    spare: list[Iterator[Call]] = field(default_factory=list)
    called_ns: int = 0
    answers: int = 0


@dataclass(slots=True)
class LastWrites:
    """Starts the additional clients in ``tasks``. They are processes of the thread ``worker``."""

    worker: Worker
    take_key: Callable[[], Iterator[Call]]
    records: Mapping[str, FaultRecord]
    tasks: asyncio.TaskGroup

    def begun(self, fault: FaultRecord) -> None:
        """Writes once, because a leader may refuse writes as soon as it misses its followers."""
        for visit in self._visits(fault):
            self.tasks.create_task(self._write(visit))

    def ending(self, fault: FaultRecord) -> None:
        """Keeps writing until the nodes have returned."""
        for visit in self._visits(fault):
            self.tasks.create_task(self._until_return(visit))

    def _visits(self, fault: FaultRecord) -> list[_Visit]:
        """Returns a visit for each called voter outside the majority that a fault has spared."""
        nodes = self.worker.cluster.nodes
        spared = spared_majority(fault, nodes)
        called = [node for node in called_nodes(self.worker.cluster) if node in fault.voters(nodes)]
        return [_Visit(node, fault.id) for node in called if spared and node not in spared]

    def _undone_s(self, visit: _Visit) -> float:
        """The time since the fault was undone, or 0."""
        ended_ns = self.records[visit.fault].ended_ns
        return 0 if ended_ns is None else (self.worker.journal.now() - ended_ns) / SECOND

    def _every_s(self, visit: _Visit) -> float:
        """The time between writes grows after the fault, because a follower may refuse them all."""
        return EVERY_S * max(1, 2 * self._undone_s(visit))

    def _is_over(self, visit: _Visit) -> bool:
        forbidden = self.worker.is_avoided(visit.node) or self.worker.only_reads(visit.node)
        returned = visit.answers >= ENOUGH or self._undone_s(visit) > RETURN_S
        return forbidden or returned or not self.worker.is_running

    async def _until_return(self, visit: _Visit) -> None:
        """Starts a further client whenever the node has had no new write for a while."""
        waiting: set[asyncio.Task[None]] = set()
        while not self._is_over(visit):
            waiting = {task for task in waiting if not task.done()}
            quiet_s = (self.worker.journal.now() - visit.called_ns) / SECOND
            if quiet_s >= self._every_s(visit) and len(waiting) < MOST:
                visit.newest = self.tasks.create_task(self._write(visit))
                waiting.add(visit.newest)
            await asyncio.sleep(POLL_S)

    async def _write(self, visit: _Visit) -> None:
        """Writes one key until the node answers, or another client has taken over."""
        calls = self._key(visit.spare)
        async with self.worker.guest(visit.node) as send:
            while not self._is_over(visit):
                visit.called_ns = self.worker.journal.now()
                is_after_fault = self._undone_s(visit) > 0
                done = await send(next(calls))
                if is_answer(done.outcome, done.error):
                    if is_after_fault:
                        visit.answers += 1
                    return
                await asyncio.sleep(self._every_s(visit) / 2)
                if visit.newest is not asyncio.current_task():
                    visit.spare.append(calls)
                    return

    def _key(self, spare: list[Iterator[Call]]) -> Iterator[Call]:
        """The writes of a key at which the threads have no open writes, as far as possible.

        So a key that was just taken from them stays ``spare`` until the next client needs it. The
        first client takes another key at once, which no thread has used.
        """
        if len(spare) < 2:
            spare.append(self.take_key())
        return spare.pop(0) if len(spare) > 1 else self.take_key()
