"""Limits the work that follows a verdict: explanations, causes, scripts, pictures and pages.

Such an extra must never cost the verdict. If it fails or exceeds its budget, it is left out, and a
sentence says so. A second thread stops it with an exception, so the extra need not cooperate and
can run in any thread. A call into compiled code is stopped only when it returns.
"""

from __future__ import annotations

import _thread
import atexit
import os
import signal
import time
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TypeVar

from harness.core.errors import DiskFull, is_full_disk
from harness.core.protocols import Limits
from harness.core.util.memory import resident
from harness.core.values import Value

T = TypeVar("T")
U = TypeVar("U")

TIME_S = 30.0
MEMORY_BYTES = 512 << 20
GRACE_S = 1.0
"""The CPU time that an extra gets after its deadline, so that a late verdict is explained too."""
OPERATIONS = 50_000
"""For each such number of operations, an extra gets the three amounts above again."""

LEAST_BYTES = 64 << 20
"""Even the report of a short history needs this much, because it loads libraries."""
LEAST_CPU_SHARE = 0.1
"""An extra that waits counts as if it used this share of a core."""
POLL_S = 0.05

NOT_SHOWN = "not_shown"
"""The key in a result's figures, and in JSON, for the sentences about missing extras."""

FULL_DISK = "full disk"
"""The key in :attr:`Extras.missing` of the one sentence about a full disk."""

STRICT = "HARNESS_TRACEBACK"
"""If this environment variable is 1, an exception in an extra is raised."""


@dataclass(frozen=True, slots=True)
class Extras:
    """Makes the extras of one verdict.

    Attributes:
        limits: those of the user. They can only lower the budget.
        operations: the length of the history.
        missing: for the name of each extra that was left out, a sentence with the reason.
    """

    limits: Limits = field(default_factory=Limits)
    operations: int = 0
    missing: dict[str, str] = field(default_factory=dict)

    def attempt(
        self, name: str, make: Callable[[], T], otherwise: U, *, budgeted: bool = True
    ) -> T | U:
        """Returns ``make()``, or ``otherwise`` if it fails, exceeds its budget, or did so before.

        ``name`` is a noun without an article, such as ``likely cause``. An extra that is not
        ``budgeted`` must limit itself.
        """
        if name in self.missing:
            return otherwise
        watch = _Watch(self.limits, 1 + self.operations / OPERATIONS)
        try:
            return watch.run(make) if budgeted else make()
        except _Stopped:
            if not watch.exceeded:
                raise  # It is meant for an enclosing extra.
            why = f"it reached its limit of {watch.exceeded}"
        except MemoryError:
            why = "there was not enough memory"
        except (OSError, DiskFull) as error:
            if is_full_disk(error):
                words = f"The {name} is missing, because the disk is full ({error})."
                self.missing.setdefault(FULL_DISK, words)
                return otherwise
            why = f"of an error of this machine ({error})"
        except Exception as error:
            if is_strict():
                raise
            why = f"of a bug in the harness ({error!r:.100}). {STRICT}=1 shows the traceback"
        self.missing[name] = f"The {name} is missing, because {why}."
        return otherwise

    def figures(self) -> dict[str, Value]:
        """What is missing, for the figures of a check."""
        return {NOT_SHOWN: (*self.missing.values(),)} if self.missing else {}


def is_strict() -> bool:
    """Whether the user wants a traceback in place of an incomplete result."""
    return os.environ.get(STRICT) == "1"


class _Stopped(BaseException):
    """Ends an extra. ``except Exception`` does not catch it."""


_ENCLOSING: ContextVar[_Watch | None] = ContextVar("watch", default=None)


class _Watch:
    """Runs a function in the current thread, and stops it when its budget is used up."""

    def __init__(self, limits: Limits, scale: float) -> None:
        self.exceeded = ""
        self._limits = limits
        self._scale = scale
        self._thread = _thread.get_ident()
        self._lock = _thread.allocate_lock()
        self._running = _thread.allocate_lock()
        self._armed = True
        self._renew()

    def _renew(self) -> None:
        """Starts the budget of time and memory again."""
        self._deadline = min(self._limits.until, time.perf_counter() + TIME_S * self._scale)
        self._first_bytes = resident()
        self._late_since: tuple[float, float] | None = None

    def run(self, make: Callable[[], T]) -> T:
        """Returns ``make()``, or raises ``_Stopped``.

        The watch of an enclosing extra pauses meanwhile. If this extra is stopped, the enclosing
        one gets a new budget.
        """
        outer = _ENCLOSING.get()
        try:
            _ENCLOSING.set(self)
            if outer:
                outer._arm(False)
            with self._running:
                # ``threading`` would wait for the thread, which takes longer than most extras.
                _STARTING.add(self._running)
                _thread.start_new_thread(self._watch, ())
                try:
                    return make()
                finally:
                    self._arm(False)
        finally:
            _ENCLOSING.set(outer)
            if outer:
                if self.exceeded:
                    outer._renew()
                outer._arm(True)

    def _arm(self, armed: bool) -> None:
        with self._lock:
            self._armed = armed

    def _watch(self) -> None:
        """Polls the budget in a second thread, and raises ``_Stopped`` in the watched thread."""
        _STARTING.discard(self._running)
        wait_s = POLL_S
        while not self._running.acquire(timeout=wait_s):
            # The main thread must be able to delay signals.
            signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM})
            if self._armed and (limit := self._reached()):
                from ctypes import c_ulong, py_object, pythonapi  # It loads slowly.

                with self._lock:
                    if self._armed and self._running.locked():
                        self.exceeded = limit
                        stop = pythonapi.PyThreadState_SetAsyncExc
                        stop(c_ulong(self._thread), py_object(_Stopped))
                wait_s = 1.0  # Python ignores an exception in a finalizer, so it is repeated.

    def _reached(self) -> str:
        """Names the limit that the extra has exceeded: ``memory`` or ``time``. Empty if none."""
        most_bytes = min(MEMORY_BYTES * self._scale, max(self._limits.memory_bytes, LEAST_BYTES))
        if resident() - self._first_bytes > most_bytes:
            return "memory"
        now = time.perf_counter()
        cpu = time.process_time()
        if now < self._deadline:
            return ""
        late_since = self._late_since or (now, cpu)
        self._late_since = late_since
        wall_then, cpu_then = late_since
        overtime_s = max(cpu - cpu_then, (now - wall_then) * LEAST_CPU_SHARE)
        return "time" if overtime_s > GRACE_S * self._scale else ""


_STARTING: set[object] = set()
"""Has one item for each watching thread that has not run yet."""


@atexit.register
def _let_threads_start() -> None:
    """Python 3.11.2 crashes if a thread starts during the exit, which changes the exit code."""
    deadline = time.perf_counter() + 2
    while _STARTING and time.perf_counter() < deadline:
        time.sleep(0.001)
