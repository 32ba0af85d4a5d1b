"""A cluster of simulated hosts."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from harness.core.cluster import ClockSkew, DiskCounts, DiskTrouble, Place, ProcessState, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.runtime.sim.host import SYNC_NS, SYNC_SPREAD_NS, SimHost
from harness.runtime.sim.loop import SimLoop
from harness.runtime.sim.network import LATENCY_NS, SimNetwork

SIGNAL_S = 0.002
"""How long a signal takes until its effect is visible."""
SYNC_CHECKS = 500
"""How many times to look for a running sync before a power loss.

The power loss waits for a sync, because most data is at risk then. If there is no sync during these
checks, the power loss happens anyway.
"""


@dataclass(frozen=True, slots=True)
class SimProcesses:
    """Controls simulated servers. Implements :class:`~harness.core.cluster.ProcessControl`."""

    hosts: Mapping[str, SimHost]

    def on_exit(self, report: Callable[[str], None]) -> None:
        """Implements :class:`~harness.core.simulation.ReportsExits`."""
        for host in self.hosts.values():
            host.report_exit = report

    async def launch(self, node: str, spec: ServerSpec) -> None:  # noqa: ARG002
        """Starts the simulated server that the target provides. Ignores the command in ``spec``."""
        await self.start(node)

    async def start(self, node: str) -> None:
        await asyncio.sleep(SIGNAL_S)
        self.hosts[node].start()

    async def kill(self, node: str) -> None:
        """Kills the server. The disk keeps all written data, because the host does not crash."""
        await asyncio.sleep(SIGNAL_S)
        self.hosts[node].kill()

    async def power_off(self, node: str) -> int:
        await asyncio.sleep(SIGNAL_S)
        host = self.hosts[node]
        for _ in range(SYNC_CHECKS):
            if host.syncing:
                break
            await asyncio.sleep(SYNC_NS / 2e9)
        return host.kill(power=True)

    async def wipe(self, node: str, keep: Collection[str]) -> int:  # noqa: ARG002
        """Wipes the disk. Ignores ``keep``, because those files are not on the disk."""
        host = self.hosts[node]
        assert host.state == "gone"
        return host.disk.wipe()

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        """Stops the server. A paused server cannot react, so it is killed after the timeout."""
        host = self.hosts[node]
        await asyncio.sleep(SIGNAL_S if host.state != "stopped" else timeout_s)
        ended = host.state != "stopped"
        host.stop()
        return ended

    async def pause(self, node: str) -> None:
        await asyncio.sleep(SIGNAL_S)
        self.hosts[node].pause()

    async def resume(self, node: str) -> None:
        await asyncio.sleep(SIGNAL_S)
        self.hosts[node].resume()

    async def state(self, node: str) -> ProcessState:
        return self.hosts[node].process()


@dataclass(frozen=True, slots=True)
class SimClocks:
    """Changes simulated clocks. Implements :class:`~harness.core.cluster.ClockControl`."""

    hosts: Mapping[str, SimHost]

    async def skew(self, node: str, skew: ClockSkew) -> None:
        await asyncio.sleep(SIGNAL_S)
        self.hosts[node].set_skew(skew)


@dataclass(frozen=True, slots=True)
class SimDisks:
    """Injects faults into simulated disks.

    Implements :class:`~harness.core.cluster.DiskControl`.
    """

    hosts: Mapping[str, SimHost]

    async def trouble(self, node: str, trouble: DiskTrouble) -> None:
        self.hosts[node].set_trouble(trouble)

    async def counts(self, node: str) -> DiskCounts:
        disk = self.hosts[node].disk
        return DiskCounts(*disk.counts(), *disk.sync_times())

    async def damage(self, node: str, how: str) -> str | None:
        host = self.hosts[node]
        assert host.state == "gone"
        return host.disk.damage(how)

    async def stall(self, node: str, chance: float, spared: Collection[str] = ()) -> str | None:
        return self.hosts[node].disk.stalls.arm(chance, spared)

    async def pass_points(self, node: str, count: int) -> None:
        self.hosts[node].disk.stalls.passes = count

    async def repair(self, node: str) -> None:
        self.hosts[node].disk.repair()


class SimCluster:
    """A cluster whose nodes are simulated.

    Implements :class:`~harness.core.cluster.Cluster` and
    :class:`~harness.core.simulation.Exchanges`.
    """

    runtime = "sim"

    def __init__(
        self, loop: SimLoop, network: SimNetwork, hosts: Mapping[str, SimHost], folder: Path
    ) -> None:
        self.loop, self.network, self.hosts, self.folder = loop, network, hosts, folder
        self.nodes = tuple(hosts)
        self.addresses = {node: node for node in hosts}
        self.processes = SimProcesses(hosts)
        self.clocks = SimClocks(hosts)
        self.disks = SimDisks(hosts)

    def set_latency(self, constant_ns: int | None) -> None:
        """Implements :class:`~harness.core.cluster.RemovesJitter`."""
        self.network.set_latency(constant_ns)
        for host in self.hosts.values():
            host.sync_spread_ns = SYNC_SPREAD_NS if constant_ns is None else 0

    def place(self, node: str) -> Place:
        """The addresses and the home of a node.

        The paths to Python and to the harness's code are placeholders, because nothing uses them.
        """
        return Place(node, self.addresses, "simulated", "simulated", str(self.home(node)))

    def home(self, node: str) -> Path:
        """The folder of the node's log and trace, which are real files."""
        return self.folder / node

    def address(self, node: str, port: int) -> tuple[str, int]:
        """Always raises EnvironmentFailure, because no program can reach a simulated port."""
        raise EnvironmentFailure(f"port {port} of {node} is simulated: no program can reach it")

    async def dial(self, node: str, port: int, timeout_s: float) -> NoReturn:  # noqa: ARG002
        """Always refuses the connection, after the clients' delay. Use :meth:`exchange`."""
        await self.network.client_delays.round_trip(node)
        raise ConnectionRefusedError("a simulated cluster has no sockets")

    async def exchange(
        self, node: str, method: str, path: str, body: bytes, timeout_s: float
    ) -> tuple[int, Mapping[str, object]]:
        host = self.hosts[node]
        if node in self.network.client_cuts:
            self.network.dropped_requests[node] += 1
            if self.network.client_cuts[node]:
                await asyncio.sleep(2 * LATENCY_NS / 1e9)
                raise ConnectionResetError("connection reset")
            await asyncio.sleep(timeout_s)
            raise TimeoutError
        if not host.listening():
            await asyncio.sleep(2 * LATENCY_NS / 1e9)
            raise ConnectionRefusedError("connection refused")
        queue, delays = self.loop.queue, self.network.client_delays
        ended: asyncio.Future[tuple[int, Mapping[str, object]] | None] = self.loop.create_future()

        def deliver() -> None:
            if not ended.done():
                host.request(method, path, body, respond)

        def respond(status: int, data: Mapping[str, object]) -> None:
            queue.at(queue.now_ns + LATENCY_NS + delays.delay_ns(node), end, (status, data))

        def end(answer: tuple[int, Mapping[str, object]] | None) -> None:
            if not ended.done():
                ended.set_result(answer)

        queue.at(queue.now_ns + LATENCY_NS + delays.request_ns(node), deliver)
        queue.at(queue.now_ns + round(timeout_s * 1e9), end, None)
        answer = await ended
        if answer is None:
            raise TimeoutError
        if answer[0] == 0:
            raise ConnectionResetError("connection reset")
        return answer
