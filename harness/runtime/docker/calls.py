"""Runs blocking calls from asynchronous code."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class Calls:
    """Runs calls in threads and keeps track of them when their caller is cancelled.

    A thread cannot be cancelled. If it is creating a container, the container will exist although
    the caller was cancelled. Cleanup code must wait for :meth:`settle` first, or it misses that
    container.
    """

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()

    async def __call__(
        self, function: Callable[P, T], /, *arguments: P.args, **named: P.kwargs
    ) -> T:
        """Calls the function in a thread and returns its result."""
        task = asyncio.create_task(asyncio.to_thread(function, *arguments, **named))
        self._running.add(task)
        task.add_done_callback(self._finished)
        await asyncio.wait([task])  # the thread continues if this is cancelled
        return task.result()

    async def settle(self) -> None:
        """Waits until no call is running."""
        while self._running:
            await asyncio.wait(self._running)

    def _finished(self, task: asyncio.Task[Any]) -> None:
        self._running.discard(task)
        # The caller may be gone. Asking for the exception keeps the loop from logging it.
        if not task.cancelled():
            task.exception()
