"""Labels that identify the process that created a container.

They show whether the run to which the container belongs is over.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path

from harness.agent.machines import start_time

RUN = "quorum-harness.run"
OWNER = "quorum-harness.owner"
ROLE = "quorum-harness.role"
NODE = "quorum-harness.node"
IMAGE = "quorum-harness.image"
RESUME = "quorum-harness.lent"
"""The label that lists the external containers to resume when the run is over.

It belongs to a volume that the run creates for this purpose.
"""
BUILT_ON = "quorum-harness.on"
"""The label that names the nodes' image on which a target's image was built."""
CONTEXT = "quorum-harness.context"
"""The label that names the folder from which an image of a Compose file was built."""


@dataclass(frozen=True, slots=True)
class Owner:
    """Identifies a harness process uniquely, even after a reboot.

    ``boot`` is the ID of the host's boot, ``pidns`` is the pid namespace, and ``started`` is the
    start time of the process in ticks since the boot. ``boot`` and ``pidns`` are empty on hosts
    without ``/proc``.
    """

    boot: str
    pidns: str
    pid: int
    started: int

    @classmethod
    def here(cls) -> Owner:
        """The owner that identifies the current process."""
        pid = os.getpid()
        try:
            boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
            pidns = str(Path("/proc/self/ns/pid").readlink())
            return cls(boot, pidns, pid, start_time(pid) or 0)
        except OSError:
            return cls("", "", pid, 0)

    @classmethod
    def parse(cls, label: str) -> Owner | None:
        """Reads an owner from the text of a :attr:`label`. None if the text is not valid."""
        try:
            data = json.loads(label)
            return cls(data["boot"], data["pidns"], int(data["pid"]), int(data["started"]))
        except (ValueError, TypeError, KeyError):
            return None

    @property
    def label(self) -> str:
        """The owner as text, for the label of a container."""
        return json.dumps(asdict(self), separators=(",", ":"))

    def alive(self) -> bool | None:
        """Whether the process still runs. None if this cannot be found out.

        It cannot be found out for a process on another host or in another pid namespace.
        """
        here = Owner.here()
        if not self.boot or (self.boot, self.pidns) != (here.boot, here.pidns):
            return None
        # A pid may be used again, but a pid with a start time is unique within a boot.
        return start_time(self.pid) == self.started


def labels(run_id: str, owner: Owner, role: str, node: str = "") -> dict[str, str]:
    """The labels of an object that belongs to a run."""
    values = {RUN: run_id, OWNER: owner.label, ROLE: role}
    return values | {NODE: node} if node else values


def is_dead(values: Mapping[str, str], agent_runs: bool) -> bool:
    """Whether the run with these labels is over.

    Usually the run is over when its harness process has ended. If the state of this process cannot
    be found out, ``agent_runs`` decides, because the run's agent ends with the harness.
    """
    owner = Owner.parse(values.get(OWNER, ""))
    alive = owner.alive() if owner else None
    return not (agent_runs if alive is None else alive)


def project_of(run_id: str) -> str:
    """The name of a run's Compose project."""
    return f"harness-{run_id}"
