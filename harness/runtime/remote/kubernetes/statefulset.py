"""``--kubernetes statefulset/NAME`` or ``pods/LABEL=VALUE``: Pods that outlive the run.

The harness never deletes Pods that are named by their labels, and ignores a replacement Pod with
another name. A partition has no effect if a Pod is replaced meanwhile, because the new Pod has no
firewall rules at first. If Kubernetes restarts a server during the final recovery, the run cannot
decide whether the cluster recovered.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import cached_property

from harness.core.capabilities.process_clocks import PROCESS_CLOCKS
from harness.core.cluster import Cluster, Provision
from harness.core.cluster.network import CLIENT_DELAY
from harness.core.errors import EnvironmentFailure, UsageError, unknown
from harness.core.plan import RunSpec
from harness.core.util.dry_run import skips
from harness.runtime.controls import why_unavailable
from harness.runtime.remote.agents import on_all
from harness.runtime.remote.cluster import RemoteCluster
from harness.runtime.remote.kubernetes.agent_pods import AgentPods
from harness.runtime.remote.kubernetes.kubectl import Kubectl
from harness.runtime.remote.kubernetes.logs import PodLogs
from harness.runtime.remote.kubernetes.members import LabelledPods, Member, StatefulSet
from harness.runtime.remote.kubernetes.with_agents import AgentServers
from harness.runtime.remote.kubernetes.without_agents import DeletedServers, PlainCluster
from harness.runtime.remote.runtime import LINK_FAULTS, RemoteRuntime, Say
from harness.runtime.remote.site import Site

MAX_NODES = 9
_KINDS = ("sts", "statefulset", "statefulsets", "statefulset.apps", "statefulsets.apps")
_NAME = re.compile(r"[a-z0-9][a-z0-9.-]*")
_NEED_AGENTS = LINK_FAULTS | {
    "kill",
    "pause",
    "cpu",
    "memory",
    "files",
    "resources",
    PROCESS_CLOCKS,
}
_SPARE_S = 3 * 3600
"""How much longer than its load a run may take, mostly for the kubelet's back-off."""


def statefulset_in(option: str) -> str | None:
    """The name in ``statefulset/NAME``. None if the option is something else, such as a file."""
    kind, slash, name = option.partition("/")
    is_file = name.lower().endswith((".yaml", ".yml", ".json"))
    return name if slash and kind.lower() in _KINDS and not is_file else None


def selector_in(option: str) -> str | None:
    """The label selector in ``pods/LABEL=VALUE``. None if the option is something else."""
    kind, _, selector = option.partition("/")
    return selector if kind == "pods" and "=" in selector else None


