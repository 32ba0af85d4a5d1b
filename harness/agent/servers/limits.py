"""Limits CPU time and memory of servers with cgroups, and their open files with prlimit(2).

A server never leaves the cgroup of its container, so the container's own limits and
``docker pause`` continue to work. When a limit is removed, everything is as before.

- In cgroup v1, the server moves into a child of its cgroup, and then back.
- In cgroup v2, the cgroup of a container or a systemd unit cannot have a child with a limit. The
  agent lowers the limit of that cgroup, and then restores it.
- In cgroup v2, a server without a container shares its cgroup with the harness. It moves into a new
  cgroup beside that one, and then back.
"""

from __future__ import annotations

import errno
import os
import resource
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import product
from pathlib import Path
from typing import Any

from harness.agent import machines
from harness.agent.machines import Machine
from harness.agent.servers import cgroups
from harness.agent.servers.cgroups import PREFIX

_PERIOD_US = 100_000
"""The kernel's default period for CPU quotas."""
_MIN_QUOTA_US = 1_000
_FILES = {
    "cpu": ("cpu.max", "cpu.cfs_quota_us"),
    "memory": ("memory.max", "memory.limit_in_bytes"),
}
"""Controller → the file with its limit, in cgroup v2 and in v1."""
_CAP_SETGID, _CAP_SETUID, _CAP_SYS_RESOURCE = 1 << 6, 1 << 7, 1 << 24
_DELEGATE = ". Without root, put `systemd-run --user --scope -p Delegate=yes` before the command"


@dataclass
class _Limited:
    """A node with limits.

    Attributes:
        groups: controller (``cpu`` or ``memory``) → the cgroup with the limit.
        earlier: controller → how often that cgroup had reached a limit before.
        created: the cgroups to remove → process ID → the cgroup from which this process came.
        files: process ID → its start time, and its earlier limits for open files (soft, hard).
    """

    machine: Machine
    groups: dict[str, Path] = field(default_factory=dict)
    earlier: dict[str, int] = field(default_factory=dict)
    created: dict[Path, dict[int, Path]] = field(default_factory=dict)
    files: dict[int, tuple[int | None, int, int]] = field(default_factory=dict)

    def undo(self) -> list[Any]:
        """The arguments of :func:`restore`, which JSON can store."""
        groups = [
            (str(group), [(pid, str(it)) for pid, it in origins.items()])
            for group, origins in self.created.items()
        ]
        return [groups, [(pid, *before) for pid, before in self.files.items()]]


def restore(
    groups: Sequence[tuple[str, Sequence[tuple[int, str]]]],
    files: Sequence[tuple[int, int, int, int]],
) -> None:
    """Undoes the limits of a node.

    Raises:
        OSError: the kernel refused.
    """
    for pid, started, soft, hard in files:
        if machines.start_time(pid) == started:
            with suppress(ProcessLookupError, FileNotFoundError):
                file_limits(pid, (soft, hard))
    for group, origins in groups:
        cgroups.remove_group(Path(group), origins={pid: Path(it) for pid, it in origins})


