"""Starts, kills, pauses and resumes the servers of nodes."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import ExitStack, closing, suppress

from harness.agent import linux
from harness.agent.machines import Machine, Process, has_exited, is_unchanged
from harness.agent.servers.ports import Ports
from harness.agent.servers.waiting import until

Find = Callable[[], list[Process]]
"""Returns the current processes of a server."""

LOG = "log.txt"
_TIMEOUT_S = 10.0
_EXIT_S = 4.0
_children: list[subprocess.Popen[bytes]] = []


class SignalFailed(Exception):
    """A server did not reach the expected state in time after it got a signal."""


def spawn(
    machine: Machine,
    argv: Sequence[str],
    env: Mapping[str, str],
    before_exec: Callable[[], None] | None = None,
) -> int:
    """Starts a server in the node's network namespace. Its output is appended to the node's log.

    Returns:
        The process ID.

    Raises:
        OSError: the program or the node's home does not exist.
    """
    with (machine.home / LOG).open("ab") as log, linux.in_netns(machine.netns):
        child = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
            cwd=machine.home,
            env=environment(machine, env),
            start_new_session=True,
            preexec_fn=before_exec,  # noqa: PLW1509
        )
    return reap_later(child).pid


def environment(machine: Machine, own: Mapping[str, str]) -> dict[str, str]:
    """All environment variables of a server."""
    path = os.environ.get("PATH", os.defpath)
    return {"PATH": path, "LANG": "C.UTF-8", "HOME": str(machine.home), **own}


def reap_later(child: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
    """Lets :func:`reap` wait for a child process, and returns it."""
    _children.append(child)
    return child


def child_of(pid: int) -> subprocess.Popen[bytes]:
    """The process that :func:`spawn` has just started."""
    return next(child for child in _children if child.pid == pid)


def reap() -> None:
    """Reaps all children that have ended.

    If the agent is the init process of its pid namespace, orphaned processes are its children too.
    """
    _children[:] = [child for child in _children if child.poll() is None]
    with suppress(ChildProcessError):
        while os.getpid() == 1 and (ended := os.waitpid(-1, os.WNOHANG))[0]:
            for child in _children:
                if child.pid == ended[0]:  # It has ended since the poll.
                    child.returncode = os.waitstatus_to_exitcode(ended[1])


async def stop(find: Find, timeout_s: float, is_stuck: Callable[[], bool] = bool) -> bool:
    """Sends SIGTERM once, and SIGKILL after ``timeout_s`` or when the server ``is_stuck``.

    Returns:
        Whether SIGTERM was enough.
    """
    signalled = find()
    with closing(Ports(signalled)) as ports:
        send(signalled, signal.SIGTERM)
        deadline = time.monotonic() + timeout_s
        while left := find():
            if time.monotonic() > deadline or is_stuck():
                await kill(find)
                break
            await asyncio.sleep(0.005)
        await _await_release(signalled, ports)
    return not left


async def kill(find: Find) -> None:
    """Sends SIGKILL until no process of the server is left.

    Raises:
        SignalFailed: the signal did not take effect in time.
    """
    signalled = find()
    with closing(Ports(signalled)) as ports:
        send(signalled, signal.SIGKILL)
        signalled = [*signalled, *await send_until_effect(find, signal.SIGKILL)]
        await _await_release(signalled, ports)
    reap()


async def _await_release(ended: Collection[Process], ports: Ports) -> None:
    """A process is no longer found before it has released its ports and locks.

    It runs no more code, so it is no error if this takes too long.
    """

    async def is_released() -> bool:
        return all(map(has_exited, ended)) and ports.are_free()

    await until(is_released, _EXIT_S, poll_s=0.001)


async def await_exit(pids: Collection[int], limit_s: float) -> None:
    """Waits until one of the processes has ended. Returns at once if the kernel cannot tell."""
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    with suppress(OSError, asyncio.TimeoutError), ExitStack() as stack:
        for pid in pids:
            pidfd = linux.pidfd_open(pid)
            stack.callback(os.close, pidfd)
            loop.add_reader(pidfd, ended.set)
            stack.callback(loop.remove_reader, pidfd)
        await asyncio.wait_for(ended.wait(), limit_s)


def state(processes: Sequence[Process]) -> tuple[str, int | None]:
    """The state of a node's server, and the process ID of its oldest process.

    The state is ``running``, ``stopped`` or ``gone``.
    """
    if not processes:
        return "gone", None
    stopped = all(process.stopped for process in processes)
    return "stopped" if stopped else "running", processes[0].pid


def send(processes: Sequence[Process], number: signal.Signals) -> None:
    """Sends a signal to each process. Ignores those that have ended, even if their ID is reused."""
    for process in processes:
        with suppress(ProcessLookupError):
            _send(process, number)


def _send(process: Process, number: signal.Signals) -> None:
    try:
        pidfd = linux.pidfd_open(process.pid)
    except OSError:  # Linux before 5.3 has no pidfd, and a seccomp filter may forbid it.
        if is_unchanged(process):
            os.kill(process.pid, number)
        return
    try:
        if is_unchanged(process):  # So the pidfd, which was opened before, means this process.
            linux.pidfd_send_signal(pidfd, number)
    finally:
        os.close(pidfd)


_EFFECTS: Mapping[signal.Signals, Callable[[list[Process]], bool]] = {
    signal.SIGKILL: lambda processes: not processes,
    signal.SIGSTOP: lambda processes: all(process.stopped for process in processes),
    signal.SIGCONT: lambda processes: not any(process.stopped for process in processes),
}


async def send_until_effect(find: Find, number: signal.Signals) -> list[Process]:
    """Sends a signal to all processes of the server, again and again until it has taken effect.

    SIGKILL has taken effect when no process is left, SIGSTOP when all are stopped, and SIGCONT when
    none is stopped. Returns the processes that got it.

    Raises:
        SignalFailed: the signal did not take effect in time.
    """
    # One round may not be enough: a process can fork after we listed the processes.
    deadline, reached = time.monotonic() + _TIMEOUT_S, _EFFECTS[number]
    signalled: dict[int, Process] = {}
    while not reached(processes := find()):
        if time.monotonic() > deadline:
            raise SignalFailed(
                f"{number.name} had no effect within {_TIMEOUT_S:.0f} s: "
                f"process {processes[0].pid} is in state {processes[0].state}"
            )
        send(processes, number)
        signalled |= {process.pid: process for process in processes}
        reap()
        if reached(find()):
            break
        await asyncio.sleep(0.001)
    return [*signalled.values()]
