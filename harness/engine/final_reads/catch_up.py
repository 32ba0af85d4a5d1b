"""Final reads that depend on the answers to earlier ones, such as the pages of a log."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from harness.core.operations import Call, Completion
from harness.core.traits import CatchUp
from harness.core.util.tasks import together

SHORTEST_PAUSE_S, LONGEST_PAUSE_S = 0.02, 0.5


async def catch_up(
    reads: CatchUp, ask: Callable[[str, Call], Awaitable[Completion]], patience_s: float
) -> None:
    """Makes calls until nothing is missing, or there was no progress for ``patience_s``.

    Each node has its own loop, so that a silent one does not delay the others.
    """
    now = asyncio.get_running_loop().time
    progress_at = now()
    nodes = dict.fromkeys(node for node, _ in reads.missing())

    async def at(node: str) -> None:
        nonlocal progress_at
        while (calls := reads.missing()) and now() < progress_at + patience_s:
            advanced = False
            for call in (call for where, call in calls if where == node):
                done = await ask(node, call)
                if reads.answered(node, call, done):
                    advanced = True
                    progress_at = now()
            if not advanced:
                await asyncio.sleep(min(SHORTEST_PAUSE_S + now() - progress_at, LONGEST_PAUSE_S))

    await together(*map(at, nodes))
