"""A process of a client program, with the processes that it starts.

Answers have no ids. So a process gets a request only after it has answered the previous one, even
if the caller has stopped waiting for that answer.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from subprocess import PIPE
from typing import Any

from harness.analysis.crash_log import quoted
from harness.core.clients.user_code import Mistake
from harness.core.errors import UsageError
from harness.core.operations import Call
from harness.core.protocols import TargetOptions
from harness.core.util.children import Child
from harness.core.util.tasks import is_set_within
from harness.core.values import thaw

POLL_S = 0.01
_LONGEST_LINE = 1 << 22
_CHUNK = 1 << 16
_EXIT_S = 0.2
"""How often to look for an exit. A child of the process may keep the pipes open."""


async def spawn(argv: Sequence[str], variables: Mapping[str, str]) -> Child:
    """Starts a program in the network of this thread. Raises UsageError if that is not possible."""
    env = {**os.environ, **variables}
    return start_program(argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, env=env)


def start_program(argv: Sequence[str], **options: Any) -> Child:
    """Like :func:`spawn`, with the options of ``Popen``."""
    try:
        return Child(argv, **options)
    except OSError as error:
        raise UsageError(f"client {argv[0]} cannot be started: {error.strerror}") from error


def variables_of(node: str, options: TargetOptions) -> dict[str, str]:
    """The environment variables that a program gets."""
    return {
        "HARNESS_NODE": node,
        "HARNESS_ISOLATION": options.isolation,
        "HARNESS_TXN_PAUSE_MS": f"{options.txn_pause_ms:g}",
    }


def request_of(call: Call) -> dict[str, Any]:
    """A call as a program gets it."""
    return {"f": call.function.method or call.f, "key": thaw(call.key), "value": thaw(call.value)}


def parse_answer(line: bytes, f: str) -> dict[str, Any]:
    """Raises Mistake if a line is no answer."""
    try:
        answer = json.loads(line)
    except (ValueError, RecursionError):
        raise refusal(line, "is not JSON. Print logs to standard error") from None
    if not isinstance(answer, dict) or not answer.keys() & {"ok", "fail", "unknown"}:
        forms = '{"ok": VALUE}, {"fail": "why"} or {"unknown": "why"}'
        raise refusal(line, f"is no valid answer to {f}. Print {forms}")
    return answer


def refusal(line: bytes, why: str) -> Mistake:
    """The error for a line that breaks the protocol."""
    return Mistake(f"The client printed “{quoted(line.decode(errors='replace'))}”, which {why}.")


class ProgramProcess:
    """Exchanges lines with a process, which is killed with its event loop at the latest.

    Attributes:
        idle: is set unless an answer is due.
        answer: the answer to the last request. None if there is none.
        mistake: how the process has broken the protocol, which ends it.
        errors: the end of its standard error.
        failures: the number of operations in a row that it has not answered with ``ok``.
        failing_since_s: the monotonic time of the first of them.
        is_used: whether a client has borrowed it.
        is_overdue: whether it was killed because no usable answer came.
        is_late: whether the caller has stopped waiting for the last answer.
        start_s: how long it took to read its first request. None until then.
        last_s: the monotonic time of the last request or answer.
        reaped: is done when the process is gone.
    """

    def __init__(self, child: Child, log: Callable[[bytes], None]) -> None:
        assert child.stdin is not None
        assert child.stdout is not None
        assert child.stderr is not None
        self._child, self._log, self._input = child, log, child.stdin
        self._stdout, self._stderr = child.stdout.fileno(), child.stderr.fileno()
        self._loop = asyncio.get_running_loop()
        self._ended, self.idle = asyncio.Event(), asyncio.Event()
        self.idle.set()
        self.answer: dict[str, Any] | None = None
        self.mistake: Mistake | None = None
        self._line = self.errors = b""
        self._f, self._is_optional = "", False
        self.failures = 0
        self.is_used = self.is_overdue = self.is_late = False
        self.start_s: float | None = None
        self._began_s = self.last_s = self.failing_since_s = time.monotonic()
        for pipe, read in ((self._stdout, self._read_answers), (self._stderr, self._read_errors)):
            os.set_blocking(pipe, False)
            self._loop.add_reader(pipe, read)
        self.reaped = asyncio.create_task(self._watch())
        self.reaped.add_done_callback(self._reap)

    @property
    def has_ended(self) -> bool:
        """Whether the process has exited, or was killed."""
        return self._ended.is_set()

    @property
    def is_doubtful(self) -> bool:
        """Whether its connection may be broken, or may still deliver a server's old answer."""
        answer = self.answer or {}
        return "unknown" in answer or (self.is_late and "fail" in answer)

    def send(self, call: Call, *, optional: bool) -> None:
        """Writes a request. A program need not know an ``optional`` one."""
        assert self.idle.is_set()
        self.answer, self.is_late = None, False
        if self.has_ended:
            return
        self._f, self._is_optional = call.function.method or call.f, optional
        self.last_s = time.monotonic()
        self.idle.clear()
        with suppress(OSError):  # The end of the output shows an exit.
            self._input.write(json.dumps(request_of(call)).encode() + b"\n")
            self._input.flush()

    def _read_answers(self) -> None:
        if not (more := os.read(self._stdout, _CHUNK)):
            self.end()
        *lines, self._line = (self._line + more).split(b"\n")
        for line in filter(bytes.strip, lines):
            if not self.has_ended:
                self._take(line)
        if len(self._line) > _LONGEST_LINE:
            self._refuse(refusal(self._line, f"is longer than {_LONGEST_LINE:,} bytes"))

    def _take(self, line: bytes) -> None:
        try:
            answer = parse_answer(line, self._f or "a request")
            if self.idle.is_set():
                raise refusal(line, "answers no request. Print one line for each request")
        except Mistake as error:
            self._refuse(error)
        else:
            self._note_start()
            self.answer, self.last_s = answer, time.monotonic()
            if not self.failures:
                self.failing_since_s = self.last_s
            if not self._is_optional or "unknown" in answer:
                self.failures = 0 if "ok" in answer else self.failures + 1
            self.idle.set()

    def _refuse(self, mistake: Mistake) -> None:
        if not self._is_optional:
            self.mistake = mistake
        self.end()

    def _read_errors(self) -> None:
        with suppress(BlockingIOError):
            if more := os.read(self._stderr, _CHUNK):
                self.errors = (self.errors + more)[-_CHUNK:]
                self._log(more)
            else:
                self._loop.remove_reader(self._stderr)

    def _note_start(self) -> None:
        if self.start_s is None:
            self.last_s = time.monotonic()
            self.start_s = self.last_s - self._began_s

    async def _watch(self) -> None:
        while not self.has_ended:
            if self.start_s is None and self._f and _is_empty(self._input.fileno()):
                self._note_start()
            # A launcher that exits with 0 may have left the client in the background.
            if self._child.poll() and _is_empty(self._stdout):
                self.end()
            await is_set_within(self._ended, POLL_S if self.start_s is None else _EXIT_S)
        await self._child.stop()

    def end(self) -> None:
        """Kills the process and its group. Idempotent."""
        if self.has_ended:
            return
        self._ended.set()
        self.idle.set()
        self._child.signal_group(signal.SIGKILL)
        with suppress(OSError):  # This also ends a client that has left the group.
            self._input.close()
        self._read_errors()
        self._loop.remove_reader(self._stdout)
        self._loop.remove_reader(self._stderr)

    def _reap(self, _task: object) -> None:
        with self._child:
            self.end()

    def may_be_connected(self) -> bool:
        """False only if Linux shows that neither the process nor its children have a connection."""
        try:
            # A Unix socket with two references has no peer. Each JVM has such a socket.
            rows = map(
                bytes.split, Path(f"/proc/{self._child.pid}/net/unix").read_bytes().splitlines()
            )
            unused = {f"socket:[{int(row[6])}]" for row in rows if row[1:2] == [b"00000002"]}
            folders = [Path(f"/proc/{self._child.pid}")]
            for folder in folders:
                files = {str(link.readlink()) for link in (folder / "fd").iterdir()}
                if any(name.startswith("socket:") for name in files - unused):
                    return True
                for task in (folder / "task").iterdir():
                    children = (task / "children").read_text().split()
                    folders.extend(Path("/proc", pid) for pid in children)
        except OSError:
            return True
        return False


def _is_empty(pipe: int) -> bool:
    import fcntl  # Windows lacks both.
    import termios

    return not any(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)))
