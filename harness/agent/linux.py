"""System calls that Python 3.11 does not provide, and helpers for namespaces.

All functions raise OSError if a call fails.
"""

from __future__ import annotations

import ctypes
import errno
import os
import socket
import struct
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

CLONE_NEWNS = 0x00020000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWUSER = 0x10000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000

MS_RDONLY = 1
MS_REMOUNT = 0x20
MS_BIND = 0x1000
MS_REC = 0x4000
MS_PRIVATE = 0x40000
MS_SLAVE = 0x80000
MS_NOSUID_NODEV = 2 | 4
MS_NOEXEC = 8

_MNT_DETACH = 2
_PR_SET_PDEATHSIG = 1
_PR_CAPBSET_DROP = 24
_PTRACE_SEIZE = 0x4206
_MFD_CLOEXEC = 1
_SYS_PIDFD_SEND_SIGNAL, _SYS_PIDFD_OPEN = 424, 434
_AT_FDCWD, _STATX_BTIME = -100, 0x800
_HOST_NAME_MAX = 64
_SYS_STATX = {"x86_64": 332, "aarch64": 291}
_SYS_BPF = {"x86_64": 321, "aarch64": 280}
_OWN_NETNS = Path("/proc/thread-self/ns/net")
"""/proc/self would show the namespace of the main thread."""

_libc = ctypes.CDLL(None, use_errno=True)


def unshare(flags: int) -> None:
    """unshare(2): moves this process into new namespaces, of the types in ``flags``."""
    _check("unshare", _libc.unshare(ctypes.c_int(flags)))


def setns(fd: int, kind: int) -> None:
    """setns(2): moves this thread into the namespace that ``fd`` refers to.

    ``kind`` is the type of this namespace.
    """
    _check("setns", _libc.setns(ctypes.c_int(fd), ctypes.c_int(kind)))


def mount(source: str, target: str, kind: str, flags: int, data: str = "") -> None:
    """mount(2): mounts ``source`` at ``target``. ``kind`` is the type of the file system."""
    _check(
        f"mount {target}",
        _libc.mount(
            os.fsencode(source),
            os.fsencode(target),
            kind.encode(),
            ctypes.c_ulong(flags),
            data.encode() if data else None,
        ),
    )


def unmount(target: str) -> None:
    """umount2(2): removes a mount at once, even if files in it are open."""
    _check(f"unmount {target}", _libc.umount2(os.fsencode(target), _MNT_DETACH))


def new_socket(family: int, kind: int, protocol: int) -> int:
    """socket(2) with exactly these arguments. Returns the file descriptor."""
    descriptor: int = _libc.socket(family, kind | os.O_CLOEXEC, protocol)
    _check("socket", min(descriptor, 0))
    return descriptor


def memfd_create(name: str) -> int:
    """memfd_create(2). A Python that was built for an old libc lacks it, as on conda-forge."""
    descriptor: int = _libc.memfd_create(name.encode(), _MFD_CLOEXEC)
    _check("memfd_create", min(descriptor, 0))
    return descriptor


def pidfd_open(pid: int) -> int:
    """pidfd_open(2). A Python that was built for an old kernel lacks it, as on conda-forge."""
    descriptor: int = _libc.syscall(_SYS_PIDFD_OPEN, pid, 0)
    _check("pidfd_open", min(descriptor, 0))
    return descriptor


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """pidfd_send_signal(2): signals the process of a pidfd, even if another one has its ID now."""
    _check("pidfd_send_signal", _libc.syscall(_SYS_PIDFD_SEND_SIGNAL, pidfd, int(number), None, 0))


def bpf(command: int, request: bytes) -> int:
    """bpf(2). On an unknown processor it fails with ENOSYS."""
    number = _SYS_BPF.get(os.uname().machine, -1)
    result: int = _libc.syscall(number, command, request, len(request))
    _check("bpf", min(result, 0))
    return result


def birth_time(path: Path) -> float:
    """statx(2): when a file was created. Infinite if its file system does not know."""
    number, status = _SYS_STATX.get(os.uname().machine, -1), ctypes.create_string_buffer(256)
    _check("statx", _libc.syscall(number, _AT_FDCWD, bytes(path), 0, _STATX_BTIME, status))
    known, seconds, nanoseconds = struct.unpack_from("=I76xqI", status)
    return float(seconds + nanoseconds / 1e9 if known & _STATX_BTIME else "inf")


