"""Keeps a log of the soak that outlasts a crash of the machine.

``python -m tests.support.soak_log FILE COMMAND…`` runs a command. Meanwhile it appends new messages
of the kernel and the free memory to the file, and ``tests/conftest.py`` adds the name of each test.
"""

from __future__ import annotations

import os
import select
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from harness.agent.memory import Memory

VARIABLE = "SOAK_LOG"
PERIOD_S = 2.0
_LONGEST_MESSAGE = 8192


def append(log: Path, text: str) -> None:
    """Adds a line with the time, the process and the free memory, and syncs it."""
    free = "?"
    with suppress(OSError):
        free = f"{Memory().free() >> 20:,}"
    line = f"{time.strftime('%F %T')} [{os.getpid()}] {free} MiB free: {text}\n"
    with log.open("ab", buffering=0) as file:
        file.write(line.encode(errors="replace"))
        os.fsync(file.fileno())


def messages(kernel: int) -> Iterator[str]:
    """The messages that have arrived at a descriptor of /dev/kmsg."""
    while True:
        try:
            message = os.read(kernel, _LONGEST_MESSAGE)
        except BrokenPipeError:
            yield "some messages were overwritten"
        except BlockingIOError:
            return
        else:
            yield message.decode(errors="replace").partition(";")[2].partition("\n")[0]


def open_kernel(log: Path) -> list[int]:
    """A descriptor for the kernel's future messages, if this user may read them."""
    try:
        kernel = os.open("/dev/kmsg", os.O_RDONLY | os.O_NONBLOCK)
    except OSError as error:
        append(log, f"no messages of the kernel: {error}")
        return []
    os.lseek(kernel, 0, os.SEEK_END)
    return [kernel]


def main(log: Path, command: list[str]) -> int:
    log.parent.mkdir(parents=True, exist_ok=True)
    append(log, f"runs {shlex.join(command)}")
    folder = os.open(log.parent, os.O_RDONLY)
    os.fsync(folder)  # Otherwise a new file could be lost with all its lines.
    os.close(folder)
    kernels = open_kernel(log)
    with subprocess.Popen(command, env={**os.environ, VARIABLE: str(log.resolve())}) as child:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C also reaches the command.
        signal.signal(signal.SIGTERM, lambda *_: child.terminate())
        has_ended = False
        while not has_ended:
            has_ended = child.poll() is not None
            ready = select.select(kernels, [], [], 0 if has_ended else PERIOD_S)[0]
            lines = [f"kernel: {line}" for kernel in ready for line in messages(kernel)]
            append(log, "\n    ".join(lines) or "-")
    append(log, f"ended with {child.returncode}")
    return child.returncode


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
