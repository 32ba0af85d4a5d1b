"""Runs clients in other processes, because the threads of one process share Python's global lock.

The engine still chooses and records all calls. It records a call before the other process gets it,
and the answer after it has come back. So the recorded interval contains the true one, and the other
process has no data that could be lost. Its program is :mod:`harness.runs.client_process`.

If a client process crashes, its open calls have an unknown outcome. The run then ends with exit
code 5, unless the history has a violation.
"""

from __future__ import annotations

import asyncio
import inspect
import socket
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import count
from multiprocessing.connection import Connection, Pipe
from typing import Any

from harness.core.cluster import Cluster, client_loop
from harness.core.errors import EnvironmentFailure
from harness.core.operations import Call, Completion, Outcome
from harness.core.plan import Plan
from harness.core.protocols import Client
from harness.core.util.children import Child
from harness.core.util.sockets import network_of
from harness.core.util.tasks import shielded, together
from harness.runtime.messages import Messages

_PROGRAM = (
    # Modules are never garbage, so the collector need not visit them, now or at the exit.
    "import gc, sys; sys.path[:] = sys.argv[3:]; gc.disable(); "
    "from harness.runs.client_process import main; gc.freeze(); gc.enable(); "
    "main(*map(int, sys.argv[1:3]))"
)
CLOSE_S = 2.0
"""How long a client may take to close, and a process to end."""


@dataclass(frozen=True, slots=True)
class SetUp:
    """What a process needs to make clients.

    Attributes:
        learned: what the target has found out since it was created, such as the names of tables.
        progress: what its client and its set-up have chosen.
        runtime, hidden: these attributes of the cluster.
        host_network: identifies the host's network. None if the process is in it.
    """

    plan: Plan
    learned: object
    progress: object
    runtime: str
    hidden: frozenset[str] | None
    host_network: bytes | None

    @classmethod
    def of(cls, cluster: Cluster, plan: Plan, learned: object, progress: object) -> SetUp:
        """The set-up for clients of a cluster."""
        with socket.socket() as made:
            host_network = network_of(made) if client_loop(cluster) else None
        hidden = getattr(cluster, "hidden", None)
        return cls(plan, learned, progress, cluster.runtime, hidden, host_network)


@asynccontextmanager
async def client_processes(
    cluster: Cluster, set_up: SetUp, number: int
) -> AsyncIterator[Callable[[Cluster, str, int], Client]]:
    """Runs some processes during the block, which gets a function like :meth:`Target.client`.

    Raises:
        EnvironmentFailure: a process does not start.
    """
    plan = set_up.plan
    processes = [ClientProcess(cluster) for _ in range(number)]
    homes = plan.clients

    def client(_cluster: Cluster, node: str, process: int) -> Client:
        thread = process % len(homes)
        return processes[thread % number].client(cluster, node, process)

    async def start(place: int) -> None:
        try:
            await processes[place].start(set_up, place)
        except OSError as error:
            raise EnvironmentFailure(f"{not_started(error)}. Pass --client-processes 1.") from None
        # Each client has a time limit there, but a coroutine that blocks keeps it from working.
        with suppress(TimeoutError):
            connected = processes[place].request("connect", homes[place::number])
            await asyncio.wait_for(connected, plan.spec.ready_timeout_s)

    async def end() -> None:
        await asyncio.gather(*(it.end() for it in processes))

    try:
        await together(*map(start, range(number)))
        yield client
    finally:
        await shielded(end())


def not_started(error: OSError) -> str:
    """Describes an error of :meth:`ClientProcess.start`."""
    return f"A client process does not start: {error.strerror or 'it exceeded --ready-timeout'}"


