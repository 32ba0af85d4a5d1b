"""Starts an agent, sends it requests and ends it.

Runtimes reach the agent in different ways (:class:`Transport`). The protocol is the same.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import socket
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from subprocess import PIPE
from typing import Any, Protocol

from harness.agent import PROTOCOL
from harness.core.errors import EnvironmentFailure
from harness.core.util.children import Child
from harness.core.util.tasks import shielded

ANSWER_S = 15.0
"""The default time limit of a request."""

START_S = 60.0
"""The time limit of the first request, which includes the start of Python on a busy machine."""

HARNESS = str(Path(__file__).resolve().parents[2])
"""The folder that holds the package ``harness`` on this host."""

END_S = 5.0
LAST_LINES = 5
SOCKETS = 16
"""How many sockets one request fetches, because a walk opens many connections a second."""

_BOOT = (
    # Modules are never garbage, so the collector need not visit them, now or at the exit.
    "import gc, sys; sys.path.insert(0, sys.argv.pop(1)); gc.disable(); "
    "from harness.agent.__main__ import main; gc.freeze(); gc.enable(); "
    "sys.exit(main(sys.argv[1:]))"
)


def agent_command(python: str, code: str, *arguments: str) -> list[str]:
    """The command line that starts an agent.

    ``python`` and ``code`` are paths on the system where the agent runs. ``code`` is the directory
    that contains the package ``harness``. Python runs isolated and without site-packages, so that
    it starts fast.
    """
    return [python, "-I", "-S", "-c", _BOOT, code, *arguments]


class Transport(Protocol):
    """A connection to an agent: lines to its standard input and from its standard output."""

    async def send(self, line: bytes) -> None:
        """Sends one line, which includes its line end.

        Raises:
            OSError: the agent has ended.
        """

    async def receive(self) -> bytes:
        """The next line; empty at the end of the output."""

    async def close(self) -> None:
        """Closes the agent's standard input and waits until the agent has ended. Idempotent."""

    def last_lines(self) -> str:
        """The last lines that the agent wrote to its standard error."""


class Requests(Protocol):
    """One agent, or several that together control a cluster."""

    async def request(self, op: str, limit_s: float = ANSWER_S, **fields: Any) -> Any:
        """See :meth:`Agent.request`."""


class RequestFailed(EnvironmentFailure):
    """The agent answered with an error. ``code`` names the cause for programs, if it has a name."""

    def __init__(self, subject: str, reason: str, code: str | None) -> None:
        super().__init__(subject, reason, code)
        self.subject, self.reason, self.code = subject, reason, code

    def __str__(self) -> str:
        return f"{self.subject}: {self.reason}"


