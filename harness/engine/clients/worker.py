"""Client threads, which send the workload's calls to the nodes.

In the history, each thread appears as a process, which makes one call after the other. If the
outcome of a call is unknown, the call may still take effect later. Its process must then make no
further call, so the thread continues as a new process.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from harness.core.clients.user_code import returned
from harness.core.cluster import Cluster
from harness.core.history.steps import changed_keys, only_reads, read_of
from harness.core.operations import Call, Completion, Outcome, is_answer
from harness.core.protocols import Client, Workload
from harness.core.traits import ClientTraits, WorkloadTraits
from harness.core.util.tasks import task_group
from harness.core.util.timers import TimeLimit, Timer
from harness.core.values import Value
from harness.engine.clients.queues import Queues
from harness.engine.clients.routes import Route
from harness.engine.journal import Journal

MakeClient = Callable[[Cluster, str, int], Client]
"""Makes the client with which a process calls a node, like :meth:`Target.client`."""

FAILURE_PAUSE_S = 0.05
"""How long a thread waits after a definite failure. A dead node refuses calls at once, and would
otherwise flood the history with failures."""

CONFLICTS = 8
"""This number of calls may fail without a pause after a change has succeeded.

Such failures are usually conflicts, and many bugs need many conflicts.
"""

POLL_S = 0.01
"""How long a thread waits before it checks again whether clients may call its node.

The pauses grow up to :data:`NAP_S`, because each check costs processor time.
"""

NAP_S = 0.5
"""The longest time that a thread sleeps at once, so that it notices when the load is stopped."""

BURST_EVERY = 16

_GOLDEN = (5**0.5 - 1) / 2
"""Its multiples spread evenly between 0 and 1."""

GUEST_S = 0.5
"""How long a thread waits for an answer from another node than its own.

Then the call continues in the background. Otherwise all threads would wait for a leader that is cut
off, and none would call the new leader.
"""

LATE_S = 0.1
"""How long a thread pauses between calls after the planned end of the load.

This applies only to runs without a fixed rate of calls.
"""

PAIR_EVERY = 4
"""One of this number of commits is followed at once by a read of its keys."""

GRACE_S = 1.0
"""If a client has not ended a call this long after the call's timeout, the engine ends it."""

NOT_SENT = Completion(Outcome.FAIL, error="not sent")
"""What a workload learns about a call that no client has made."""


class Pacing(Protocol):
    """Decides when a client thread makes its calls."""

    def due_s(self, thread: int, now_s: float) -> float:
        """The time of the thread's next call, at or after ``now_s``.

        Both times are in seconds since the start of the load.
        """

    def extra(self, thread: int) -> int:
        """How many extra calls the thread makes together with the call that is due."""


