"""Controls the servers through the agents, and follows Pods that are replaced during a run."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AsyncExitStack
from typing import cast

from harness.runtime.remote.cluster import RemoteCluster
from harness.runtime.remote.connection import Connection, connected
from harness.runtime.remote.kubernetes.agent_pods import AgentPods
from harness.runtime.remote.kubernetes.logs import PodLogs
from harness.runtime.remote.kubernetes.members import Member
from harness.runtime.remote.kubernetes.servers import Servers
from harness.runtime.remote.runtime import client_addresses
from harness.runtime.transport import ANSWER_S


class AgentServers(Servers):
    """Implements :class:`~harness.core.cluster.ProcessControl`.

    Agents that are started during the run end with ``stack``.
    """

    keeps_down = True

    def __init__(
        self,
        pods: AgentPods,
        members: Mapping[str, Member],
        cluster: RemoteCluster,
        logs: PodLogs,
        stack: AsyncExitStack,
    ) -> None:
        super().__init__(pods.target, members, cluster.request, logs)
        self._pods, self._cluster, self._agents, self._stack = pods, cluster, cluster.agents, stack

    async def pause(self, node: str) -> None:
        await self._agents.request("pause", node=node)

    async def resume(self, node: str) -> None:
        await self._agents.request("resume", node=node)

    async def _state(self, node: str) -> tuple[str, int | None]:
        answer = await self._agents.request("state", node=node)
        return answer["state"], answer["pid"]

    async def _end(self, node: str, timeout_s: float | None) -> bool:
        if timeout_s is None:
            await self._agents.request("kill", node=node)
            return False
        limit_s = ANSWER_S + timeout_s
        answer = await self._agents.request("stop", limit_s, node=node, timeout_s=timeout_s)
        return bool(answer["ended"])

    async def _release(self, node: str) -> None:
        await self._agents.request("launch", node=node, argv=[], env={})

    def _lacks_rules(self, node: str) -> None:
        self._cluster.network.may_leak(f"{node} was replaced, and a new Pod has no rules at first")

    async def _adopt(self, member: Member) -> None:
        """Applies the current faults of links to the new Pod."""
        node, agents, network = member.name, self._agents, self._cluster.network
        old = agents.of_server[node]
        await self._release(node)  # The agent cannot end the old hold after the adoption.
        if old.site.name == member.host:
            await agents.adopt(old, node, member.service, member.address)
        else:
            self._reassign(node, await self._new_agent(member))
            await old.request("forget", node=node)
        if agents.have_firewalls:
            await agents.introduce()
            # Each of these requests carries the changes of all active faults.
            await network.cut("new Pod", {})
            await network.shape("new Pod", {})
            self._lacks_rules(node)  # for a cut that began during the adoption

    async def _new_agent(self, member: Member) -> Connection:
        """Starts an agent only for this Pod, because a firewall cannot get further nodes."""
        agents, request = self._agents, self._cluster.request
        (site,) = await self._stack.enter_async_context(self._pods.running([member]))
        new = await self._stack.enter_async_context(connected(site))
        await agents.adopt(new, member.name, member.service, member.address)
        if agents.have_firewalls:
            peers = {n: (it, agents.adopted[n]["port"]) for n, it in agents.addresses().items()}
            await new.request("peers", nodes=peers, spared=[])
            clients = ",".join(client_addresses(agents))
            await new.request(
                "firewall", how=request.firewall, clients=clients, shaper=request.shaper
            )
        return new

    def _reassign(self, node: str, new: Connection) -> None:
        agents = self._agents
        del cast("dict[str, object]", agents.of_server[node].site.nodes)[node]
        agents.connections = [*agents.connections, new]
        agents.of_server[node] = new
        if new.site.links:
            agents.of_links[node] = new
