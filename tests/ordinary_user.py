"""Runs a command without privileges, as the Unix user with the id 65534.

    python -m tests.ordinary_user FOLDER… -- COMMAND

The user can use Docker and FUSE, and reach the folders even if they are in root's home. A folder
that the user may not enter is replaced by an open one, in a private mount namespace.
"""

from __future__ import annotations

import os
import stat
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.agent import linux

NOBODY = 65534
BIND = 0x1000
FUSE = Path("/dev/fuse")
DOCKER = Path("/var/run/docker.sock")


def as_ordinary_user(command: list[str], *folders: Path) -> list[str]:
    """The command line that runs ``command``, with access to this Python and to ``folders``."""
    if os.geteuid() != 0:
        return command
    needed = (sys.base_prefix, sys.prefix, Path(__file__).parents[1], *folders)
    return [sys.executable, "-m", __name__, *map(str, needed), "--", *command]


def _give_own_fuse() -> None:
    """Distributions let all users open the device, but a machine without udev does not."""
    with TemporaryDirectory() as folder:
        linux.mount("own", folder, "tmpfs", 0)
        os.mknod(device := f"{folder}/fuse", stat.S_IFCHR | 0o600, FUSE.stat().st_rdev)
        os.chown(device, NOBODY, NOBODY)
        linux.mount(device, str(FUSE), "none", BIND)
        subprocess.run(["umount", folder], check=True)


def main(arguments: list[str]) -> None:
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
    if FUSE.exists() and not FUSE.stat().st_mode & stat.S_IWOTH:
        _give_own_fuse()
    os.chdir(Path.cwd())
    os.setgroups([DOCKER.stat().st_gid] if DOCKER.exists() else [])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    os.execvpe(arguments[at + 1], arguments[at + 1 :], {**os.environ, "HOME": str(Path.cwd())})


if __name__ == "__main__":
    main(sys.argv[1:])
