"""Servers that the agent starts itself on a machine of the user, in a temporary folder."""

from __future__ import annotations

import asyncio
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.agent.machines import Process, find_processes
from harness.agent.servers import processes
from harness.agent.servers.service import Service, as_login_user, descendants, login_environment
from harness.agent.tools import Refused

_FOLDERS = ("/var/tmp", "/tmp", "/dev/shm")

_KEEPER = """\
import ctypes, os, subprocess, sys
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)  # PR_SET_CHILD_SUBREAPER
try:
    server = subprocess.Popen(sys.argv[2:], stdin=subprocess.DEVNULL, start_new_session=True)
except OSError as error:
    sys.exit(f"cannot start {sys.argv[2]}: {error.strerror}")
os.close(0)
try:
    while True:
        os.wait()
except ChildProcessError:
    os._exit(0)
"""
"""The parent of a server. It gets the server's orphans, so all its processes descend from it.

Its first argument is the server's folder, by which it is found. It closes its standard input when
the server has started.
"""


@dataclass
class Command(Service):
    """A server that :meth:`spawn` starts. It ends with the agent.

    Attributes:
        folder: the temporary folder. It contains the node's home and the files that were sent.
        own_place: whether the server gets the agent's working directory and ``HOME`` instead of the
            node's home, because the agent has replaced the first process of its container.
        volume: in such a container, the folder in which the temporary folder is created.
    """

    kind = "command"
    folder: str = ""
    own_place: bool = False
    volume: str = ""

    @property
    def home(self) -> Path:
        """The node's home, with the server's log."""
        return Path(self.folder, "home")

    async def find(self) -> str:
        writable = (it for it in _FOLDERS if os.access(it, os.W_OK))
        parent = self.volume or next(writable, _FOLDERS[-1])
        self.folder = f"{parent}/quorum-harness-{os.urandom(6).hex()}"
        return f"a new server in a temporary folder in {parent}"

    def create(self) -> None:
        """Creates the folders."""
        for folder in (Path(self.folder), self.home, self.home / "data"):
            folder.mkdir(0o700)
            _give_away(folder)

    def path(self, name: str) -> Path:
        """A path in the temporary folder.

        Raises:
            Refused: the name leads out of it.
        """
        if Path(name).is_absolute() or ".." in Path(name).parts:
            raise Refused(f"{name} is not in the run's folder")
        return Path(self.folder, name)

    def put(self, name: str, data: bytes, mode: int) -> None:
        """Appends to a file in the temporary folder."""
        path = self.path(name)
        for folder in reversed(Path(name).parents):
            self.path(str(folder)).mkdir(exist_ok=True)
            _give_away(self.path(str(folder)))
        with path.open("ab") as file:
            file.write(data)
        path.chmod(mode & 0o777 | 0o600)
        _give_away(path)

    def processes(self) -> list[Process]:
        mark = f"\0{_KEEPER}\0{self.folder}\0".encode()
        keepers = {it.pid for it in find_processes(lambda it: mark in _command_line(it))}
        found = descendants(keepers, find_processes(zombies=True)) if keepers else []
        return [it for it in found if it.pid not in keepers]

    async def spawn(
        self,
        argv: Sequence[str],
        env: Mapping[str, str],
        before_exec: Callable[[], None] | None = None,
    ) -> None:
        """Starts the server as the user who has logged in. Its output is appended to its log.

        In a container, an empty ``argv`` stands for the container's original command.

        Raises:
            Refused: the machine has no such program.
        """
        loader, original = _first_command() if self.volume else ([], [])
        if not (argv := argv or original):
            raise Refused("the server has no command")
        own = {} if self.own_place else {"HOME": str(self.home), "LANG": "C.UTF-8"}
        env = {**login_environment(), **own, **env}
        if "/" not in argv[0] and not shutil.which(argv[0], path=env.get("PATH")):
            raise Refused(f"{argv[0]} is not installed")
        started, keepers_end = socket.socketpair()
        with started:
            with keepers_end, (self.home / processes.LOG).open("ab") as log:
                keeper = subprocess.Popen(
                    [*loader, sys.executable, "-I", "-S", "-c", _KEEPER, self.folder, *argv],
                    stdin=keepers_end.fileno(),
                    stdout=log,
                    stderr=subprocess.STDOUT,
                    cwd=None if self.own_place else self.home,
                    env=env,
                    start_new_session=True,
                    preexec_fn=before_exec,  # noqa: PLW1509
                    **as_login_user(),
                )
            processes.reap_later(keeper)
            started.setblocking(False)
            await asyncio.get_running_loop().sock_recv(started, 1)

    async def remove(self) -> None:
        await self.kill()
        if Path(self.folder).exists():
            await asyncio.to_thread(shutil.rmtree, self.folder)


def _command_line(folder: Path) -> bytes:
    return (folder / "cmdline").read_bytes()


def _first_command() -> tuple[list[str], list[str]]:
    """Splits the agent's command line, ``LOADER... PYTHON -I -S -c PROGRAM ORIGINAL...``.

    A Python that was copied from another image runs only with its loader.
    """
    words = os.fsdecode(_command_line(Path("/proc/self"))).split("\0")[:-1]
    options = words.index("-I")
    return words[: options - 1], words[options + 4 :]


def _give_away(path: Path) -> None:
    if user := as_login_user():
        os.chown(path, user["user"], user["group"], follow_symlinks=False)
