"""Runs a program in an unpacked image, as a container engine would. Needs root.

This gives a server the surroundings that it expects. It is no protection from a hostile image.
"""

from __future__ import annotations

import errno
import os
import resource
import signal
import socket
import subprocess
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from harness.agent import linux
from harness.agent.servers.processes import reap_later
from harness.agent.tools import Refused

ROOT, OWNERS = "root", "owners.json"
"""The folder of an image has its files, and a list of :data:`Owner`."""
Owner = tuple[str, int, int, int]
"""A relative path with its user, group and permissions."""
DISKS = "/.disks"
"""A source of the form ``/.disks/NODE/PATH`` is in the data folder of a node."""

_DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
_LINKS = {"fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2"}
_MAX_LINKS = 40
_OPEN_FILES = 1 << 20


@dataclass(frozen=True)
class Service:
    """The settings of a container.

    Attributes:
        image: the folder of its image.
        names: the names by which the others reach it. The first one is its host name.
        mounts: (source, target, writable), the outer ones first. A tmpfs has no source.
        needs: the services that it depends on, each with Compose's condition.
        health: the command of its health check, if any.
        restart: Compose's policy, such as ``on-failure:3``.
        limits: a name such as ``RLIMIT_NOFILE`` → the soft and the hard limit.
    """

    image: str
    entrypoint: tuple[str, ...]
    command: tuple[str, ...]
    environment: dict[str, str]
    working_dir: str
    user: str
    names: tuple[str, ...]
    mounts: tuple[tuple[str, str, bool], ...]
    needs: dict[str, str]
    health: tuple[str, ...]
    restart: str
    stop_signal: int
    init: bool
    capabilities: tuple[int, ...]
    limits: dict[str, tuple[int, int]]


def overlay(lower: Path, changes: Path, to: Path) -> None:
    """Shows ``lower`` at ``to``, and keeps all writes in the new folder ``changes``."""
    for folder in (changes / "upper", changes / "work", to):
        folder.mkdir(parents=True, exist_ok=True)
    (changes / "upper").chmod(lower.stat().st_mode)
    # Paths may contain commas. With metacopy, a change of the owner does not copy a file's content.
    with _opened(lower) as below, _opened(changes) as above:
        options = "lowerdir={0},upperdir={1}/upper,workdir={1}/work,metacopy=on"
        paths = (f"/proc/self/fd/{it}" for it in (below, above))
        linux.mount("overlay", str(to), "overlay", 0, options.format(*paths))


def set_owners(folder: Path, owners: Iterable[Owner]) -> None:
    """Gives files in a folder their owners and permissions."""
    for name, user, group, mode in owners:
        os.lchown(path := folder / name, user, group)
        if not path.is_symlink():
            path.chmod(mode)


def inside(root: Path, path: str) -> Path:
    """The file that a container means by a path. Its symbolic links never lead out of ``root``."""
    found, parts, links = root, path.split("/"), 0
    while parts:
        part = parts.pop(0)
        if part == "..":
            found = root if found == root else found.parent
        elif part in ("", ".") or not (found / part).is_symlink():
            found /= part
        elif (links := links + 1) > _MAX_LINKS:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
        else:
            to = (found / part).readlink()
            found, parts = root if to.is_absolute() else found, str(to).split("/") + parts
    return found


