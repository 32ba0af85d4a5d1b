"""Starts an agent, sends it requests and ends it.

Runtimes reach the agent in different ways (:class:`Transport`). The protocol is the same.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import socket
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Protocol

import harness
from harness.agent import PROTOCOL
from harness.core.errors import EnvironmentFailure
from harness.core.tasks import shielded

ANSWER_S = 15.0
"""The default time limit of a request."""

HARNESS = str(Path(harness.__file__).resolve().parents[1])
"""The folder that holds the package ``harness`` on this host."""

_END_S = 5.0
_LAST_LINES, _LAST_BYTES = 5, 4096

_BOOT = (
    "import sys; sys.path.insert(0, sys.argv.pop(1)); "
    "from harness.agent.__main__ import main; sys.exit(main(sys.argv[1:]))"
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
        self._passed: dict[int, socket.socket] = {}
        self._reading: asyncio.Task[None] | None = None
        self._ended = False

    async def start(self) -> None:
        """Starts to read answers and checks the protocol version.

        Raises:
            EnvironmentFailure: the agent speaks another version, or it has ended. Then the message
                contains the last lines of its standard error.
        """
        self._reading = asyncio.create_task(self._read())
        hello = await self.request("hello")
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
        return await self._ask(next(self._numbers), op, limit_s, fields)

    async def pass_socket(self, limit_s: float = ANSWER_S) -> socket.socket:
        """Returns a new TCP socket inside the cluster's network. It is not connected yet.

        Raises:
            EnvironmentFailure: as for :meth:`request`.
        """
        if self._channel is None:
            raise EnvironmentFailure("this agent passes no sockets")
        number = next(self._numbers)
        try:
            await self._ask(number, "socket", limit_s, {"number": number})
        except BaseException:
            # The agent may have passed the socket although the request failed.
            passed = self._passed.pop(number, None)
            if passed is not None:
                passed.close()
            raise
        return self._passed.pop(number)

    async def close(self) -> None:
        """Lets the agent undo its changes and end, even if this task is cancelled. Idempotent."""
        await shielded(self._close())

    async def _close(self) -> None:
        await self._transport.close()
        if self._reading is not None:
            await self._reading
        if self._channel is not None:
            self._channel.close()

    async def _ask(self, number: int, op: str, limit_s: float, fields: Mapping[str, object]) -> Any:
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
            raise EnvironmentFailure(f"no answer to {op!r} within {limit_s:g} s") from None
        except OSError as error:
            raise self._ended_error() from error
        finally:
            self._pending.pop(number, None)
        if "error" in reply:
            raise RequestFailed(op, reply["error"], reply.get("code"))
        return reply["ok"]

    async def _read(self) -> None:
        try:
            with suppress(OSError):
                while line := await self._transport.receive():
                    reply = json.loads(line)
                    if self._channel is not None:
                        self._receive_sockets(self._channel)
                    answer = self._pending.get(reply["id"])
                    if answer is not None and not answer.done():
                        answer.set_result(reply)
        finally:
            self._ended = True
            for answer in self._pending.values():
                if not answer.done():
                    answer.set_exception(self._ended_error())

    def _receive_sockets(self, channel: socket.socket) -> None:
        # The agent passes a descriptor before it sends the answer, so the descriptor has arrived.
        with suppress(BlockingIOError):
            while True:
                data, descriptors, _, _ = socket.recv_fds(channel, 32, 1)
                if not data:
                    return
                passed = socket.socket(fileno=descriptors[0])
                if int(data) in self._pending:
                    self._passed[int(data)] = passed
                else:
                    passed.close()

    def _ended_error(self) -> EnvironmentFailure:
        reason = self._transport.last_lines() or "it printed no error"
        return EnvironmentFailure(f"the agent has ended: {reason}")


class SubprocessTransport:
    """A connection to an agent that is a child process of the harness. :meth:`start` creates it."""

    def __init__(self, process: asyncio.subprocess.Process, stderr: IO[bytes]) -> None:
        self._process, self._stderr = process, stderr
        self._last_lines = ""

    @classmethod
    async def start(cls, argv: Sequence[str], pass_fds: Sequence[int] = ()) -> SubprocessTransport:
        """Starts the agent in a session of its own, so that Ctrl-C reaches only the harness.

        Raises:
            EnvironmentFailure: the program cannot be started.
        """
        # The end of a pipe may never come, because ssh can pass it on to a shared connection.
        stderr = tempfile.TemporaryFile()  # noqa: SIM115
        try:
            process = await asyncio.create_subprocess_exec(
                *argv,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=stderr,
                pass_fds=pass_fds,
                start_new_session=True,
                limit=1 << 24,
            )
        except BaseException as error:
            stderr.close()
            if isinstance(error, OSError):
                raise EnvironmentFailure(f"cannot start the agent: {error}") from error
            raise
        return cls(process, stderr)

    async def send(self, line: bytes) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(line)
        await self._process.stdin.drain()

    async def receive(self) -> bytes:
        assert self._process.stdout is not None
        line = await self._process.stdout.readline()
        if not line.endswith(b"\n"):
            await self._has_ended(_END_S)  # so that ``last_lines`` is complete
            return b""
        return line

    async def close(self, limit_s: float = _END_S) -> None:
        """Closes the input. Kills the process if it has not ended after ``limit_s``."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        if not await self._has_ended(limit_s):
            # A shared connection of ssh keeps the pipes open after the process has ended.
            self._process._transport.close()  # type: ignore[attr-defined]
            await self._process.wait()
        self.last_lines()
        self._stderr.close()

    def last_lines(self) -> str:
        if not self._stderr.closed:
            size = os.fstat(self._stderr.fileno()).st_size
            end = os.pread(self._stderr.fileno(), _LAST_BYTES, max(0, size - _LAST_BYTES))
            lines = filter(None, map(str.strip, end.decode(errors="replace").splitlines()))
            self._last_lines = "; ".join([*lines][-_LAST_LINES:])
        return self._last_lines

    async def _has_ended(self, limit_s: float) -> bool:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._process.wait(), limit_s)
            return True
        return False
