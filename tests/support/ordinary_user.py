"""Runs a command without privileges, as the Unix user with the id 65534.

    python -m tests.support.ordinary_user [--bare] FOLDER… -- COMMAND

The user can reach the folders even if they are in root's home. A folder that the user may not enter
is replaced by an open one, in a private mount namespace. The user can use Docker and FUSE. With
``--bare``, these two are hidden.
"""

from __future__ import annotations

import os
import stat
import subprocess
import sys
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory

from harness.agent import linux

NOBODY = 65534
BIND = 0x1000
FUSE = Path("/dev/fuse")
DOCKER = Path("/var/run/docker.sock")


def as_ordinary_user(command: list[str], *folders: Path) -> list[str]:
    """The command line that runs ``command``, with access to this Python and to ``folders``."""
    if os.geteuid() != 0:
        return command
    needed = (sys.base_prefix, sys.prefix, Path(__file__).parents[2], *folders)
    return [sys.executable, "-m", __name__, *map(str, needed), "--", *command]


def _give_own_fuse() -> None:
    """Distributions let all users open the device, but a machine without udev does not."""
    with TemporaryDirectory() as folder:
        linux.mount("own", folder, "tmpfs", 0)
        os.mknod(device := f"{folder}/fuse", stat.S_IFCHR | 0o600, FUSE.stat().st_rdev)
        os.chown(device, NOBODY, NOBODY)
        linux.mount(device, str(FUSE), "none", BIND)
        subprocess.run(["umount", folder], check=True)


def _hide_tools() -> None:
    """Covers Docker and FUSE with a file that only root may open."""
    programs = ("docker", "docker-compose", "fusermount", "fusermount3")
    paths = [Path(folder, name) for folder in os.get_exec_path() for name in programs]
    with NamedTemporaryFile() as cover:
        for path in {path.resolve() for path in (*paths, FUSE, DOCKER)}:
            if path.exists():
                linux.mount(cover.name, str(path), "none", BIND)
    os.environ.pop("DOCKER_HOST", None)


def main(arguments: list[str]) -> None:
    is_bare = arguments[0] == "--bare"
    if is_bare:
        arguments = arguments[1:]
    at = arguments.index("--")
    linux.unshare(linux.CLONE_NEWNS)
    linux.mount("none", "/", "none", linux.MS_REC | linux.MS_PRIVATE)
    folders = {Path(it): os.open(it, os.O_PATH) for it in arguments[:at]}
    os.umask(0o022)
    for folder in folders:
        for parent in reversed(folder.parents):
            if parent.exists() and not parent.stat().st_mode & 0o001:
                linux.mount("open", str(parent), "tmpfs", 0, "mode=755")
    for folder, descriptor in sorted(folders.items()):
        if not folder.exists():
            folder.mkdir(parents=True)
            linux.mount(f"/proc/self/fd/{descriptor}", str(folder), "none", BIND | linux.MS_REC)
    if is_bare:
        _hide_tools()
    elif FUSE.exists() and not FUSE.stat().st_mode & stat.S_IWOTH:
        _give_own_fuse()
    os.chdir(Path.cwd())
    os.setgroups([DOCKER.stat().st_gid] if DOCKER.is_socket() else [])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    os.execvpe(arguments[at + 1], arguments[at + 1 :], {**os.environ, "HOME": str(Path.cwd())})


if __name__ == "__main__":
    main(sys.argv[1:])
