"""A transport to an agent whose answers a test has planned."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

from harness.runtime.transport import Agent

Answerer = Callable[[dict[str, Any]], object]


class FakeTransport:
    """A connection to a fake agent.

    ``answerer`` is a function that returns the answer to a request, or None for no answer.
    """

    def __init__(self, answerer: Answerer = lambda _: {}) -> None:
        self.answerer = answerer
        self.lines: asyncio.Queue[bytes] = asyncio.Queue()
        self.asked: list[dict[str, Any]] = []
        self.all_asked = asyncio.Event()
        """Set after ``hello`` and three further requests."""

    async def send(self, line: bytes) -> None:
        request = json.loads(line)
        self.asked.append(request)
        if len(self.asked) == 4:
            self.all_asked.set()
        answer = {"protocol": 1} if request["op"] == "hello" else self.answerer(request)
        if answer is not None:
            self.say({"id": request["id"], "ok": answer})

    def say(self, reply: object) -> None:
        self.lines.put_nowait(json.dumps(reply).encode() + b"\n")

    async def receive(self) -> bytes:
        return await self.lines.get()

    def die(self) -> None:
        self.lines.put_nowait(b"")

    async def close(self) -> None:
        self.die()

    def last_lines(self) -> str:
        return "out of memory"


@asynccontextmanager
async def speaking(
    transport: FakeTransport, channel: socket.socket | None = None
) -> AsyncIterator[Agent]:
    agent = Agent(transport, channel)
    await agent.start()
    try:
        yield agent
    finally:
        await agent.close()
