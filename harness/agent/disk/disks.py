"""Gives each node a disk in memory for its data.

The disks are mounted as file systems, which a helper process serves (:mod:`.fuse`). So
nothing is written to the host's disk. The kernel removes the file systems when the agent, the
helper and the node have ended.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from harness.agent import linux
from harness.agent.disk import writeback
from harness.agent.helper import Helper
from harness.agent.machines import Machine

_DEVICE = "/dev/fuse"
_OPTIONS = "rootmode=40777,user_id=0,group_id=0,allow_other,default_permissions"


class Disks:
    """The disks of all nodes.

    Attributes:
        mount_points: node → where its disk is mounted, as a path in the node's mount namespace.
    """

    def __init__(self, machines: Sequence[Machine], mount_points: Mapping[str, str]) -> None:
        """Mounts an empty disk in each node.

        The disk of a node that is not among ``machines`` yet is mounted in the agent's namespace.

        Raises:
            OSError: the kernel refused.
        """
        self.mount_points = mount_points
        self._nodes = [*mount_points]
        inits = {machine.node: machine.init for machine in machines}
        connections = [_open_device() for _ in mount_points]
        self._helper = Helper("disk.fuse", "keeps the nodes' disks", connections)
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
            writeback.watch(f"/proc/{inits.get(node) or 'self'}/root{mount_points[node]}")

    def ask(self, node: str, method: str, **arguments: Any) -> Any:
        """Sends a request for a node's disk. See :meth:`harness.agent.disk.fuse.Mount.request`.

        Raises:
            ToolFailed: the helper has died.
        """
        return self._helper.ask([self._nodes.index(node), method, arguments])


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
