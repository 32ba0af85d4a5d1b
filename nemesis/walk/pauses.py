"""The pauses between the looks of a step. They grow, so that a waiting cluster costs little."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from harness.core.units import SECOND

T = TypeVar("T")

EARLY_SHARE = 1 / 2
EARLY_S = 0.2
"""At first a pause is that share of the wait so far, up to this time."""
LATE_SHARE = 1 / 8
"""The share in a long wait, whose length a check may judge."""


def pause_after(waited_ns: int, least_s: float) -> float:
    """The next pause of a wait, in seconds."""
    waited_s = waited_ns / SECOND
    early_s = min(EARLY_SHARE * waited_s, EARLY_S)
    return max(least_s, early_s, LATE_SHARE * waited_s)


async def patiently(ask: Callable[[], Awaitable[T]], limit_s: float, least_s: float) -> T:
    """Like :func:`~harness.nemesis.faults.until`, with growing pauses."""
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    while not (answer := await ask()) and (waited_s := loop.time() - began_s) < limit_s:
        pause_s = pause_after(round(waited_s * SECOND), least_s)
        await asyncio.sleep(min(pause_s, max(least_s, limit_s - waited_s)))
    return answer
