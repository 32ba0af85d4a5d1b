"""Tells a node's server from the other processes of its start script, such as ``tail -f``.

A *serving process* listens on a port that has connections, or has the command line of a process
that did. With UDP, it must be the first process. Its own workers do not count, because it may end
them as it likes.

It need not be a child of the agent. Since Linux 6.15, a pidfd still has its exit code. Before that,
only a zombie has it.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import signal
import struct
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.agent import machines
from harness.agent.machines import Machine, Process
from harness.agent.network.sockets import ServerSockets

RETURN_S = 5.0
"""How long a script that does nothing visible may need to start its server again."""
SOCKETS_S = 5.0
"""The time between searches for further serving processes."""
START_S, START_POLL_S = 3.0, 0.02
"""How long and how often to look for a new server, which may crash before the next request."""

_SENT = (-signal.SIGKILL, -signal.SIGTERM)
# Constants of linux/pidfd.h.
_GET_INFO, _INFO_EXIT = 0xC040FF0B, 8
_INFO = struct.Struct("=Q52xi")


class _Followed:
    """A serving process. ``parent`` is None if the parent is outside of the node."""

    def __init__(self, process: Process, parent: int | None) -> None:
        self.process, self.parent = process, parent
        self.has_served = False
        self._pidfd = -1
        with suppress(OSError, AttributeError):  # The kernel or Python is too old.
            self._pidfd = os.pidfd_open(process.pid)

    def __del__(self) -> None:
        with suppress(OSError):
            os.close(self._pidfd)

    def exit_code(self) -> int | None:
        """The exit code or the negated signal, if the kernel still knows it."""
        with suppress(OSError, ValueError, IndexError):
            fields = Path(f"/proc/{self.process.pid}/stat").read_bytes().rpartition(b")")[2].split()
            if int(fields[19]) == self.process.started:
                return os.waitstatus_to_exitcode(int(fields[49]))
        with suppress(OSError, ValueError):
            answer = fcntl.ioctl(self._pidfd, _GET_INFO, _INFO.pack(_INFO_EXIT, 0))
            known, status = _INFO.unpack(answer)
            return os.waitstatus_to_exitcode(status) if known & _INFO_EXIT else None
        return None


class Serving:
    """Follows the serving processes of one node, across its restarts.

    Attributes:
        exit_codes: those of the serving processes that have ended since the node's last start.
    """

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.exit_codes: list[int | None] = []
        self._commands: set[bytes] = set()
        self._ports: set[int] = set()
        self._followed: dict[int, _Followed] = {}
        self._beside: set[int] = set()
        """The node's processes when a server last ran."""
        self._first: int | None = None
        self._first_serves = self._is_empty = self._is_orphaned = False
        self._searched_s = self._active_s = self._expected_until_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def state(
        self, machine: Machine, found: Sequence[Process], first: int | None
    ) -> dict[str, object]:
        """Fields for the state of a node with these processes. The agent has started ``first``.

        ``state`` is ``gone`` if only other processes are left. ``inner_exits`` are the exit codes.
        ``lacks_first`` means that the server is usually the first process, but is not seen.
        """
        if is_new := machine.external and machine is not self.machine:  # It was restarted.
            self._followed, self.exit_codes = {}, []
        self.machine, self._first = machine, first
        self._look(found)
        if is_new or not found:
            self._expect_start()
        fields = {
            "state": self._is_over() and "gone",
            "inner_exits": self.exit_codes,
            "lacks_first": found and self._first_serves and not self._followed,
        }
        return {name: value for name, value in fields.items() if value}

    def _is_over(self) -> bool:
        """Whether the server has ended, and the remaining processes do not start it again."""
        if self._followed or not self.exit_codes:
            return False
        return self._is_orphaned or time.monotonic() - self._active_s > RETURN_S

    def _look(self, found: Sequence[Process]) -> None:
        now_s, pids = time.monotonic(), {process.pid for process in found}
        if found and self._is_empty:
            self.exit_codes = []
        self._is_empty = not found
        for pid in self._followed.keys() - pids:
            ended = self._followed.pop(pid)
            code, self._active_s = ended.exit_code(), now_s
            if not found and code in _SENT:
                self.exit_codes = []  # The next server may end before it is seen.
            elif code or ended.has_served:  # A daemon's first process ends without an error.
                self.exit_codes.append(code)
                self._is_orphaned = bool(code) and ended.parent not in pids
        if len(found) > 1 or (found and self._commands):
            self._follow(found, now_s)
        if self._followed:
            self._beside = pids
        elif pids - self._beside or any(process.stopped for process in found):
            self._active_s = now_s

    def _expect_start(self) -> None:
        """Looks often for a while, if only a script would learn of the server's end."""
        if self._commands and not self._first_serves:
            self._expected_until_s = time.monotonic() + START_S
            if self._timer is None:
                self._await_server()

    def _await_server(self) -> None:
        self._timer = None
        with suppress(OSError):  # The node may have got another network.
            self._look(machines.server_processes(self.machine))
        if not self._followed and time.monotonic() < self._expected_until_s:
            self._timer = asyncio.get_running_loop().call_later(START_POLL_S, self._await_server)

    def _follow(self, found: Sequence[Process], now_s: float) -> None:
        is_known = any(followed.has_served for followed in self._followed.values())
        if is_known and now_s - self._searched_s < SOCKETS_S:
            return
        self._searched_s = now_s
        commands = {process.pid: _command_of(process.pid) for process in found}
        listeners = self._listeners(found, is_thorough=is_known)
        serving = listeners | {pid for pid in commands if commands[pid] in self._commands}
        serving |= self._followed.keys()
        for process in found:
            if process.pid not in serving or process.parent in serving:
                continue
            parent = process.parent if process.parent in commands else None
            if process.pid not in self._followed:
                self._followed[process.pid] = _Followed(process, parent)
            if process.pid in listeners and commands[process.pid]:
                self._followed[process.pid].has_served = True
                self._commands.add(commands[process.pid])
                self._first_serves = parent is None and self._is_first(process)

    def _is_first(self, process: Process) -> bool:
        """In a container, the engine starts the first process, and init adopts the daemons."""
        init = self.machine.init
        return process.pid == self._first if init is None else process.parent != init

    def _listeners(self, found: Sequence[Process], *, is_thorough: bool) -> set[int]:
        try:
            sockets = ServerSockets(self.machine, only_listening=True)
            is_new = sockets.ports and sockets.ports.isdisjoint(self._ports)
            if not self._commands or is_new or (is_thorough and sockets.ports - self._ports):
                sockets = ServerSockets(self.machine)  # This is slow with many connections.
        except OSError:
            return set()
        self._ports |= sockets.ports & {one.local[1] for one in (*sockets.tcp, *sockets.closed)}
        inodes = {inode for inode, port in sockets.listeners.items() if port in self._ports}
        if not self._ports:  # Clients of UDP have the same sockets as its servers.
            found, inodes = [*filter(self._is_first, found[:1])], sockets.receivers
        candidates = found if inodes else ()
        return {one.pid for one in candidates if inodes & machines.socket_inodes([one.pid])}


def _command_of(pid: int) -> bytes:
    with suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    return b""
