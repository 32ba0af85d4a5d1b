"""Gives each node a disk in memory for its data.

The disks are mounted as file systems, which a helper process serves (:mod:`.fuse`). So
nothing is written to the host's disk. The kernel removes the file systems when the agent, the
helper and the node have ended.
"""

from __future__ import annotations

import json
import os
import stat
import time
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from harness.agent import linux
from harness.agent.disk import writeback
from harness.agent.helper import Helper
from harness.agent.machines import DISK_HELPERS, Machine
from harness.agent.servers.processes import reap_later
from harness.agent.tools import Refused

PART = 1 << 20
"""A longer request or answer about a recording travels in parts, because lines have a limit."""
RECORDING_S = 300.0
"""The time limit of a request about a recording."""
_WATCH_S = 10.0
_DEVICE = "/dev/fuse"
_OPTIONS = "rootmode=40777,user_id=0,group_id=0,allow_other,default_permissions"


class Disks:
    """The disks of all nodes.

    Attributes:
        mount_points: node → where its disk is mounted, as a path in the node's mount namespace.
        pid: the process whose memory holds the files.
    """

    def __init__(self, machines: Sequence[Machine], mount_points: Mapping[str, str]) -> None:
        """Mounts an empty disk in each node.

        The disk of a node that is not among ``machines`` yet is mounted in the agent's namespace.

        Raises:
            OSError: the kernel refused.
        """
        self.mount_points = mount_points
        self._nodes = [*mount_points]
        self._received = dict.fromkeys(mount_points, "")
        self._unsent = dict.fromkeys(mount_points, "")
        inits = {machine.node: machine.init for machine in machines}
        connections = [_open_device() for _ in mount_points]
        self._helper = Helper("disk.fuse", "keeps the nodes' disks", connections, RECORDING_S)
        self.pid = self._helper.pid
        DISK_HELPERS.add(self.pid)
        # The helper answers only after it has entered a mount namespace of its own. It must not
        # inherit the mounts.
        self.ask(self._nodes[0], "counts")
        for node, connection in zip(mount_points, connections):
            if node not in inits:
                Path(mount_points[node]).mkdir()
            options = f"fd={connection},{_OPTIONS}"
            target = mount_points[node], "fuse", linux.MS_NOSUID_NODEV
            mount = partial(linux.mount, "quorum", *target, options)
            linux.in_mount_namespace(inits.get(node), mount)
            # Only the helper may keep the connection open. Otherwise requests would wait for ever,
            # instead of failing, when the helper dies.
            os.close(connection)
            root = f"/proc/{inits.get(node) or 'self'}/root{mount_points[node]}"
            reap_later(writeback.watch(root))

    def ask(self, node: str, method: str, **arguments: Any) -> Any:
        """Sends a request for a node's disk. See :meth:`harness.agent.disk.fuse.Mount.request`.

        Raises:
            ToolFailed: the helper has died.
            Refused: the disk cannot do this.
        """
        answer, error = self._helper.ask([self._nodes.index(node), method, arguments])
        if error:
            raise Refused(error)
        return answer

    def ask_in_parts(self, node: str, at: int, part: str, method: str) -> str:
        """Takes a part of the arguments as JSON, and returns the next part of the answer.

        The last part of the arguments comes with the method.
        """
        if node not in self._nodes:
            raise Refused(f"{node} has no disk")
        self._received[node] = self._received[node][:at] + part
        if method:
            end_s = time.monotonic() + _WATCH_S
            while (
                method == "record" and not self.ask(node, "is_watched") and time.monotonic() < end_s
            ):
                time.sleep(0.002)
            self._unsent[node] = json.dumps(
                self.ask(node, method, **json.loads(self._received[node]))
            )
        part, self._unsent[node] = self._unsent[node][:PART], self._unsent[node][PART:]
        return part


def _open_device() -> int:
    if not Path(_DEVICE).exists():
        # A container's /dev has only a few devices.
        os.mknod(_DEVICE, stat.S_IFCHR | 0o600, os.makedev(10, 229))
    return os.open(_DEVICE, os.O_RDWR | os.O_CLOEXEC)


def why_unavailable() -> str | None:
    """The reason why these disks cannot be mounted here. None if they can."""
    try:
        os.close(_open_device())
    except OSError as error:
        return f"disks need FUSE: {error.strerror} ({_DEVICE})"
    return None
