"""Ends asyncio work in an orderly way when a time limit such as that of pytest-timeout is over.

Such limits raise an exception in a handler of SIGALRM. In an event loop, this exception hits an
arbitrary callback or task. There it is lost, or it leaves data and faults in an unknown state.
"""

from __future__ import annotations

import asyncio
import signal
import threading
from collections.abc import Callable
from types import FrameType
from typing import Any

BLOCKED_S = 1.0
"""If the event loop does not react within this time, the exception interrupts the blocking code."""


class Alarm:
    """A context in which an exception from the handler of SIGALRM cancels a task.

    The exception is raised when the context ends, so the task can clean up first.
    """

    def __init__(self) -> None:
        self._error: BaseException | None = None
        self._task: asyncio.Task[Any] | None = None
        self._handler: Callable[[int, FrameType | None], Any] | None = None
        self._waiting = False

    def __enter__(self) -> Alarm:
        handler = signal.getsignal(signal.SIGALRM)
        if callable(handler) and threading.current_thread() is threading.main_thread():
            self._handler = handler
            signal.signal(signal.SIGALRM, self._ring)
        return self

    def cancels_this_task(self) -> None:
        """Makes the current task the one that is cancelled."""
        self._task = asyncio.current_task()

    def __exit__(self, *_: object) -> None:
        self._stop_waiting()
        # A fixture can outlive the test whose handler was replaced.
        if signal.getsignal(signal.SIGALRM) == self._ring:
            signal.signal(signal.SIGALRM, self._handler)
        if self._error is not None:
            raise self._error from None

    def _ring(self, number: int, frame: FrameType | None) -> None:
        """Calls the original handler. If it raises, keeps the exception and cancels the task."""
        assert self._handler is not None
        if self._error is not None:  # The alarm rings again, as it does if the loop is blocked.
            raise self._error
        try:
            self._handler(number, frame)
        except BaseException as error:
            task = self._task
            if task is None or task.done() or not task.get_loop().is_running():
                raise
            self._error = error
            self._waiting = True
            signal.setitimer(signal.ITIMER_REAL, BLOCKED_S)
            task.get_loop().call_soon_threadsafe(self._cancel, task)

    def _cancel(self, task: asyncio.Task[Any]) -> None:
        if self._waiting:
            self._stop_waiting()
            task.cancel()

    def _stop_waiting(self) -> None:
        if self._waiting:
            self._waiting = False
            signal.setitimer(signal.ITIMER_REAL, 0)