class ClientProcess:
    """A process with clients. Each request names one of its methods, and gets one answer."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._messages = Messages(self._answered, self._lost)
        self._numbers = count()
        self._open: dict[int, asyncio.Future[Any]] = {}
        self._held = AsyncExitStack()
        self._replies: set[asyncio.Task[None]] = set()
        self._is_lost = False
        self.was_ended = False

    async def start(self, set_up: SetUp, place: int = 0) -> None:
        """Returns when the process has its target. Raises OSError if it does not start in time."""
        await shielded(self._launch())
        made = self.request("set_up", set_up, place)
        await asyncio.wait_for(made, set_up.plan.spec.ready_timeout_s)

    def client(self, _cluster: Cluster, node: str, process: int) -> Client:
        """Like :meth:`Target.client`."""
        return _Client(self, (next(self._numbers), node, process))

    async def _launch(self) -> None:
        loop = asyncio.get_running_loop()
        (ours, theirs), (questions, asking) = socket.socketpair(), Pipe()
        self._held.enter_context(questions)
        with theirs, asking:
            await self._messages.open(ours)
            # A process is in the network of the thread that starts it.
            network = getattr(self._cluster, "client_network", None)
            spawn = partial(_spawn, theirs.fileno(), asking.fileno())
            child = await loop.run_in_executor(network.spare, spawn) if network else spawn()
            self._held.push_async_callback(child.stop, CLOSE_S)
        loop.add_reader(questions, self._tell, questions)
        self._held.callback(loop.remove_reader, questions)

    def request(self, method: str, *arguments: object) -> asyncio.Future[Any]:
        """The result or the error of a method. EnvironmentFailure if the process has ended."""
        number = next(self._numbers)
        done = self._open[number] = asyncio.get_running_loop().create_future()
        self._messages.send(number, method, *arguments)
        if self._is_lost:
            self._lost()
        return done

    async def end(self) -> None:
        """Ends the process, and those that its clients have started."""
        self.was_ended = True
        self._messages.close()
        for reply in self._replies:
            reply.cancel()
        await self._held.aclose()

    def _answered(self, number: int, answer: object) -> None:
        if (done := self._open.pop(number)).cancelled():
            return
        if isinstance(answer, Exception):
            done.set_exception(answer)
        else:
            done.set_result(answer)

    def _lost(self) -> None:
        self._is_lost = True
        words = "A client process has ended. Its driver may have crashed, or memory has run out."
        for number in [*self._open]:
            self._answered(number, EnvironmentFailure(words))

    def _tell(self, questions: Connection) -> None:
        """Answers a question about the cluster. The question is a function that gets it."""
        try:
            reply = asyncio.create_task(self._reply(questions, questions.recv()))
        except (EOFError, OSError):
            asyncio.get_running_loop().remove_reader(questions)
        else:
            self._replies.add(reply)
            reply.add_done_callback(self._replies.discard)

    async def _reply(self, questions: Connection, question: Callable[[Cluster], object]) -> None:
        try:
            answer = question(self._cluster)
            answer = await answer if inspect.isawaitable(answer) else answer
        except Exception as error:  # the client gets it, as it would in this process
            answer = error
        with suppress(OSError):
            questions.send(answer)


def _spawn(*descriptors: int) -> Child:
    command = [sys.executable, "-u", "-c", _PROGRAM, *map(str, (*descriptors, *sys.path))]
    return Child(command, stdout=None, stderr=None, pass_fds=descriptors)


@dataclass(frozen=True, slots=True)
class _Client:
    """Stands for a client in another process. ``name`` is a unique key, its node and process."""

    process: ClientProcess
    name: tuple[int, str, int]

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        parts = call.f, call.key, call.value
        try:
            done: Completion = await self.process.request("invoke", self.name, parts, timeout_s)
        except EnvironmentFailure:
            if not self.process.was_ended:
                raise
            return Completion(Outcome.INFO, error="fresh clients have taken over")
        return done

    async def close(self) -> None:
        with suppress(EnvironmentFailure, TimeoutError):
            async with asyncio.timeout(CLOSE_S):
                await self.process.request("close", self.name)
