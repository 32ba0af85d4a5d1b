"""Servers in containers, servers with a PID file, and the list of all kinds of servers."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.agent.machines import Process, find_processes
from harness.agent.servers import processes
from harness.agent.servers.commands import Command
from harness.agent.servers.pods import Pod
from harness.agent.servers.service import (
    LOG_BYTES,
    LOG_LINES,
    START_S,
    Service,
    as_login_user,
    cannot_restart,
    descendants,
    login_environment,
    run,
)
from harness.agent.servers.units import Unit
from harness.agent.servers.waiting import until
from harness.agent.tools import ENVIRONMENT, Refused, ToolFailed

_PID_FILE_SLACK_S = 5.0


def make(described: Mapping[str, Any]) -> Service:
    """Makes a service from its ``kind`` and its fields."""
    kinds = {it.kind: it for it in (Service, Unit, Container, PidFile, Command, Pod)}
    fields = dict(described)
    return kinds[fields.pop("kind")](**fields)


@dataclass
class Container(Service):
    """A container of Docker or Podman. Its processes have its ID in the name of their cgroup."""

    kind = "container"
    forwards = True
    name: str
    engine: str = ""
    id: str = ""
    is_temporary: bool = False
    since: int = 0

    async def find(self) -> str:
        engines = (it for it in ("docker", "podman") if shutil.which(it, path=ENVIRONMENT["PATH"]))
        reason = "neither docker nor podman is installed"
        for self.engine in engines:
            try:
                printed = await run(self.engine, "container", "inspect", "--", self.name)
            except ToolFailed as error:
                reason = str(error)
                continue
            found = json.JSONDecoder().raw_decode(printed[printed.index(b"[") :].decode())[0][0]
            self.id, self.is_temporary = found["Id"], found["HostConfig"]["AutoRemove"]
            self.since = int(time.time())
            return self.running(f"container {self.name}")
        raise Refused(f"there is no container {self.name} ({reason})")

    def lacks(self) -> Mapping[str, str]:
        reason = f"a kill would delete {self.name}, because it was started with --rm"
        return cannot_restart(reason) if self.is_temporary else {}

    def processes(self) -> list[Process]:
        def is_inside(folder: Path) -> bool:
            groups = (folder / "cgroup").read_text()
            return self.id in groups and f"conmon-{self.id}" not in groups  # Podman's supervisor

        return find_processes(is_inside) if self.id else []

    async def kill(self) -> None:
        """Lets the engine kill the container, so that it does not restart it."""
        if self.processes():
            await run(self.engine, "kill", self.id)
            await super().kill()

    async def stop(self, timeout_s: float) -> bool:
        await run(self.engine, "stop", "-t", str(max(1, round(timeout_s))), self.id)
        status = await run(self.engine, "inspect", "--format={{.State.ExitCode}}", self.id)
        return int(status.split()[-1]) != 128 + signal.SIGKILL

    async def start(self) -> None:
        await run(self.engine, "start", self.id)

    async def log(self) -> bytes:
        options = (f"--since={self.since}", f"--tail={LOG_LINES}")
        return await run(self.engine, "logs", *options, self.id)


@dataclass
class PidFile(Service):
    """The process that a file names, and its descendants. ``command`` starts it after a kill."""

    kind = "pid_file"
    path: str
    command: str = ""
    known: list[list[int]] = field(default_factory=list)
    """The ID and the start time of each process. It still counts when its parent has ended."""
    logs: dict[str, int] = field(default_factory=dict)
    """The files that get the server's output → their size at first."""

    async def find(self) -> str:
        try:
            pid = int(Path(self.path).read_text(errors="replace").split()[0])
        except (ValueError, IndexError):
            raise Refused(f"{self.path} does not begin with a process ID") from None
        if Path(f"/proc/{pid}").exists() and not self.processes():
            raise Refused(f"{self.path} is older than the process {pid} that it names")
        for output in (Path(f"/proc/{pid}/fd/{it}") for it in (1, 2)):
            with suppress(OSError):
                if output.is_file():
                    self.logs[str(output.readlink())] = output.stat().st_size
        return self.running(f"PID file {self.path}")

    def lacks(self) -> Mapping[str, str]:
        return {} if self.command else cannot_restart("there is no --start-command for the server")

    def processes(self) -> list[Process]:
        every = find_processes(zombies=True)
        roots = {it.pid for it in every if [it.pid, it.started] in self.known}
        with suppress(OSError, ValueError, IndexError):
            pid = int(Path(self.path).read_text().split()[0])
            # The file stays after a kill, and another process may get the same ID.
            booted = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
            written_s = Path(self.path).stat().st_mtime - booted + _PID_FILE_SLACK_S
            latest = written_s * os.sysconf("SC_CLK_TCK")
            roots |= {it.pid for it in every if it.pid == pid and it.started <= latest}
        found = descendants(roots, every)
        self.known = [[it.pid, it.started] for it in found]
        return found

    async def start(self) -> None:
        if self.processes():
            return
        child = subprocess.Popen(
            ["sh", "-c", self.command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=login_environment(),
            start_new_session=True,
            **as_login_user(),
        )
        processes.reap_later(child)

        async def has_started() -> bool:
            if not (found := self.processes()) and child.poll():
                raise ToolFailed(f"the start command ended with exit status {child.returncode}")
            return bool(found)

        if not await until(has_started, START_S):
            raise ToolFailed(f"after the start command, {self.path} names no running process")

    async def log(self) -> bytes:
        text = b""
        for path, first in self.logs.items():
            with suppress(OSError), Path(path).open("rb") as file:
                size = os.fstat(file.fileno()).st_size
                file.seek(max(first if first <= size else 0, size - LOG_BYTES))
                text += file.read(LOG_BYTES)
        return text
