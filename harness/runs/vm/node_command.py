"""Runs the command of ``harness replay --exec`` on a node in the guest."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from harness.agent.disk.set_up import status_of
from harness.core.cluster import Cluster

OUTPUT, STATUS = "exec.txt", "exec-status.txt"
LIMIT_S = 5
"""How long a command may take, in the guest's time."""


def run_on(cluster: Cluster, node: str, pid: int | None, command: str) -> None:
    """Runs a shell command in the namespaces of the server ``pid``, or else in the agent's."""
    home = cluster.home(node)
    # Each process has its number here, and then its number among the processes of the cluster.
    numbers = (
        status_of(int(it.name)).get("NSpid", "").split() for it in Path("/proc").glob("[0-9]*")
    )
    outer = {int(it[1]): it[0] for it in numbers if len(it) > 1}
    enter = ["nsenter", "--target", outer.get(pid or 1, outer[1]), "--all"]
    shell = ["env", "--chdir", str(home), "sh", "-c", command]
    own = {"NODE": node, "ADDRESS": cluster.addresses[node], "PID": str(pid or "")}
    with (home / OUTPUT).open("wb") as output:
        done = subprocess.run(
            ["timeout", "--verbose", "--kill-after", "1", str(LIMIT_S), *enter, *shell],
            check=False,
            env=os.environ | own,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
    (home / STATUS).write_text(str(done.returncode))
