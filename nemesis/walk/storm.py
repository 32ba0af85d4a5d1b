"""A storm in progress: the faults that its steps have begun, and that end in the background."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Any

LINKS, DISKS, SERVERS, MEMBERS, REQUESTS = "links", "disks", "servers", "members", "requests"
"""The actors."""


@dataclass(slots=True)
class Storm:
    """Each actor does one thing at a time, whatever the others do.

    Attributes:
        began_ns: the times of its steps count from here.
        leader: the one at its start.
        has_overlapped: whether two actors were at work at the same time.
        has_calmed: is set when only a change of the members can be left.
    """

    began_ns: int
    leader: str = ""
    has_overlapped: bool = False
    has_calmed: asyncio.Event = field(default_factory=asyncio.Event)
    tasks: dict[str, asyncio.Task[None]] = field(default_factory=dict)

    async def await_actor(self, actor: str) -> None:
        if task := self.tasks.get(actor):
            await task

    def start(self, actor: str, work: Coroutine[Any, Any, None]) -> None:
        self.has_overlapped |= not all(task.done() for task in self.tasks.values())
        self.tasks[actor] = asyncio.create_task(work)

    async def end(self) -> None:
        await asyncio.gather(*(task for actor, task in self.tasks.items() if actor != MEMBERS))
        self.has_calmed.set()
        await self.await_actor(MEMBERS)
