"""Explains why a cluster is not ready, if the client calls a port on which no server listens."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from ipaddress import ip_address

from harness.analysis.crash_log import fatal_line, quoted
from harness.core.cluster import Cluster, SeesConnections
from harness.core.cluster.localhost import localhost_of
from harness.core.cluster.node_logs import lines_since
from harness.core.cluster.services import HasServices, accepts, called_nodes
from harness.core.cluster.views import view_of
from harness.core.errors import HarnessError, NodeFailure
from harness.core.protocols import Target
from harness.engine.localhost_ports import OpenPorts

NOTE_S = 5.0
"""When the user gets a hint. The wait continues, because some servers open their port late."""


async def await_ready(
    cluster: Cluster, target: Target, limit_s: float, note: Callable[[str], None]
) -> None:
    """Waits until the target is ready. Meanwhile, ``note`` gets a hint about a closed port.

    Raises:
        NodeFailure: it is not ready in time. The message says where a server listens.
    """
    network = getattr(cluster, "network", None)  # A database that already runs has none.
    if not isinstance(network, SeesConnections):
        await target.await_ready(cluster, limit_s)
        return
    ports = _Ports(cluster, network)
    view = view_of(cluster, address=ports.address, dial=ports.dial)
    if isinstance(target, HasServices):
        if entry := await target.find_entry(view, limit_s, ports.called.__getitem__):
            note(f"clients call {entry}, which answered them (choose others with --entry)")
        ports.called.clear()

    async def hint() -> None:
        words = ""
        while not words:
            await asyncio.sleep(NOTE_S)
            words = (await OpenPorts.of(cluster)).advice() or await ports.mismatch()
        note(f"Still waiting: {words}")

    hinting = asyncio.create_task(hint())
    try:
        await target.await_ready(view, limit_s)
    except NodeFailure as failure:
        if advice := (await OpenPorts.of(cluster)).advice():
            raise failure.reworded(f"{advice} As it is, {failure}") from None
        if words := await ports.mismatch():
            raise failure.reworded(f"{words} So {failure}") from None
        first = called_nodes(cluster)[0]
        if not ports.called and (found := await ports.listening(first)):
            raise failure.reworded(f"{first} listens on {_listed(found)}, but {failure}") from None
        raise
    finally:
        hinting.cancel()


class _Ports:
    """Records the ports that clients call. They may do so in other threads."""

    def __init__(self, cluster: Cluster, network: SeesConnections) -> None:
        self._cluster, self._network = cluster, network
        self.called: defaultdict[str, set[int]] = defaultdict(set)

    def address(self, node: str, port: int) -> tuple[str, int]:
        self.called[node].add(localhost_of(self._cluster).own_port(node, port))
        return self._cluster.address(node, port)

    async def dial(self, node: str, port: int, timeout_s: float) -> object:
        self.called[node].add(localhost_of(self._cluster).own_port(node, port))
        return await self._cluster.dial(node, port, timeout_s)

    async def listening(self, node: str) -> list[tuple[str, int]]:
        with suppress(HarnessError):
            return await self._network.listening(node)
        return []

    async def mismatch(self) -> str:
        """Describes a called port that is closed although the server listens elsewhere, if any."""
        for node, ports in sorted(self.called.copy().items()):
            found = await self.listening(node)
            address = self._cluster.addresses[node]
            if not found:
                continue
            for port in sorted(ports.copy()):
                hosts = [host for host, open_port in found if open_port == port]
                if any(host == address or ip_address(host).is_unspecified for host in hosts):
                    continue
                # A container may publish it as another port.
                if await accepts(self._cluster, node, port):
                    continue
                advice = "Check the port in the client, unless the server is still starting."
                log = lines_since(self._cluster.home(node) / "log.txt", 0)
                if hosts:
                    advice = "Let the server listen on the node's address, or on 0.0.0.0."
                elif (fatal := fatal_line(log)) is not None:
                    advice = f"{node} logged “{quoted(log[fatal])}”."
                return (
                    f"the client calls {node} at {address}:{port}, but the server listens only on "
                    f"{_listed(found)}. {advice}"
                )
        return ""


def _listed(addresses: list[tuple[str, int]]) -> str:
    return ", ".join(
        f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in addresses
    )
