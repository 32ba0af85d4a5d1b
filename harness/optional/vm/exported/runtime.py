"""Runs the services of an exported Compose file in namespaces."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import cast

from harness.core.cluster import Cluster, Provision, ServerSpec
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.protocols import Containers
from harness.core.util.tasks import task_group
from harness.optional.vm.exported.project import Project
from harness.runtime.client_network import ClientNetwork
from harness.runtime.controls import Processes
from harness.runtime.netns import NetnsCluster, NetnsRuntime
from harness.runtime.port_forwarder import bind, forward, stop_server
from harness.runtime.transport import ANSWER_S, Agent

_SET_UP_S = 900.0
_HEALTHY_S, _CHECK_S, _BETWEEN_CHECKS_S = 120.0, 30.0, 0.5
_SCRATCH = ".mounts"
"""The empty folder beside the nodes' homes at which the agent mounts the services' files."""


class ExportedRuntime(NetnsRuntime):
    """A runtime for a target whose containers are those of ``project``."""

    _agent_mode = "exported"

    def __init__(self, project: Project) -> None:
        self._project = project
        self.why_nodes = project.why_nodes

    def missing(self) -> str | None:
        return "exported images need root" if os.geteuid() else super().missing()

    def nodes_of(self, containers: Containers, wanted: tuple[str, ...]) -> tuple[str, ...]:  # noqa: ARG002
        return self._project.nodes

    def lacks_data(self, containers: Containers, wanted: tuple[str, ...]) -> str | None:  # noqa: ARG002
        return self._project.lacks_data

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        """Provides a cluster in which all services have started."""
        project = self._project
        request = replace(request, folder=request.folder.resolve())
        if request.disks:
            if project.lacks_data:
                raise EnvironmentFailure(f"Disk faults do not work here: {project.lacks_data}.")
            request.say(project.about_data)
        logs = self._logs(request)
        for folder in (request.folder / _SCRATCH, *(log.parent for log in logs.values())):
            folder.mkdir(parents=True, exist_ok=True)
        async with AsyncExitStack() as stack:
            stack.callback((request.folder / _SCRATCH).rmdir)
            made = await stack.enter_async_context(super().provision(request))
            cluster = cast(NetnsCluster, made)
            plain = cast(Processes, made.processes)
            services = Services(plain.agent, plain.spawn, plain.ended, project=project, logs=logs)
            cluster.processes = services
            addresses = await cluster.agent.request("create", _SET_UP_S)
            if cluster.client_network:
                await self._connect(cluster.client_network, addresses, stack)
            await services.start_all()
            try:
                yield cluster
            except NodeFailure as failure:
                raise await services.explain(failure) from None

    def _logs(self, request: Provision) -> dict[str, Path]:
        others = {
            name: request.folder.parent / f"services/{name}.log" for name in self._project.services
        }
        return others | {name: request.folder / name / "log.txt" for name in request.nodes}

    async def _start_agent(self, agent: Agent, request: Provision) -> None:
        await super()._start_agent(agent, request)
        logs = {name: str(path) for name, path in self._logs(request).items()}
        project = asdict(self._project)
        scratch = str(request.folder / _SCRATCH)
        await agent.request("project", _SET_UP_S, project=project, scratch=scratch, logs=logs)

    async def _connect(
        self, clients: ClientNetwork, addresses: Mapping[str, str], stack: AsyncExitStack
    ) -> None:
        """Lets clients reach the services by their names, and at their published ports."""
        names: dict[str, list[str]] = {}
        for service, settings in self._project.services.items():
            for name in settings.names:
                names.setdefault(name, []).append(addresses[service])
        await clients.add_names(names)
        for published, service, port in self._project.ports:
            connect = partial(_dial, clients, addresses[service], port)
            server = await forward(bind(clients.new_socket(), published), connect)
            stack.push_async_callback(stop_server, server)


async def _dial(
    clients: ClientNetwork, host: str, port: int
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    with clients.new_socket() as made:
        made.setblocking(False)
        await asyncio.get_running_loop().sock_connect(made, (host, port))
        return await asyncio.open_connection(sock=made.dup())


@dataclass(kw_only=True)
class Services(Processes):
    """Starts all services in the order of their dependencies, and controls the nodes."""

    project: Project
    logs: dict[str, Path]
    _starting: dict[str, asyncio.Task[None]] = field(default_factory=dict)
    _healthy: set[str] = field(default_factory=set)

    async def start_all(self) -> None:
        """Raises NodeFailure if a service fails that another one waits for."""
        await self._start_with_needed(self.project.preparers)
        for name in self.project.preparers:
            await self._await_success(name)
        for node in self.project.nodes:
            await self.agent.request("fill", _SET_UP_S, node=node)
        await self._start_with_needed(self.project.services)

    async def launch(self, node: str, spec: ServerSpec) -> None:  # noqa: ARG002
        """Waits until the node is healthy, if it has a health check. It is already running."""
        if self.project.services[node].health:
            await self._await_health(node)

    async def wipe(self, node: str, keep: Collection[str]) -> int:  # noqa: ARG002
        """Gives the node's root and its data folders their initial content."""
        async with self._locks[node]:
            return int((await self.agent.request("renew", _SET_UP_S, node=node))["bytes"])

    async def explain(self, failure: NodeFailure) -> NodeFailure:
        """Also names another service that has failed, because it may found the cluster."""
        for name in self.project.services:
            if name not in self.project.nodes and (code := await self._exit_code(name, 0)):
                other = self._failure(name, f"ended with exit code {code}")
                return failure.reworded(f"{failure}\n{other}")
        return failure

    async def _start_with_needed(self, names: Iterable[str]) -> None:
        """Starts these services and all that they depend on, each only once, and waits for them."""
        async with task_group() as group:
            waiting = [*names]
            while waiting:
                name = waiting.pop(0)
                if name not in self._starting:
                    self._starting[name] = group.create_task(self._start_service(name))
                    waiting += self.project.services[name].needs

    async def _start_service(self, name: str) -> None:
        """Starts a service as soon as each of its dependencies meets its condition."""
        service = self.project.services[name]
        for needed, condition in service.needs.items():
            await self._starting[needed]
            if condition == "service_healthy":
                await self._await_health(needed)
            elif condition == "service_completed_successfully":
                await self._await_success(needed)
        start = super().launch if name in self.project.nodes else self.spawn
        await start(name, ServerSpec(service.command))

    async def _await_success(self, name: str) -> None:
        if (code := await self._exit_code(name, _SET_UP_S)) is None:
            raise self._failure(name, f"still runs after {_SET_UP_S:.0f} s")
        if code:
            raise self._failure(name, f"ended with exit code {code}")

    async def _await_health(self, name: str) -> None:
        """Repeats the health check of a service until it passes, unless it has passed before."""
        if not self.project.services[name].health:
            words = f"Service {name} must become healthy. Give it a healthcheck."
            raise NodeFailure(words, nodes=[name])
        now = asyncio.get_running_loop().time
        until = now() + _HEALTHY_S
        check = partial(self.agent.request, "healthy", _CHECK_S + ANSWER_S, timeout_s=_CHECK_S)
        async with self._locks[name]:
            while name not in self._healthy:
                answer = await check(service=name)
                if answer["healthy"]:
                    break
                code = await self._exit_code(name, timeout_s=_BETWEEN_CHECKS_S)
                if code is not None:
                    raise self._failure(name, f"ended with exit code {code}")
                if now() > until:
                    raise self._failure(name, f"is not healthy after {_HEALTHY_S:.0f} s")
            self._healthy.add(name)

    async def _exit_code(self, name: str, timeout_s: float) -> int | None:
        """Waits up to ``timeout_s`` for a service to exit. Returns its code, or else None."""
        ended = await self.agent.request(
            "ended", timeout_s + ANSWER_S, service=name, timeout_s=timeout_s
        )
        return cast("int | None", ended["code"])

    def _failure(self, name: str, what: str) -> NodeFailure:
        last = self.logs[name].read_text("utf-8", "replace").strip().rpartition("\n")[2]
        log = f"Its log ends with: {last}" if last else "Its log is empty."
        return NodeFailure(f"Service {name} {what}. {log}", nodes=[name])
