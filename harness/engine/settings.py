"""Asks the target and its client for their settings. No answer of theirs can end the run."""

from __future__ import annotations

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable
from typing import Any

from harness.core.cluster import Cluster
from harness.core.results.settings import ADVICE, LIMIT_S, Settings, has_settings
from harness.core.traits import TargetTraits
from harness.core.util.clock import is_real_time

POLL_S = 0.005
CLEAN_UP_S = 1.5
"""How long a question that took too long may take to close its client."""


async def ask_settings(target: Any, cluster: Cluster) -> Settings:
    """The settings of the target, followed by those of its client."""
    found = Settings(advice=ADVICE.format("target"))

    async def own() -> Settings:
        return Settings.of(await target.settings())

    if has_settings(target) and inspect.iscoroutinefunction(target.settings):
        found |= await _in_task(own)
    elif has_settings(target):
        found |= await _in_thread(target.settings)
    if ask := TargetTraits.of(target).client_settings:
        found |= await _in_task(lambda: ask(cluster))
    return found


async def _in_task(ask: Callable[[], Awaitable[Settings]]) -> Settings:
    """Awaits the settings in another task, because the user's code may ignore a cancellation."""

    async def guarded() -> Settings:
        try:
            return await ask()
        except BaseException as error:  # SystemExit in a task would end the event loop
            return Settings.of_exception(error)

    task = asyncio.create_task(guarded(), name="settings")
    try:
        done, _ = await asyncio.wait([task], timeout=LIMIT_S)
    finally:
        task.cancel()
    if done:
        return task.result()
    await asyncio.wait([task], timeout=CLEAN_UP_S)
    return _too_slow()


async def _in_thread(ask: Callable[[], object]) -> Settings:
    """Calls an ordinary method in a daemon thread, because it may never return.

    A simulation waits without its event loop. So the call takes no simulated time, and does not
    change the run.
    """
    found: list[Settings] = []

    def guarded() -> None:
        try:
            found.append(Settings.of(ask()))
        except BaseException as error:
            found.append(Settings.of_exception(error))

    thread = threading.Thread(target=guarded, name="settings", daemon=True)
    thread.start()
    if not is_real_time():
        thread.join(LIMIT_S)
    else:
        clock = asyncio.get_running_loop().time
        until = clock() + LIMIT_S
        while thread.is_alive() and clock() < until:  # noqa: ASYNC110
            await asyncio.sleep(POLL_S)
    return found[0] if found else _too_slow()


def _too_slow() -> Settings:
    return Settings(error=f"settings() did not return within {LIMIT_S:g} s.")
