"""Tells the files of start scripts from those of the server.

Scripts rarely sync what they write. In production, their files are on the disk long before the
first power loss. The loss of such a file would say nothing about the server.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from harness.agent.disk.inode import Inode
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


@dataclass
class Program:
    """A process and its forks, with their files and the log's position after their last change."""

    pids: set[int] = field(default_factory=set)
    files: set[Inode] = field(default_factory=set)
    position: int = 0


class SetUp:
    """Remembers which programs have changed the disk."""

    def __init__(self) -> None:
        self._programs: dict[tuple[bytes, ...], Program] = {}
        self._threads: set[tuple[int, tuple[bytes, ...]]] = set()

    def program_of(self, thread: int) -> Program:
        """The program of a thread that waits for the disk."""
        program = self._programs.setdefault(key := _program(thread), Program())
        if (thread, key) not in self._threads:
            self._threads.add((thread, key))
            while key and _program(thread) == key:
                status = status_of(thread)
                program.pids.add(int(status.get("Tgid", 0)))
                thread = int(status.get("PPid", 0))
        return program

    def changed(self, file: Inode, thread: int, position: int) -> None:
        """Notes a change. Mapped pages have no thread, so they count for all writers of a file."""
        writers = (program for program in self._programs.values() if file in program.files)
        for program in [self.program_of(thread)] if thread else writers:
            program.position = position

    def scripts(self) -> list[Program]:
        """The programs that are no servers, because they have ended or have no socket."""
        return [
            program
            for key, program in self._programs.items()
            if not socket_inodes(pid for pid in program.pids if _program(pid) == key)
        ]
