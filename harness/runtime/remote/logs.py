"""Fetches the logs and traces of other machines into the nodes' homes on this host.

If a server was already running on an SSH host, the harness fetches only the last 8 MiB of its log.

The original trace is stored as ``remote-trace.jsonl``, beside ``clock-readings.jsonl``.
"""

from __future__ import annotations

import asyncio
import base64
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from harness.agent.guest import CHUNK_BYTES
from harness.core.cluster.machine_clocks import REMOTE_TRACE
from harness.core.errors import EnvironmentFailure
from harness.runtime.remote.agents import Agents, on_all
from harness.runtime.transport import ANSWER_S

LOG, TRACE = "log.txt", "trace.jsonl"
PERIOD_S = 1.0


class Logs:
    """Keeps ``folder/<node>`` up to date.

    The files of servers that the harness has started vanish with their agent, so they are fetched
    every second. Other logs stay on their machines, and are fetched only when they are needed.
    """

    def __init__(self, agents: Agents, folder: Path) -> None:
        self._agents, self._folder = agents, folder
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._complete: set[str] = set()

    def is_complete(self, node: str) -> bool:
        """Whether the node's files were fetched after the last line of its trace was written."""
        return node in self._complete

    async def read(self, node: str, name: str, offset: int = 0) -> bytes | None:
        """A file in the home of a server that the harness has started. None if there is none."""
        return await self._content("read", offset, node=node, name=f"home/{name}")

    async def fetch(self, node: str) -> None:
        """Updates the files of a node. Does nothing if its agent is lost."""
        with suppress(EnvironmentFailure):
            await self._update(node)

    async def _update(self, node: str) -> None:
        home = self._folder / node
        async with self._locks[node]:
            if not self._agents.adopted[node]["folder"]:
                (home / LOG).write_bytes(await self._content("log", 0, node=node) or b"")
                return
            for name, path in ((LOG, home / LOG), (TRACE, home / REMOTE_TRACE)):
                size = path.stat().st_size if path.exists() else 0
                if (new := await self.read(node, name, size)) is not None:
                    with path.open("ab") as file:
                        file.write(new)

    async def _finish(self, node: str) -> None:
        with suppress(EnvironmentFailure):
            await self._update(node)
            if (self._folder / node / REMOTE_TRACE).exists():
                # A server that still runs could confirm entries that the copy of its trace lacks.
                await self._agents.request("kill", node=node)
                await self._update(node)
            self._complete.add(node)

    async def _content(self, op: str, offset: int, **fields: str) -> bytes | None:
        parts: list[bytes] = []
        while not parts or len(parts[-1]) == CHUNK_BYTES:
            at = offset + CHUNK_BYTES * len(parts)
            data = (await self._agents.request(op, ANSWER_S, offset=at, **fields))["data"]
            if data is None:
                return None
            parts.append(base64.b64decode(data))
        return b"".join(parts)

    @asynccontextmanager
    async def following(self) -> AsyncIterator[None]:
        """Fetches files while the block runs, and all of them at its end."""
        adopted = self._agents.adopted

        async def follow() -> None:
            while True:
                await asyncio.sleep(PERIOD_S)
                await on_all(self.fetch(node) for node, it in adopted.items() if it["folder"])

        task = asyncio.create_task(follow(), name="logs")
        try:
            yield
        finally:
            task.cancel()
            await on_all(map(self._finish, adopted))
