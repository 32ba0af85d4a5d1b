"""Runs blocking calls from asynchronous code."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, ParamSpec, TypeVar

from harness.core.tasks import task_group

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


async def together(*work: Coroutine[Any, Any, T]) -> list[T]:
    """Runs coroutines at the same time and returns their results in order.

    If one fails, the others are cancelled before its exception is raised. :func:`asyncio.gather`
    would leave them running, and they would create more containers during cleanup.
    """
    async with task_group() as group:
        tasks = [group.create_task(item) for item in work]
    return [task.result() for task in tasks]
