"""Decides whether external containers may start at the same time.

A container has no firewall rules until a moment after its start. The running nodes drop its packets
meanwhile, but two containers without rules could cross a partition.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from harness.runtime.controls import Network


@dataclass(slots=True)
class StartOrder:
    """Containers start together while no link is cut, and otherwise one by one.

    Attributes:
        network: None if containers always start one by one, because they could swap addresses.
    """

    network: Network | None = None
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """The block starts one container, and gives it its rules."""
        if self._lock.locked() and self.network and self.network.is_whole:
            with self.network.postponing_cuts():
                yield
        else:
            async with self._lock:
                yield