class StatefulSetRuntime(RemoteRuntime):
    """Injects faults through an agent on each Kubernetes node that has one of the Pods."""

    name = "kubernetes"
    _system: _System

    def use(self, spec: RunSpec) -> None:
        super().use(spec)
        name = statefulset_in(spec.kubernetes) or ""
        if not selector_in(spec.kubernetes) and not _NAME.fullmatch(name):
            raise UsageError(f"{spec.kubernetes!r} names no StatefulSet. Write statefulset/NAME.")
        if spec.server:
            raise UsageError(f"The servers of {spec.kubernetes} run already. Remove --server.")
        self._system = _System(spec, Kubectl.of(spec))

    def missing(self) -> str | None:
        return (self._system.kubectl if self.spec else Kubectl()).missing()

    def starts_servers(self) -> bool:
        return False

    def node_names(self) -> tuple[str, ...]:
        return self._system.nodes

    def affected(self) -> Sequence[str]:
        """Asks only the API server, and so starts no agent."""
        system = self._system
        members = system.look().values()
        lines = [
            f"{it.name} at {it.address}: container {it.container} in the namespace "
            f"{system.target.namespace}, on {it.host}"
            for it in members
        ]
        if system.why_keep is None and system.why_no_agents:
            lines.append(f"kills delete the Pods, because {system.why_no_agents}")
        elif system.why_keep is None:
            lines.append("a Pod is deleted if the kubelet delays its restart for long")
        return lines

    def lacks(self, capability: str) -> str | None:
        if capability in ("answers", CLIENT_DELAY):
            return "clients do not reach the nodes directly"
        if self.spec is None or capability in ("disk", "power", "io", "calls"):
            return super().lacks(capability)
        if capability not in _NEED_AGENTS:
            return why_unavailable(capability, {})
        system = self._system
        in_host_network = system.target.manifest["spec"]["template"]["spec"].get("hostNetwork")
        if capability in LINK_FAULTS and in_host_network:
            return "the Pods use hostNetwork, so firewall rules would hit their Kubernetes nodes"
        policies = {it.pod["spec"].get("restartPolicy", "Always") for it in system.members.values()}
        if capability in ("kill", "memory", "files", "resources") and policies != {"Always"}:
            return "a server may not return, because the restartPolicy of its Pod is not Always"
        if not (reason := system.why_no_agents):
            return (
                None
                if skips("which faults the agents' Pods can inject")
                else super().lacks(capability)
            )
        if capability != "kill":
            return reason
        return system.why_keep and f"{reason}. Without the agent, {system.why_keep}"

    @asynccontextmanager
    async def sites(self, say: Say) -> AsyncIterator[Sequence[Site]]:  # noqa: ARG002
        async with self._system.agents.running(self._system.members.values()) as sites:
            yield sites

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        system = self._system
        members = await asyncio.to_thread(system.look)
        logs = PodLogs(system.target.kubectl, request.folder)
        servers: AgentServers | DeletedServers | None = None
        try:
            async with AsyncExitStack() as stack:
                if await asyncio.to_thread(lambda: system.why_no_agents):
                    servers = DeletedServers(system.target, members, request, logs)
                    cluster: Cluster = PlainCluster(request, servers)
                else:
                    cluster = await stack.enter_async_context(super().provision(request))
                    assert isinstance(cluster, RemoteCluster)
                    later = await stack.enter_async_context(AsyncExitStack())
                    servers = AgentServers(system.agents, members, cluster, logs, later)
                    cluster.processes = servers
                await stack.enter_async_context(servers.watching())
                yield cluster
        finally:
            await on_all(map(logs.fetch, servers.members.values() if servers else ()))

    async def _clean(self, *, dry_run: bool) -> list[str]:
        """Deletes the Pods of lost runs. Unless a run is active, also undoes their faults."""
        system = self._system
        pods = system.agents
        active, lost = pods.existing()
        names = [it["metadata"]["name"] for it in lost]
        found = [f"pod/{it} in the namespace {pods.kubectl.namespace}" for it in names]
        if not dry_run:
            pods.kubectl.delete("pod", *names, wait=True)
        if lost and not pods.image:
            system.agents = pods = replace(pods, image=lost[0]["spec"]["containers"][0]["image"])
        members = system.target.members(system.target.pod_names)
        system.members = {node: it for node, it in members.items() if it.runs and it.address}
        if active or not system.members or pods.why_not(next(iter(system.members.values()))):
            return found
        return found + await super()._clean(dry_run=dry_run)


class _System:
    """What follows from the options. The API server is asked only once for most of it.

    Attributes:
        members: the Pods beside which the next agents start.
    """

    def __init__(self, spec: RunSpec, kubectl: Kubectl) -> None:
        self.spec, self.kubectl = spec, kubectl

    @cached_property
    def target(self) -> StatefulSet:
        if selector := selector_in(self.spec.kubernetes):
            return LabelledPods.find(self.kubectl, selector, self.spec.containers)
        name = statefulset_in(self.spec.kubernetes) or ""
        return StatefulSet.find(self.kubectl, name, self.spec.containers)

    @cached_property
    def nodes(self) -> tuple[str, ...]:
        spec, pods = self.spec, self.target.pod_names
        for name in spec.names:
            if name not in pods:
                raise unknown("Pod", name, pods)
        if not pods:
            raise EnvironmentFailure(f"{spec.kubernetes} has no replicas. Scale it up first.")
        if not spec.names and len(pods) > MAX_NODES:
            raise UsageError(
                f"{spec.kubernetes} has {len(pods)} Pods. Choose at most {MAX_NODES} by name, "
                f"such as --nodes {','.join(pods[:3])}."
            )
        return spec.names or pods

    @cached_property
    def members(self) -> dict[str, Member]:
        return self.target.running_members(self.nodes)

    def look(self) -> dict[str, Member]:
        """Updates :attr:`members`, because an earlier run may have replaced Pods."""
        self.members = self.target.running_members(self.nodes)
        return self.members

    @cached_property
    def agents(self) -> AgentPods:
        spec = self.spec
        kubectl = replace(self.kubectl, namespace=spec.agent_namespace or self.target.namespace)
        return AgentPods(kubectl, self.target, spec.agent_image, int(spec.time_limit_s) + _SPARE_S)

    @cached_property
    def why_no_agents(self) -> str | None:
        return self.agents.why_not(self.members[self.nodes[0]])

    @cached_property
    def why_keep(self) -> str | None:
        """Why not all Pods may be deleted, or None."""
        for member in self.members.values():
            if reason := self.target.why_keep(member):
                return f"deleting {member.name} is no safe way to kill it: {reason}"
        return None
