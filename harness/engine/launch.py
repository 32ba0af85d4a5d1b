"""Starts the servers of a cluster. A service starts after those that it waits for.

A service waits for at most a third of ``--ready-timeout``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace

from harness.core.cluster import Cluster, CountsTraffic, Link, ServerSpec
from harness.core.cluster.services import (
    HasServices,
    Service,
    open_ports,
    possible_jobs,
    services_of,
)
from harness.core.cluster.views import view_of
from harness.core.errors import HarnessError, NodeFailure
from harness.core.protocols import ExternalContainers, Target
from harness.core.traits import ClusterTraits
from harness.core.util.tasks import task_group
from harness.engine.liveness.recovery import WATCH_PERIOD_S, check_alive

SILENT_SHARE = 1 / 3
"""The share of ``--ready-timeout`` after which a server is taken for one that never listens."""
JOB_SHARE = 1 / 10
"""The share for which a job may still run when the system is ready."""
HEARTBEAT_S = 1.0
"""How long packets are counted before the load. Most idle replicas send one in this time."""


async def launch_all(
    cluster: Cluster, target: Target, limit_s: float, note: Callable[[str], None]
) -> None:
    """Starts every server. Raises NodeFailure if one exits while others wait for it."""
    services = {service.name: service for service in services_of(cluster)}
    waits_for = {
        node: [other for name in service.after for other in services[name].nodes]
        for service in services.values()
        for node in service.nodes
    }
    tasks: dict[str, asyncio.Task[None]] = {}

    async def launch(node: str) -> None:
        for other in waits_for.get(node, ()):
            await tasks[other]
        is_external = isinstance(target, ExternalContainers)  # Such servers have their own command.
        server = ServerSpec(()) if is_external else target.server(cluster.place(node))
        await cluster.processes.launch(node, server)
        is_awaited = any(node in others for others in waits_for.values())
        wait_s = SILENT_SHARE * limit_s
        if is_awaited and not await _listens(cluster, node, wait_s):
            note(f"{node} runs, but has no open port after {wait_s:.0f} s. The others start now.")

    async with task_group() as group:
        for node in cluster.nodes:
            tasks[node] = group.create_task(launch(node))


async def _listens(cluster: Cluster, node: str, limit_s: float) -> bool:
    """Waits until a node opens a port. Returns False if it has none after ``limit_s``."""
    now = asyncio.get_running_loop().time
    until = now() + limit_s
    while now() < until:
        await check_alive(view_of(cluster, nodes=(node,)), "does not start")
        if await open_ports(cluster, node):
            return True
        await asyncio.sleep(WATCH_PERIOD_S)
    return False


async def observe_services(
    cluster: Cluster, target: Target, limit_s: float, note: Callable[[str], None]
) -> None:
    """Ends the set-up of services, and records what each of them does.

    A service whose nodes have all ended is a job, and is removed from the target.

    Raises:
        NodeFailure: only some nodes of a service have ended.
    """
    if not isinstance(target, HasServices):
        return
    links: Collection[Link] = ()
    if len(target.node_services) > 1:
        links = await _used_links(cluster)
    await _await_jobs(cluster, JOB_SHARE * limit_s)
    ClusterTraits.of(cluster).end_set_up()
    running = []
    for service in target.node_services:
        ended = [node for node in service.nodes if node not in cluster.nodes]
        if not ended:
            running.append(await _observed(service, cluster, links))
        elif len(ended) == len(service.nodes):
            note(f"{service.name} has ended with exit code 0, so it is a job and gets no faults")
        else:
            raise NodeFailure(
                f"{ended[0]} does not run: it ended with exit code 0", nodes=ended[:1]
            )
    target.node_services = tuple(running)


async def _await_jobs(cluster: Cluster, limit_s: float) -> None:
    """Waits until each node that may be a job has ended or has opened a port."""
    now = asyncio.get_running_loop().time
    until = now() + limit_s
    for node in possible_jobs(cluster):
        while now() < until and node in cluster.nodes and not await open_ports(cluster, node):
            await check_alive(cluster, "does not start")
            await asyncio.sleep(WATCH_PERIOD_S)


async def _used_links(cluster: Cluster) -> list[Link]:
    if isinstance(cluster.network, CountsTraffic):
        with suppress(HarnessError, OSError, TimeoutError):  # The run may have no firewall.
            packets = await cluster.network.traffic(HEARTBEAT_S)
            return [link for link, count in packets.items() if count]
    return []


async def _observed(service: Service, cluster: Cluster, links: Collection[Link]) -> Service:
    """Returns the service with its open ports, and the nodes with which it exchanges packets."""
    ports = set[int]()
    for node in service.nodes:
        ports |= await open_ports(cluster, node)
    partners = {to for source, to in links if source in service.nodes}
    partners |= {source for source, to in links if to in service.nodes}
    return replace(
        service,
        may_end=service.may_end and not ports,
        ports=tuple(sorted(ports)),
        talks_to=tuple(sorted(partners)),
    )
