"""A cluster of real server processes on loopback addresses, for the tests of the adapters.

Each node has its own address in 127.0.0.0/8. Free ports replace the usual ones, because another
program may listen on these. This cluster has only what the tests need: processes and connections.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from harness.core.cluster import (
    ClockControl,
    NetworkControl,
    Place,
    ProcessControl,
    ProcessState,
    ServerSpec,
)
from harness.core.protocols import TargetOptions
from harness.target.adapters.raft import RaftTarget
from harness.target.options import CLIENT_PORT

ROOT = Path(__file__).parents[3]


class Processes:
    """Server processes on this computer, one for each node."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.specs: dict[str, ServerSpec] = {}
        self._running: dict[str, asyncio.subprocess.Process] = {}
        self._starts: dict[str, int] = {}

    async def launch(self, node: str, spec: ServerSpec) -> None:
        self.specs[node] = spec
        (self._folder / node).mkdir(parents=True, exist_ok=True)
        await self.start(node)

    async def start(self, node: str) -> None:
        if (await self.state(node)).state != "gone":
            return
        spec = self.specs[node]
        with (self._folder / node / "log.txt").open("ab") as log:
            self._running[node] = await asyncio.create_subprocess_exec(
                *spec.argv, env={**os.environ, **spec.env}, stdout=log, stderr=log
            )
        self._starts[node] = self._starts.get(node, 0) + 1

    async def kill(self, node: str) -> None:
        await self._end(node, signal.SIGKILL)

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        async with asyncio.timeout(timeout_s):
            await self._end(node, signal.SIGTERM)
        return True

    async def _end(self, node: str, number: signal.Signals) -> None:
        process = self._running[node]
        with contextlib.suppress(ProcessLookupError):
            process.send_signal(number)
        await process.wait()

    async def pause(self, node: str) -> None:
        self._running[node].send_signal(signal.SIGSTOP)

    async def resume(self, node: str) -> None:
        self._running[node].send_signal(signal.SIGCONT)

    async def state(self, node: str) -> ProcessState:
        process = self._running.get(node)
        if process is None or process.returncode is not None:
            return ProcessState("gone", None, self._starts.get(node, 0))
        return ProcessState("running", process.pid, self._starts[node])


class Loopback:
    """The cluster. Implements the parts of ``Cluster`` that targets use."""

    runtime = "loopback"
    network: NetworkControl
    clocks: ClockControl

    def __init__(self, folder: Path, nodes: Sequence[str], client_port: int) -> None:
        self.client_port = client_port
        self.folder = folder
        self.nodes = tuple(nodes)
        self.addresses: Mapping[str, str] = {
            node: f"127.0.7.{place}" for place, node in enumerate(self.nodes, 1)
        }
        self.processes: ProcessControl = Processes(folder)

    def place(self, node: str) -> Place:
        home = str(self.home(node))
        return Place(node, self.addresses, sys.executable, str(ROOT), home)

    def home(self, node: str) -> Path:
        return self.folder / node

    def address(self, node: str, port: int) -> tuple[str, int]:
        assert port == CLIENT_PORT
        return self.addresses[node], self.client_port

    async def dial(
        self, node: str, port: int, timeout_s: float
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        async with asyncio.timeout(timeout_s):
            return await asyncio.open_connection(*self.address(node, port))


def reserve_port(stack: contextlib.ExitStack) -> int:
    """A port that no other program gets, although the servers can still listen on it."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("", 0))
    return holder.getsockname()[1]


@contextlib.asynccontextmanager
async def running(
    folder: Path,
    count: int = 3,
    options: TargetOptions | None = None,
    snapshot_entries: int | None = None,
) -> AsyncIterator[tuple[Loopback, RaftTarget]]:
    """Starts a cluster, and returns it as soon as it serves. Ends its processes afterwards."""
    ports = contextlib.ExitStack()
    peer_port, client_port = reserve_port(ports), reserve_port(ports)
    cluster = Loopback(folder, [f"n{number}" for number in range(1, count + 1)], client_port)
    peers = ",".join(f"{node}={address}:{peer_port}" for node, address in cluster.addresses.items())
    # On a busy machine, a leader with the default time-out would step down in the middle of a test.
    patient = TargetOptions(election_timeout_ms=(1500, 2500) if count > 1 else ())
    target = RaftTarget(options or patient)
    try:
        for node in cluster.nodes:
            spec = target.server(cluster.place(node))
            argv = (*spec.argv, "--peers", peers, "--client-port", str(client_port))
            if snapshot_entries is not None:
                argv += ("--snapshot-entries", str(snapshot_entries))
            await cluster.processes.launch(node, replace(spec, argv=argv))
        await target.await_ready(cluster, 120.0)
        yield cluster, target
    finally:
        for node in cluster.nodes:
            if (await cluster.processes.state(node)).state != "gone":
                await cluster.processes.kill(node)
        ports.close()
