"""Keeps an object of the user's class for each node, because faults often ask for the leader."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from harness.core.util.timers import Timer
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.user_client import Instance

LEADER_S = 5.0
"""The time limit for one call of a client's ``leader()``."""
KEPT_S = 0.25
"""How long a kept object may take. After a restart, its driver may pause before it reconnects."""
IDLE_S = 1.2
"""The objects close after this time without a call, because a stopping server may wait for them."""


class LeaderClients:
    """Calls ``leader()``. If a kept object fails or is slow, a new one repeats the call."""

    def __init__(self, kind: type) -> None:
        self._kind = kind
        self._idle: dict[str, Instance] = {}
        self._unused = Timer(self._abandon_idle)

    async def ask(self, node: Node) -> Any:
        """Returns the answer, or raises what the new object has raised."""
        if kept := self._idle.pop(node.name, None):
            with suppress(Exception):
                return await self._ask(kept, node, KEPT_S)
        return await self._ask(Instance(self._kind, node), node, LEADER_S)

    async def _ask(self, client: Instance, node: Node, limit_s: float) -> Any:
        try:
            async with asyncio.timeout(limit_s):
                await client.make()
                answer = await client.ask("leader")
        except Exception:
            client.abandon()
            raise
        except asyncio.CancelledError:
            await client.close()
            raise
        self._idle[node.name] = client
        self._unused.set(IDLE_S)
        return answer

    def _abandon_idle(self) -> None:
        while self._idle:
            self._idle.popitem()[1].abandon()

    async def close(self) -> None:
        """Closes the objects, because they belong to one cluster."""
        while self._idle:
            await self._idle.popitem()[1].close()
