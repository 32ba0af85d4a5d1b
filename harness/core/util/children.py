"""Child processes that end with the harness, even after ``kill -9``.

Linux can signal a process group when one end of a pipe closes (``F_SETSIG`` in fcntl(2)). The
harness holds both ends, so the child needs to know nothing. ``PR_SET_PDEATHSIG`` would miss the
grandchildren, and would kill a child when the thread that started it ends.

A process escapes if it leaves its group, or if the harness is killed in the moment of its start.
"""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from functools import cached_property
from io import FileIO
from subprocess import DEVNULL, Popen, TimeoutExpired
from tempfile import TemporaryFile
from typing import Any

from harness.core.util.tasks import shielded

KILL_S = 5.0
"""How long to wait for a killed process. It may hang in the kernel, or belong to another user."""
_LAST_BYTES = 4096

_lifelines: set[Lifeline] = set()


class Lifeline:
    """Kills a process group if this process ends before it calls :meth:`release`."""

    def __init__(self, group: int) -> None:
        import fcntl  # Windows lacks it.

        self._ends = os.pipe()
        self._watchdog = None
        _lifelines.add(self)
        if not hasattr(fcntl, "F_SETSIG"):
            script = f"read _; kill -s KILL -- -{group} 2>/dev/null"
            self._watchdog = Popen(script, shell=True, stdin=self._ends[0], start_new_session=True)
            return
        for end in self._ends:  # Either end may close first. The other one sends the signal.
            fcntl.fcntl(end, fcntl.F_SETOWN, -group)
            fcntl.fcntl(end, fcntl.F_SETSIG, signal.SIGKILL)
            fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)

    def release(self) -> None:
        """Lets the group live on. Idempotent."""
        import fcntl

        if self in _lifelines:
            if self._watchdog:
                self._watchdog.kill()
                self._watchdog.wait()
            for end in self._ends:
                fcntl.fcntl(end, fcntl.F_SETFL, 0)
            self._close()

    def _close(self) -> None:
        _lifelines.remove(self)
        for end in self._ends:
            os.close(end)


def _forget_lifelines() -> None:
    """A fork must not keep the pipes open after the end of the harness."""
    for lifeline in _lifelines.copy():
        lifeline._close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_lifelines)


class Child(Popen[bytes]):
    """A process in its own session and group, which Ctrl-C does not reach.

    It takes the options of ``Popen``. By default it has no input, and its output is kept for
    :meth:`last_lines`. :meth:`close`, :meth:`stop` and the end of a ``with`` block kill the group.
    """

    def __init__(self, argv: Sequence[str], **options: Any) -> None:
        self._tail = b""
        with ExitStack() as held:
            # A pipe would need a reader, and stay open as long as any daemon of the child lives.
            self._output = held.enter_context(TemporaryFile())
            options = {"stdin": DEVNULL, "stdout": self._output, "stderr": self._output, **options}
            super().__init__(argv, start_new_session=True, **options)
            held.callback(self.kill)
            self._lifeline = Lifeline(self.pid)
            for pipe in filter(None, (self.stdin, self.stdout, self.stderr)):
                held.enter_context(pipe)
            self._held = held.pop_all()

    def detach(self) -> None:
        """Lets the group outlive the harness. Signals then reach only the first process."""
        self._lifeline.release()

    def signal_group(self, number: int) -> None:
        """Sends a signal to the process and its descendants, if any are left."""
        with suppress(ProcessLookupError, PermissionError):
            if self._lifeline in _lifelines:
                os.killpg(self.pid, number)
            else:
                self.send_signal(number)

    def last_lines(self, count: int) -> str:
        """The end of the output that was not redirected, as one line. Also works after the end."""
        if not self._output.closed:
            file = self._output.fileno()
            self._tail = os.pread(file, _LAST_BYTES, max(0, os.fstat(file).st_size - _LAST_BYTES))
        return last_lines(self._tail.decode(errors="replace"), count)

    async def reader(self, limit: int = 1 << 16) -> asyncio.StreamReader:
        """Reads ``stdout=PIPE`` in this event loop. A line may have ``limit`` bytes."""
        reader = asyncio.StreamReader(limit)
        transport, _ = await asyncio.get_running_loop().connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(reader), self.stdout
        )
        self._held.callback(transport.close)
        return reader

    @cached_property
    def _exit(self) -> Future[int]:
        status: Future[int] = Future()
        status.set_running_or_notify_cancel()
        threading.Thread(target=lambda: status.set_result(self.wait()), daemon=True).start()
        return status

    async def ended(self, limit_s: float | None = None) -> bool:
        """Waits for the first process, but not for its pipes. Returns whether it has ended."""
        with suppress(TimeoutError):
            async with asyncio.timeout(limit_s):
                await asyncio.wrap_future(self._exit)
        return self.returncode is not None

    async def stop(self, grace_s: float = 0) -> None:
        """Like :meth:`close`, without blocking the loop. The process has ``grace_s`` to exit."""
        try:
            await self.ended(grace_s)
        finally:
            self.signal_group(signal.SIGKILL)
            try:
                await shielded(self.ended(KILL_S))
            finally:
                self.close(0)

    def close(self, limit_s: float = KILL_S) -> None:
        """Kills the group, waits for the first process, and closes the pipes. Idempotent."""
        self.signal_group(signal.SIGKILL)
        self.detach()
        with suppress(TimeoutExpired, OSError), self._held:
            self.wait(limit_s)
            self.last_lines(1)  # Saves the end of the file.

    def __exit__(self, *_error: object) -> None:
        self.close()


def last_lines(output: str, count: int) -> str:
    """Joins the last lines of a program's output for an error message."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    return "; ".join(lines[-count:])


def die_with_parent() -> None:
    """Kills this worker of ``multiprocessing``, and so each of its children, when its parent ends.

    A worker needs no :class:`Lifeline`, because it already has a pipe to its parent.
    """
    from multiprocessing import parent_process

    def watch() -> None:
        if parent := parent_process():
            parent.join()
            # A signal to the parent's group would have missed a worker's own group.
            kill = os.killpg if os.getpgrp() == os.getpid() else os.kill
            kill(os.getpid(), signal.SIGKILL)

    threading.Thread(target=watch, daemon=True).start()


def family(pid: int) -> Iterator[int]:
    """A process and its descendants.

    A suite asks several times a second, and each client is a thread. So pathlib is too slow.
    """
    yield pid
    with suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):  # noqa: PTH208
            with suppress(OSError), FileIO(f"/proc/{pid}/task/{thread}/children") as children:
                for child in children.readall().split():
                    yield from family(int(child))
