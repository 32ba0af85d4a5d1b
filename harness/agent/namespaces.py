"""Moves the agent into namespaces of its own, so that the host's network is never changed.

:func:`enter` continues the program in a child process, which is the init process of a new pid
namespace. The child also has its own network, mount table and ``/proc``. When it ends for any
reason, the kernel kills every process in the pid namespace. The network namespaces disappear with
the last process, so no cleanup is needed.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from harness.agent import linux

_NEW_NAMESPACES = linux.CLONE_NEWPID | linux.CLONE_NEWNET | linux.CLONE_NEWNS | linux.CLONE_NEWUTS

_AS_OUR_CONTAINER = "as root, with the options in docs/container.md"
_APPARMOR = "kernel.apparmor_restrict_unprivileged_userns"
_SETTINGS = {
    _APPARMOR: ("1", "0"),
    "kernel.unprivileged_userns_clone": ("0", "1"),
    **{
        f"user.max_{kind}_namespaces": ("0", "10000")
        for kind in ("user", "net", "mnt", "pid", "uts")
    },
}
"""Settings of the kernel, each with the value that forbids namespaces and one that allows them."""


class CannotIsolate(Exception):
    """The kernel or a security policy does not allow new namespaces.

    The message says why and what to do.
    """


def how_to_allow(settings: Path = Path("/proc/sys")) -> str:
    """What the user can do if this machine refuses new namespaces."""
    changes = []
    for name, (forbidding, allowing) in _SETTINGS.items():
        with suppress(OSError):  # Most kernels have only some of these settings.
            if (settings / name.replace(".", "/")).read_text().strip() == forbidding:
                changes.append(f"{name}={allowing}")
    if changes:
        return (
            f"To allow them, run `sudo sysctl -w {' '.join(changes)}`. If this is a container, "
            f"start it {_AS_OUR_CONTAINER} instead."
        )
    return (
        "No setting of this kernel forbids them, so a sandbox or a container does. Leave the "
        f"sandbox, or start the container {_AS_OUR_CONTAINER}."
    )


def enter() -> None:
    """Continues the program in a child process that has new namespaces and is their init.

    Only the child returns from this function. The calling process waits for the child, and ends
    with the child's exit status. If the user is not root, there is also a new user namespace.

    Raises:
        CannotIsolate: the kernel or a security policy does not allow this.
    """
    remedy = how_to_allow()  # In a new user namespace, the settings would have other values.
    try:
        _unshare()
    except OSError as error:
        raise CannotIsolate(
            f"{error.strerror}: creating namespaces needs root, or user namespaces. {remedy}"
        ) from error
    linux.die_with_parent()
    child = os.fork()
    if child:
        # Only the child may hold the pipes to the harness, so that they close when it ends.
        os.closerange(0, 256)
        _, status = os.waitpid(child, 0)
        os._exit(os.waitstatus_to_exitcode(status) & 0xFF)
    linux.die_with_parent()
    try:
        linux.mount("none", "/", "none", linux.MS_REC | linux.MS_PRIVATE)
        linux.mount("proc", "/proc", "proc", linux.MS_NOSUID_NODEV | linux.MS_NOEXEC)
    except OSError as error:
        raise CannotIsolate(
            f"{error.strerror}: this process may not mount file systems. "
            f"If this is a container, start it {_AS_OUR_CONTAINER}."
        ) from error


def _unshare() -> None:
    try:
        linux.unshare(_NEW_NAMESPACES)
    except PermissionError:
        user, group = os.geteuid(), os.getegid()
        linux.unshare(linux.CLONE_NEWUSER)
        # Without privileges, setgroups must be denied before gid_map is written
        # (user_namespaces(7)).
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")
        linux.unshare(_NEW_NAMESPACES)
