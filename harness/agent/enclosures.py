"""Decides which processes of the host belong to a container.

With Docker, the agent sees all processes of the host. The ID of a container's first process may
have been reused, and other programs can enter a container's network. So neither is enough.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path

from harness.agent import linux
from harness.agent.tools import Refused

_AGENT = "/proc/thread-self"


@dataclass(frozen=True)
class Enclosure:
    """What sets the processes of a container apart from those of the host.

    Attributes:
        pid_namespace: its inode. None if the container shares the agent's namespace.
        ids: the IDs of containers in the path of its cgroup, except those around the agent.
    """

    pid_namespace: int | None
    ids: frozenset[str]

    def has(self, folder: str) -> bool:
        """Whether the process with this folder in /proc is inside. Raises OSError if it ended."""
        if _namespace(folder, "pid") == self.pid_namespace:
            return True
        return bool(self.ids) and self.ids <= container_ids(folder)


def open_container(pid: int, container: str = "") -> tuple[int, Enclosure]:
    """Opens the network of a container through one of its processes. ``container`` is its ID.

    Raises:
        Refused: the process belongs to the host, or to another container.
        OSError: the process has ended.
    """
    netns = linux.open_netns(pid)
    try:
        folder = f"/proc/{pid}"
        namespace = _namespace(folder, "pid")
        own_namespace = None if namespace == _namespace(_AGENT, "pid") else namespace
        enclosure = Enclosure(own_namespace, container_ids(folder) - container_ids(_AGENT))
        network = os.fstat(netns).st_ino
        if network == _namespace(_AGENT, "net"):
            raise Refused(f"process {pid} uses the host's network, so it cannot be a node")
        if not (enclosure.pid_namespace or enclosure.ids):
            raise Refused(f"process {pid} is in no container, so it cannot be a node")
        is_other = container and enclosure.ids and container not in enclosure.ids
        if is_other or network != _namespace(folder, "net"):
            raise Refused(f"process {pid} no longer belongs to the node's container")
    except BaseException:
        os.close(netns)
        raise
    return netns, enclosure


def container_ids(folder: str | Path) -> frozenset[str]:
    """The IDs of the containers around the process with this folder in /proc."""
    return frozenset(re.findall(r"[0-9a-f]{64}", os.fsdecode(Path(folder, "cgroup").read_bytes())))


def _namespace(folder: str, kind: str) -> int:
    return os.stat(f"{folder}/ns/{kind}").st_ino  # noqa: PTH116 (a run asks very often)
