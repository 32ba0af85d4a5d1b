"""The helpers for asyncio tasks."""

import asyncio
import inspect

import pytest

from harness.core.util.tasks import start_unless_ending, task_group


def test_work_is_skipped_only_while_its_group_is_cancelled():
    done, late = [], []

    async def note(word):
        done.append(word)

    async def ask_twice(group):
        await start_unless_ending(group, note("early"))
        try:
            running.cancel()
            await asyncio.Event().wait()
        finally:
            late.append(note("late"))
            await start_unless_ending(group, late[0])
            done.append("cleaned up")

    async def run():
        nonlocal running
        running = asyncio.current_task()
        async with task_group() as group:
            group.create_task(ask_twice(group))

    running = None
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(run())
    assert done == ["early", "cleaned up"]
    assert inspect.getcoroutinestate(late[0]) == inspect.CORO_CLOSED
