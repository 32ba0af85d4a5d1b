"""Finds, creates and removes cgroups of version 1 and 2 (cgroups(7)).

If the agent is killed, its cgroups stay behind. Their names contain the name of their run, and what
has to be restored. So a later run can recognize and remove them.
"""

from __future__ import annotations

import errno
import tempfile
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from harness.agent import linux

PREFIX = "quorum-"
"""The names of all cgroups that the agent creates begin with this."""
_RESTORES = "@"
"""In the name of a cgroup, this sign precedes ``FILE=VALUE``, an earlier setting of its parent."""
_TIMEOUT_S = 5.0
_POLL_S = 0.01


def group_of(controller: str, pid: int | str) -> Path:
    """The folder of the cgroup that contains a process.

    Raises:
        OSError: the process has ended, or the agent cannot see or change its cgroup.
    """
    text = Path(f"/proc/{pid}/cgroup").read_text()
    paths = v1_paths(text)
    if controller in paths:
        root, path = _mount_point("cgroup", controller), paths[controller]
    else:
        root, path = _mount_point("cgroup2", ""), f"\n{text}".partition("\n0::")[2].strip()
    if ".." in Path(path).parts:
        raise PermissionError(errno.EPERM, "the cgroup is outside of the agent's namespace", path)
    return root / path.lstrip("/")


def is_v2(group: Path) -> bool:
    """Whether a cgroup belongs to version 2."""
    return (group / "cgroup.controllers").exists()


def nearest_parent(group: Path, controller: str) -> Path:
    """The nearest cgroup around ``group`` that can have a child with processes and a limit.

    In version 1 this is the group itself. In version 2, only the root and groups without processes
    can pass a controller to their children.

    Raises:
        OSError: the controller does not exist, or the agent may not use it.
    """
    if not is_v2(group):
        return group
    while controller not in (group / "cgroup.subtree_control").read_text().split():
        if is_v2(group.parent):
            group = group.parent
        elif controller in (group / "cgroup.controllers").read_text().split():
            (group / "cgroup.subtree_control").write_text(f"+{controller}")
        else:
            raise FileNotFoundError(
                errno.ENOENT, f"there is no controller {controller}", str(group)
            )
    return group


def move(pid: int | str, group: Path) -> None:
    """Moves a process into a cgroup. Does nothing if the process has ended."""
    with suppress(ProcessLookupError):
        (group / "cgroup.procs").write_text(str(pid))


def remember(group: Path, name: str, file: str) -> Path:
    """Creates an empty child of ``group`` whose removal restores the current value of ``file``."""
    child = group / f"{name}{_RESTORES}{file}={(group / file).read_text().strip()}"
    child.mkdir()
    return child


def remove_group(
    group: Path, limit_s: float = _TIMEOUT_S, origins: Mapping[int, Path] | None = None
) -> None:
    """Undoes what a cgroup of the agent does, and removes it.

    ``origins`` maps each process to the cgroup from which it came. Newer processes follow the first
    process. Without ``origins``, all processes move to the parent.

    A killed process cannot be moved, and the group cannot be removed before the process has ended.
    This function waits for that, at most ``limit_s``. The group may be gone already, because Docker
    removes it together with the group of a container.

    Raises:
        OSError: the kernel refused, or the group still had processes after the time limit.
    """
    origins, deadline = origins or {}, time.monotonic() + limit_s
    usual = next(iter(origins.values()), group.parent)
    file, _, value = group.name.partition(_RESTORES)[2].partition("=")
    while group.exists():
        try:
            if file:
                (group.parent / file).write_text(value)
            with suppress(FileNotFoundError):
                for pid in (group / "cgroup.procs").read_text().split():
                    move(pid, origins.get(int(pid), usual))
            group.rmdir()
        except OSError as error:
            if group.exists() and (error.errno != errno.EBUSY or time.monotonic() > deadline):
                raise
            time.sleep(_POLL_S)


def v1_paths(text: str) -> dict[str, str]:
    """Parses /proc/PID/cgroup. Returns controller → path of the process's cgroup, for cgroup v1."""
    found: dict[str, str] = {}
    for line in text.splitlines():
        _, controllers, path = line.split(":", 2)
        found |= dict.fromkeys(filter(None, controllers.split(",")), path)
    return found


def _mount_point(fstype: str, controller: str) -> Path:
    """The folder where a whole cgroup hierarchy is mounted with write access.

    If there is none, this function mounts the hierarchy in a new folder. This is necessary in
    containers, where the existing mount is read-only.
    """
    settings = [controller]
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        before, _, after = line.partition(" - ")
        (root, point, options), (kind, *_, superblock) = before.split()[3:6], after.split()
        if kind == fstype and controller in ("", *superblock.split(",")):
            if root == "/" and "rw" in options.split(","):
                return Path(point)
            # With other settings, version 1 refuses the mount and version 2 changes the host's.
            settings = [it for it in superblock.split(",")[1:] if not it.startswith("release_")]
    folder = tempfile.mkdtemp(prefix="quorum-cgroup-")
    try:
        linux.mount("quorum", folder, fstype, 0, ",".join(settings))
    except OSError:
        Path(folder).rmdir()
        raise
    return Path(folder)
