"""A StatefulSet beside which no agent may run. The only fault is the deletion of a Pod."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Mapping
from dataclasses import dataclass

from harness.core.cluster import NetworkControl, Provision
from harness.core.errors import EnvironmentFailure
from harness.runtime.controls import BaseCluster, Network
from harness.runtime.remote.agents import Agents
from harness.runtime.remote.kubernetes.logs import PodLogs
from harness.runtime.remote.kubernetes.members import Member, StatefulSet
from harness.runtime.remote.kubernetes.servers import Servers

_END_S, _POLL_S = 45.0, 0.2


class DeletedServers(Servers):
    """Implements :class:`~harness.core.cluster.ProcessControl` with ``kubectl delete pod``.

    The StatefulSet replaces the Pod at once, so a server does not stay down.
    """

    keeps_down = False

    def __init__(
        self, target: StatefulSet, members: Mapping[str, Member], request: Provision, logs: PodLogs
    ) -> None:
        super().__init__(target, members, request, logs)
        self._unseen: set[str] = set()
        """Nodes that were deleted, and not yet reported as gone."""

    async def pause(self, node: str) -> None:
        raise EnvironmentFailure(f"{node} cannot be paused without an agent")

    async def resume(self, node: str) -> None:
        """Does nothing, because no server is paused."""

    async def _state(self, node: str) -> tuple[str, int | None]:
        member, is_unseen = self.members[node], node in self._unseen
        self._unseen.discard(node)
        runs = member.runs and member.address == self.addresses[node] and not is_unseen
        return "running" if runs else "gone", None

    async def _end(self, node: str, timeout_s: float | None) -> bool:
        """The kubelet always sends SIGTERM first. Without it, two Pods could have one identity."""
        old = self.members[node]
        if reason := await asyncio.to_thread(self.target.why_keep, old):
            raise EnvironmentFailure(f"{node} is not deleted, because {reason}")
        await self._logs.fetch(old)
        grace_s = max(1, math.ceil(timeout_s or 0))
        options = "--ignore-not-found", "--wait=false", f"--grace-period={grace_s}"
        began = time.monotonic()
        await asyncio.to_thread(self.target.kubectl.run, "delete", f"pod/{node}", *options)
        while (now := self.members[node]).uid == old.uid and "running" in now.state:
            if time.monotonic() > began + grace_s + _END_S:
                raise EnvironmentFailure(f"{node} still runs after its deletion")
            await asyncio.sleep(_POLL_S)
            await self.refresh()
        self._unseen.add(node)
        return time.monotonic() < began + grace_s

    async def _release(self, node: str) -> None:
        """Does nothing, because nothing holds a server back."""

    async def _adopt(self, member: Member) -> None:
        """Does nothing, because there are no other faults to apply."""


@dataclass(slots=True)
class PlainCluster(BaseCluster):
    """Implements :class:`~harness.core.cluster.Cluster`. Clients connect to the Pods directly."""

    processes: DeletedServers
    runtime: str = "kubernetes"

    @property
    def addresses(self) -> Mapping[str, str]:
        return self.processes.addresses

    @property
    def network(self) -> NetworkControl:
        """Refuses every request."""
        return Network(Agents([]), self.nodes)
