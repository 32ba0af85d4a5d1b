"""Keeps clients at their node if nodes can swap their addresses when they restart."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from harness.core.cluster import Cluster
from harness.core.operations import OR_PEER, Call, Completion
from harness.core.traits import ClientTraits
from harness.engine.clients.worker import MakeClient


class FollowingClient:
    """A client that is created again when its node gets another address, or loses its address.

    Otherwise it would call another node, and the history would name the wrong one.
    """

    def __init__(self, make: MakeClient, cluster: Cluster, node: str, process: int) -> None:
        self._make = partial(make, cluster, node, process)
        self._cluster, self._node = cluster, node
        self._client, self._known = self._make(), self._holders()

    def _holders(self) -> dict[str, str]:
        """The nodes whose last address is that of the client's node."""
        addresses = self._cluster.addresses
        return {node: it for node, it in addresses.items() if it == addresses[self._node]}

    async def await_started(self) -> None:
        """Waits until the client can send a call."""
        await ClientTraits.of(self._client).await_started()

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes the call."""
        if (holders := self._holders()) != self._known:
            await self._client.close()
            self._client, self._known = self._make(), holders
        done = await self._client.invoke(call, timeout_s)
        # A call that waited for a stopped node may have reached the next holder of its address.
        return done if self._holders() == holders else replace(done, node=self._node + OR_PEER)

    async def close(self) -> None:
        """Closes the client. May be called again."""
        await self._client.close()
