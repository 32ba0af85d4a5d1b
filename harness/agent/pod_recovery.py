"""Finishes the work of an agent whose whole container was killed, when the kubelet restarts it."""

from __future__ import annotations

import asyncio
from pathlib import Path

from harness.agent import tools
from harness.agent.handlers.state import NO_HOME
from harness.agent.journal import LIMITS, Journal
from harness.agent.machines import Machine, find_processes
from harness.agent.servers import limits


def main() -> None:
    """Undoes the journal, which is in a volume of the agent's Pod."""
    for journal in Journal.lost():
        # The journal's paths of cgroups were in mounts of the old container. Their names are valid.
        limited = (data[0] for kind, _, data in journal.entries() if kind == LIMITS)
        if names := {Path(path).name for groups in limited for path, _ in groups}:
            left = limits.left_groups(Machine("", "", -1, NO_HOME, find=find_processes))
            limits.restore([(str(it), ()) for it in left if it.name in names], ())
        for failure in asyncio.run(journal.undo()):
            tools.log(f"not undone: {failure}")
