"""The base class that says which processes on a machine are the server, and controls them."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, ClassVar

from harness.agent import linux
from harness.agent.machines import Process, find_processes
from harness.agent.servers import processes
from harness.agent.servers.waiting import until
from harness.agent.tools import ENVIRONMENT, NotRunning, Refused, ToolFailed

LOG_BYTES = 8 << 20
"""Only the end of a longer log is fetched."""
START_S = 30.0
LOG_LINES = 100_000
_COMMAND_S = 30.0
_REVIVE_S = 2.0
"""How long an interrupted stop or start may continue."""


@dataclass
class Service:
    """A server on a machine of the user. This class itself has no processes.

    The fields of a subclass must be enough to find the server again, because the journal stores
    only them.
    """

    kind: ClassVar[str] = "none"
    forwards: ClassVar[bool] = False
    """Whether the machine forwards the server's packets, as to a container."""

    def described(self) -> dict[str, Any]:
        """The data from which :func:`.make` makes this object again."""
        return {"kind": self.kind, **asdict(self)}

    async def find(self) -> str:
        """Finds the running server, and returns its description for the user. Changes nothing.

        Raises:
            Refused: there is no such server.
        """
        return "no server"

    def lacks(self) -> Mapping[str, str]:
        """Capability → why it does not work with this server."""
        return {}

    def processes(self) -> list[Process]:
        """The server's living processes, the oldest first."""
        return []

    def open_network(self) -> int:
        """Opens the network namespace in which the server's links are cut."""
        return linux.open_netns()

    async def kill(self) -> None:
        """Kills the server. It stays down until :meth:`start`."""
        await processes.kill(self.processes)

    async def stop(self, timeout_s: float) -> bool:
        """Asks the server to end, and kills it after the time. Returns whether it ended itself."""
        return await processes.stop(self.processes, timeout_s)

    async def start(self) -> None:
        """Starts the server, unless it runs."""

    async def revive(self, signalled: Collection[list[int]], *, is_starting: bool) -> None:
        """Makes sure that the server runs, although a kill, a stop or a start was interrupted.

        ``signalled`` has the ID and the start time of the processes that were about to end.
        """

        async def runs() -> bool:
            return bool(self.processes())

        if is_starting:  # Otherwise the server could be started twice.
            await until(runs, _REVIVE_S)
        found = self.processes()
        # Without a process, systemd or Docker may still believe that the server runs.
        if not found or any([it.pid, it.started] in signalled for it in found):
            await self.stop(_REVIVE_S)
        await self.start()

    async def pause(self) -> None:
        """Stops all processes of the server."""
        await processes.send_until_effect(self.processes, signal.SIGSTOP)

    async def resume(self) -> None:
        """Lets all processes of the server continue."""
        # A process that gets little CPU time may not have reacted to SIGSTOP yet.
        processes.send(self.processes(), signal.SIGCONT)
        await processes.send_until_effect(self.processes, signal.SIGCONT)

    async def remove(self) -> None:
        """Removes a server that the agent has started, with its files."""

    async def log(self) -> bytes:
        """What the server has logged since :meth:`find`."""
        return b""

    def running(self, name: str) -> str:
        """Describes the server's processes for the user. ``name`` is the server in words.

        Raises:
            Refused: there is no process, or signals to them would hit the machine or the agent.
        """
        found = self.processes()
        if not found:
            raise NotRunning(f"{name} has no running process")
        parents = {it.pid: it.parent for it in find_processes()}
        vital, pid = {1}, os.getpid()
        while pid:
            vital.add(pid)
            pid = parents.get(pid, 0)
        if not vital.isdisjoint(it.pid for it in found):
            raise Refused(f"{name} includes init or the harness's own connection")
        names = Counter(name_of(it.pid) for it in found)
        listed = ", ".join(it if count == 1 else f"{count} × {it}" for it, count in names.items())
        return f"{name} ({listed}; process {found[0].pid})"


def cannot_restart(reason: str) -> dict[str, str]:
    """What a server lacks if it could not be started again. These limits can end it, too."""
    return dict.fromkeys(("kill", "memory", "files"), reason)


def name_of(pid: int) -> str:
    """The name of a process's program."""
    with suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
    return "?"


def descendants(roots: Collection[int], among: Iterable[Process]) -> list[Process]:
    """The processes that have one of the IDs ``roots``, or descend from one that has.

    ``among`` must include zombies, which are not returned. A process whose other threads are still
    ending is a zombie, but still the parent of its children.
    """
    among, found = list(among), set(roots)
    while new := {it.pid for it in among if it.parent in found} - found:
        found |= new
    return [it for it in among if it.pid in found and it.state not in "ZX"]


async def run(*argv: str) -> bytes:
    """Runs a command without blocking the agent. Returns its standard output and error together.

    Raises:
        ToolFailed: the command failed.
    """
    try:
        done = await asyncio.to_thread(
            subprocess.run,
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=ENVIRONMENT,
            timeout=_COMMAND_S,
        )
    except FileNotFoundError:
        raise ToolFailed(f"{argv[0]} is not installed") from None
    except subprocess.TimeoutExpired:
        raise ToolFailed(f"{argv[0]} did not end within {_COMMAND_S:.0f} s") from None
    if done.returncode:
        lines = done.stdout.decode(errors="replace").strip().splitlines()
        raise ToolFailed(f"{argv[0]}: {lines[0] if lines else f'exit status {done.returncode}'}")
    return bytes(done.stdout)


def as_login_user() -> dict[str, Any]:
    """Arguments of ``Popen`` with which a process runs as the user who has called sudo."""
    if os.geteuid() or "SUDO_USER" not in os.environ:
        return {}
    user, group = int(os.environ["SUDO_UID"]), int(os.environ["SUDO_GID"])
    groups = os.getgrouplist(os.environ["SUDO_USER"], group)
    return {"user": user, "group": group, "extra_groups": groups}


def login_environment() -> dict[str, str]:
    """The agent's environment, with the name and the home of the user who has called sudo."""
    if not as_login_user():
        return dict(os.environ)
    name = os.environ["SUDO_USER"]
    own = {key: it for key, it in os.environ.items() if not key.startswith("SUDO_")}
    return own | {"USER": name, "LOGNAME": name, "HOME": str(Path(f"~{name}").expanduser())}
