"""Finds the processes of an external container, even while it restarts.

Its network does not identify them, because other containers or the host may share it.
"""

from __future__ import annotations

import re
from pathlib import Path

from harness.agent.machines import Process, find_processes, start_time
from harness.agent.servers.processes import Find
from harness.agent.servers.service import descendants


def processes_of(first: int) -> Find:
    """Finds the descendants of a container's first process, and all others in its cgroup."""
    own, started = _ids(Path(f"/proc/{first}")) - _ids(Path("/proc/self")), start_time(first)

    def find() -> list[Process]:
        inside = find_processes(lambda it: own <= _ids(it)) if own else []
        if started is None or start_time(first) != started:
            return inside
        # A limit may have moved the server to another cgroup.
        return descendants([first, *(it.pid for it in inside)], find_processes(zombies=True))

    return find


def _ids(folder: Path) -> set[bytes]:
    """The IDs of the containers around a process."""
    return set(re.findall(rb"[0-9a-f]{64}", (folder / "cgroup").read_bytes()))
