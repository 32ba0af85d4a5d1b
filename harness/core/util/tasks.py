"""Helpers for asyncio tasks: running them together, waiting for them, and ending them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Coroutine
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
        task.exception()  # Otherwise asyncio logs that the exception was never retrieved.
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


def start_unless_ending(
    group: asyncio.TaskGroup, work: Coroutine[Any, Any, None]
) -> asyncio.Task[None]:
    """Starts work in a group, or skips it if the group is being cancelled.

    A cancellation needs some turns of the loop to reach nested tasks, which may still ask for work.
    """
    try:
        return group.create_task(work)
    except RuntimeError:
        work.close()
        return asyncio.create_task(asyncio.sleep(0))  # The caller expects a task.


async def together(*work: Coroutine[Any, Any, T]) -> list[T]:
    """Runs coroutines at the same time and returns their results in order.

    If one fails, the others are cancelled before its exception is raised. :func:`asyncio.gather`
    would leave them running, so they could create more containers during cleanup.
    """
    async with task_group() as group:
        tasks = [group.create_task(item) for item in work]
    return [task.result() for task in tasks]


async def cancel_all(tasks: Collection[asyncio.Future[Any]]) -> list[Any]:
    """Cancels tasks and waits until they have ended. Returns their results or exceptions."""
    for task in tasks:
        task.cancel()
    return await asyncio.gather(*tasks, return_exceptions=True)


async def is_set_within(event: asyncio.Event, limit_s: float) -> bool:
    """Waits for an event for at most ``limit_s``. Returns whether it is set."""
    with suppress(TimeoutError):
        async with asyncio.timeout(limit_s):
            await event.wait()
    return event.is_set()
