"""A cluster of Maelstrom nodes: dispatches their messages and controls their programs."""

from __future__ import annotations

import asyncio
import itertools
import json
import signal
from collections.abc import Coroutine, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

from harness.core.cluster import CLIENTS, Place, ProcessState, ServerSpec
from harness.core.cluster.processes import BeforeStart, announced
from harness.core.errors import EnvironmentFailure
from harness.core.server_assertions import ASSERTIONS_FILE
from harness.core.util.children import family
from harness.core.util.tasks import cancel_all
from harness.optional.maelstrom.programs import Program
from harness.optional.maelstrom.router import Router
from harness.optional.maelstrom.services import Body, Service
from harness.runtime.controls import BaseCluster
from harness.runtime.memory_guard import guard_processes

HARNESS_CLIENT = "c0"
"""The client that initializes the nodes. Other clients have other numbers."""
MAX_QUOTE = 120
BATCH_S = 0.5
"""How long a node may take to answer two requests that are written at once."""


@dataclass(slots=True)
class Member:
    """A node: its program, if it runs, and messages that wait until it is initialized."""

    name: str
    home: Path
    spec: ServerSpec | None = None
    starts: int = 0
    program: Program | None = None
    task: asyncio.Task[None] | None = None
    initialized: bool = False
    last_request: str = ""
    """The type of the last request that was sent to initialize the node. Error messages name it."""
    waiting: list[bytes] = field(default_factory=list)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    def fail(self, reason: str) -> None:
        """Kills a program that violated the protocol. The reason is written into its log."""
        if self.program is not None and not self.program.error:
            self.program.error = reason
            self.program.process.signal_group(signal.SIGKILL)


