"""Divides the processor time of a command among the servers and the parts of the harness.

It samples /proc. The time that a process takes after its last sample, and that of a tool which
ends between two samples, is charged to its parent. So the share of the harness is rather too high.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

RUNS, DISKS, AGENTS, SERVERS = "runs", "disks", "agents", "servers"
HARNESS = RUNS, DISKS, AGENTS
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_TOOL = re.compile(rb"([^\0]*/)?(nft|tc|ip6?tables[-a-z]*)\0")


class Sample(NamedTuple):
    """A process at one moment. ``reaped_s`` is the time of the children that it has waited for."""

    pid: int
    parent: int
    started: int
    own_s: float
    reaped_s: float
    command: bytes


def samples() -> Iterator[Sample]:
    """All processes of this machine."""
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            user, system, reaped_user, reaped_system = map(int, fields[11:15])
            yield Sample(
                pid=int(folder.name),
                parent=int(fields[1]),
                started=int(fields[19]),
                own_s=(user + system) / TICKS_PER_S,
                reaped_s=(reaped_user + reaped_system) / TICKS_PER_S,
                command=(folder / "cmdline").read_bytes(),
            )


def idle_s() -> float:
    """How long a processor of this process has been idle since the boot, on average."""
    cores = {f"cpu{core}" for core in os.sched_getaffinity(0)}
    rows = map(str.split, Path("/proc/stat").read_text().splitlines())
    ticks = sum(int(row[4]) + int(row[5]) for row in rows if row[0] in cores)
    return ticks / TICKS_PER_S / len(cores)


def _part_of(command: bytes, part_of_parent: str) -> str:
    if b"harness.agent.disk" in command:
        return DISKS
    if b"harness.agent" in command:
        return AGENTS
    if part_of_parent != AGENTS or _TOOL.match(command):
        return part_of_parent
    return SERVERS


@dataclass(slots=True, eq=False)
class _Process:
    """``counted_s`` is the part of its children's time that their own samples have shown."""

    sample: Sample
    part: str = RUNS
    counted_s: float = 0.0


@dataclass(slots=True)
class Account:
    """The processor time of the process ``root`` and its descendants."""

    root: int
    _living: dict[int, _Process] = field(default_factory=dict)
    _all: list[_Process] = field(default_factory=list)

    def add(self, machine: Iterable[Sample]) -> None:
        """Takes the samples of one moment."""
        before, living = self._living, dict[int, _Process]()
        for sample in sorted(machine, key=lambda sample: (sample.started, sample.pid)):
            process, parent = before.get(sample.pid), living.get(sample.parent)
            if process is None or process.sample.started != sample.started:
                if not (parent or sample.pid == self.root):
                    continue
                process = _Process(sample, parent.part if parent else RUNS)
                self._all.append(process)
            if parent and sample.command:  # A process that exits has no command.
                process.part = _part_of(sample.command, parent.part)
            process.sample, living[sample.pid] = sample, process
        for process in {*before.values()} - {*living.values()}:
            ancestor = before.get(process.sample.parent)
            while ancestor and living.get(ancestor.sample.pid) is not ancestor:
                ancestor = before.get(ancestor.sample.parent)
            if ancestor:
                ancestor.counted_s += process.sample.own_s + process.sample.reaped_s
        self._living = living

    def seconds(self) -> dict[str, float]:
        """The time of each part so far."""
        seconds = dict.fromkeys((*HARNESS, SERVERS), 0.0)
        for process in self._all:
            unseen_s = max(0.0, process.sample.reaped_s - process.counted_s)
            seconds[process.part] += process.sample.own_s + unseen_s
        return seconds
