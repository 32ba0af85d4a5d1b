"""Keeps signals from getting lost, and from interrupting steps that belong together.

Python drops a KeyboardInterrupt that is raised in a finalizer. So a Ctrl-C also sets a flag, which
each run and each check of a file reads before it begins.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from queue import SimpleQueue
from types import FrameType


class CtrlC:
    """A signal handler that remembers its signal."""

    def __init__(self, note: Callable[[], None], outer: object) -> None:
        self._note = note
        self._outer = outer
        self.is_pending = False

    def __call__(self, _number: int, _frame: FrameType | None) -> None:
        self.is_pending = True
        self.note()
        raise KeyboardInterrupt

    def note(self) -> None:
        """Tells all enclosing blocks of :func:`noting_ctrl_c` about the signal."""
        self._note()
        if isinstance(self._outer, CtrlC):
            self._outer.note()


@contextmanager
def noting_ctrl_c(note: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Remembers a Ctrl-C until the block ends, and calls ``note``. Other handlers stay."""
    raise_lost_ctrl_c()
    before = {
        number: handler
        for number, handler in _handlers().items()
        if handler is signal.default_int_handler or isinstance(handler, CtrlC)
    }
    try:
        for number, handler in before.items():
            signal.signal(number, CtrlC(note, handler))
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def uninterrupted() -> Iterator[None]:
    """In the block, a Ctrl-C raises nothing. Enclosing blocks of :func:`noting_ctrl_c` note it."""
    before = {
        number: handler for number, handler in _handlers().items() if isinstance(handler, CtrlC)
    }
    try:
        for number in before:
            signal.signal(number, lambda received, _: before[signal.Signals(received)].note())
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def upon_ctrl_c(work: Callable[[], None]) -> Iterator[None]:
    """At the first Ctrl-C, does ``work`` in another thread. The end of the block waits for it."""
    # Unlike an Event, this queue is safe in a signal handler.
    was_interrupted: SimpleQueue[bool] = SimpleQueue()

    def wait_and_work() -> None:
        # The main thread handles signals: it must be able to end its waits, or to delay them.
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        if was_interrupted.get():
            work()

    thread = threading.Thread(target=wait_and_work, daemon=True)
    with noting_ctrl_c(partial(was_interrupted.put, True)):
        thread.start()
        try:
            yield
        finally:
            with uninterrupted():
                was_interrupted.put(False)
                thread.join()


def raise_lost_ctrl_c() -> None:
    """Raises KeyboardInterrupt if the innermost :func:`noting_ctrl_c` has had a Ctrl-C."""
    if any(isinstance(handler, CtrlC) and handler.is_pending for handler in _handlers().values()):
        raise KeyboardInterrupt


def _handlers() -> dict[signal.Signals, Callable[[int, FrameType | None], object] | int | None]:
    """The handlers of SIGINT and SIGTERM. Empty except in the main thread, which handles them."""
    if threading.current_thread() is not threading.main_thread():
        return {}
    return {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}


@contextmanager
def delayed(*numbers: int) -> Iterator[None]:
    """Delays these signals in this thread until the context ends."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
