"""Starts servers again, and decides whether they are back.

Faults, the recovery after the load and the search of crash states all use this. Each passes only
its own test of whether a server serves.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass

from harness.analysis.exits import Exited
from harness.core.cluster import Cluster
from harness.core.cluster.node_logs import log_size
from harness.core.errors import HarnessError

POLL_S = 0.05
STARTS = 3
"""How often a patient operator starts a server that keeps exiting."""
START_PAUSE_S = 1.0
"""The time between these starts."""


@dataclass(frozen=True, slots=True)
class Serving:
    """The server has passed the caller's test. ``was_started`` is false if it was still running."""

    was_started: bool


@dataclass(frozen=True, slots=True)
class Silent:
    """The server has not passed the test in time, but has not exited either."""


@dataclass(frozen=True, slots=True)
class NotStarted:
    """The harness could not start the server, which is no defect of the system."""

    error: Exception


Return = Serving | Silent | Exited | NotStarted


async def bring_back(
    cluster: Cluster,
    node: str,
    serves: Callable[[], Awaitable[object]],
    limit_s: float,
    *,
    starts: int = 1,
    pause_s: float = START_PAUSE_S,
    may_start: Callable[[str], bool] = lambda _: True,
) -> Serving | Silent | Exited:
    """Starts a server if it is gone, and waits until it serves or exits.

    A server that exits gets up to ``starts`` starts, and each has ``limit_s``. Raises the error
    of a start that the harness could not make.
    """

    async def serving(nodes: Sequence[str]) -> Sequence[str]:
        return nodes if await serves() else ()

    for attempt in range(starts):
        if attempt:
            await asyncio.sleep(pause_s)
        returns = await bring_all_back(cluster, (node,), serving, limit_s, may_start=may_start)
        result = returns[node]
        if not isinstance(result, Exited):
            break
    if isinstance(result, NotStarted):
        raise result.error
    return result


async def bring_all_back(
    cluster: Cluster,
    nodes: Iterable[str],
    serving: Callable[[Sequence[str]], Awaitable[Collection[str]]],
    limit_s: float,
    *,
    insists_s: float = 0,
    may_start: Callable[[str], bool] = lambda _: True,
) -> dict[str, Return]:
    """Starts the servers that are gone at the same time, and waits until each serves or exits.

    Args:
        serving: returns those of the nodes that serve. It is called at least once.
        insists_s: for how long a server that exits is started again.
        may_start: whether a server may be started now. Otherwise it is only waited for.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + limit_s
    give_up = loop.time() + insists_s
    servers = [_Server(cluster, node, insists_s > 0, may_start) for node in nodes]
    waiting = servers
    while True:
        gone = [server for server in waiting if await server.needs_start()]
        await asyncio.gather(*(server.start() for server in gone))
        served = await serving([server.node for server in waiting])
        for server in waiting:
            await server.look(serves=server.node in served)
            server.insists &= loop.time() < give_up
        waiting = [server for server in waiting if not server.is_decided]
        if not waiting or loop.time() >= deadline:
            return {server.node: server.result for server in servers}
        await asyncio.sleep(POLL_S)


@dataclass(slots=True)
class _Server:
    """A server that is to come back. While it ``insists``, it is started again after an exit."""

    cluster: Cluster
    node: str
    insists: bool
    may_start: Callable[[str], bool]
    result: Return = Silent()
    log_offset: int | None = None
    """Where the output of its latest start begins. None if it was not started."""

    @property
    def is_decided(self) -> bool:
        if isinstance(self.result, Exited | NotStarted):
            return not self.insists
        return isinstance(self.result, Serving)

    async def needs_start(self) -> bool:
        if self.log_offset is not None and not self.insists:
            return False
        state = await self.cluster.processes.state(self.node)
        return state.state == "gone" and self.may_start(self.node)

    async def start(self) -> None:
        self.log_offset = log_size(self.cluster.home(self.node) / "log.txt")
        self.result = Silent()
        try:
            await self.cluster.processes.start(self.node)
        except (HarnessError, OSError, TimeoutError) as error:
            self.result = NotStarted(error)

    async def look(self, *, serves: bool) -> None:
        """Updates the result. An exit after its start counts even if the server ``serves``."""
        if self.log_offset is not None and isinstance(self.result, Silent):
            state = await self.cluster.processes.state(self.node)
            if state.state == "gone" and self.may_start(self.node):
                self.result = Exited.at(self.cluster, self.node, self.log_offset, state.exit_code)
                return
        if serves:
            self.result = Serving(was_started=self.log_offset is not None)
