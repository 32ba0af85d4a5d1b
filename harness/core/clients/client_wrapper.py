"""The base of clients that change some calls of another client."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.protocols import Client
from harness.core.traits import ClientTraits


@dataclass(frozen=True, slots=True)
class ClientWrapper:
    """A subclass adds ``invoke``."""

    client: Client

    async def await_started(self) -> None:
        """Waits until the client can send a call."""
        await ClientTraits.of(self.client).await_started()

    async def close(self) -> None:
        """Closes the client. May be called again."""
        await self.client.close()