@dataclass(slots=True)
class Pace:
    """Lets threads call at a constant rate.

    Each thread has its own time slots, which alternate with those of the other threads. A thread
    skips the slots that it missed while it waited for an answer. If it made these calls later,
    there would be a burst of calls after each fault. The burst would hide how the system normally
    behaves after a fault.

    Attributes:
        rate: calls per second of all threads together. 0: every thread calls as soon as it can.
        burst: every 16th time, a thread makes this number of calls at once instead of one.
        until_s: the planned end of the load. The load lasts longer if a fault is late. Threads
            without a rate then pause between calls, so that they do not delay the fault further.
        shift_s: how much later all time slots are.
        in_step: whether all threads have the same slots, so that even fast calls overlap.
        share: which part of its slots each thread uses.
    """

    rate: float
    threads: int
    burst: int = 1
    until_s: float = math.inf
    shift_s: float = 0.0
    in_step: bool = False
    _made: Counter[int] = field(default_factory=Counter, repr=False)
    share: float = 1.0

    def extra(self, thread: int) -> int:
        """Returns ``burst`` - 1 if the thread makes a burst of calls now, otherwise 0."""
        if self.burst == 1:
            return 0
        self._made[thread] += 1
        return self.burst - 1 if (self._made[thread] + 5 * thread) % BURST_EVERY == 0 else 0

    def due_s(self, thread: int, now_s: float) -> float:
        """The thread's first slot at or after ``now_s``."""
        if self.rate <= 0:
            return now_s if now_s < self.until_s else now_s + LATE_S
        period = self.threads / self.rate
        offset = (0 if self.in_step else thread / self.rate) + self.shift_s
        turns = max(0, -int(-(now_s - offset) // period))
        while self.share < 1 and (turns * _GOLDEN + thread / self.threads) % 1 >= self.share:
            turns += 1
        return offset + turns * period


class ReadAfterWrite:
    """Lets a waiting client read a key right after another client has changed it at another node.

    This finds stale reads. A node that lags behind usually returns old data only in the first
    moments after a write, so reads at other times rarely notice it.

    If the system may return old data to other clients, the client that changed the key reads it
    itself. This shows whether clients read their own writes.
    """

    def __init__(self, *, own: bool = False) -> None:
        """``own`` means that clients read the keys that they have changed themselves."""
        self._own = own
        self._changed: dict[int, Call] = {}
        """Thread → the read of what it has just changed."""
        self._waiting: dict[int, tuple[str, asyncio.Future[Call]]] = {}
        self._offered: tuple[str, Call] | None = None
        """The last read that no thread waited for, and the node of its change."""
        self._commits = 0

    def take(self, thread: int, node: str) -> Call | None:
        """The read of a key that has just changed, for a thread that calls without waiting."""
        if thread in self._changed:
            return self._changed.pop(thread)
        if self._offered is None or self._offered[0] == node:
            return None
        (_, read), self._offered = self._offered, None
        return read

    async def wait(self, thread: int, node: str, delay_s: float) -> Call | None:
        """Waits until the thread's next slot, or until there is a changed key to read.

        If another client changes a key at another node within ``delay_s``, this returns a read of
        that key at once. Otherwise it returns None after ``delay_s``.
        """
        if thread in self._changed:
            return self._changed.pop(thread)
        read: asyncio.Future[Call] = asyncio.get_running_loop().create_future()
        self._waiting[thread] = node, read
        await asyncio.wait([read], timeout=delay_s)
        self._waiting.pop(thread, None)
        return read.result() if read.done() else None

    def changed(self, thread: int, node: str, key: Value, f: str = "read") -> None:
        """Lets one waiting thread read ``key``, which ``thread`` has just changed at ``node``.

        Only a thread that waits at another node is chosen. It calls the function ``f``.
        """
        self._hand_over(thread, node, Call(f, key), own=self._own)

    def committed(self, thread: int, node: str, keys: Sequence[Value]) -> None:
        """Lets a thread read the keys that a transaction of ``thread`` has just changed.

        The same client and another one take turns, because the check decides both the session
        levels and strict serializability. Most commits get no such read, because it replaces a
        transaction that could conflict with others.
        """
        self._commits += 1
        turn, rest = divmod(self._commits, PAIR_EVERY)
        if not rest:
            self._hand_over(thread, node, read_of(keys), own=turn % 2 == 0)

    def _hand_over(self, thread: int, node: str, read: Call, *, own: bool) -> None:
        if own:
            self._changed[thread] = read
            return
        others = [it for it, (where, _) in self._waiting.items() if where != node]
        if others:
            _, waiting = self._waiting.pop(min(others, key=lambda it: (it < thread, it)))
            waiting.set_result(read)
        else:
            self._offered = node, read


@dataclass(slots=True)
class _Session:
    """The client of a thread at one node, and its process. It is ``busy`` during a call."""

    process: int
    client: Client | None = None
    busy: bool = False
    conflicts: int = 0
    """How many more calls may fail without a pause."""
    limit: TimeLimit = field(default_factory=TimeLimit)

    async def aclose(self) -> None:
        if self.client is not None:
            await self.client.close()


@dataclass(slots=True)
class Worker:
    """A client thread. Without a ``route``, it calls only its own node.

    It is a different process at each node, because some systems promise an order only to a client
    that stays at one node.
    """

    thread: int
    node: str
    cluster: Cluster
    make_client: MakeClient
    workload: Workload
    journal: Journal
    pace: Pacing
    timeout_s: float
    stride: int
    """The number of threads. To get a new process number, a thread adds this to its last one.

    Therefore two threads never use the same process number.
    """
    pairs: ReadAfterWrite | None = None
    route: Route | None = None
    only_reads: Callable[[str], bool] = lambda _node: False
    """Whether a fault forbids writes at a node. The thread then repeats its last read, if any."""
    is_avoided: Callable[[str], bool] = lambda _node: False
    """Whether clients must not call a node for now."""
    filling_s: float = 0.0
    """Until this time, the thread makes the workload's filling calls without a pause."""
    queues: Queues | None = None
    first_process: int = 0
    _last_read: Call | None = None
    _used_s: float = 0.0
    """The last slot, if a read of a changed key replaced its call."""
    _has_waited: bool = False
    """Whether calls of other tasks ended during the last call."""
    _sessions: dict[str, _Session] = field(default_factory=dict)
    _processes: int = 0
    _ended: asyncio.Event = field(default_factory=asyncio.Event)
    _extra_calls: asyncio.TaskGroup | None = None

    async def run(
        self,
        until_s: float,
        busy: Callable[[], bool] = lambda: False,
        stopped: Callable[[], bool] = lambda: False,
    ) -> None:
        """Makes calls until the load is over, or the workload has no more calls.

        Args:
            until_s: the planned end of the load, in seconds since its start.
            busy: whether the nemesis is still injecting faults. While it is, the load continues
                after ``until_s``, because clients must also call during a late fault.
            stopped: whether the load was stopped early.
        """
        self._sessions[self.node] = _Session(self.new_process())
        try:
            async with task_group() as self._extra_calls:
                try:
                    calls = self._run(lambda due_s: due_s >= until_s and not busy(), stopped)
                    if self.route is None:
                        await calls
                    else:  # This task must notice a cancellation, even if a driver swallows it.
                        self._extra_calls.create_task(calls)
                        await self._ended.wait()
                finally:
                    self._extra_calls = None
        finally:
            for session in self._sessions.values():
                await session.aclose()

    async def _run(self, is_over: Callable[[float], bool], stopped: Callable[[], bool]) -> None:
        """Makes calls. If one takes too long, a new task makes the next ones.

        This is cheaper than a task for each call.
        """
        successor: asyncio.Task[None] | None = None

        def continue_in_new_task() -> None:
            nonlocal successor
            if self._extra_calls is not None:
                successor = self._extra_calls.create_task(self._run(is_over, stopped))

        def has_ended() -> bool:
            return stopped() or not self.is_running or is_over(self.journal.now() / 1e9)

        patience = Timer(continue_in_new_task)
        try:
            while successor is None and (due := await self._next(is_over, stopped)):
                node, call = due
                if self.queues and not await self.queues.await_room(node, call, has_ended):
                    self.workload.ended(call, NOT_SENT)
                    break
                session = self._sessions.get(node)
                if session is None or session.busy:
                    session = self._sessions[node] = _Session(self.new_process())
                if self.route and not call.function.session:
                    if node == self.node:  # Otherwise calls would pile up behind a slow start.
                        await ClientTraits.of(self._client(session, node)).await_started()
                    # At its own node, a thread has an old and a young call if the node does not
                    # answer. So calls are waiting whenever the node returns, even if the others
                    # just timed out.
                    patience.set(self.timeout_s / 2 if node == self.node else GUEST_S)
                    session.busy = True
                await self._call(session, node, call)
                patience.clear()
        finally:
            patience.clear()
            if successor is None:
                self._ended.set()

    async def _next(
        self, is_over: Callable[[float], bool], stopped: Callable[[], bool]
    ) -> tuple[str, Call] | None:
        """Waits until a call is due, and returns it with its node. None if there are no more."""
        pause_s = POLL_S
        while self._extra_calls is not None and not stopped():
            now_s = self.journal.now() / 1e9
            if now_s < self.filling_s and (fill := WorkloadTraits.of(self.workload).filling_call()):
                await asyncio.sleep(0)
                route = self.route
                return route.choose(fill, now_s, self._is_taken) if route else self.node, fill
            due_s = self.pace.due_s(self.thread, max(now_s, self._used_s))
            if is_over(due_s):
                break
            if due_s - now_s > NAP_S:
                await asyncio.sleep(NAP_S)
                continue
            if self.route and self.is_avoided(self.node):  # It need not wake up for its slot, too.
                pause_s = await self._pause(pause_s)
                continue
            call: Call | None = None
            if self.route and due_s <= now_s:
                if not self._has_waited:  # Other tasks need a turn, even if clients never wait.
                    await asyncio.sleep(0)
                call = self.pairs.take(self.thread, self.node) if self.pairs else None
            elif self.pairs is None:
                await asyncio.sleep(due_s - now_s)
            elif call := await self.pairs.wait(self.thread, self.node, due_s - now_s):
                self._used_s = due_s + 1e-6
            is_idle = self.only_reads(self.node)
            if self.is_avoided(self.node) or (is_idle and self._last_read is None):
                pause_s = await self._pause(pause_s)
                continue
            call = call or (self._last_read if is_idle else self.workload.next(self.thread))
            if call is None:
                break
            returned(call, Call, self.workload.next)
            self._last_read = self._last_read if call.function.changes else call
            node = self.route.choose(call, due_s, self._is_taken) if self.route else self.node
            if not is_idle and (extra := self.pace.extra(self.thread)):
                self.burst(node, extra)
            return node, call
        return None

    async def _pause(self, pause_s: float) -> float:
        """Returns the length of the next pause."""
        await asyncio.sleep(pause_s)
        return min(NAP_S, 1.3 * pause_s) if self.route else pause_s

    def _is_taken(self, node: str) -> bool:
        return self.is_avoided(node) or (node in self._sessions and self._sessions[node].busy)

    @property
    def is_running(self) -> bool:
        """Whether the thread has started, and its load is not over."""
        return self._extra_calls is not None

    def burst(self, node: str, clients: int, calls: int = 1) -> None:
        """Lets additional clients make some calls each. Does nothing once the thread has ended."""
        for _ in range(clients):
            # These calls overlap, so each needs its own process.
            if self._extra_calls is not None and (call := self.workload.next(self.thread)):
                self._extra_calls.create_task(self._in_a_row(self.new_process(), node, call, calls))

    def new_process(self) -> int:
        """A number that no process has had."""
        self._processes += 1
        return self.first_process + self.thread + (self._processes - 1) * self.stride

    async def _call(self, session: _Session, node: str, call: Call) -> None:
        try:
            ended = len(self.journal.operations)
            done = await self._send(session, node, call)
            self._has_waited = len(self.journal.operations) > ended + 1
            if self.route and is_answer(done.outcome, done.error):
                self.route.answered(call, node)
            elif self.route and done.outcome is Outcome.FAIL:
                self.route.refused(call, node, self.journal.now() / 1e9)
            if done.outcome is Outcome.FAIL:
                session.conflicts -= 1
                if session.conflicts < 0 or call.function.session:
                    await asyncio.sleep(FAILURE_PAUSE_S)
            elif session.conflicts < CONFLICTS and self.route and done.outcome is Outcome.OK:
                session.conflicts = session.conflicts if only_reads(call) else CONFLICTS
        finally:
            session.busy = False
            if session is not self._sessions[node]:
                await session.aclose()

    @asynccontextmanager
    async def guest(self, node: str) -> AsyncIterator[Callable[[Call], Awaitable[Completion]]]:
        """An additional client at a node, as a function that makes and records one call."""
        async with aclosing(_Session(self.new_process())) as session:
            yield partial(self._send_extra, session, node)

    async def _send_extra(self, session: _Session, node: str, call: Call) -> Completion:
        if not self._is_full(node, call):
            return await self._send(session, node, call)
        self.workload.ended(call, NOT_SENT)
        await asyncio.sleep(FAILURE_PAUSE_S)
        return NOT_SENT

    def _is_full(self, node: str, call: Call) -> bool:
        """Additional calls are meant for a certain moment, so they are left out and never wait."""
        return self.queues is not None and self.queues.is_full(node, call)

    async def _perform(
        self, client: Client, process: int, node: str, call: Call, limit: TimeLimit | None = None
    ) -> Completion:
        making = perform(self.journal, client, process, node, call, self.timeout_s, limit)
        return await (self.queues.counted(node, call, making) if self.queues else making)

    def _client(self, session: _Session, node: str) -> Client:
        if session.client is None:
            session.client = self.make_client(self.cluster, node, session.process)
        return session.client

    async def _send(self, session: _Session, node: str, call: Call) -> Completion:
        client = self._client(session, node)
        done = await self._perform(client, session.process, node, call, session.limit)
        self.workload.ended(call, done)
        read_by = call.function.read_by
        if self.pairs and done.outcome is Outcome.OK and read_by in self.workload.functions:
            self.pairs.changed(self.thread, node, call.key, read_by)
        elif self.pairs and done.outcome is Outcome.OK and (keys := changed_keys(call)):
            self.pairs.committed(self.thread, node, keys)
        if done.outcome is Outcome.INFO:
            await client.close()
            session.client, session.process = None, self.new_process()
        return done

    async def _in_a_row(self, process: int, node: str, first: Call, calls: int) -> None:
        """Makes calls in a row with one new client, until one of them does not succeed."""
        client = self.make_client(self.cluster, node, process)
        call: Call | None = first
        try:
            while call is not None:
                is_full = self._is_full(node, call)
                done = NOT_SENT if is_full else await self._perform(client, process, node, call)
                self.workload.ended(call, done)
                calls -= 1
                continues = calls > 0 and done.outcome is Outcome.OK
                call = self.workload.next(self.thread) if continues else None
        finally:
            await client.close()


async def perform(
    journal: Journal,
    client: Client,
    process: int,
    node: str | None,
    call: Call,
    timeout_s: float,
    reused: TimeLimit | None = None,
) -> Completion:
    """Makes a call and records it. Its completion is recorded even if this task is cancelled."""
    await ClientTraits.of(client).await_started()
    index = journal.invoke(process, node, call)
    limit = (reused or asyncio.timeout)(timeout_s + GRACE_S)
    try:
        async with limit:
            completion = returned(await client.invoke(call, timeout_s), Completion, client.invoke)
    except BaseException as error:
        timed_out = limit.expired() and isinstance(error, TimeoutError)
        words = "timed out" if timed_out else f"{type(error).__name__}: {error}"
        completion = Completion(Outcome.INFO, error=words.partition("\n")[0])
        if not timed_out:
            raise
    finally:
        journal.complete(index, completion)
    return completion
