"""Tests that blocking calls continue in their threads when the caller is cancelled."""

from __future__ import annotations

import asyncio
import threading

import pytest

from harness.core.util.tasks import together
from harness.runtime.docker.calls import Calls


def test_the_result_and_the_exception_come_back() -> None:
    async def go() -> None:
        calls = Calls()
        assert await calls(divmod, 7, 2) == (3, 1)
        with pytest.raises(ZeroDivisionError):
            await calls(divmod, 7, 0)

    asyncio.run(go())


def test_settle_waits_for_calls_of_cancelled_tasks() -> None:
    async def go() -> None:
        calls, proceed, made = Calls(), threading.Event(), list[str]()

        def make(what: str) -> None:
            proceed.wait(10)
            made.append(what)

        waiting = asyncio.create_task(calls(make, "a container"))
        await asyncio.sleep(0)
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting
        settling = asyncio.create_task(calls.settle())
        await asyncio.sleep(0)
        assert not settling.done()
        assert made == []
        proceed.set()
        await settling
        assert made == ["a container"]

    asyncio.run(go())


def test_a_failure_after_a_cancellation_is_not_logged() -> None:
    async def go() -> None:
        calls, proceed = Calls(), threading.Event()
        logged: list[object] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context))

        def fail() -> None:
            proceed.wait(10)
            raise OSError("refused")

        waiting = asyncio.create_task(calls(fail))
        await asyncio.sleep(0)
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)
        proceed.set()
        await calls.settle()
        assert logged == []

    asyncio.run(go())


def test_a_failure_cancels_the_others() -> None:
    async def go() -> None:
        steps: list[str] = []

        async def fail() -> str:
            await asyncio.sleep(0)
            raise OSError("refused")

        async def other() -> str:
            try:
                await asyncio.sleep(60)
                steps.append("continued")
            finally:
                steps.append("ended")
            return ""

        with pytest.raises(OSError, match="refused"):
            await together(other(), fail(), other())
        assert steps == ["ended", "ended"]

        async def number(value: int) -> int:
            await asyncio.sleep(0.001 * (3 - value))
            return value

        assert await together(number(1), number(2), number(3)) == [1, 2, 3]

    asyncio.run(go())
