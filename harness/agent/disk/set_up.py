"""Tells the files of start scripts from those of the server.

Scripts rarely sync what they write. In production, their files are on the disk long before the
first power loss. The loss of such a file would say nothing about the server.
"""

from __future__ import annotations

from pathlib import Path

from harness.agent.disk.tree import Inode
from harness.agent.machines import socket_inodes


def status_of(thread: int) -> dict[str, str]:
    """The fields of a thread's status in /proc. Empty if it has ended."""
    try:
        lines = Path(f"/proc/{thread}/status").read_text(errors="replace").splitlines()
    except OSError:
        return {}
    return {name: value for name, _, value in (it.partition(":") for it in lines)}


def _program(pid: int) -> tuple[bytes, ...]:
    """The addresses of a process's code and stack, which change when it executes another program.

    Reading its command line could block, because one of its threads may wait for this disk.
    """
    try:
        return tuple(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[23:26])
    except OSError:
        return ()


class SetUp:
    """Remembers which programs have written to which files."""

    def __init__(self) -> None:
        self._files: dict[tuple[int, tuple[bytes, ...]], set[Inode]] = {}

    def opened(self, file: Inode, thread: int) -> None:
        """Notes that a thread has opened a file for writing."""
        pid = int(status_of(thread).get("Tgid", 0))
        self._files.setdefault((pid, _program(pid)), set()).add(file)

    def of_scripts(self) -> set[Inode]:
        """The files of programs that are no servers, because they have ended or have no socket."""
        return {
            file
            for (pid, program), files in self._files.items()
            if _program(pid) != program or not socket_inodes([pid])
            for file in files
        }
