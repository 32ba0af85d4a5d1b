"""Helpers for asyncio tasks: work that must finish, and the first error of a group."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Any, TypeVar

T = TypeVar("T")


def running_loop() -> asyncio.AbstractEventLoop | None:
    """The event loop that runs in this thread, if any."""
    with suppress(RuntimeError):
        return asyncio.get_running_loop()
    return None


async def shielded(work: Coroutine[Any, Any, T]) -> T:
    """Awaits ``work`` until it is done, even if this task is cancelled.

    Otherwise later steps, such as removing nodes, could begin while the work is still in progress.

    Raises:
        asyncio.CancelledError: this task was cancelled. Raised after the work is done.
    """
    task = asyncio.ensure_future(work)
    interruption: asyncio.CancelledError | None = None
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError as cancelled:
            interruption = cancelled
    if interruption is not None:
        task.exception()
        raise interruption
    return task.result()


@asynccontextmanager
async def task_group() -> AsyncIterator[asyncio.TaskGroup]:
    """A group of tasks. If they fail, it raises their first exception, not an exception group."""
    try:
        async with asyncio.TaskGroup() as tasks:
            yield tasks
    except BaseExceptionGroup as group:
        cause: BaseException = group
        while isinstance(cause, BaseExceptionGroup):
            cause = cause.exceptions[0]
        raise cause from group
