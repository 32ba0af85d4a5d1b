"""Finds the processes of an external container, even while it restarts.

Its network does not identify them, because other containers or the host may share it.
"""

from __future__ import annotations

from harness.agent.enclosures import container_ids
from harness.agent.machines import Process, find_processes, start_time
from harness.agent.servers.processes import Find
from harness.agent.servers.service import descendants


def processes_of(first: int) -> Find:
    """Finds the descendants of a container's first process, and all others in its cgroup."""
    own, started = container_ids(f"/proc/{first}") - container_ids("/proc/self"), start_time(first)

    def find() -> list[Process]:
        inside = find_processes(lambda it: own <= container_ids(it)) if own else []
        if started is None or start_time(first) != started:
            return inside
        # A limit may have moved the server to another cgroup.
        return descendants([first, *(it.pid for it in inside)], find_processes(zombies=True))

    return find
