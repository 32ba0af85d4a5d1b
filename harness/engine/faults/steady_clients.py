"""Additional clients that stay connected, with which a fault asks single nodes.

A new connection for each call would be slow, and is itself a write in some systems.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_left
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile
from operator import itemgetter

from harness.analysis.service import called_node
from harness.core.history.steps import changed_keys, only_reads, read_of
from harness.core.operations import Call, Completion, Outcome, function, is_answer
from harness.core.traits import WorkloadTraits
from harness.core.util.tasks import start_unless_ending
from harness.engine.clients.worker import NOT_SENT, Worker

STEADY_CLIENTS, MOST_CLIENTS = 32, 256
"""How many clients of a node stay connected, and how many it has at most.

Each makes one call at a time. The further ones serve a long tail, and then close, because servers
limit their connections.
"""
LATEST_READS, OTHER_READS, OLD_READS = 12, 12, 4
"""A look at a node reads the latest keys, some others of its period, and some from before."""
BRIEF_READS = 4
"""A look between two majorities reads only this number of the latest keys."""
POLL_S = 0.05
CONNECT_S = 3.0
"""How long the clients of a tail may take to connect."""
DRAWS = 20
"""How many calls are drawn from the workload to find a write."""

Send = Callable[[Call], Awaitable[Completion]]


def read_after(call: Call, functions: frozenset[str]) -> Call | None:
    """The read that shows the effect of a call. None if there is none."""
    if (read_by := call.function.read_by) in functions:
        return Call(read_by, call.key)
    keys = changed_keys(call)
    return read_of(keys) if keys else None


def _some(reads: Iterable[Call]) -> list[Call]:
    """The first different reads, and a sample of the rest."""
    different = [*dict.fromkeys(reads)]
    rest = different[LATEST_READS:]
    return different[:LATEST_READS] + rest[:: len(rest) // OTHER_READS + 1]


def has_free_writes(functions: frozenset[str]) -> bool:
    """Whether the functions include a write that any client may make.

    A call that depends on its session, such as the release of a lock, belongs to its thread.
    """
    return any(known.changes and not known.session for known in map(function, functions))


@dataclass(slots=True)
class SteadyClients:
    """Implements :class:`~harness.core.observations.OwnCalls` with processes of one thread.

    Attributes:
        stack: closes the clients.
        entry: gives the node that clients call in order to use a node.
    """

    worker: Worker
    tasks: asyncio.TaskGroup
    stack: AsyncExitStack
    entry: Callable[[str], str]
    _idle: defaultdict[str, list[Send]] = field(default_factory=lambda: defaultdict(list))
    _busy: defaultdict[str, int] = field(default_factory=lambda: defaultdict(int))
    _steady: defaultdict[str, int] = field(default_factory=lambda: defaultdict(int))
    _unused_keys: list[Iterator[Call]] = field(default_factory=list)
    _written: list[tuple[int, Call]] = field(default_factory=list)
    """The time of each acknowledged write, and the read that shows it."""

    @property
    def can_read(self) -> bool:
        return bool(self._written)

    def write(self, node: str, *, overwrites: bool = False) -> asyncio.Future[None]:
        return self._start(node, partial(self._write, overwrites))

    @asynccontextmanager
    async def writing_after(
        self, node: str, writes: int, *, overwrites: bool = False
    ) -> AsyncIterator[None]:
        """Connects ``writes`` clients before the block. Each makes one write after the block."""
        cue = asyncio.Event()

        async def write_on_cue(connected: asyncio.Future[None], send: Send) -> None:
            await self._read(self._last_read(), send)  # Many clients connect at their first call.
            connected.set_result(None)
            await cue.wait()
            await self._write(overwrites, send)

        connections = [asyncio.Future[None]() for _ in range(writes)]
        try:
            for connected in connections:
                self._start(node, partial(write_on_cue, connected))
            await asyncio.wait(connections, timeout=CONNECT_S)
            yield
        finally:
            cue.set()

    def _last_read(self) -> list[Call]:
        return [read for _, read in self._written[-1:]]

    def read(self, node: str, since_ns: int | None = None) -> asyncio.Future[None]:
        """Reads the last written key. With ``since_ns``, samples the keys after and before then."""
        reads = self._last_read()
        if since_ns is not None:
            first = bisect_left(self._written, since_ns, key=itemgetter(0))
            stride = first // OLD_READS + 1
            older = self._written[:first][::-stride]
            recent = (read for _, read in reversed(self._written[first:]))
            reads = [*_some(recent), *(read for _, read in older)]
        return self._start(node, partial(self._read, reads))

    def read_latest(self, node: str) -> asyncio.Future[None]:
        latest = [read for _, read in reversed(self._written[-LATEST_READS:])]
        return self._start(node, partial(self._read, [*dict.fromkeys(latest)][:BRIEF_READS]))

    def read_interrupted(self, node: str, since_ns: int) -> None:
        """Waits for a node's open calls, and then reads the keys that it may have changed.

        Only the changes count that began before now, and had not ended at ``since_ns``.
        """
        journal = self.worker.journal
        entry = self.entry(node)
        until_ns = journal.now()
        waiting = {index for index, call in journal.open.items() if call.node == entry}

        async def read_later() -> None:
            while not waiting.isdisjoint(journal.open):  # noqa: ASYNC110
                await asyncio.sleep(POLL_S)
            ended = takewhile(
                lambda done: (done.end or since_ns) >= since_ns, reversed(journal.operations)
            )
            calls = (
                done.call
                for done in ended
                if called_node(done) == entry and done.start < until_ns
                if done.call.function.changes and done.outcome is not Outcome.FAIL
            )
            reads = (read_after(call, self.worker.workload.functions) for call in calls)
            await self._start(node, partial(self._read, _some(filter(None, reads))))

        start_unless_ending(self.tasks, read_later())

    def _start(self, node: str, work: Callable[[Send], Awaitable[None]]) -> asyncio.Future[None]:
        """Runs ``work`` in a new task, with an idle client of the node or a new one.

        A new client stays connected while the node has fewer than :data:`STEADY_CLIENTS`. The work
        is left out if :data:`MOST_CLIENTS` are busy.
        """
        node = self.entry(node)

        async def unless_all_are_busy() -> None:
            if self._busy[node] >= MOST_CLIENTS or not self.worker.is_running:
                return
            self._busy[node] += 1
            try:
                await with_client()
            finally:
                self._busy[node] -= 1

        async def with_client() -> None:
            idle = self._idle[node]
            guest = self.worker.guest(node)
            if not idle and self._steady[node] < STEADY_CLIENTS:
                self._steady[node] += 1
                idle.append(await self.stack.enter_async_context(guest))
            if idle:
                send = idle.pop()
                await work(send)
                idle.append(send)
            else:
                async with guest as send:
                    await work(send)

        return start_unless_ending(self.tasks, unless_all_are_busy())

    async def _read(self, reads: Sequence[Call], send: Send) -> None:
        for read in dict.fromkeys(reads):
            done = await send(read)
            if not is_answer(done.outcome, done.error):
                return

    async def _write(self, overwrites: bool, send: Send) -> None:
        """Makes one write. If it is acknowledged, remembers the read that shows it.

        Unless the write ``overwrites``, it gets a key at which no later write can hide its loss. A
        key whose write was refused is kept for the next write.
        """
        workload = self.worker.workload
        take_key = WorkloadTraits.of(workload).last_writes
        calls = self._drawn()
        if overwrites and (overwrite := WorkloadTraits.of(workload).overwrite):
            calls, take_key = iter([overwrite()]), None
        elif take_key:
            calls = self._unused_keys.pop() if self._unused_keys else take_key()
        call = next(calls, None)
        if call is None:
            return
        done = await send(call)
        if take_key and done.outcome is Outcome.FAIL and not is_answer(done.outcome, done.error):
            self._unused_keys.append(calls)
        elif done.outcome is Outcome.OK and (read := read_after(call, workload.functions)):
            self._written.append((self.worker.journal.now(), read))

    def _drawn(self) -> Iterator[Call]:
        """The writes among the workload's next calls. The others count as failed."""
        workload = self.worker.workload
        if not has_free_writes(workload.functions):
            return
        for _ in range(DRAWS):
            if (call := workload.next(self.worker.thread)) is None:
                return
            if call.function.changes and not (only_reads(call) or call.function.session):
                yield call
            else:
                workload.ended(call, NOT_SENT)
