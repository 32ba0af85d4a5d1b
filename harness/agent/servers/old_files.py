"""Finds files of the host in which a server may keep data from one run to the next."""

from __future__ import annotations

import stat
from contextlib import suppress
from pathlib import Path

from harness.agent import linux
from harness.agent.machines import Machine, open_files, server_processes

_LEAST_BYTES = 64
"""A smaller file, such as a lock, cannot hold the data of a load."""


def old_files(machine: Machine, since: float) -> list[str]:
    """The open files that existed at this time, and that the server has since read and changed.

    A log is not read, and a configuration is not changed. The largest file comes first.
    """
    sizes = {}
    for process in server_processes(machine):
        for descriptor, path in open_files(process.pid):
            # The disks are in the homes, and one with a fault may not answer.
            if not path.startswith("/") or Path(path).is_relative_to(machine.home.parent):
                continue
            with suppress(OSError):
                status, access = descriptor.stat(), descriptor.lstat().st_mode
                is_data = stat.S_ISREG(status.st_mode) and status.st_size >= _LEAST_BYTES
                is_read = access & stat.S_IRUSR or status.st_atime > since
                is_changed = access & stat.S_IWUSR and status.st_mtime > since
                if is_data and is_read and is_changed and linux.birth_time(descriptor) < since:
                    sizes[path] = status.st_size
    return sorted(sizes, key=lambda path: -sizes[path])
