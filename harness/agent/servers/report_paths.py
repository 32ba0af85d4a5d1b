"""Finds the files to which race detectors and sanitizers were told to write, instead of the log."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from harness.agent.machines import Machine, server_processes

_SETTING = re.compile(
    r"""(?:(?:SAN_OPTIONS|GORACE)=[^\0]*?\blog_path|(?i:valgrind)[^\n]*?[\0 =]--log-file)"""
    r"""=["']?([^\0\s:,"']+)"""
)


def lost_paths(texts: Iterable[str], folder: str, homes: Iterable[str]) -> set[str]:
    """The paths in commands and environments that are outside of the ``homes``, or in the data.

    ``folder`` is the working directory. The data does not outlast a fault of the disk.
    """
    named = {path for text in texts for path in _SETTING.findall(text)} - {"stdout", "stderr"}
    known = (path for path in named if "$" not in path)  # The server's shell will expand others.
    paths = {Path(os.path.normpath(Path(folder, path))) for path in known}
    for home in homes:
        paths -= {
            path
            for path in paths
            if path.is_relative_to(home) and not path.is_relative_to(Path(home, "data"))
        }
    return {str(path) for path in paths if path.parent != Path("/dev")}


def lost_paths_of(machine: Machine) -> Iterator[str]:
    """The :func:`lost_paths` of a server's processes, which include those of its start script."""
    for process in server_processes(machine):
        with suppress(OSError):
            folder = Path(f"/proc/{process.pid}")
            texts = [os.fsdecode((folder / name).read_bytes()) for name in ("cmdline", "environ")]
            homes = [str(machine.home), *re.findall(r"(?:^|\0)HOME=([^\0]+)", texts[1])]
            yield from lost_paths(texts, str((folder / "cwd").readlink()), homes)
