"""Makes the agents of several machines look like one, so that all runtimes share every fault."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Iterable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any, TypeVar

from harness.core.cluster.network import node_of
from harness.core.errors import EnvironmentFailure
from harness.core.util.tasks import shielded, task_group
from harness.runtime.remote.connection import Connection, connected
from harness.runtime.remote.site import Site
from harness.runtime.transport import ANSWER_S

T = TypeVar("T")

_SENDER, _RECEIVER = 0, 1
_END_OF_LINK = {
    **dict.fromkeys(("send_probes", "round_trip"), _SENDER),
    **dict.fromkeys(("cut", "shape", "let_go", "gates", "await_probes"), _RECEIVER),
}
"""Requests that name links → the end of a link whose agent gets the request."""
_AFTER_LOSS_S = 2.0
"""When an agent is lost, the harness has this time to fetch the logs of the others."""
_SERVER_S = 45.0
"""How much longer requests about a server may take, because systemd or Docker may be slow."""


async def on_all(calls: Iterable[Awaitable[T]]) -> list[T]:
    """Awaits calls in parallel. If some fail, raises the first error when all have ended."""
    results = await asyncio.gather(*calls, return_exceptions=True)
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return [it for it in results if not isinstance(it, BaseException)]


class Agents:
    """Sends each request to the agents that it concerns, and combines their answers.

    Implements :class:`~harness.runtime.transport.Requests`.

    Attributes:
        of_server, of_links: node → the agent that controls its server, and its links.
        adopted: node → the answer to ``adopt`` from the agent of its server.
        have_firewalls: whether the agents of the links have got the request ``firewall``.
    """

    def __init__(self, connections: Sequence[Connection]) -> None:
        self.connections = connections
        self.of_server = {n: it for it in connections if it.site.servers for n in it.site.nodes}
        self.of_links = {n: it for it in connections if it.site.links for n in it.site.nodes}
        self.adopted: dict[str, Any] = {}
        self.have_firewalls = False
        self._ends: dict[str, Any] = {}
        """Node → the answer to ``adopt`` from the agent of its links."""

    async def request(self, op: str, limit_s: float = ANSWER_S, **fields: Any) -> Any:
        if "node" in fields and self.of_server:
            return await self.of_server[fields["node"]].request(op, limit_s + _SERVER_S, **fields)
        if not self.of_links:
            raise EnvironmentFailure("no agent controls the links")
        end = _END_OF_LINK.get(op)
        if "link" in fields:
            return await self.of_links[node_of(fields["link"][end])].request(op, limit_s, **fields)

        def share(connection: Connection) -> dict[str, Any]:
            nodes = connection.site.nodes
            lists = (name for name in ("links", "rejected") if name in fields)
            return fields | {
                name: [link for link in fields[name] if node_of(link[end]) in nodes]
                for name in lists
            }

        asked = [it for it in self.connections if it.site.links]
        answers = await on_all(it.request(op, limit_s, **share(it)) for it in asked)
        return _combined(answers)

    async def adopt_all(self) -> None:
        """Lets each agent find its servers. Changes nothing on the machines.

        Raises:
            EnvironmentFailure: a server does not run, or another run uses it.
        """
        await on_all(
            self.adopt(it, node, service, it.site.addresses.get(node, ""))
            for it in self.connections
            for node, service in it.site.nodes.items()
        )

    async def adopt(
        self, connection: Connection, node: str, service: Mapping[str, object], address: str
    ) -> None:
        """Lets an agent find a server. If the node is known, call :meth:`introduce` afterwards."""
        site = connection.site
        roles = [name for name, has in (("server", site.servers), ("links", site.links)) if has]
        answer = await connection.request(
            "adopt", _SERVER_S, node=node, service=service, roles=roles, address=address
        )
        if site.servers:
            self.adopted[node] = answer
        if site.links:
            self._ends[node] = answer

    def addresses(self) -> dict[str, list[str]]:
        """Node → its addresses, the main one first.

        An address that several machines have, such as that of Docker's bridge, belongs to no node.
        """
        every = {node: it["addresses"] for node, it in (self.adopted | self._ends).items()}
        for node, connection in self.of_links.items():
            if (public := connection.site.reached_at.get(node)) and public not in every[node]:
                every[node] = [*every[node], public]
        owners = Counter(it for some in every.values() for it in set(some))
        return {
            node: [main, *(it for it in others if owners[it] == 1)]
            for node, (main, *others) in every.items()
        }

    async def end_after_loss(self, connection: Connection) -> None:
        """If this agent is lost, lets the others undo everything soon.

        To end each fault in the usual way may take long, because some wait for the cluster. Agents
        that have started their servers stay, because the servers' files would vanish with them.
        """
        await connection.is_lost.wait()
        await asyncio.sleep(_AFTER_LOSS_S)
        if not any(it["folder"] for it in self.adopted.values()):
            with suppress(EnvironmentFailure):  # The next call of ``close`` raises it again.
                await on_all(it.close() for it in self.connections)

    async def introduce(self) -> None:
        """Tells the agents of the links where the other nodes are, and which ports SSH uses."""
        nodes = {
            n: (it, self._ends[n]["port"]) for n, it in self.addresses().items() if n in self._ends
        }
        # One node can be the jump host of another.
        spared = sorted({int(port) for it in self.connections for port in it.hello["ssh"][3:]})
        await self.request("peers", nodes=nodes, spared=spared)


def _combined(answers: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Joins the lists, the mappings and the different texts in the answers of several agents."""
    total: dict[str, Any] = {}
    for name, first in answers[0].items():
        values = [it[name] for it in answers]
        if isinstance(first, str):
            total[name] = "; ".join(dict.fromkeys(filter(None, values)))
        elif isinstance(first, dict):
            total[name] = {key: item for it in values for key, item in it.items()}
        else:
            total[name] = [item for it in values for item in it]
    return total


@asynccontextmanager
async def started(sites: Sequence[Site]) -> AsyncIterator[Agents]:
    """Runs an agent at each site while the block runs. All start and end at the same time.

    Raises:
        EnvironmentFailure: an agent does not start, or cannot undo something at its end.
    """
    stacks = [AsyncExitStack() for _ in sites]
    endings = []
    try:
        async with task_group() as group:
            tasks = [
                group.create_task(stack.enter_async_context(connected(site)))
                for stack, site in zip(stacks, sites, strict=True)
            ]
        agents = Agents([it.result() for it in tasks])
        endings = [asyncio.create_task(agents.end_after_loss(it)) for it in agents.connections]
        yield agents
    finally:
        for ending in endings:
            ending.cancel()
        await shielded(on_all(it.aclose() for it in stacks))
