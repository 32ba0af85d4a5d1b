"""Refuses a history that does not fit into memory, before the kernel ends the process.

The free memory is the least that the host, the cgroups and ``ulimit -v`` or ``-d`` leave. It is
known only on Linux.
"""

from __future__ import annotations

import re
import resource
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.util.memory import resident

PROC, CGROUPS = Path("/proc"), Path("/sys/fs/cgroup")
_CONTROLLERS = {"": ("memory.max", "anon"), "memory": ("memory.limit_in_bytes", "total_rss")}
"""For cgroup v2 and v1: the file with the limit, and the figure for memory that is no cache."""
_SHARE = 0.8
"""The part of the free memory that a history may use."""
_EVERY_S = 0.02
"""The CPU time between two measurements."""


_LIMIT = ContextVar("limit", default=sys.maxsize)
"""The limit of the enclosing :func:`within_memory`, in bytes."""


def room() -> int:
    """How much memory a history may use, in bytes."""
    return min(_LIMIT.get(), int(_SHARE * free_bytes()))


def free_bytes() -> int:
    """How much more memory this process can get, by its ulimit, its cgroups and the host."""
    found = [sys.maxsize]
    with suppress(OSError, ValueError):  # Only Linux has these files.
        found.append(1024 * _figure(PROC / "meminfo", "MemAvailable"))
        for kind, name in ((resource.RLIMIT_AS, "VmSize"), (resource.RLIMIT_DATA, "VmData")):
            if (limit := resource.getrlimit(kind)[0]) != resource.RLIM_INFINITY:
                found.append(limit - 1024 * _figure(PROC / "self/status", name))
        found += _free_in_cgroups()
    return max(0, min(found))


def _free_in_cgroups() -> Iterator[int]:
    for line in (PROC / "self/cgroup").read_text().splitlines():
        _, controller, name = line.split(":", 2)
        own = Path(name.lstrip("/"))
        for group in (own, *own.parents) if controller in _CONTROLLERS else ():
            folder, (limit, used) = CGROUPS / controller / group, _CONTROLLERS[controller]
            with suppress(OSError, ValueError):  # The group is not visible, or has no limit.
                yield int((folder / limit).read_text()) - _figure(folder / "memory.stat", used)


def _figure(file: Path, name: str) -> int:
    found = re.search(rf"^{name}:?\s+(\d+)", file.read_text(), re.MULTILINE)
    if found is None:
        raise ValueError(name)
    return int(found[1])


@contextmanager
def within_memory(path: Path, limit: int = sys.maxsize) -> Iterator[None]:
    """Stops the work on a history when it has used ``limit`` bytes, or most of the free memory.

    Only the main thread can be stopped, because this needs a signal.

    Raises:
        UsageError: it was stopped, or it raised MemoryError.
    """
    first = resident()
    free: int | None = None  # Short work ends before this is needed.

    def measure(*_: object) -> None:
        nonlocal free
        used = resident() - first
        free = free_bytes() + used if free is None else free
        if used > min(limit, _SHARE * free):
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            raise MemoryError

    main = threading.current_thread() is threading.main_thread()
    watches = main and signal.getsignal(signal.SIGVTALRM) in (signal.SIG_DFL, signal.SIG_IGN)
    token = _LIMIT.set(min(limit, _LIMIT.get()))
    try:
        try:
            if watches:
                signal.signal(signal.SIGVTALRM, measure)
                signal.setitimer(signal.ITIMER_VIRTUAL, _EVERY_S, _EVERY_S)
            yield
        finally:
            _LIMIT.reset(token)
            if watches:
                signal.setitimer(signal.ITIMER_VIRTUAL, 0)
                signal.signal(signal.SIGVTALRM, signal.SIG_IGN)
    except MemoryError:
        if limit < _SHARE * (free or free_bytes()):
            raise UsageError(
                f"{path}: reading the history needs more than {limit >> 20:,} MB. Raise --memory, "
                "or split the history by key."
            ) from None
        raise UsageError(
            f"{path}: the history is too large for the free memory. Give the harness more memory, "
            "or split the history by key."
        ) from None
