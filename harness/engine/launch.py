"""Starts the servers of a cluster. A service starts after those that it waits for."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from harness.core.cluster import Cluster, ServerSpec
from harness.core.protocols import ExternalContainers, Target
from harness.core.services import HasServices, open_ports, possible_jobs, services_of
from harness.core.tasks import task_group
from harness.core.traits import ClusterTraits
from harness.engine.recovery import WATCH_PERIOD_S, check_alive
from harness.engine.views import view_of

SILENT_SHARE = 1 / 3
"""The share of ``--ready-timeout`` after which a server is taken for one that never listens."""
JOB_SHARE = 1 / 10
"""The share for which a job may still run when the system is ready."""


async def launch_all(
    cluster: Cluster, target: Target, limit_s: float, note: Callable[[str], None]
) -> None:
    """Starts every server. Raises NodeFailure if one exits while others wait for it."""
    services = {service.name: service for service in services_of(cluster)}
    waits = {
        node: [other for name in service.after for other in services[name].nodes]
        for service in services.values()
        for node in service.nodes
    }
    tasks: dict[str, asyncio.Task[None]] = {}

    async def launch(node: str) -> None:
        for other in waits.get(node, ()):
            await tasks[other]
        is_external = isinstance(target, ExternalContainers)  # Such servers have their own command.
        server = ServerSpec(()) if is_external else target.server(cluster.place(node))
        await cluster.processes.launch(node, server)
        is_awaited = any(node in others for others in waits.values())
        if is_awaited and not await _listens(cluster, node, wait_s := SILENT_SHARE * limit_s):
            note(f"{node} runs, but has no open port after {wait_s:.0f} s. The others start now.")

    async with task_group() as group:
        for node in cluster.nodes:
            tasks[node] = group.create_task(launch(node))


async def _listens(cluster: Cluster, node: str, limit_s: float) -> bool:
    now = asyncio.get_running_loop().time
    until = now() + limit_s
    while now() < until:
        await check_alive(view_of(cluster, nodes=(node,)), "does not start")
        if await open_ports(cluster, node):
            return True
        await asyncio.sleep(WATCH_PERIOD_S)
    return False


async def leave_out_jobs(
    cluster: Cluster, target: Target, limit_s: float, note: Callable[[str], None]
) -> None:
    """Ends the set-up of services. Those that have done their work and ended are no nodes."""
    if not isinstance(target, HasServices):
        return
    now, services = asyncio.get_running_loop().time, target.node_services
    until = now() + JOB_SHARE * limit_s
    for node in possible_jobs(cluster):
        while now() < until and node in cluster.nodes and not await open_ports(cluster, node):
            await check_alive(cluster, "does not start")
            await asyncio.sleep(WATCH_PERIOD_S)
    ClusterTraits.of(cluster).end_set_up()
    target.node_services = tuple(one for one in services if one.nodes[0] in cluster.nodes)
    for job in (service for service in services if service not in target.node_services):
        note(f"{job.name} has ended with exit code 0, so it is a job and gets no faults")
