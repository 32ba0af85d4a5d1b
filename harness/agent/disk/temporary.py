"""Gives each node in a namespace its own folder for temporary files.

The folders are in a private /dev/shm, so the kernel removes them with the cluster. Their paths are
short enough for Unix sockets. /tmp stays as it is, because the user's programs may be there.
"""

from __future__ import annotations

import functools
import os
import tempfile
from contextlib import suppress
from pathlib import Path

from harness.agent import linux

_MEMORY = "/dev/shm"
HOMES = Path(_MEMORY, "quorum-nodes")
"""A second path of the folder with the nodes' homes, after :func:`show_homes` or a link."""
LONGEST_HOME = 50
"""The path of a Unix socket has at most 107 bytes. A longer home leaves too few of them."""
_folders: dict[str, Path] = {}


def show_homes(folder: str) -> None:
    """Lets servers that change their user reach their homes below a private folder."""
    _mount()
    HOMES.mkdir()
    linux.mount(folder, str(HOMES), "none", linux.MS_BIND | linux.MS_REC)


def link_homes(folder: str) -> None:
    """Gives the homes a short path.

    Unlike a mount, a link keeps the folders above a home, in which tools look for their project.
    """
    _mount()
    HOMES.symlink_to(folder)


def remove_sockets(node: str) -> None:
    """Removes the Unix sockets among a node's temporary files, as the start of a machine does."""
    with suppress(OSError):
        for path in _folders[node].rglob("*") if node in _folders else ():
            if not path.is_symlink() and path.is_socket():
                path.unlink()


@functools.cache
def variables(node: str) -> dict[str, str]:
    """The environment that names a node's folder. The agent must have its own mount namespace."""
    if not Path(_MEMORY).is_dir():
        return {}
    _mount()
    folder = tempfile.mkdtemp(prefix=f"{node}-", dir=_MEMORY)
    _folders[node] = Path(folder)
    _folders[node].chmod(0o1777)  # A server may change its user.
    return {"TMPDIR": folder}


@functools.cache
def _mount() -> None:
    """Replaces /dev/shm. What is in it stays visible, because it may be the folder of the run."""
    original = os.open(_MEMORY, os.O_RDONLY)
    linux.mount("tmpfs", _MEMORY, "tmpfs", linux.MS_NOSUID_NODEV)
    for entry in Path(f"/proc/self/fd/{original}").iterdir():
        with suppress(OSError, UnicodeError):  # Other programs remove their files at any time.
            place = Path(_MEMORY, entry.name)
            place.mkdir() if entry.is_dir() else place.touch()
            linux.mount(str(entry), str(place), "none", linux.MS_BIND | linux.MS_REC)
    os.close(original)