@dataclass(slots=True)
class Dispatcher:
    """Delivers each message to a node, a service or a waiting client.

    Each node gets the requests ``greetings`` after its ``init``. ``look`` is a request that changes
    nothing. It is used to test whether a program can read several requests at once.
    """

    members: Mapping[str, Member]
    router: Router
    services: Mapping[str, Service]
    greetings: Sequence[Body]
    look: Body
    _numbers: Iterator[int] = field(default_factory=lambda: itertools.count(1))
    _pending: dict[int, tuple[Member, asyncio.Future[Body]]] = field(default_factory=dict)

    def handle(self, member: Member, program: Program, line: bytes) -> None:
        """Handles a line that a node's program wrote."""
        if program.error or not line.strip():
            return
        try:
            message = json.loads(line)
            to = message["dest"]
            body = message["body"]
            valid = isinstance(body["type"], str) and isinstance(to, str)
        except (ValueError, KeyError, TypeError):
            valid = False
        if not valid and ASSERTIONS_FILE.encode() in line:
            return  # An SDK announces the file that the harness has given it.
        if not valid:
            text = line.decode(errors="replace").strip()[:MAX_QUOTE]
            member.fail(
                f"{member.name} printed a line that is not a message: {text!r}. Standard output is "
                "only for messages. Print debug output to standard error."
            )
        elif to in self.services:
            source = str(message.get("src", member.name))
            reply = self.services[to](source, body) | {"in_reply_to": body.get("msg_id")}
            program.write(_line(to, source, reply))
        elif to in self.members:
            receiver = self.members[to]
            arrive = partial(self._deliver, receiver, line.strip() + b"\n")
            self.router.send_message((member.name, to), arrive)
        elif to.startswith("c"):
            number = body.get("in_reply_to")
            if not isinstance(number, int):
                member.fail(f"{member.name} answered without in_reply_to: {json.dumps(body)}")
            elif number in self._pending:  # Otherwise the client has stopped waiting.
                _, answer = self._pending[number]
                if not answer.done():
                    answer.set_result(body)
        else:
            known = ", ".join([*self.members, *self.services])
            member.fail(f"{member.name} sent a message to {to!r}, but there is only: {known}")

    def _deliver(self, member: Member, line: bytes) -> None:
        if member.program is None:
            return
        if member.initialized:
            member.program.write(line)
        else:
            member.waiting.append(line)

    async def initialize(self, member: Member, program: Program) -> None:
        """Sends ``init`` and the greetings to a program, and waits for the answers.

        Until then, the program receives no other messages. They are delivered afterwards.
        """
        init = {"type": "init", "node_id": member.name, "node_ids": list(self.members)}
        for request in (init, *self.greetings):
            member.last_request = request["type"]
            reply = await self._ask(HARNESS_CLIENT, member, request, program.write)
            if reply["type"] == "error":
                member.fail(f"{member.name} refused {request['type']}: {json.dumps(reply)}")
                return
        program.reads_batches = await self._reads_batches(member, program)
        member.initialized = True
        for line in member.waiting:
            program.write(line)
        member.waiting.clear()

    async def _reads_batches(self, member: Member, program: Program) -> bool:
        """Tests whether the program answers two requests that are written at once.

        Some programs answer only the first one. Such a program gets each later line only after it
        has read the previous line.
        """
        lines: list[bytes] = []
        requests = [
            asyncio.create_task(self._ask(HARNESS_CLIENT, member, self.look, lines.append))
            for _ in range(2)
        ]
        await asyncio.sleep(0)
        program.write(b"".join(lines))
        try:
            _, unanswered = await asyncio.wait(requests, timeout=BATCH_S)
            return not unanswered
        finally:
            await cancel_all(requests)

    async def request(self, client: str, node: str, body: Body) -> Body:
        """Sends a client's request and returns the reply.

        Raises:
            ConnectionRefusedError: the node is down; nothing was sent.
            ConnectionResetError: the node ended before it answered.
        """
        member = self.members[node]
        delays = self.router.client_delays
        if delay_ns := delays.request_ns(node):
            await asyncio.sleep(delay_ns / 1e9)
        if member.program is None:
            raise ConnectionRefusedError(f"{node} is down")

        def send(line: bytes) -> None:
            self.router.send_message((CLIENTS, node), partial(self._deliver, member, line))

        reply = await self._ask(client, member, body, send)
        if delay_ns := delays.delay_ns(node):
            await asyncio.sleep(delay_ns / 1e9)
        return reply

    async def _ask(self, client: str, member: Member, body: Body, send: Any) -> Body:
        """Passes a request's line to the function ``send``, and waits for the node's reply."""
        number = next(self._numbers)
        answer: asyncio.Future[Body] = asyncio.get_running_loop().create_future()
        self._pending[number] = member, answer
        try:
            send(_line(client, member.name, {**body, "msg_id": number}))
            reply = await answer
            if reply["type"] not in (f"{body['type']}_ok", "error"):
                member.fail(f"{member.name} answered {body['type']} with {json.dumps(reply)}")
            return reply
        finally:
            del self._pending[number]

    def ended(self, member: Member) -> None:
        """Fails all requests that were still unanswered when the node's program ended."""
        for receiver, answer in self._pending.values():
            if receiver is member and not answer.done():
                answer.set_exception(ConnectionResetError(f"{member.name} ended without an answer"))


def _line(source: str, to: str, body: Body) -> bytes:
    return json.dumps({"src": source, "dest": to, "body": body}).encode() + b"\n"


