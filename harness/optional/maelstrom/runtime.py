"""Nodes that speak Maelstrom's protocol: programs that exchange JSON lines on standard input and
output.

1. The nodes have no network. All messages pass through a router in this process (:mod:`router`),
   which also applies faults of links.
2. A node is a process group (:mod:`programs`). Kill and pause are signals. A node that starts again
   has lost its state and gets a new ``init``.
3. Clients send messages, too. The target's client (:mod:`target`) sends them
   through the cluster (:class:`~harness.core.simulation.Exchanges`) and interprets errors.
4. Engine, faults, checks and reports are the same as for other runtimes. No privileges are needed.
5. A node that violates the protocol is killed. The reason is in its log.

The protocol: https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from harness.core.cluster import Cluster, Provision
from harness.core.cluster.network import CLIENT_DELAY
from harness.core.errors import EnvironmentFailure
from harness.core.protocols import StdioTarget
from harness.core.util.tasks import shielded
from harness.optional.maelstrom.cluster import Dispatcher, MaelstromCluster, Member, Processes
from harness.optional.maelstrom.router import Router
from harness.optional.maelstrom.services import services
from harness.runtime.controls import SelfContained

CAPABILITIES = frozenset(
    {"partition", "slow", "loss", "duplicate", "reorder", "kill", "pause", CLIENT_DELAY}
)


class MaelstromRuntime(SelfContained):
    """Implements :class:`~harness.core.cluster.Runtime`."""

    name = "maelstrom"

    def lacks(self, capability: str) -> str | None:
        """The reason why a fault is not possible. None if it is possible."""
        if capability in CAPABILITIES:
            return None
        return "nodes of Maelstrom's protocol only have faults of messages and processes"

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        """Provides a cluster while the ``async with`` block runs.

        Raises:
            EnvironmentFailure: the target's nodes need a network.
        """
        target = request.target
        if not isinstance(target, StdioTarget):
            name = getattr(target, "name", "this target")
            raise EnvironmentFailure(
                f"{name} needs a network, which runtime maelstrom does not have: omit --runtime"
            )
        members = {}
        for node in request.nodes:
            home = (request.folder / node).resolve()
            home.mkdir(parents=True, exist_ok=True)
            members[node] = Member(node, home)
        router = Router(request.nodes, request.seed)
        greetings = target.greetings(request.nodes)
        dispatcher = Dispatcher(members, router, services(request.seed), greetings, target.look())
        processes = Processes(members, dispatcher)
        try:
            yield MaelstromCluster(request, router, processes, dispatcher)
        finally:
            await shielded(processes.close())
