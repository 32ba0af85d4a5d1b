"""An asyncio event loop in simulated time.

Its timers wait in the same queue as the events of the simulation
(:mod:`harness.runtime.sim.event_queue`). There are no sockets and no threads. The only signals are
those that end the run.
"""

from __future__ import annotations

import asyncio
import gc
import signal
import threading
from collections.abc import Callable
from contextvars import Context
from typing import Any, NoReturn

from harness.runtime.sim.event_queue import EventQueue

EPOCH_NS = 1_700_000_000 * 1_000_000_000
"""The simulated time of day when the monotonic clock shows zero."""

GC_THRESHOLDS = (100_000, 20, 20)
"""The thresholds of the garbage collector during a run."""

NO_THREADS = "a simulated run cannot use threads, because they take real time"


class SimLoop(asyncio.BaseEventLoop):
    """The event loop of a simulated run. Implements :class:`~.util.clock.Timekeeper`."""

    def __init__(self) -> None:
        super().__init__()
        self.queue = EventQueue()
        self._signals: dict[int, Any] = {}

    def __del__(self) -> None:
        if hasattr(self, "_signals"):  # Ctrl-C can interrupt the constructor.
            super().__del__()

    # -- clocks ---------------------------------------------------------------------------------

    def monotonic_ns(self) -> int:
        """The simulated time."""
        return self.queue.now_ns

    def wall_ns(self) -> int:
        """The simulated time of day, since the epoch."""
        return EPOCH_NS + self.queue.now_ns

    def time(self) -> float:
        """The simulated time in seconds, for asyncio."""
        return self.queue.now_ns / 1e9

    # -- scheduling -----------------------------------------------------------------------------

    def call_at(  # type: ignore[override]
        self,
        when: float,
        callback: Callable[..., object],
        *args: Any,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        """Schedules a callback. Rounds to a nanosecond. A time that has passed means now."""
        delay_ns = round(when * 1e9) - self.queue.now_ns
        return self.call_later(delay_ns / 1e9, callback, *args, context=context)

    def call_later(  # type: ignore[override]
        self,
        delay: float,
        callback: Callable[..., object],
        *args: Any,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        """Schedules a callback. Rounds to a nanosecond. A negative delay means now."""
        due_ns = self.queue.now_ns + max(0, round(delay * 1e9))
        handle = asyncio.TimerHandle(due_ns / 1e9, callback, args, self, context)
        handle._scheduled = True  # type: ignore[attr-defined]
        self.queue.add_timer(due_ns, handle)
        return handle

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        """Does nothing. A cancelled timer stays in the queue, which skips it."""

    def _run_once(self) -> None:
        ready = self._ready  # type: ignore[attr-defined]
        if not ready:
            self.queue.advance(ready)
        for _ in range(len(ready)):
            handle = ready.popleft()
            if not handle._cancelled:
                handle._run()

    def run_forever(self) -> None:
        """Runs the loop. Meanwhile, Python's garbage collector runs less often.

        The collector would find hardly anything, because a run keeps most of its objects, and
        reference counting frees the others.
        """
        before = gc.get_threshold()
        gc.set_threshold(*GC_THRESHOLDS)
        try:
            super().run_forever()
        finally:
            gc.set_threshold(*before)

    # -- other methods of an event loop ---------------------------------------------------------

    def _process_events(self, event_list: object) -> None:
        """Does nothing, because there is no selector."""

    def _write_to_self(self) -> None:
        """Does nothing, because the loop never sleeps."""

    def add_signal_handler(  # type: ignore[override]
        self, sig: int, callback: Callable[..., object], *args: Any
    ) -> None:
        """Installs a handler. :meth:`close` restores the previous one."""
        before = signal.signal(sig, lambda *_: self.call_soon_threadsafe(callback, *args))
        self._signals.setdefault(sig, before)

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        """Schedules a callback, for signal handlers. Works only in the loop's own thread.

        Raises:
            RuntimeError: it was called in another thread. The time of such a call would differ from
                run to run.
        """
        running = self._thread_id  # type: ignore[attr-defined]
        if running is not None and running != threading.get_ident():
            raise RuntimeError(NO_THREADS)
        return self.call_soon(callback, *args, context=context)

    def run_in_executor(self, *_: object) -> NoReturn:
        """Always raises RuntimeError."""
        raise RuntimeError(NO_THREADS)

    def close(self) -> None:
        """Restores the signal handlers and removes all events."""
        for number, before in self._signals.items():
            # None is a handler that was not installed from Python. It cannot be restored.
            signal.signal(number, signal.SIG_DFL if before is None else before)
        self._signals.clear()
        self.queue.clear()
        super().close()
