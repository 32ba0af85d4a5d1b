"""A process whose clocks and threads the agent controls."""

from __future__ import annotations

import asyncio
import select
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness.agent import ptrace
from harness.agent.clock import clocks
from harness.agent.clock.rules import SECOND
from harness.agent.machines import Process, find_processes
from harness.agent.servers import processes

HOUR = 3600 * SECOND
PATIENCE_S = 30


def eventually(reached: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not reached():
        assert time.monotonic() < deadline
        time.sleep(0.002)


class Server:
    def __init__(self, program: Path, runner: asyncio.Runner) -> None:
        self.program, self.run, self.clock = program, runner.run, clocks.NodeTracer(self.find)
        self.start()

    def start(self, *wrapper: str) -> int:
        self.process = subprocess.Popen(
            [*wrapper, self.program],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            preexec_fn=self.clock.before_exec(),  # noqa: PLW1509
        )
        return self.answer()

    def kill(self) -> None:
        with self.process:
            processes.send(self.find(), signal.SIGKILL)

    def find(self) -> list[Process]:
        return find_processes(lambda it: (it / "exe").readlink() == self.program)

    def skew(self, **skew: float) -> None:
        async def begin() -> None:
            self.clock.begin(skew)

        self.run(begin())

    def send(self, word: str, clock: int = 0, duration_ns: int = 0) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{word} {clock} {duration_ns}\n".encode())

    def answer(self) -> int:
        assert self.process.stdout
        assert select.select([self.process.stdout], [], [], PATIENCE_S)[0], "it hangs"
        return int(self.process.stdout.readline())

    def ask(self, word: str, clock: int = 0, duration_ns: int = 0) -> int:
        self.send(word, clock, duration_ns)
        return self.answer()

    def hours(self, word: str = "clock", clock: int = 0) -> int:
        return round((self.ask(word, clock) - time.clock_gettime_ns(clock)) / HOUR)

    def await_call(self, *numbers: int) -> None:
        """Waits until the program is in one of these system calls, or has answered."""
        path, starts = Path(f"/proc/{self.process.pid}/syscall"), tuple(f"{it} " for it in numbers)
        assert self.process.stdout
        output = [self.process.stdout]
        eventually(
            lambda: path.read_text().startswith(starts) or select.select(output, [], [], 0)[0]
        )

    @property
    def tracer(self) -> int:
        return int(ptrace.status(self.process.pid, "TracerPid"))
