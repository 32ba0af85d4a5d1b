"""Removes the cgroups that killed agents left, and thereby their limits."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from harness.agent.machines import start_time
from harness.agent.servers.cgroups import PREFIX, remove_group

_ROOT = Path("/sys/fs/cgroup")
_PATIENCE_S = 5.0
_NAME = re.compile(rf"{PREFIX}(\d+)-(\d+)-.+")


def owner_name() -> str:
    """A unique name for the cgroups of this process: its pid and its start time."""
    pid = os.getpid()
    return f"{pid}-{start_time(pid)}"


def orphaned() -> Iterator[Path]:
    """Finds cgroups whose harness process has ended."""
    for folder, below, _ in os.walk(_ROOT):
        for name in below:
            match = _NAME.fullmatch(name)
            if match and start_time(int(match[1])) != int(match[2]):
                yield Path(folder, name)


def remove_orphaned() -> list[str]:
    """Removes the cgroups that :func:`orphaned` finds, and returns a description of each.

    The processes in these cgroups were killed, but some may not have ended yet. This function waits
    for them, but only a few seconds in total. A cgroup that cannot be removed stays until the next
    call.
    """
    deadline = time.monotonic() + _PATIENCE_S
    removed = []
    for group in list(orphaned()):
        with suppress(OSError):
            remove_group(group, deadline - time.monotonic())
            removed.append(f"cgroup {group}")
    return removed
