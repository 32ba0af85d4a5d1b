"""Divides the processor time of a command among the servers and the parts of the harness.

It samples /proc. What a process takes after its last sample shows when its parent waits for it. A
process that lives only between two samples counts as its parent, even if it is a server.

Containers do not descend from the command. So with Docker, all containers that start later count,
and so does the time that Docker itself takes meanwhile.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import NamedTuple

RUNS, DISKS, AGENTS, SERVERS = "runs", "disks", "agents", "servers"
HARNESS = RUNS, DISKS, AGENTS
DOCKER = "Docker"
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_TOOL = re.compile(rb"([^\0]*/)?(nft|tc|ip6?tables[-a-z]*)\0")
_OF_DOCKER = re.compile(rb"([^\0]*/)?(dockerd|containerd|containerd-shim[-\w]*|runc)\0")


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
    if _OF_DOCKER.match(command):
        return DOCKER
    if part_of_parent not in (AGENTS, DOCKER) or _TOOL.match(command):
        return part_of_parent
    return SERVERS


@dataclass(slots=True, eq=False)
class _Process:
    sample: Sample
    part: str
    late_s: float = 0.0
    """The time of children that have ended just after its sample. Its next sample shows it."""

    @property
    def total_s(self) -> float:
        return self.sample.own_s + self.sample.reaped_s


@dataclass(slots=True)
class Account:
    """The processor time of the process ``root`` and its descendants, for each part."""

    root: int
    has_containers: bool = False
    seconds: dict[str, float] = field(init=False)
    _living: dict[int, _Process] = field(default_factory=dict)
    _root_started: float = inf

    def __post_init__(self) -> None:
        parts = [*HARNESS, SERVERS, DOCKER] if self.has_containers else [*HARNESS, SERVERS]
        self.seconds = dict.fromkeys(parts, 0.0)

    def _new(self, sample: Sample, parent: _Process | None) -> _Process | None:
        """The state of a process before its first sample. None if it does not count."""
        if sample.pid == self.root:
            self._root_started = sample.started
        unused = sample._replace(own_s=0, reaped_s=0)
        is_older = sample.started < self._root_started
        if self.has_containers and _OF_DOCKER.match(sample.command):
            if not is_older:
                return _Process(unused, DOCKER)
            return None if b"containerd-shim" in sample.command else _Process(sample, DOCKER)
        if sample.pid == self.root:
            return _Process(unused, RUNS)
        return _Process(unused, parent.part) if parent and not is_older else None

    def add(self, machine: Iterable[Sample]) -> None:
        """Takes the samples of one moment."""
        before, self._living = self._living, {}
        reaped_s: dict[int, float] = {}
        for sample in sorted(machine, key=lambda sample: (sample.started, sample.pid)):
            process, parent = before.get(sample.pid), self._living.get(sample.parent)
            if process is None or process.sample.started != sample.started:
                process = self._new(sample, parent)
            if process is None:
                continue
            if parent and sample.command:  # A process that exits has no command.
                process.part = _part_of(sample.command, parent.part)
            self.seconds[process.part] += sample.own_s - process.sample.own_s
            reaped_s[sample.pid] = sample.reaped_s - process.sample.reaped_s
            process.sample, self._living[sample.pid] = sample, process
        ended = self._ended_below(before)
        for pid, total_s in reaped_s.items():
            process = self._living[pid]
            late_s, ended_s = process.late_s, sum(child.total_s for child in ended[pid])
            process.late_s = max(0.0, ended_s - max(0.0, total_s - late_s))
            children = (child for child in ended[pid] if child.sample.parent == pid)
            self.seconds[next(children, process).part] += max(0.0, total_s - late_s - ended_s)

    def _ended_below(self, before: Mapping[int, _Process]) -> Mapping[int, list[_Process]]:
        """The processes that have ended since ``before``, by their nearest living ancestor."""
        living, ended = {*self._living.values()}, defaultdict(list)
        for process in before.values():
            ancestor: _Process | None = process
            while ancestor and ancestor not in living:
                ancestor = before.get(ancestor.sample.parent)
            if ancestor and ancestor is not process:
                ended[ancestor.sample.pid].append(process)
        return ended
