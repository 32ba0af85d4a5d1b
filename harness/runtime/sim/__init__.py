"""A deterministic simulation of the nodes, in virtual time (docs/reference-raft.md).

The target's server runs in this process on a simulated network, disk and clock. Engine, clients,
faults and checks are the same as for real nodes. The same seed gives the same run.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from harness.core.capabilities.threads import THREADS
from harness.core.cluster import Cluster, Provision
from harness.core.cluster.network import CLIENT_DELAY, PORTS
from harness.core.errors import EnvironmentFailure
from harness.core.simulation import Simulable
from harness.runtime.controls import SelfContained
from harness.runtime.sim.cluster import SimCluster
from harness.runtime.sim.host import SimHost
from harness.runtime.sim.loop import SimLoop
from harness.runtime.sim.network import SimNetwork

__all__ = ["SimCluster", "SimLoop", "SimRuntime"]

CAPABILITIES = frozenset(
    {"partition", "kill", "power", "pause", "clock", "slow", "loss"}
    | {"duplicate", "reorder", "corrupt", "rate", "late", "disk", "reject", "io", "message"}
    | {"membership", "transfer", "snapshot", "steady", CLIENT_DELAY}
)


class SimRuntime(SelfContained):
    """Implements :class:`~harness.core.cluster.Runtime`."""

    name = "sim"

    def lacks(self, capability: str) -> str | None:
        """The reason why a fault is not possible. None if it is possible."""
        if capability in CAPABILITIES:
            return None
        if capability in ("resources", "cpu", "memory", "files"):
            return "a simulated server uses no processor time or memory that could be limited"
        if capability == PORTS:
            return "simulated servers have no ports"
        if capability == THREADS:
            return "a simulated server has no threads"
        return f"the simulation has no fault {capability!r}"

    def new_loop(self) -> asyncio.AbstractEventLoop:
        """An event loop that runs in simulated time."""
        return SimLoop()

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        """Provides a simulated cluster while the ``async with`` block runs.

        Raises:
            EnvironmentFailure: the target has no simulated server.
        """
        loop = asyncio.get_running_loop()
        assert isinstance(loop, SimLoop)
        target, seed = request.target, request.seed
        if not isinstance(target, Simulable):
            name = getattr(target, "name", "this target")
            raise EnvironmentFailure(
                f"{name} has no simulated server: use --runtime docker or --runtime netns"
            )
        network = SimNetwork(loop, request.nodes, seed)
        hosts = {}
        for node in request.nodes:
            home = request.folder / node
            home.mkdir(parents=True, exist_ok=True)
            hosts[node] = SimHost(loop, network, target, node, request.nodes, home, seed)
        try:
            yield SimCluster(loop, network, hosts, request.folder)
        finally:
            for host in hosts.values():
                host.stop()
