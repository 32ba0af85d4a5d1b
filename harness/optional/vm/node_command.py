"""Runs the command of ``harness replay --exec`` on a node in the guest."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from harness.agent.disk.set_up import status_of
from harness.agent.servers.containers import Service, inside
from harness.core.cluster import Cluster
from harness.store.layout import LOG

OUTPUT, STATUS, LOGGED = FILES = "exec.txt", "exec-status.txt", "exec-log.txt"
LIMIT_S = 5
"""How long a command may take, in the guest's time."""


def run_on(
    cluster: Cluster, node: str, pid: int | None, command: str, service: Service | None
) -> None:
    """Runs a shell command in the namespaces of the server ``pid``, or else in the agent's.

    In the container of a ``service``, it runs as root. If the image has no shell, the command gets
    the host's programs and the node's network, and starts in the container's root folder.
    """
    home = cluster.home(node)
    outer = _outer_pids()
    enter = ["nsenter", "--target", outer.get(pid or 1, outer[1]), "--all", "--root", "--wd"]
    shell = ["sh", "-c", f'cd "$1" 2>/dev/null; {command}', "sh", str(home)]
    variables = {"NODE": node, "ADDRESS": cluster.addresses[node], "PID": str(pid or "")}
    if service and pid and pid in outer:
        server = Path("/proc", outer[pid])
        if inside(server / "root", "/bin/sh").exists():
            # Variables such as LD_PRELOAD must not reach the host's programs.
            script = f'for it; do command export "$it"; done 2>/dev/null; {command}'
            shell = ["/bin/sh", "-c", script, "sh", *map("=".join, service.environment.items())]
            variables["PID"] = "2" if service.init else "1"
        else:
            enter = ["nsenter", "--target", outer[pid], "--net"]
            shell[-1] = str(server / "root")
            variables["PID"] = outer[pid]
    with (home / OUTPUT).open("wb") as output, (home / LOG).open("a+b") as log:
        done = subprocess.run(
            ["timeout", "--verbose", "--kill-after", "1", str(LIMIT_S), *enter, *shell],
            check=False,
            env=os.environ | variables,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
        (home / LOGGED).write_bytes(log.read())
    (home / STATUS).write_text(str(done.returncode))


def _outer_pids() -> dict[int, str]:
    """Maps the id that each process has within the cluster to its id in this namespace."""
    outer: dict[int, str] = {}
    for folder in Path("/proc").glob("[0-9]*"):
        pids = status_of(int(folder.name)).get("NSpid", "").split()
        if len(pids) > 1:
            here, in_cluster, *_ = pids
            outer[int(in_cluster)] = here
    return outer
