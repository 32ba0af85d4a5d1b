"""The server in a container of a Kubernetes Pod, seen from the agent's own Pod on the same node."""

from __future__ import annotations

import asyncio
import os
import re
import signal
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from harness.agent import linux
from harness.agent.machines import Process, find_processes
from harness.agent.servers import processes
from harness.agent.servers.service import Service, descendants
from harness.agent.tools import NotRunning

INIT = Path("/proc/1")
_HOLD_POLL_S = 0.01
_FORKED_WITHOUT_EXEC = 0x40
"""The flag PF_FORKNOEXEC of linux/sched.h."""


@dataclass
class Pod(Service):
    """One container of a Pod. Other containers, the pause process and probes are not part of it.

    The kubelet restarts a killed container. The agent stops the new server at once, and reports it
    as gone until :meth:`start`.
    """

    kind = "pod"
    name: str
    uid: str
    container: str
    mounted_at: str = ""
    """Where the container runtime has mounted the Pod's network namespace, if that is known."""

    def __post_init__(self) -> None:
        self._holder: asyncio.Task[None] | None = None

    async def find(self) -> str:
        return self.running(f"container {self.container} of {self.name}")

    def processes(self) -> list[Process]:
        return [] if self._holder else self._server()

    def open_network(self) -> int:
        """CRI-O has no pause process, so only a mount keeps the network of a Pod that is down."""
        if self.mounted_at:
            return os.open(f"{INIT}/root{self.mounted_at}", os.O_RDONLY)
        netns = linux.open_netns(pid := self._in_network())
        mounts = (
            it.split() for it in (INIT / "mountinfo").read_text(errors="replace").splitlines()
        )
        name = f"net:[{os.fstat(netns).st_ino}]"
        self.mounted_at = next((it[4] for it in mounts if it[3] == name and pid != "self"), "")
        return netns

    def _in_network(self) -> int | str:
        """The Pod's oldest process with a network of its own, usually the pause process.

        For a Pod in the node's network this is the agent, so that no rule can reach the node.
        """
        found, host = self._all(), (INIT / "ns/net").stat().st_ino
        if not found:
            raise NotRunning(f"{self.name} has no running process")
        pids = {it.pid for it in found}
        own = find_processes(
            lambda folder: int(folder.name) in pids and (folder / "ns/net").stat().st_ino != host
        )
        return own[0].pid if own else "self"

    async def kill(self) -> None:
        await super().kill()
        self._hold()

    async def stop(self, timeout_s: float) -> bool:
        ended = await super().stop(timeout_s)
        self._hold()
        return ended

    async def start(self) -> None:
        """Lets the server run. Does not wait, because only the kubelet can start a container."""
        if self._holder:
            self._holder.cancel()
            self._holder = None
        await self.resume()

    async def revive(self, signalled: Collection[list[int]], *, is_starting: bool) -> None:  # noqa: ARG002
        """Only lets the server run, because the kubelet restarts it whenever it ends."""
        await self.start()

    def _hold(self) -> None:
        async def stop_new_servers(older: set[str]) -> None:
            while True:
                older &= {*os.listdir("/proc")}  # noqa: PTH208
                running = [it for it in self._server(older) if not it.stopped]
                processes.send(running, signal.SIGSTOP)
                await asyncio.sleep(_HOLD_POLL_S)

        # A node can have thousands of processes, so only new ones are examined.
        older = {str(it.pid) for it in find_processes(lambda it: not self._has(it))}
        self._holder = self._holder or asyncio.create_task(stop_new_servers(older))

    def _has(self, folder: Path) -> bool:
        """Whether a process is in the Pod. The systemd driver of cgroups writes _ for -."""
        return self.uid in (folder / "cgroup").read_text(errors="replace").replace("_", "-")

    def _all(self, ignored: Collection[str] = ()) -> list[Process]:
        return find_processes(lambda it: it.name not in ignored and self._has(it))

    def _server(self, ignored: Collection[str] = ()) -> list[Process]:
        # The kubelet mounts the termination log from this folder into each new container.
        own = f"/{self.uid}/containers/{self.container}/"
        found = self._all(ignored)
        inside = [it for it in found if own in _read(it, "mountinfo")]
        if not inside or _is_starting(inside[0]):
            return []
        # If the containers share their processes, the pause process gets the orphans. The parent
        # of a probe or of kubectl exec is not in the Pod.
        pause = [it.pid for it in found if it not in inside and _is_init(it)]
        orphans = [it.pid for it in inside if it.parent in pause]
        return descendants([inside[0].pid, *orphans], found)


def _read(process: Process, name: str) -> str:
    """A file of a process in /proc. It is empty if the process has ended."""
    try:
        return Path(f"/proc/{process.pid}/{name}").read_text(errors="replace")
    except OSError:
        return ""


def _is_init(process: Process) -> bool:
    """Whether a process is the first one of its pid namespace."""
    return re.search(r"^NSpid:.*\t1$", _read(process, "status"), re.MULTILINE) is not None


def _is_starting(process: Process) -> bool:
    """Whether a process still belongs to the container runtime, which would hang if it stopped."""
    fields = _read(process, "stat").rpartition(")")[2].split()
    return not fields or bool(int(fields[6]) & _FORKED_WITHOUT_EXEC)
