"""Lets a disk notice sync(2) and syncfs(2), which the kernel does not pass on to FUSE.

A small process keeps one page of a hidden file dirty. Both calls make the kernel write this page,
and the disk then makes everything durable. The kernel's periodic writeback has the same effect,
by default after 30 s, as on a real disk.

The process ends with the file system. It cannot be a thread of the agent, because each child
process of the agent would write the page when it closes its copy of the file.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

NAME = ".quorum-writeback"

# The disk answers the ioctl when the page is clean again.
_PROGRAM = """
import fcntl, mmap, sys
file = int(sys.argv[1])
page = mmap.mmap(file, 1)
while True:
    page[0] = 1
    fcntl.ioctl(file, 0)
"""


def watch(root: Path | str) -> subprocess.Popen[bytes]:
    """Starts the process for the disk that is mounted at ``root``. The caller must reap it."""
    quiet = subprocess.DEVNULL
    with Path(root, NAME).open("r+b", buffering=0) as file:
        number = file.fileno()
        command = [sys.executable, "-I", "-S", "-c", _PROGRAM, str(number)]
        return subprocess.Popen(command, stdin=quiet, stdout=quiet, stderr=quiet, pass_fds=[number])
