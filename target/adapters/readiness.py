"""Waits until a cluster is ready."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from itertools import compress
from typing import TypeAlias

from harness.core.cluster import Cluster, last_lines
from harness.core.cluster.services import called_nodes
from harness.core.errors import NodeFailure
from harness.core.protocols import HasLeader, NodeStatus

POLL_S = 0.05
FIRST_POLL_S = 0.004
STATUS_S = 1.0

Serves: TypeAlias = Callable[[str], Awaitable[str]]
"""Tests whether a node serves a request that needs a quorum. Returns the problem, or ""."""


async def await_ready(
    problem: Callable[[], Awaitable[str]], timeout_s: float, pause_s: float = POLL_S
) -> None:
    """Waits until the cluster is ready, which means that ``problem`` returns an empty text.

    The pauses between the attempts grow from ``pause_s`` to :data:`POLL_S`.

    Raises:
        NodeFailure: this did not happen in time. The message has the last problem.
    """
    last = "no answer"
    try:
        async with asyncio.timeout(timeout_s):
            while last := await problem():
                await asyncio.sleep(pause_s)
                pause_s = min(1.5 * pause_s, POLL_S)
    except TimeoutError:
        raise NodeFailure(f"the cluster is not ready after {timeout_s:g} s: {last}") from None


async def await_leader(
    cluster: Cluster, target: HasLeader, serves: Serves, timeout_s: float
) -> None:
    """Waits until all running nodes know the same leader and serve requests.

    ``serves`` tests whether a node serves requests.

    Raises:
        NodeFailure: this did not happen in time. The message has the last problem.
    """
    unserved, nodes = "", list[str]()

    async def problem() -> str:
        nonlocal unserved, nodes
        running = await running_nodes(cluster)
        statuses = await target.statuses(cluster, STATUS_S)
        unserved, nodes = "", [*statuses]
        for node in running:
            if node not in statuses:
                nodes = [node]
                return f"{node} does not answer{log_tail(cluster, node)}"
        leaders = {status.leader for status in statuses.values()}
        if len(leaders) != 1 or None in leaders:
            return no_common_leader(statuses, "no node runs")
        unserved = "read"
        problems = await asyncio.gather(*map(serves, running))
        nodes = [*compress(running, problems)]
        return "; ".join(filter(None, problems))

    try:
        await await_ready(problem, timeout_s)
    except NodeFailure as failure:
        failure.unserved, failure.nodes = unserved, tuple(nodes)
        raise


def no_common_leader(statuses: Mapping[str, NodeStatus], reason: str) -> str:
    """Returns a message which says that the nodes do not agree on a leader.

    The message lists the leader that each node names. If no node has reported its status, it has
    ``reason`` instead of this list.
    """
    leaders = ", ".join(f"{node}: {it.leader or 'none'}" for node, it in statuses.items())
    return f"the nodes do not agree on a leader ({leaders or reason})"


async def running_nodes(cluster: Cluster) -> list[str]:
    """The nodes that clients call, and whose server runs and is not paused."""
    states = {node: await cluster.processes.state(node) for node in called_nodes(cluster)}
    return [node for node, it in states.items() if it.state == "running"]


def log_tail(cluster: Cluster, node: str) -> str:
    """The last lines of a node's log, for the end of an error message."""
    return "".join(f"\n  {line}" for line in last_lines(cluster, node))
