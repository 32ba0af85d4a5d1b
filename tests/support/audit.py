"""Finds what one run has left on this machine, by asking the kernel and the Docker engine.

Leftovers of other runs do not count, because other runs may use the machine at the same time.
Everything that a run creates outside its own processes has a label or a name with the process id of
the harness. To find things without this id, use :mod:`benchmarks.leftovers` in an isolated
environment.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

TOKEN = "QUORUM_AUDIT"
"""The environment variable that marks the processes of a run. Child processes inherit it."""
LABELS = '{{.Names}} {{.Label "quorum-harness.run"}} {{.Label "quorum-harness.owner"}}'


def processes(token: str) -> list[str]:
    """Lists the processes that have the token in their environment, except this one."""
    wanted = f"{TOKEN}={token}".encode()
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            mine = wanted in (entry / "environ").read_bytes().split(b"\0")
            if mine and int(entry.name) != os.getpid():
                command = (entry / "cmdline").read_bytes().replace(b"\0", b" ")
                found.append(f"process {entry.name} {command.decode(errors='replace')[:200]}")
    return found


def on_engine(pid: int) -> dict[str, str]:
    """Maps each container and network of a harness process to the id of its run."""
    found = {}
    for what, command in (
        ("container", ("ps", "--all", "--format", LABELS)),
        ("network", ("network", "ls", "--format", LABELS.replace(".Names", ".Name"))),
    ):
        for line in lines("docker", *command, "--filter", "label=quorum-harness.owner"):
            name, run, owner = line.split(" ", 2)
            if json.loads(owner)["pid"] == pid:
                found[f"{what} {name}"] = run
    return found


def tables(runs: set[str]) -> list[str]:
    """Lists the firewall tables of these runs, on the host of the Docker engine."""
    return [it for it in lines("nft", "list", "tables") if it.rpartition("harness_")[2] in runs]


def groups(pid: int) -> list[str]:
    """Lists the control groups that a harness process created."""
    found = (folder for folder, _, _ in os.walk("/sys/fs/cgroup"))
    return [f"group {path}" for path in found if Path(path).name.startswith(f"quorum-{pid}-")]


def mounts(folder: Path) -> list[str]:
    """Lists the mounts inside ``folder`` that this process can see."""
    points = (line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines())
    return [f"mount {point}" for point in points if Path(point).is_relative_to(folder)]


def lines(*command: str) -> list[str]:
    """The lines that a command prints, or none if the command is not installed."""
    if shutil.which(command[0]) is None:
        return []
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stdout.splitlines()
