"""Timers that are set for each call of a client, and hardly ever expire.

asyncio creates, sorts and cancels an object each time. These timers only note the new time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from math import inf
from typing import Self


class Timer:
    """Calls a function in the event loop, unless it is cleared or set again before."""

    def __init__(self, expire: Callable[[], None]) -> None:
        self._expire = expire
        self._due = self._wakes = inf
        self._loop: asyncio.AbstractEventLoop | None = None
        self._handle: asyncio.TimerHandle | None = None

    def set(self, delay_s: float) -> None:
        """Lets the timer expire after a delay."""
        loop = asyncio.get_running_loop()
        self._due = loop.time() + delay_s
        if self._due < self._wakes or loop is not self._loop:
            self._sleep(loop)

    def clear(self) -> None:
        """Keeps the timer from expiring."""
        self._due = inf

    def _sleep(self, loop: asyncio.AbstractEventLoop) -> None:
        """Replaces the scheduled call of :meth:`_wake` by one at the due time."""
        if self._handle is not None:
            self._handle.cancel()
        self._loop = loop
        self._wakes = self._due
        self._handle = loop.call_at(self._due, self._wake, loop)

    def _wake(self, loop: asyncio.AbstractEventLoop) -> None:
        """Expires if the timer is due. Sleeps again if it was set to a later time meanwhile."""
        now = self._wakes
        self._wakes = inf
        self._handle = None
        if self._due <= now:
            self._expire()
        elif self._due < inf:
            self._sleep(loop)


class TimeLimit:
    """``async with limit(seconds)`` works like ``asyncio.timeout``, and is faster if repeated."""

    def __init__(self) -> None:
        self._timer = Timer(self._expire)
        self._task: asyncio.Task[object] | None = None
        self._seconds = inf
        self._cancellations = 0
        self._expired = False

    def __call__(self, seconds: float) -> TimeLimit:
        """The limit for a block that begins at once."""
        limit = self if self._task is None else TimeLimit()  # Blocks may overlap.
        limit._seconds = seconds
        return limit

    def expired(self) -> bool:
        """Whether the last block reached its limit."""
        return self._expired

    async def __aenter__(self) -> Self:
        task = self._task = asyncio.current_task()
        assert task is not None
        self._cancellations = task.cancelling()
        self._expired = False
        self._timer.set(self._seconds)
        return self

    async def __aexit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        """Turns a cancellation into a TimeoutError, if only the limit has caused it."""
        self._timer.clear()
        task = self._task
        self._task = None
        if not self._expired or task is None:
            return
        other_cancellations = task.uncancel() - self._cancellations
        if other_cancellations <= 0 and isinstance(error, asyncio.CancelledError):
            raise TimeoutError from error

    def _expire(self) -> None:
        assert self._task is not None
        self._expired = True
        self._task.cancel()