@contextmanager
def with_host_name(name: str) -> Iterator[None]:
    """Gives the processes that the block starts a host name. The block must not await anything.

    A child that changed its own name would need a fork, which is much slower than a vfork.
    """
    with Path("/proc/thread-self/ns/uts").open("rb", buffering=0) as original:
        unshare(CLONE_NEWUTS)
        try:
            socket.sethostname(name[:_HOST_NAME_MAX])
            yield
        finally:
            setns(original.fileno(), CLONE_NEWUTS)


def in_mount_namespace(pid: int | None, act: Callable[[], None]) -> None:
    """Calls ``act`` in the mount namespace of a process. None means the current namespace.

    The call happens in a child process, because setns(2) moves only a whole process into a mount
    namespace.

    Raises:
        OSError: ``act`` raised it, or the namespace cannot be entered.
    """
    if pid is None:
        act()
        return
    child = os.fork()
    if child == 0:
        status = 1
        try:
            setns(os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY), CLONE_NEWNS)
            act()
            status = 0
        except OSError as error:
            status = error.errno or 1
        finally:
            os._exit(status)
    _, ended = os.waitpid(child, 0)
    number = os.waitstatus_to_exitcode(ended)
    if number:
        raise OSError(number, os.strerror(number) if number > 0 else "killed")


def die_with_parent(number: int = 9) -> None:
    """Lets the kernel send a signal to this process when the thread that started it ends.

    The default is SIGKILL.

    Call this after any change of credentials and after entering a user namespace, because the
    kernel then forgets this setting.
    """
    _check(
        "prctl",
        _libc.prctl(ctypes.c_int(_PR_SET_PDEATHSIG), ctypes.c_ulong(number), 0, 0, 0),
    )


def drop_capability(number: int) -> None:
    """Takes a capability from all programs that this process executes from now on."""
    _check("prctl", _libc.prctl(ctypes.c_int(_PR_CAPBSET_DROP), ctypes.c_ulong(number), 0, 0, 0))


def seize(pid: int) -> None:
    """ptrace(2): becomes the tracer of a process, without stopping it.

    The parent of the process learns of its end only after this thread has waited for it.
    """
    _check("ptrace", _libc.ptrace(ctypes.c_int(_PTRACE_SEIZE), ctypes.c_int(pid), None, None))


def open_netns(pid: int | str = "thread-self") -> int:
    """Opens the network namespace of a process, or of this thread. Returns the file descriptor.

    The namespace exists at least as long as the descriptor is open.
    """
    return os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)


@contextmanager
def _netns_restored() -> Iterator[None]:
    """Runs the block, and then returns to the network namespace from before the block."""
    with ExitStack() as stack:
        original = open_netns()
        stack.callback(os.close, original)
        stack.callback(setns, original, CLONE_NEWNET)
        yield


def new_netns() -> int:
    """Creates a network namespace and returns a file descriptor of it.

    The namespace exists as long as the descriptor is open or a process is in it.
    """
    former = _OWN_NETNS.stat()
    with _netns_restored():
        unshare(CLONE_NEWNET)
        if os.path.samestat(_OWN_NETNS.stat(), former):  # The caller would change the host.
            raise OSError(errno.EINVAL, "unshare: the network namespace is still the same")
        return open_netns()


@contextmanager
def in_netns(fd: int | None) -> Iterator[None]:
    """Runs the block in the network namespace that ``fd`` refers to.

    If ``fd`` is None, the block runs in the current namespace. Sockets that the block creates and
    processes that it starts stay in the block's namespace. The block must not wait on the event
    loop, because other tasks would then run in that namespace, too.
    """
    # Without the right to change namespaces, setns fails even for the current one.
    if fd is None or os.fstat(fd).st_ino == _OWN_NETNS.stat().st_ino:
        yield
        return
    with _netns_restored():
        setns(fd, CLONE_NEWNET)
        yield


@contextmanager
def in_temporary_netns() -> Iterator[bool]:
    """Runs the block in a new network namespace, which is removed afterwards.

    Without the right to create one, the block runs in the current namespace, and gets False.
    """
    try:
        fd = new_netns()
    except PermissionError:
        yield False
        return
    try:
        with in_netns(fd):
            yield True
    finally:
        os.close(fd)


def _check(name: str, result: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{name}: {os.strerror(number)}")
