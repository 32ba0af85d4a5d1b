"""Restarts a server in Python without repeating its imports.

A *fork server* is a second process with the server's command. It stops after the imports, and forks
once for each start. It is outside the node's network, so faults do not reach it. Until it is ready,
the server starts as usual. If a library is not safe to fork, each fork imports that library again.
"""

from __future__ import annotations

import asyncio
import gc
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from harness.agent import linux
from harness.agent.machines import Machine, open_files
from harness.agent.servers.processes import LOG, environment, reap_later

VARIABLE = "HARNESS_FORK_SERVER"
"""Is 1 in the environment of a server that calls :func:`serve_forks`."""
_AFTER_LOAD, _BEFORE_LOAD = "after load", "before load"


class Fork:
    """A forked server. Its pid and then its exit code arrive at ``reports``."""

    def __init__(self, pid: int, reports: socket.socket) -> None:
        self.pid, self._reports = pid, reports

    def wait(self, timeout: float) -> int:
        """Like :meth:`subprocess.Popen.wait`."""
        self._reports.settimeout(timeout)
        with suppress(OSError, ValueError):
            return int(self._reports.recv(16, socket.MSG_PEEK))
        raise subprocess.TimeoutExpired("fork", timeout)


class ForkServer:
    """The agent's end. The process exits when this object is gone."""

    def __init__(self, machine: Machine, argv: Sequence[str], env: Mapping[str, str]) -> None:
        self._machine = machine
        self._orders, theirs = _pair()
        env, null = {**environment(machine, env), VARIABLE: _AFTER_LOAD}, subprocess.DEVNULL
        with theirs:
            reap_later(
                subprocess.Popen(
                    argv, stdin=theirs.fileno(), stdout=null, stderr=null, cwd=machine.home, env=env
                )
            )

    async def fork(self) -> Fork | None:
        """Starts the server in its node. None if that is not possible now."""
        reports, theirs = _pair()
        with suppress(OSError, ValueError):
            with theirs, (self._machine.home / LOG).open("ab") as log:
                self._orders.recv(1, socket.MSG_PEEK)  # Raises until the imports are done.
                passed = self._machine.netns, log.fileno(), theirs.fileno()
                socket.send_fds(self._orders, [b"."], passed)
            return Fork(int(await asyncio.get_running_loop().sock_recv(reports, 16)), reports)
        return None


def _pair() -> tuple[socket.socket, socket.socket]:
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    ours.setblocking(False)
    return ours, theirs


def serve_forks(load: Callable[[], object]) -> object:
    """Returns the result of ``load``, which imports a library. A fork server returns in forks."""
    if os.environ.get(VARIABLE) == _BEFORE_LOAD:
        _serve()
    loaded = load()
    if os.environ.get(VARIABLE) == _AFTER_LOAD:
        if not _can_fork():
            os.execve(sys.executable, sys.orig_argv, {**os.environ, VARIABLE: _BEFORE_LOAD})
        _serve()
    return loaded


def _serve() -> None:
    gc.freeze()  # A collection in a fork would copy all pages.
    orders = socket.socket(fileno=0)
    orders.send(b".")
    while passed := socket.recv_fds(orders, 1, 3)[1]:
        netns, log, reports = passed
        if pid := os.fork():
            with suppress(BrokenPipeError):
                os.write(reports, b"%d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        else:
            os.setsid()
            linux.setns(netns, linux.CLONE_NEWNET)
            for source, standard in ((1, orders.detach()), (log, 1), (log, 2)):
                os.dup2(source, standard)
            os.write(reports, b"%d" % os.getpid())
        for descriptor in passed:
            os.close(descriptor)
        if not pid:
            return
    os._exit(0)


def _can_fork() -> bool:
    """A fork would lack the threads of the imports, and share their open files with later forks."""
    # Some pools, such as that of OpenBLAS, end before a fork and start again on demand.
    os.waitpid(os.fork() or os._exit(0), 0)
    threads = [path.read_text() for path in Path("/proc/self/task").glob("*/comm")]
    files = [name for link, name in open_files(os.getpid()) if int(link.name) > 2]
    # The allocator jemalloc continues without its threads after a fork.
    is_alone = len(threads) - threads.count("jemalloc_bg_thd\n") == 1
    return is_alone and all(name.endswith("random") for name in files)
