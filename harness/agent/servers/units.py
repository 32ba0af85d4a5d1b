"""Servers that are units of systemd."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.agent import linux
from harness.agent.machines import Process, find_processes
from harness.agent.servers import processes
from harness.agent.servers.service import LOG_LINES, START_S, Service, cannot_restart, run
from harness.agent.servers.waiting import until
from harness.agent.tools import Refused, ToolFailed

_STOP_COMMANDS_S = 2.0
"""How long the commands that systemd runs after a kill may take."""
_HARMLESS = {
    "Transient": "no",
    "RefuseManualStart": "no",
    "RefuseManualStop": "no",
    "FailureAction": "none",
    "SuccessAction": "none",
    "BoundBy": "",
    "PropagatesStopTo": "",
}
"""With other values, a stop fails, deletes the unit, or also hits other units or the machine."""
_STATES = ("LoadState", "ActiveState", "SubState")
_PROPERTIES = ("Id", "MainPID", "ControlGroup", "TriggeredBy", *_STATES, *_HARMLESS)


@dataclass
class Unit(Service):
    """A systemd unit. Its processes are those in its cgroup."""

    kind = "unit"
    name: str
    group: str = ""
    since: int = 0
    obstacle: str = ""
    """A property because of which the unit must not be stopped."""
    sockets: list[str] = field(default_factory=list)
    """The unit's active sockets. They stop with it, because a connection would start it."""

    async def find(self) -> str:
        found = await self._properties()
        if found["LoadState"] != "loaded":
            raise Refused(f"there is no unit {self.name}")
        self.name, self.group, self.since = found["Id"], found["ControlGroup"], int(time.time())
        if not self.name.endswith(".service"):
            raise Refused(f"{self.name} is not a service")
        triggers = [it for it in found.get("TriggeredBy", "").split() if it.endswith(".socket")]
        sockets = [await self._properties(it) for it in triggers]
        sockets = [it for it in sockets if it["ActiveState"] == "active"]
        self.sockets = [it["Id"] for it in sockets]
        unusual = (
            f"{name}={unit[name]}" + ("" if unit is found else f" in {unit['Id']}")
            for unit in (found, *sockets)
            for name, usual in _HARMLESS.items()
            if {*unit.get(name, "").split()} - {usual, self.name, *self.sockets}
        )
        self.obstacle = next(unusual, "")
        return self.running(f"unit {self.name}")

    def lacks(self) -> Mapping[str, str]:
        if os.geteuid():
            return cannot_restart("systemctl needs root, or sudo without a password")
        reason = f"{self.name} cannot be stopped safely, because it has {self.obstacle}"
        return cannot_restart(reason) if self.obstacle else {}

    def processes(self) -> list[Process]:
        def is_inside(folder: Path) -> bool:
            rows = (it.split(":", 2) for it in (folder / "cgroup").read_text().splitlines())
            paths = (path for _, controller, path in rows if controller in ("", "name=systemd"))
            return any(f"{it}/".startswith(f"{self.group}/") for it in paths)

        return find_processes(is_inside) if self.group else []

    async def kill(self) -> None:
        """Kills the server, and then stops the unit, so that systemd does not restart it.

        A restart would also restart the units that require this one. So the agent traces the main
        process, which hides its end from systemd until the stop is requested.
        """
        with _end_hidden(int((await self._properties())["MainPID"])) as has_ended:
            await super().kill()
            await self._change("stop")
            await until(has_ended, START_S)
        await self._await_stop(_STOP_COMMANDS_S)

    async def stop(self, timeout_s: float) -> bool:
        await self._change("stop")
        return await self._await_stop(timeout_s)

    async def _await_stop(self, timeout_s: float) -> bool:
        async def is_down() -> bool:
            return (await self._properties())["ActiveState"] in ("inactive", "failed")

        async def kill_the_rest() -> bool:
            processes.send(self.processes(), signal.SIGKILL)
            return await is_down() and not self.processes()

        ended = await until(is_down, timeout_s) and not self.processes()
        if not ended and not await until(kill_the_rest, START_S):
            raise ToolFailed(f"{self.name} does not stop")
        return ended

    async def start(self) -> None:
        async def has_started() -> bool:
            found = await self._properties()
            # Commands that run before the server are in the cgroup, too.
            is_main = found["MainPID"] != "0" or found["SubState"] in ("running", "auto-restart")
            return is_main or found["ActiveState"] == "failed"

        # Otherwise systemd refuses the sixth start in ten seconds. It forgets a unit that is down.
        with suppress(ToolFailed):
            await run("systemctl", "reset-failed", "--", self.name, *self.sockets)
        await self._change("start")
        await until(has_started, START_S)

    async def log(self) -> bytes:
        options = ("--quiet", "--no-pager", "--output=short-iso-precise", f"--lines={LOG_LINES}")
        return await run("journalctl", *options, f"--since=@{self.since}", f"--unit={self.name}")

    async def _change(self, verb: str) -> None:
        """Does not wait, because a server may report its start only when it has a quorum.

        Dependencies are ignored, because otherwise systemd would stop and start other units, too.
        """
        command = ("systemctl", verb, "--job-mode=ignore-dependencies")
        if self.sockets:  # The server inherits them, so they must be there before it.
            await run(*command, "--", *self.sockets)
        await run(*command, "--no-block", "--", self.name)

    async def _properties(self, unit: str = "") -> dict[str, str]:
        wanted = f"--property={','.join(_PROPERTIES)}"
        printed = await run("systemctl", "show", wanted, "--", unit or self.name)
        lines = printed.decode().splitlines()
        return {name: value for name, _, value in (it.partition("=") for it in lines)}


@contextmanager
def _end_hidden(pid: int) -> Iterator[Callable[[], Awaitable[bool]]]:
    """Hides the end of a process from its parent while the block runs. The block must kill it.

    Gives a function that returns whether the end of the block would not have to wait.
    """

    async def has_ended() -> bool:
        options = os.WEXITED | os.WNOHANG | os.WNOWAIT
        return not is_traced or bool(os.waitid(os.P_PID, pid, options))  # noqa: ASYNC222

    is_traced = False
    with suppress(OSError):  # There is no such process, or the machine forbids tracing.
        linux.seize(pid)
        is_traced = True
    try:
        yield has_ended
    finally:
        if is_traced:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
