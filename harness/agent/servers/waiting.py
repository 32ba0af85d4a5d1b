"""Waits for a condition, without blocking the agent."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable


async def until(
    reached: Callable[[], Awaitable[object]], limit_s: float, poll_s: float = 0.02
) -> bool:
    """Waits until a condition is true. Returns whether this happened in time."""
    deadline = time.monotonic() + limit_s
    while not await reached():
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(poll_s)
    return True
