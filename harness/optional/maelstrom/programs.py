"""The programs of Maelstrom nodes.

Each program runs in a process group of its own. It reads messages from standard input and writes
messages to standard output. Its standard error is the node's log.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import shutil
import signal
import struct
import termios
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from subprocess import PIPE

from harness.core.cluster import ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.core.util.children import Child

MAX_LINE = 1 << 26
"""The longest line that a program may write, in bytes.

The limit is high, because a node may answer with its whole state.
"""
LAST_OUTPUT_S = 1.0
"""How long to continue reading a program's output after the program has ended.

A limit is necessary, because another process may keep the pipe open.
"""
CHECKS, CHECK_S = 50, 0.001
"""How often to check whether a program has read its input.

The first ``CHECKS`` checks follow each other without a pause. After that, there is a pause of
``CHECK_S`` seconds before each check.
"""

_WAIT_FOR_LINE = 'read -r _ && exec "$@"'
"""Starts the program only after the harness has made sure that it cannot be left behind."""


def _check_executable(program: str, path: str | None) -> None:
    if shutil.which(program, path=path) is not None:
        return
    reason = "there is no such program"
    if "/" not in program:
        reason += f" (for a file in this folder, write ./{program})"
    elif Path(program).is_file():
        reason = "it is not executable (chmod +x it, or name its interpreter: 'python3 node.py')"
    raise EnvironmentFailure(f"{program} cannot be started: {reason}")


class Program:
    """A running program of a node. Each start of the node creates a new object."""

    def __init__(self, process: Child) -> None:
        assert process.stdin is not None
        self.process = process
        self.paused = False
        self.error = ""
        """Why it was killed, if it violated the protocol."""
        self.reads_batches = False
        """Does the program process every line of a batch?

        A program that waits with ``select`` and reads through a buffer does not (Maelstrom's own
        raft.py is one). Until this is known, each line is written when the program has read the one
        before.
        """
        self._stdin = process.stdin.fileno()
        os.set_blocking(self._stdin, False)
        os.write(self._stdin, b"\n")  # See _WAIT_FOR_LINE.
        self._lines: asyncio.Queue[bytes] = asyncio.Queue()
        self._writing = asyncio.create_task(self._write_lines())

    @classmethod
    def start(cls, home: Path, spec: ServerSpec) -> Program:
        """Starts the program in the current folder, in a process group of its own.

        The program's log is written to the folder ``home``.

        Raises:
            EnvironmentFailure: there is no such program, or it is not executable.
        """
        env = {**os.environ, **spec.env}
        _check_executable(spec.argv[0], env.get("PATH"))
        argv = ["/bin/sh", "-c", _WAIT_FOR_LINE, "sh", *spec.argv]
        with (home / "log.txt").open("ab") as log:
            return cls(Child(argv, stdin=PIPE, stdout=PIPE, stderr=log, env=env))

    def write(self, line: bytes) -> None:
        """Queues a line for the program's standard input. Does not wait until it is written."""
        self._lines.put_nowait(line)

    async def _write_lines(self) -> None:
        with suppress(OSError):  # the program no longer reads
            while True:
                unwritten = memoryview(await self._lines.get())
                while unwritten:
                    if not self.reads_batches:
                        await self._wait_until_read()
                    try:
                        written = os.write(self._stdin, unwritten)
                        unwritten = unwritten[written:]
                    except BlockingIOError:
                        await asyncio.sleep(CHECK_S)

    async def _wait_until_read(self) -> None:
        """Waits until the program has read everything that was written."""
        checks = 0
        # FIONREAD returns the number of unread bytes as a C int, which is 0 if all its bytes are.
        while any(fcntl.ioctl(self._stdin, termios.FIONREAD, struct.pack("i", 0))):
            checks += 1
            await asyncio.sleep(0 if checks < CHECKS else CHECK_S)

    async def run(self, handle: Callable[[bytes], None]) -> None:
        """Calls ``handle`` with each line that the program writes. Returns when the program has
        ended."""
        reading = asyncio.create_task(self._read_output(handle))
        try:
            await self.process.ended()
            # End the processes that it started.
            self.process.signal_group(signal.SIGKILL)
            await asyncio.wait([reading], timeout=LAST_OUTPUT_S)
        finally:
            reading.cancel()
            self._writing.cancel()
            await asyncio.wait([reading, self._writing])
            self.process.close()

    async def _read_output(self, handle: Callable[[bytes], None]) -> None:
        try:
            async for line in await self.process.reader(MAX_LINE):
                handle(line)
        except ValueError:
            handle(f"(a line of more than {MAX_LINE >> 20} MB)".encode())