class Agent:
    """Sends requests to an agent and returns its answers.

    Call :meth:`start` first and :meth:`close` at the end. ``channel`` is a Unix socket over which
    the agent passes other sockets to the harness (:meth:`pass_socket`). It is None if the agent
    cannot do this.
    """

    def __init__(self, transport: Transport, channel: socket.socket | None = None) -> None:
        self._transport = transport
        self._channel = channel
        if channel is not None:
            channel.setblocking(False)
        self._numbers = itertools.count(1)
        self._pending: dict[int, asyncio.Future[Any]] = {}
        self._spare: list[socket.socket] = []
        self._fetching: asyncio.Task[EnvironmentFailure | None] | None = None
        self._reading: asyncio.Task[None] | None = None
        self._ended = False

    async def start(self) -> None:
        """Starts to read answers and checks the protocol version.

        Raises:
            EnvironmentFailure: the agent speaks another version, or it has ended. Then the message
                contains the last lines of its standard error.
        """
        self._reading = asyncio.create_task(self._read())
        hello = await self.request("hello", START_S)
        if hello["protocol"] != PROTOCOL:
            raise EnvironmentFailure(
                f"the agent speaks protocol {hello['protocol']}, this harness {PROTOCOL}: "
                "its image is of another version"
            )

    async def request(self, op: str, limit_s: float = ANSWER_S, **fields: object) -> Any:
        """Sends a request and returns the field ``ok`` of its answer.

        Raises:
            EnvironmentFailure: the agent refused, did not answer in time, or has ended.
        """
        number = next(self._numbers)
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._pending[number] = answer
        line = json.dumps({"id": number, "op": op, **fields}).encode() + b"\n"
        try:
            async with asyncio.timeout(limit_s):
                if self._ended:
                    raise self._ended_error()
                await self._transport.send(line)
                reply = await answer
        except TimeoutError:
            message = f"the harness's agent gave no answer to {op!r} within {limit_s:g} s"
            raise EnvironmentFailure(message) from None
        except OSError as error:
            raise self._ended_error() from error
        finally:
            self._pending.pop(number, None)
        if "error" in reply:
            raise RequestFailed(op, reply["error"], reply.get("code"))
        return reply["ok"]

    async def pass_socket(self, limit_s: float = ANSWER_S) -> socket.socket:
        """Returns a new TCP socket inside the cluster's network. It is not connected yet.

        Raises:
            EnvironmentFailure: as for :meth:`request`.
        """
        if self._channel is None:
            raise EnvironmentFailure("this agent passes no sockets")
        if self._ended:
            raise self._ended_error()
        while not self._spare:
            if self._fetching is None or self._fetching.done():
                self._fetching = asyncio.create_task(self._fetch_sockets(self._channel, limit_s))
            # Other callers may wait for the same request.
            if error := await asyncio.shield(self._fetching):
                raise error
        return self._spare.pop()

    async def _fetch_sockets(
        self, channel: socket.socket, limit_s: float
    ) -> EnvironmentFailure | None:
        """Returns its error, because all callers may have been cancelled."""
        try:
            await self.request("sockets", limit_s, count=SOCKETS)
        except EnvironmentFailure as error:
            return error
        # The agent passes the descriptors before it sends the answer, so they have arrived.
        with suppress(BlockingIOError):
            while descriptors := socket.recv_fds(channel, 1, SOCKETS)[1]:
                self._spare += [socket.socket(fileno=descriptor) for descriptor in descriptors]
        return None if self._spare else EnvironmentFailure("the agent's sockets did not arrive")

    async def close(self) -> None:
        """Lets the agent undo its changes and end, even if this task is cancelled. Idempotent."""
        await shielded(self._close())

    async def _close(self) -> None:
        await self._transport.close()
        if self._reading is not None:
            await self._reading
        if self._fetching is not None:
            await self._fetching
        while self._spare:
            self._spare.pop().close()
        if self._channel is not None:
            self._channel.close()

    async def _read(self) -> None:
        try:
            with suppress(OSError):
                while line := await self._transport.receive():
                    reply = json.loads(line)
                    answer = self._pending.get(reply["id"])
                    if answer is not None and not answer.done():
                        answer.set_result(reply)
        finally:
            self._ended = True
            for answer in self._pending.values():
                if not answer.done():
                    answer.set_exception(self._ended_error())

    def _ended_error(self) -> EnvironmentFailure:
        reason = self._transport.last_lines() or "it printed no error"
        return EnvironmentFailure(f"the agent has ended: {reason}")


class SubprocessTransport:
    """A connection to an agent that is a child process of the harness. :meth:`start` creates it."""

    def __init__(
        self, child: Child, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._child, self._reader, self._writer = child, reader, writer

    @classmethod
    async def start(cls, argv: Sequence[str], pass_fds: Sequence[int] = ()) -> SubprocessTransport:
        """Starts the agent. It outlives the harness, because it must undo the faults.

        Raises:
            EnvironmentFailure: the program cannot be started.
        """
        try:
            child = Child(argv, stdin=PIPE, stdout=PIPE, pass_fds=pass_fds)
        except OSError as error:
            raise EnvironmentFailure(f"cannot start the agent: {error}") from error
        child.detach()
        loop = asyncio.get_running_loop()
        try:
            reader = await child.reader(1 << 24)
            pipe = await loop.connect_write_pipe(asyncio.streams.FlowControlMixin, child.stdin)
        except BaseException:
            child.close()
            raise
        return cls(child, reader, asyncio.StreamWriter(*pipe, None, loop))

    async def send(self, line: bytes) -> None:
        self._writer.write(line)
        await self._writer.drain()

    async def receive(self) -> bytes:
        line = await self._reader.readline()
        if not line.endswith(b"\n"):
            await self._child.ended(END_S)  # so that ``last_lines`` is complete
            return b""
        return line

    async def close(self, limit_s: float = END_S) -> None:
        """Closes the input. Kills the process if it has not ended after ``limit_s``."""
        self._writer.close()
        await self._child.ended(limit_s)  # A cancellation must not kill an agent that cleans up.
        if self._writer.transport.get_write_buffer_size():
            self._writer.transport.abort()
        await self._child.stop()

    def last_lines(self) -> str:
        return self._child.last_lines(LAST_LINES)