class Limits:
    """Sets and removes the limits of all nodes."""

    def __init__(self, run: str, record: Callable[[str, Any], None] = lambda *_: None) -> None:
        """``run`` becomes part of the names of the cgroups.

        Before each change, ``record`` gets the node and the arguments with which :func:`restore`
        undoes all its limits. It gets None when they are undone.
        """
        self._run, self._record = run, record
        self._limited: dict[str, _Limited] = {}

    def limit(
        self, machine: Machine, cpu: float | None, memory: int | None, *, files: bool
    ) -> None:
        """Limits the current processes of a node's server. Replaces earlier limits of the node.

        Args:
            machine: the node.
            cpu: number of processors (0.1 is a tenth of one). None means no limit.
            memory: how many more bytes the processes may allocate. None means no limit.
            files: whether the processes are prevented from opening more files.

        Raises:
            OSError: the kernel refused.
        """
        self.remove(machine.node)
        limited = self._limited[machine.node] = _Limited(machine)
        pids = [process.pid for process in machines.server_processes(machine)]
        if cpu is not None:
            quota = max(_MIN_QUOTA_US, int(cpu * _PERIOD_US))
            self._limit(limited, "cpu", quota, pids)
        if memory is not None:
            self._limit(limited, "memory", memory, pids)
        if files:
            for pid in pids:
                with suppress(ProcessLookupError, FileNotFoundError):
                    soft, hard = file_limits(pid)
                    limited.files[pid] = machines.start_time(pid), soft, hard
                    self._record(machine.node, limited.undo())
                    file_limits(pid, (_first_free(pid), hard))

    def hits(self, node: str) -> dict[str, int]:
        """How often the node's limits took effect since they were set.

        ``throttled`` counts periods in which the CPU time was used up. ``refused`` counts how often
        the memory limit was reached. ``exhausted`` is the number of processes that cannot open a
        file at this moment.
        """
        limited = self._limited.get(node)
        if limited is None:
            return {}
        exhausted = sum(_is_exhausted(pid) for pid in limited.files)
        throttled, refused = (
            max(0, _hits(limited.groups.get(it), it) - limited.earlier.get(it, 0)) for it in _FILES
        )
        return {"throttled": throttled, "refused": refused, "exhausted": exhausted}

    def remove(self, node: str) -> None:
        """Removes the limits of a node.

        Raises:
            OSError: the kernel refused.
        """
        limited = self._limited.pop(node, None)
        if limited is not None:
            restore(*limited.undo())
            self._record(node, None)

    def remove_all(self) -> None:
        """Removes the limits of all nodes."""
        for node in list(self._limited):
            self.remove(node)

    def _limit(self, limited: _Limited, controller: str, limit: int, pids: Sequence[int]) -> None:
        """Limits one resource of these processes."""
        machine, origins = limited.machine, {}
        for pid in pids:
            with suppress(ProcessLookupError, FileNotFoundError):
                origins[pid] = cgroups.group_of(controller, pid)
        if not origins:
            return
        name = f"{PREFIX}{self._run}-{machine.node}"
        group = Path(os.path.commonpath(list(origins.values())))
        is_container = machine.external or machine.init is not None
        if cgroups.is_v2(group) and (is_container or (machine.find and _has_only(group, pids))):
            group = _container_group(machine, controller, origins)
            limited.created[cgroups.remember(group, name, _FILES[controller][0])] = {}
            self._record(machine.node, limited.undo())
            if controller == "memory":
                limit += _memory_in_use(group)
        else:
            # The memory that the processes use now stays charged to their old cgroup.
            parent = cgroups.nearest_parent(group, controller)
            # In cgroup v2 a process is in only one group, which has all its limits.
            group = group if group.name == name else parent / name
            limited.created.setdefault(group, origins)
            self._record(machine.node, limited.undo())
            group.mkdir(exist_ok=True)
            for pid in origins:
                cgroups.move(pid, group)
        limited.groups[controller], limited.earlier[controller] = group, _hits(group, controller)
        _set_limit(group, controller, limit)


def _has_only(group: Path, pids: Sequence[int]) -> bool:
    """Whether a cgroup belongs to these processes, as that of a systemd unit does."""
    inside = (it.read_text().split() for it in group.rglob("cgroup.procs"))
    return not group.name.startswith(PREFIX) and all({*map(int, it)} <= {*pids} for it in inside)


def why_not(machine: Machine, controller: str) -> str | None:
    """The reason why a resource of a running server cannot be limited. None if it can."""
    pids = [process.pid for process in machines.server_processes(machine)]
    with suppress(OSError, IndexError):
        group = cgroups.group_of(controller, pids[0])
        lacks_file = cgroups.is_v2(group) and not (group / _FILES[controller][0]).exists()
        if lacks_file and _has_only(group, pids):
            setting = "CPUWeight=100" if controller == "cpu" else "MemoryAccounting=yes"
            return f"the cgroup {group.name} has no controller {controller} (systemd: {setting})"
    return None


def left_groups(machine: Machine) -> set[Path]:
    """The cgroups of any agent that limit a running server."""
    found: set[Path] = set()
    for process, controller in product(machines.server_processes(machine), _FILES):
        with suppress(OSError):
            group = cgroups.group_of(controller, process.pid)
            if group.name.startswith(PREFIX):
                found.add(group)
            elif cgroups.is_v2(group):
                found.update(group.glob(f"{PREFIX}*=*"))
    return found


def _container_group(machine: Machine, controller: str, origins: Mapping[int, Path]) -> Path:
    """The cgroup of the node's container.

    Raises:
        OSError: this cgroup also contains the agent, so it is not that of a container.
    """
    # Other containers can share the node's network, but they start after the node.
    first = origins[next(iter(origins))]
    # An init system in the container moves itself into a child.
    group = first.parent if first.name == "init.scope" else first
    if cgroups.group_of(controller, "self").is_relative_to(group):
        raise PermissionError(f"{machine.node} has no cgroup of its own")
    return group


def _memory_in_use(group: Path) -> int:
    """The memory of a cgroup (v2), without the cache that the kernel can drop at once."""
    cache = _read_counter(group, "memory.stat", "inactive_file")
    dirty = _read_counter(group, "memory.stat", "file_dirty")
    return _read_counter(group, "memory.current", "") - max(0, cache - dirty)