class Processes:
    """Implements :class:`~harness.core.cluster.ProcessControl` by signals to process groups."""

    def __init__(self, members: Mapping[str, Member], dispatcher: Dispatcher) -> None:
        self._members = members
        self._dispatcher = dispatcher
        self.before_start: BeforeStart | None = None

    async def launch(self, node: str, spec: ServerSpec) -> None:
        self._members[node].spec = spec
        await self.start(node)

    async def start(self, node: str) -> None:
        """Starts the program of a node again, without its former state, and initializes it.

        Raises:
            EnvironmentFailure: the node was never launched before, or the command cannot be
                started.
        """
        member = self._members[node]
        async with member.lock:
            if member.spec is None:
                raise EnvironmentFailure(f"{node} was never launched, so it cannot start again")
            if member.program is None:
                spec = announced(member.spec, node, self.before_start)
                program = Program.start(member.home, spec)
                member.program = program
                member.initialized = False
                member.starts += 1
                member.task = asyncio.create_task(self._run(member, program))

    async def _run(self, member: Member, program: Program) -> None:
        """Initializes a program and handles its messages. After its end, marks the node as down."""
        initializing = asyncio.create_task(self._dispatcher.initialize(member, program))
        try:
            await program.run(partial(self._dispatcher.handle, member, program))
        finally:
            initializing.cancel()
            await asyncio.wait([initializing])
            if program.error:
                with (member.home / "log.txt").open("a", encoding="utf-8") as log:
                    log.write(f"\n{program.error}\n")
            member.program = None
            member.waiting.clear()
            self._dispatcher.ended(member)

    async def kill(self, node: str) -> None:
        async with self._members[node].lock:
            await self._end(node, signal.SIGKILL, None)

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        async with self._members[node].lock:
            if await self._end(node, signal.SIGTERM, timeout_s):
                return True
            await self._end(node, signal.SIGKILL, None)
            return False

    async def _end(self, node: str, number: signal.Signals, timeout_s: float | None) -> bool:
        """Sends a signal to a node's program. Returns whether the program then ended in time."""
        member = self._members[node]
        if member.program is None or member.task is None:
            return True
        member.program.process.signal_group(number)
        done, _ = await asyncio.wait([member.task], timeout=timeout_s)
        return bool(done)

    def _programs(self) -> list[Program]:
        return [member.program for member in self._members.values() if member.program]

    def pids(self) -> list[int]:
        """The processes of all programs."""
        return [pid for program in self._programs() for pid in family(program.process.pid)]

    def kill_at_once(self) -> None:
        """Kills all programs, without waiting for their end."""
        for program in self._programs():
            program.process.signal_group(signal.SIGKILL)

    async def close(self) -> None:
        """Kills all programs."""
        for node in self._members:
            await self.kill(node)

    async def pause(self, node: str) -> None:
        self._set_paused(node, paused=True)

    async def resume(self, node: str) -> None:
        self._set_paused(node, paused=False)

    def _set_paused(self, node: str, *, paused: bool) -> None:
        program = self._members[node].program
        if program is not None:
            program.process.signal_group(signal.SIGSTOP if paused else signal.SIGCONT)
            program.paused = paused

    async def state(self, node: str) -> ProcessState:
        member = self._members[node]
        if member.program is None:
            return ProcessState("gone", None, member.starts)
        state = "stopped" if member.program.paused else "running"
        return ProcessState(state, member.program.process.pid, member.starts)


@dataclass(slots=True)
class MaelstromCluster(BaseCluster):
    """A cluster whose nodes are programs that speak Maelstrom's protocol.

    Implements :class:`~harness.core.cluster.Cluster` and
    :class:`~harness.core.simulation.Exchanges`.
    """

    network: Router
    processes: Processes
    dispatcher: Dispatcher
    runtime: str = "maelstrom"

    def watches(self) -> list[Coroutine[Any, Any, None]]:
        """See :class:`~harness.core.traits.ClusterTraits`."""
        return [guard_processes(self.processes.pids, self.processes.kill_at_once)]

    def place(self, node: str) -> Place:
        """The paths and addresses that the node's server uses.

        The paths are those of this host, because the server sees the same files as the harness.
        """
        return Place(node, self.addresses, "python3", "", str(self.home(node).resolve()))

    def address(self, node: str, port: int) -> tuple[str, int]:
        """Always raises EnvironmentFailure, because the nodes have no ports."""
        raise EnvironmentFailure(f"{node} has no port {port}: it has standard input and output")

    async def dial(self, node: str, port: int, timeout_s: float) -> NoReturn:
        """Always fails, because the nodes have no ports.

        Raises:
            TimeoutError: clients are cut off from the node.
            ConnectionRefusedError: clients are not cut off from it.
        """
        if not (await self.network.probe([(CLIENTS, node)], timeout_s))[CLIENTS, node]:
            raise TimeoutError
        await self.dispatcher.router.client_delays.round_trip(node)
        raise ConnectionRefusedError(f"{node} has no port {port}")

    async def exchange(
        self, node: str, method: str, path: str, body: bytes, timeout_s: float
    ) -> tuple[int, Mapping[str, object]]:
        """Sends a client's request. Returns the status, which is always 200, and the reply.

        The parameters are named after those of an HTTP request. Here, ``method`` is the client's
        name, ``path`` is empty, and ``body`` contains the request's type and fields.
        """
        assert not path
        try:
            async with asyncio.timeout(timeout_s):
                return 200, await self.dispatcher.request(method, node, json.loads(body))
        except TimeoutError:
            member = self.dispatcher.members[node]
            if member.initialized:
                raise
            raise TimeoutError(f"{node} has not answered {member.last_request}") from None
