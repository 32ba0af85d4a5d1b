"""Compares the time limit of calls with that of asyncio. The time is virtual."""

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from harness.core.util.timers import TimeLimit
from harness.runtime.sim import SimRuntime

SECONDS = st.integers(0, 5)
BLOCKS = st.lists(st.tuples(SECONDS, SECONDS, SECONDS), max_size=6)


def endings(limit, tasks, cancel_s):
    """How and when each block ends. The fractions keep events from having the same time."""

    async def work(blocks):
        loop, task, found = asyncio.get_running_loop(), asyncio.current_task(), list[object]()
        assert task
        loop.call_later(cancel_s + 0.25, task.cancel)
        for pause_s, limit_s, work_s in blocks:
            try:
                await asyncio.sleep(pause_s)
                async with limit(limit_s + 0.5):
                    await asyncio.sleep(work_s)
                found.append((None, loop.time()))
            except (TimeoutError, asyncio.CancelledError) as error:
                found.append((type(error), loop.time(), task.cancelling()))
                task.uncancel()
        return found

    async def run():
        return await asyncio.gather(*map(work, tasks))

    with asyncio.Runner(loop_factory=SimRuntime().new_loop) as runner:
        return runner.run(run())


@given(st.lists(BLOCKS, min_size=1, max_size=2), st.integers(0, 30))
def test_one_limit_serves_any_blocks_in_any_loop(tasks, cancel_s):
    limit, expected = TimeLimit(), endings(asyncio.timeout, tasks, cancel_s)
    assert endings(limit, tasks, cancel_s) == endings(limit, tasks, cancel_s) == expected
