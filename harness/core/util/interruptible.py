"""Runs asyncio work so that it can clean up after Ctrl-C, SIGTERM or the time limit of a test."""

from __future__ import annotations

import asyncio
import signal
import threading
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from types import FrameType

from harness.core.util.alarm import Alarm
from harness.core.util.signals import CtrlC, raise_lost_ctrl_c

STOP_POLL_S = 0.3


@dataclass(slots=True)
class Interruptible:
    """Turns each request to stop into a cancellation. Another thread can set ``stop``."""

    alarm: Alarm
    stop: threading.Event | None = None
    interrupted: bool = False

    def run(
        self,
        work: Callable[[], Awaitable[object]],
        new_loop: Callable[[], asyncio.AbstractEventLoop] | None = None,
    ) -> None:
        """Runs ``work`` in a new event loop, until it ends or is interrupted."""
        # A handler that was set on purpose stays, for example in the worker processes of many runs.
        usual = (signal.SIG_DFL, signal.default_int_handler)
        before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
        handled = [
            number
            for number, handler in before.items()
            if handler in usual or isinstance(handler, CtrlC)
        ]
        if threading.current_thread() is not threading.main_thread():
            handled = []  # Python handles signals only in the main thread
        try:
            raise_lost_ctrl_c()
            with asyncio.Runner(loop_factory=new_loop) as runner:
                try:
                    runner.run(self._listening(work, handled))
                except OSError:
                    # A full disk stops a simulation's loop, and then fails its clean-up too.
                    runner.get_loop().set_exception_handler(lambda *_: None)
                    raise
        except (KeyboardInterrupt, asyncio.CancelledError):
            self.interrupted = True
            raise
        finally:
            for number in handled:  # asyncio has replaced the handlers
                signal.signal(number, before[number])

    async def _listening(
        self, work: Callable[[], Awaitable[object]], signals: list[signal.Signals]
    ) -> None:
        """Awaits ``work``. The alarm, the event ``stop`` and these signals cancel it."""
        task = asyncio.current_task()
        assert task is not None

        def interrupt() -> None:
            self.interrupted = True
            task.cancel()

        def poll(stop: threading.Event) -> None:
            # Other threads cannot wake the event loop of a simulation.
            if stop.is_set():
                interrupt()
            else:
                task.get_loop().call_later(STOP_POLL_S, poll, stop)

        self.alarm.cancels_this_task()
        if self.stop is not None:
            poll(self.stop)
        # asyncio itself would answer a second Ctrl-C with an exception, even during the clean-up.
        for number in signals:
            before = signal.getsignal(number)
            task.get_loop().add_signal_handler(number, interrupt)
            self._note_at_once(number, before)
        await work()

    def _note_at_once(self, number: signal.Signals, before: object) -> None:
        """Wraps the loop's handler of a signal, so that ``interrupted`` is set without the loop.

        An event loop drops the signals that arrive between its last poll and its end.
        """
        loop_handler = signal.getsignal(number)

        def note(received: int, frame: FrameType | None) -> None:
            self.interrupted = True
            if isinstance(before, CtrlC):
                before.note()
            if callable(loop_handler):
                loop_handler(received, frame)

        signal.signal(number, note)
