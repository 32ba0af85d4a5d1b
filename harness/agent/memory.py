"""Keeps a run from using up the memory of its machine.

A run's budget is what it has, plus what is free, minus a reserve. So runs side by side and other
programs reduce each other's budgets. While the reserve is free, only the kernel's totals are read.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

POLL_S = 0.2
MARKING_S = 2.0
"""The time between two searches for new processes, and the longest time between two polls."""
FASTEST_GROWTH = 10 << 30
"""Bytes per second. Polls are rare while even such a server could not reach the reserve."""
RESERVE_SHARE, LARGEST_RESERVE = 0.1, 2 << 30
_OF_PROCESS = ("RssAnon", "VmSwap", "VmPTE")
_OF_GROUP = {
    "memory.max": ("anon", "shmem"),
    "memory.limit_in_bytes": ("total_rss", "total_shmem"),
}
"""The file with a cgroup's limit in version 2 and 1 → the uses that the kernel cannot drop."""


class OverBudget(Exception):
    """The run must end. The message is one line."""

    code = "over budget"


@dataclass(frozen=True)
class Budget:
    """How much memory a run may take, in bytes.

    Attributes:
        reserve: what must stay free.
        granted: what the run may always use, so that a small run is not blamed for others.
        foreign: the devices of the tmpfs mounts that do not belong to the run.
    """

    reserve: int
    granted: int
    foreign: Collection[str]

    @classmethod
    def of_this_machine(cls) -> Budget:
        """Call it before the run mounts anything. Raises OSError without Linux's ``/proc``."""
        reserve = min(int(RESERVE_SHARE * Memory().total), LARGEST_RESERVE)
        foreign = {*_in_memory("self")}
        with suppress(OSError):  # An agent in a container sees the machine's mounts only here.
            foreign.update(_in_memory(1))
        return cls(reserve, reserve // 2, foreign)


class _Limit(NamedTuple):
    group: Path
    most: int
    uses: tuple[str, ...]


class Memory:
    """The memory that this process can get, in view of the machine and of its cgroups."""

    def __init__(self, root: Path = Path("/")) -> None:
        self._info = root / "proc/meminfo"
        installed = 1024 * _sum(self._info, ["MemTotal"])
        self._limits = [limit for limit in _limits(root) if limit.most < installed]
        self.total = min([installed, *(limit.most for limit in self._limits)])

    def free(self) -> int:
        """How many bytes are left before the kernel must kill a process."""
        amounts = [1024 * _sum(self._info, ["MemAvailable", "SwapFree"])]
        for limit in self._limits:
            with suppress(OSError):
                amounts.append(limit.most - _sum(limit.group / "memory.stat", limit.uses))
        return max(0, min(amounts))


async def guard(budget: Budget, find: Callable[[], Collection[int]]) -> None:
    """Watches the processes of a run, whose IDs ``find`` returns.

    Raises:
        OverBudget: they use too much. The caller must stop them.
    """
    memory, unmarked_s = Memory(), MARKING_S
    while True:
        if unmarked_s >= MARKING_S:
            expose(find())
            unmarked_s = 0.0
        free = memory.free()
        if free < budget.reserve and (used := used_by(find(), budget.foreign)) > budget.granted:
            raise OverBudget(
                f"The run was ended to protect this machine. Its servers and their files used "
                f"{used >> 20:,} MiB of memory, and only {free >> 20:,} MiB were left. Look for a "
                "server that grows without end, use fewer nodes or jobs, or free some memory."
            )
        pause_s = max(POLL_S, min((free - budget.reserve) / FASTEST_GROWTH, MARKING_S - unmarked_s))
        unmarked_s += pause_s
        await asyncio.sleep(pause_s)


def expose(pids: Iterable[int]) -> None:
    """Lets the kernel kill these processes and their later children first, if memory runs out."""
    for pid in pids:
        with suppress(OSError):
            Path(f"/proc/{pid}/oom_score_adj").write_bytes(b"1000")


def used_by(pids: Iterable[int], foreign: Collection[str]) -> int:
    """The bytes in the processes, and in their tmpfs mounts except the ``foreign`` ones."""
    private, shared, files = 0, 0, dict.fromkeys(foreign, 0)
    for pid in pids:
        with suppress(OSError):  # The process has ended.
            status = Path(f"/proc/{pid}/status")
            private += 1024 * _sum(status, _OF_PROCESS)
            shared = max(shared, 1024 * _sum(status, ["RssShmem"]))
            for device, point in _in_memory(pid).items():
                if device not in files:
                    files[device] = _stored(f"/proc/{pid}/root{point}")
    return private + max(shared, sum(files.values()))  # Shared memory may be a mapped file.


def _stored(mount: str) -> int:
    try:
        size = os.statvfs(mount)
    except OSError:
        return 0
    return (size.f_blocks - size.f_bfree) * size.f_frsize


def own_groups(root: Path) -> Iterator[Path]:
    """The folders of this process's cgroups, and of their parents."""
    with suppress(OSError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if {"", "cpu", "memory"} & {*controllers.split(",")}:
                own = Path(path.lstrip("/"))
                for group in (own, *own.parents):
                    yield root / "sys/fs/cgroup" / controllers / group


def _limits(root: Path) -> Iterator[_Limit]:
    for group in own_groups(root):
        for name, uses in _OF_GROUP.items():
            with suppress(OSError, ValueError):  # The text "max" means no limit.
                yield _Limit(group, int((group / name).read_text()), uses)


def _sum(path: Path, names: Iterable[str]) -> int:
    """The sum of some numbers in a table of the kernel."""
    pattern = rf"^(?:{'|'.join(names)}):?\s+(\d+)".encode()
    return sum(map(int, re.findall(pattern, path.read_bytes(), re.MULTILINE)))


def _in_memory(pid: int | str) -> dict[str, str]:
    """The device of each tmpfs that a process sees → a place where it is mounted.

    A mount that a later one hides is left out, because its path leads to the later one.
    """
    lines = os.fsdecode(Path(f"/proc/{pid}/mountinfo").read_bytes()).splitlines()
    visible = {line.split()[4]: line for line in lines}
    return {
        line.split()[2]: re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), point)
        for point, line in visible.items()
        if " - tmpfs " in line
    }