@dataclass
class Container:
    """A service with its files. ``place`` returns where the source of a mount is."""

    service: Service
    root: Path
    netns: int
    place: Callable[[str], Path]

    def start(
        self,
        command: Sequence[str],
        env: Mapping[str, str],
        output: int,
        before_exec: Callable[[], None] | None,
    ) -> subprocess.Popen[bytes]:
        """Starts the first process. When it ends, the kernel kills all others."""

        def enter() -> None:
            if before_exec:
                before_exec()
            linux.unshare(linux.CLONE_NEWNS | linux.CLONE_NEWUTS | linux.CLONE_NEWIPC)
            socket.sethostname(self.service.names[0])
            self._mount()
            if self.service.init:
                _fork_below_init()

        with _pid_namespace_restored():
            linux.unshare(linux.CLONE_NEWPID)
            return self._spawn([*self.service.entrypoint, *command], env, output, enter)

    def execute(self, first: int, argv: Sequence[str]) -> subprocess.Popen[bytes]:
        """Starts a further process beside the process ``first``, and discards its output."""

        def join(*kinds: str) -> None:
            for kind in kinds:
                with _opened(Path(f"/proc/{first}/ns/{kind}")) as namespace:
                    linux.setns(namespace, 0)

        with _pid_namespace_restored():
            join("pid")
            return self._spawn(argv, {}, subprocess.DEVNULL, lambda: join("uts", "ipc", "mnt"))

    def _spawn(
        self, argv: Sequence[str], env: Mapping[str, str], output: int, enter: Callable[[], None]
    ) -> subprocess.Popen[bytes]:
        def run() -> None:
            # Popen would hide the reason of a failure, and needs HOME before the mounts exist.
            try:
                enter()
                os.chroot(self.root)
                home = self._become_user()
                os.execvpe(argv[0], [*argv], {"HOME": home, **self.service.environment, **env})
            except (OSError, ValueError, Refused) as error:
                os.write(2, f"cannot start {argv[0]}: {error}\n".encode())
                os._exit(127)

        with linux.in_netns(self.netns):
            child = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                preexec_fn=run,  # noqa: PLW1509
            )
        return reap_later(child)

    def _mount(self) -> None:
        def mount(kind: str, target: str, flags: int = 0, options: str = "") -> None:
            (to := inside(self.root, target)).mkdir(parents=True, exist_ok=True)
            linux.mount(kind, str(to), kind, flags, options)

        mount("proc", "/proc")
        mount("sysfs", "/sys", linux.MS_RDONLY)
        mount("tmpfs", "/dev", 0, "mode=755")
        mount("tmpfs", "/dev/shm")
        mount("devpts", "/dev/pts", 0, "ptmxmode=666")
        for name, to in {**_LINKS, "ptmx": "pts/ptmx"}.items():
            inside(self.root, f"/dev/{name}").symlink_to(to)
        for name in _DEVICES:
            self._bind(Path("/dev", name), f"/dev/{name}", writable=True)
        Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").write_bytes(b"0")
        self._bind(Path("/proc/sys"), "/proc/sys", writable=False)
        for source, target, writable in self.service.mounts:
            if source:
                self._bind(self.place(source), target, writable=writable)
            else:
                mount("tmpfs", target, 0 if writable else linux.MS_RDONLY)

    def _bind(self, source: Path, target: str, *, writable: bool) -> None:
        if not source.exists():
            source.mkdir(parents=True)
        if not (to := inside(self.root, target)).exists():
            to.parent.mkdir(parents=True, exist_ok=True)
            to.mkdir() if source.is_dir() else to.touch()
        linux.mount(str(source), str(to), "none", linux.MS_BIND)
        if not writable:
            linux.mount("none", str(to), "none", linux.MS_BIND | linux.MS_REMOUNT | linux.MS_RDONLY)

    def _become_user(self) -> str:
        """Takes the service's folder, limits, capabilities and user. Returns the user's home."""
        service = self.service
        Path(service.working_dir).mkdir(parents=True, exist_ok=True)
        os.chdir(service.working_dir)
        for files in (resource.getrlimit(resource.RLIMIT_NOFILE)[1], _OPEN_FILES):
            with suppress(ValueError):  # Even root may lack the right to raise the hard limit.
                resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
        for name, limits in service.limits.items():
            resource.setrlimit(getattr(resource, name), limits)
        for number in range(int(Path("/proc/sys/kernel/cap_last_cap").read_bytes()) + 1):
            if number not in service.capabilities:
                linux.drop_capability(number)
        user, _, group = service.user.partition(":")
        name, _, uid, gid, _, home, *_ = _account("/etc/passwd", user or "0")
        gid = _account("/etc/group", group)[2] if group else gid
        others = [it[2] for it in _rows("/etc/group") if name in it[3].split(",") and not group]
        os.setgroups([int(it) for it in (gid, *others)])
        os.setgid(int(gid))
        os.setuid(int(uid))
        return home


def _rows(path: str) -> list[list[str]]:
    text = os.fsdecode(Path(path).read_bytes()) if Path(path).exists() else ""
    return [it.split(":") for it in text.splitlines() if it.count(":") >= 3]


def _account(path: str, name: str) -> list[str]:
    """The fields of a user or a group. A number needs no entry in the file."""
    for row in _rows(path):
        if name in (row[0], row[2]):
            return row
    if not name.isdigit():
        raise Refused(f"{name} is not in {path} of the image")
    return [name, "", name, "0", "", "/"]


def _fork_below_init() -> None:
    """Returns in a child. This process passes signals on, reaps orphans, and ends with it."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    if not (child := os.fork()):
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
        return
    os.closerange(3, os.sysconf("SC_OPEN_MAX"))
    while True:
        if (number := signal.sigwait(signal.valid_signals())) != signal.SIGCHLD:
            os.kill(child, number)
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            if ended[0] == child:
                code = os.waitstatus_to_exitcode(ended[1])
                os._exit(code if code >= 0 else 128 - code)


@contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _pid_namespace_restored() -> Iterator[None]:
    with _opened(Path("/proc/self/ns/pid")) as own:
        try:
            yield
        finally:
            linux.setns(own, linux.CLONE_NEWPID)