def _hits(group: Path | None, controller: str) -> int:
    """How often a cgroup has reached its limit."""
    if controller == "cpu":
        return _read_counter(group, "cpu.stat", "nr_throttled")
    return _read_counter(group, "memory.failcnt", "") + _read_counter(group, "memory.events", "max")


def why_no_cgroups() -> str | None:
    """The reason why CPU time and memory cannot be limited here. None if they can.

    Creates and removes a cgroup of each kind to find out.
    """
    for controller in _FILES:
        try:
            parent = cgroups.nearest_parent(cgroups.group_of(controller, "self"), controller)
            # Agents in different pid namespaces can have the same process id.
            group = parent / f"{PREFIX}probe-{os.urandom(4).hex()}"
            group.mkdir()
            try:
                if controller == "cpu":
                    _set_limit(group, controller, _PERIOD_US // 2)
            finally:
                group.rmdir()
        except OSError as error:
            reason = f"no cgroup for {controller}: {error.strerror or error} ({error.filename})"
            return reason + _DELEGATE if _needs_delegation(error) else reason
    return None


def _needs_delegation(error: OSError) -> bool:
    """Whether a cgroup belongs to another user. systemd hands over only those of version 2."""
    return error.errno == errno.EACCES and cgroups.is_v2(Path(error.filename or "").parent)


def why_no_prlimit() -> str | None:
    """The reason why the agent cannot limit open files of other users' processes. None if it can.

    See :func:`file_limits` and capabilities(7).
    """
    status = Path("/proc/self/status").read_text()
    effective = int(status.partition("CapEff:")[2].split()[0], 16)
    if effective & _CAP_SYS_RESOURCE or (effective & _CAP_SETUID and effective & _CAP_SETGID):
        return None
    return "limiting the open files of another user's server needs CAP_SYS_RESOURCE"


def _set_limit(group: Path, controller: str, limit: int) -> None:
    """Sets a limit, unless the group or its parent has a lower one already."""
    v2, v1 = _FILES[controller]
    if cgroups.is_v2(group):
        own, *period = (group / v2).read_text().split()
        if own == "max" or limit < int(own) * _PERIOD_US // int(
            period[0] if period else _PERIOD_US
        ):
            (group / v2).write_text(f"{limit} {_PERIOD_US}" if period else str(limit))
        return
    try:
        (group / v1).write_text(str(limit))
    except OSError as error:
        # Version 1 refuses a quota above that of a parent.
        if controller != "cpu" or error.errno != errno.EINVAL:
            raise


def file_limits(pid: int, *new: tuple[int, int]) -> tuple[int, int]:
    """Returns a process's soft and hard limit for open files, and sets the ``new`` ones if given.

    Without CAP_SYS_RESOURCE, which some hosts cannot grant, the caller must have the real user and
    group IDs of the process. So the agent takes them for a moment.
    """
    with suppress(PermissionError):
        return resource.prlimit(pid, resource.RLIMIT_NOFILE, *new)
    status = Path(f"/proc/{pid}/status").read_text(errors="replace")
    user, group = (int(status.partition(f"\n{it}:")[2].split()[0]) for it in ("Uid", "Gid"))
    own_user, own_group = os.getuid(), os.getgid()
    try:
        os.setresgid(group, -1, -1)
        os.setresuid(user, -1, -1)
        return resource.prlimit(pid, resource.RLIMIT_NOFILE, *new)
    finally:
        os.setresuid(own_user, -1, -1)
        os.setresgid(own_group, -1, -1)


def _open_files(pid: int) -> set[int]:
    return {int(entry.name) for entry in Path(f"/proc/{pid}/fd").iterdir()}


def _first_free(pid: int) -> int:
    """The lowest free file descriptor of a process.

    With this limit the process cannot open a file, because the file would get this number, and the
    kernel only allows numbers below the limit.
    """
    taken = _open_files(pid)
    return next(number for number in range(len(taken) + 1) if number not in taken)


def _is_exhausted(pid: int) -> bool:
    try:
        taken = _open_files(pid)
        limit = file_limits(pid)[0]
    except OSError:
        return False
    return taken.issuperset(range(limit))


def _read_counter(group: Path | None, file: str, name: str) -> int:
    """Reads a number from a cgroup's file.

    It is the number that follows ``name``. If ``name`` is empty, the file contains only the number.
    Returns 0 if the group or the file does not exist.
    """
    if group is None:
        return 0
    try:
        text = (group / file).read_text()
    except OSError:
        return 0
    if not name:
        return int(text)
    values: Mapping[str, str] = dict(line.split()[:2] for line in text.splitlines())
    return int(values.get(name, 0))
