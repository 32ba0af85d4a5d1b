"""The calls that faults ask for."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from itertools import islice

from harness.core.faults import FaultRecord
from harness.core.history.steps import only_reads
from harness.core.observations import OwnCalls
from harness.core.operations import Call, Outcome
from harness.core.traits import WorkloadTraits
from harness.engine.clients.worker import Worker
from harness.engine.faults.first_reads import FirstReads
from harness.engine.faults.last_writes import LastWrites
from harness.engine.faults.steady_clients import DRAWS, SteadyClients, has_free_writes, read_after

MOST_OPEN = 60
"""The most additional calls at a time, because each needs a connection and often a thread."""
RECENT = 500
"""How many of the last operations are searched for changed keys."""


class ExtraCalls:
    """Makes no calls, because there is no load, or its script already contains them."""

    def burst(self, node: str, clients: int, calls: int = 1) -> None:
        """See :attr:`FaultContext.burst`."""

    def write(self, node: str) -> None:
        """See :attr:`Observations.write`."""

    def read_back(self, nodes: Collection[str], keys: int) -> None:
        """See :attr:`Observations.read_back`."""

    def own_calls(self, entry: Callable[[str], str]) -> OwnCalls | None:  # noqa: ARG002
        """See :attr:`Observations.own_calls`."""
        return None

    def leave_keys(self) -> None:
        """See :attr:`Observations.leave_keys`."""

    def overtake(self, values: Collection[str]) -> None:
        """See :attr:`Observations.overtake`."""

    def server_starting(self, node: str, may_call: Callable[[], bool]) -> None:
        """Is called just before a fault starts a server. Clients use it through ``node``."""

    def fault_begun(self, fault: FaultRecord) -> None:
        """Is called when a fault has begun."""

    def fault_ending(self, fault: FaultRecord) -> None:
        """Is called shortly before a fault is undone."""


NO_CALLS = ExtraCalls()


@dataclass(frozen=True, slots=True)
class Probes(ExtraCalls):
    """Starts additional clients in ``tasks``. They are processes of the first ``workers``."""

    workers: Sequence[Worker]
    tasks: asyncio.TaskGroup
    records: Mapping[str, FaultRecord]
    stack: AsyncExitStack
    """Closes the clients that stay connected."""
    first_reads: FirstReads

    def server_starting(self, node: str, may_call: Callable[[], bool]) -> None:
        self.first_reads.starting(node, may_call)

    def own_calls(self, entry: Callable[[str], str]) -> OwnCalls:
        return SteadyClients(self._writer(), self.tasks, self.stack, entry)

    def leave_keys(self) -> None:
        WorkloadTraits.of(self.workers[0].workload).leave_keys()

    def overtake(self, values: Collection[str]) -> None:
        WorkloadTraits.of(self.workers[0].workload).overtake(values)

    def fault_begun(self, fault: FaultRecord) -> None:
        if take_key := WorkloadTraits.of(self.workers[0].workload).last_writes:
            LastWrites(self.workers[0], take_key, self.records, self.tasks).begun(fault)

    def fault_ending(self, fault: FaultRecord) -> None:
        if take_key := WorkloadTraits.of(self.workers[0].workload).last_writes:
            LastWrites(self.workers[0], take_key, self.records, self.tasks).ending(fault)

    def _writer(self) -> Worker:
        """The second thread, because the first one often only reads."""
        return self.workers[1 if len(self.workers) > 1 else 0]

    def _room(self) -> int:
        """How many more additional calls may be open now."""
        return MOST_OPEN + len(self.workers) - len(self.workers[0].journal.open)

    def burst(self, node: str, clients: int, calls: int = 1) -> None:
        # Calls at a node that is cut off must leave room for those at the next leader.
        self._writer().burst(node, min(clients, (self._room() + 1) // 2), calls)

    def write(self, node: str) -> None:
        """Sends one write of the workload to a node, if possible the last write of its key."""
        worker = self._writer()
        workload = worker.workload
        if not (has_free_writes(workload.functions) and worker.is_running and self._room() > 0):
            return
        calls: Iterator[Call | None] = (workload.next(worker.thread) for _ in range(DRAWS))
        if take_key := WorkloadTraits.of(workload).last_writes:
            take_key()  # The threads may still have open writes of this first key.
            calls = take_key()
        for call in calls:
            if call and not only_reads(call):
                self.tasks.create_task(self._send(node, [call]))
                return

    def read_back(self, nodes: Collection[str], keys: int) -> None:
        # The load soon leaves a key, and a snapshot may repair a node before the final reads.
        if self.workers[0].is_running and self._room() > 0:
            reads = [*islice(dict.fromkeys(self._reads()), keys)]
            for node in nodes:
                self.tasks.create_task(self._send(node, reads))

    def _reads(self) -> Iterator[Call]:
        """Yields the reads that show the recent acknowledged changes, the newest first."""
        worker = self.workers[0]
        for ended in reversed(worker.journal.operations[-RECENT:]):
            is_done = ended.outcome is Outcome.OK
            if is_done and (read := read_after(ended.call, worker.workload.functions)):
                yield read

    async def _send(self, node: str, calls: Sequence[Call]) -> None:
        async with self.workers[0].guest(node) as send:
            for call in calls:
                if (await send(call)).outcome is not Outcome.OK:
                    return
