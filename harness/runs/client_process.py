"""The program of a process with clients (:mod:`harness.runtime.client_processes`).

It creates the target again from the options of the run, and asks the harness for addresses.
"""

from __future__ import annotations

import asyncio
import os
import socket
import threading
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from functools import partial
from math import inf
from multiprocessing.connection import Connection
from operator import attrgetter, methodcaller
from types import SimpleNamespace
from typing import Any, TypeAlias, cast

from harness.core.clients.client_watch import Blockage, ClientWatch
from harness.core.clients.user_code import without_source
from harness.core.cluster import Cluster
from harness.core.errors import Failed, HarnessError
from harness.core.operations import Call, Completion
from harness.core.operators import MEMBERS
from harness.core.protocols import Client, NodeStatus
from harness.core.values import Value
from harness.runs.plan.system import System
from harness.runtime.client_names import Names, resolving
from harness.runtime.client_processes import SetUp
from harness.runtime.messages import Messages
from harness.target.adapters.custom.connections import watch_libraries
from harness.target.adapters.custom.shared_core import OF_PROCESS
from harness.target.adapters.custom.target import CustomTarget, Progress

Name: TypeAlias = tuple[int, str, int]


class _Cluster:
    """The parts of the cluster that clients use. Addresses may change, so none is kept."""

    def __init__(self, set_up: SetUp, harness: Connection) -> None:
        self.nodes, self.runtime, self.hidden = set_up.plan.nodes, set_up.runtime, set_up.hidden
        if set_up.host_network is not None:
            self.client_network = SimpleNamespace(loop=asyncio.get_running_loop())
        self.request = SimpleNamespace(
            target=SimpleNamespace(node_services=set_up.plan.spec.services),
            localhost=set_up.plan.spec.localhost_ports,
        )
        self.processes = SimpleNamespace(state=self._state)
        self._harness, self._lock = harness, threading.Lock()

    def ask(self, question: Callable[[Cluster], object]) -> Any:
        """Lets the harness apply a function to the real cluster. Works in any thread."""
        with self._lock:
            self._harness.send(question)
            answer = self._harness.recv()
        if isinstance(answer, Exception):
            raise answer
        return answer

    @property
    def addresses(self) -> Any:
        return self.ask(attrgetter("addresses"))

    def home(self, node: str) -> Any:
        return self.ask(methodcaller("home", node))

    def address(self, node: str, port: int) -> Any:
        return self.ask(methodcaller("address", node, port))

    async def _state(self, node: str) -> Any:
        return self.ask(partial(_state_of, node))

    def report(self, blockage: Blockage) -> None:
        """Tells the harness that clients are stuck."""
        with suppress(EOFError, OSError):  # The harness is ending this process.
            self.ask(partial(_add_to_watch, blockage))


def _state_of(node: str, cluster: Cluster) -> object:
    return cluster.processes.state(node)


def _add_to_watch(blockage: Blockage, _cluster: Cluster) -> None:
    if watch := ClientWatch.current():
        watch.add(blockage)


class _Names(Mapping[str, Sequence[str]]):
    """The names that clients can resolve at the moment."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster

    def _now(self) -> Names:
        return cast(Names, self._cluster.ask(attrgetter("client_network.names")))

    def __getitem__(self, name: str) -> Sequence[str]:
        return self._now()[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._now())

    def __len__(self) -> int:
        return len(self._now())


class _Clients:
    """Carries out the requests of the harness, each in a task."""

    _target: CustomTarget
    _cluster: Cluster

    def __init__(self, questions: Connection, watch: ClientWatch) -> None:
        self._questions = questions
        self._watch = watch
        self._ended = asyncio.Event()
        self._messages = Messages(self._receive, self._ended.set)
        self._held = AsyncExitStack()
        self._clients: dict[Name, Client] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._calling: dict[Name, asyncio.Task[Any] | None] = {}

    async def serve(self, connected: socket.socket) -> None:
        """Returns when the harness has closed the connection."""
        async with self._held:
            await self._messages.open(connected)
            await self._ended.wait()

    def _receive(self, number: int, method: str, *arguments: object) -> None:
        self._tasks[number] = asyncio.create_task(self._answer(number, method, arguments))

    async def _answer(self, number: int, method: str, arguments: Sequence[object]) -> None:
        try:
            answer = await getattr(self, method)(*arguments)
        except (HarnessError, Failed) as error:
            answer = error
        except (Exception, asyncio.CancelledError) as error:
            details = without_source(traceback.format_exception(error))
            answer = RuntimeError(f"in a client process: {details}")
        del self._tasks[number]
        self._messages.send(number, answer)

    async def set_up(self, set_up: SetUp, place: int) -> None:
        """Creates the target again in this process, and resumes it from the harness's progress."""
        OF_PROCESS.offset = os.getppid() + place
        plan = set_up.plan
        cluster = _Cluster(set_up, self._questions)
        self._watch.timeout_s = plan.spec.operation_timeout_s
        self._watch.report = cluster.report
        self._watch.use_running_loop()
        if set_up.host_network is not None:
            watch_libraries(set_up.host_network)
            with socket.socket() as inside:
                self._held.enter_context(resolving(inside, _Names(cluster)))
        progress = cast(Progress, set_up.progress)
        system = System(replace(plan.spec, runtime=plan.runtime, given=()), progress.names)
        self._target = cast(CustomTarget, system.target)
        self._cluster = cast(Cluster, cluster)
        self._target.learned = set_up.learned
        self._held.push_async_callback(self._target.release_resources, self._cluster)
        await self._target.resume(self._cluster, progress)

    async def await_ready(self, limit_s: float) -> None:
        await self._target.await_ready(self._cluster, limit_s)

    async def statuses(self, timeout_s: float) -> Mapping[str, NodeStatus]:
        return await self._target._statuses(self._cluster, timeout_s)

    async def act(self, at: str, action: str, node: str | None) -> object:
        answer = await self._target.operator_actions.call(self._cluster, at, action, node)
        # Other objects may belong to the driver, and only their text is used.
        return answer if action == MEMBERS or isinstance(answer, int | None) else str(answer)

    async def connect(self, homes: tuple[str, ...]) -> None:
        await self._target.connect_clients(self._cluster, homes)

    async def invoke(
        self, name: Name, call: tuple[str, Value, Value], timeout_s: float
    ) -> Completion:
        """Makes a call with the client of this name, which is created at its first call."""
        if name not in self._clients:
            self._clients[name] = self._target.client(self._cluster, *name[1:])
        self._calling[name] = asyncio.current_task()
        try:
            return await self._clients[name].invoke(Call(*call), timeout_s)
        finally:
            self._calling.pop(name, None)

    async def close(self, name: Name) -> None:
        """Cancels the client's call, if one still runs, and closes the client."""
        if abandoned := self._calling.get(name):
            abandoned.cancel()
            await asyncio.wait([abandoned])
        if client := self._clients.pop(name, None):
            await client.close()


def main(requests: int, questions: int) -> None:
    """Serves the harness. The arguments are the descriptors of two sockets."""
    for descriptor in (requests, questions):
        os.set_inheritable(descriptor, False)
    with (watch := ClientWatch(inf)).watching():
        asyncio.run(_Clients(Connection(questions), watch).serve(socket.socket(fileno=requests)))
