"""Looks at other threads of this process, and stops those that spin."""

from __future__ import annotations

import sys
import threading
import time
import traceback
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import NamedTuple

_STARTERS = ("threading", "asyncio.", "concurrent.futures.", "selectors", "__main__")
MOST_FRAMES = 10


class Interrupted(BaseException):
    """Is raised in a thread that spins. It is no Exception, because retry loops catch those."""


class _Parked(BaseException):
    """Python creates an exception in the thread that gets it. This one never lets it continue."""

    def __init__(self) -> None:
        threading.Event().wait()


class Frame(NamedTuple):
    """A line of a stack."""

    module: str
    file: str
    line: int
    function: str

    def __str__(self) -> str:
        # Many drivers have a client.py, so a file in a package comes with its folders.
        depth = 1 + self.module.count(".")
        parts = Path(self.file).parts[-depth:]
        return f"{self.function} ({'/'.join(parts)}:{self.line})"


def stack_of(thread: threading.Thread) -> tuple[Frame, ...]:
    """What a thread is doing, without the frames that lead to a client. The innermost is last."""
    innermost = sys._current_frames().get(thread.ident or 0)
    if innermost is None:
        return ()
    frames = [
        Frame(str(frame.f_globals.get("__name__")), frame.f_code.co_filename, line, name)
        for frame, line in traceback.walk_stack(innermost)
        if (name := frame.f_code.co_name) != "<module>"
    ]
    while frames and _leads_to_clients(frames[-1].module):
        frames.pop()
    return tuple(reversed(frames))


def _leads_to_clients(module: str) -> bool:
    """Whether a module starts threads, or is in a package that sets ``CALLS_CLIENTS``."""
    if module.startswith(_STARTERS):
        return True
    package = module.rpartition(".")[0]
    while package:
        if "CALLS_CLIENTS" in getattr(sys.modules.get(package), "__dict__", ()):
            return True
        package = package.rpartition(".")[0]
    return False


def show_stack(stack: tuple[Frame, ...]) -> str:
    """A stack in one line. A long one loses its middle."""
    words = [*map(str, stack)]
    if len(words) > MOST_FRAMES:
        words[MOST_FRAMES // 2 : -MOST_FRAMES // 2] = ["…"]
    return " → ".join(words)


def cpu_s(thread: threading.Thread) -> float:
    """The processor time of a thread. 0 if it has ended, or if the system is not Linux."""
    if sys.platform == "linux" and thread.native_id:
        # This is MAKE_THREAD_CPUCLOCK. pthread_getcpuclockid may crash if the thread has ended.
        with suppress(OSError):
            return time.clock_gettime(~thread.native_id << 3 | 6)
    return 0.0


def awake_s(thread: threading.Thread) -> float:
    """Like :func:`cpu_s`, but with the time in which the thread has waited for a processor."""
    waited_ns = 0
    with suppress(OSError, IndexError):
        stats = Path(f"/proc/self/task/{thread.native_id}/schedstat").read_bytes()
        waited_ns = int(stats.split()[1])
    return cpu_s(thread) + waited_ns / 1e9


def waits_for_input(thread: threading.Thread) -> bool:
    """Whether Linux shows that a thread waits, and neither for a lock nor for a timer."""
    try:
        kernel_function = Path(f"/proc/self/task/{thread.native_id}/wchan").read_text()
    except OSError:
        return False
    is_waiting = kernel_function != "0"
    return is_waiting and "futex" not in kernel_function and "nanosleep" not in kernel_function


def interrupt(thread: threading.Thread, *, for_good: bool = False) -> None:
    """Raises :class:`Interrupted` in a thread, as soon as it executes Python code.

    ``for_good`` lets the thread sleep forever instead, because its code may catch every exception.
    """
    import ctypes  # Most runs start sooner without it.

    _silence_finalizers()
    if thread.ident is not None and thread.is_alive():
        error = ctypes.py_object(_Parked if for_good else Interrupted)
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.ident), error)


@cache
def _silence_finalizers() -> None:
    """Keeps Python from printing an interruption that hits a driver's ``__del__``."""
    report = sys.unraisablehook

    def unless_interrupted(ignored: sys.UnraisableHookArgs) -> None:
        if ignored.exc_type is not Interrupted:
            report(ignored)

    sys.unraisablehook = unless_interrupted
