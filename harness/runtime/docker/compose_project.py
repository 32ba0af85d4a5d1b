"""Starts the services of a user's Compose file as a project of its own, beside the user's stack."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.agent.machines import listening_ports
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.runtime.docker import bind_mounts, clients, compose, subnets
from harness.runtime.docker.compose_nodes import sentinels
from harness.runtime.docker.engine import SERVICE, ContainerStatus
from harness.runtime.docker.external import ExternalProvisioner, log_of
from harness.runtime.docker.owner import RUN


@dataclass(slots=True)
class ComposeProvisioner(ExternalProvisioner):
    """Provides a cluster of the services of a Compose file, and removes them at the end."""

    file: compose.File = field(default_factory=dict)
    ports: clients.Ports = field(default_factory=dict)
    """The ports that the user's file publishes, with the names of their services."""
    images: dict[str, str] = field(default_factory=dict)
    """Node → its original image. Contains only nodes whose container was created again."""

    async def start_containers(self) -> dict[str, str]:
        """Starts the agent and the services. Returns service → container."""
        run_id = self.request.run_id
        self.say(f"{self.external.compose}: building its images and starting its services")
        file = await self.calls(compose.read, self.external.compose)
        taken = [*await self.calls(self.engine.subnets), *subnets.host_routes()]
        moves = subnets.moves(run_id, compose.fixed_subnets(file), taken)
        if moves:
            changes = ", ".join(f"{new} instead of {old}" for old, new in moves.items())
            self.say(f"subnets of the file are in use, so the run uses {changes}")
        file = compose.with_moved_subnets(file, moves)
        await self._start_agent_and_copy(file, moves)
        self.ports = compose.published_ports(file)
        # Clients in the host's network would reach the program that has the port now.
        used = listening_ports() if self.has_client_network else ()
        free = subnets.candidates(run_id, [*taken, *compose.fixed_subnets(file)])
        labels = self.labels("service")
        self.file = compose.for_run(file, self.request.nodes, labels, free, self.publish, used)
        try:
            await self._up()
        except EnvironmentFailure as error:
            # Compose names a container that is not healthy only by its id.
            words = str(error)
            for service, container in (await self._services()).items():
                words = words.replace(container[:12], service)
            raise EnvironmentFailure(words) from None
        services = await self._services()
        for node in self.request.nodes:
            if node not in services:
                raise NodeFailure(f"Compose did not start {node}")
        return services

    async def _start_agent_and_copy(self, file: compose.File, moves: Mapping[str, str]) -> None:
        """Starts the agent, and replaces the bind mounts in ``file`` by copies."""
        folder = (await self.calls(Path(self.external.compose).resolve)).parent
        await self.calls(bind_mounts.bind_external_volumes, file, self.engine.volume_path)
        found = bind_mounts.sources(file, folder)
        if not found:
            await self.start_agent()
            return
        labels = self.labels("copies")
        volume = await self.calls(self.engine.create_volume, self.name("copies"), labels)
        agent = await self.start_agent(
            mounts=[(volume, bind_mounts.COPIES)],
            readable=[(str(it.path), it.seen_at) for it in found if it.exists],
        )
        done = await bind_mounts.copy(agent, found, moves)
        bind_mounts.use_copies(file, folder, done, volume)
        if done:
            self.say(bind_mounts.describe(done, folder))

    async def _up(self, *services: str) -> None:
        path = self.request.folder.parent / "compose.json"
        path.write_text(json.dumps(self.file, indent=2) + "\n")
        project = f"harness-{self.request.run_id}"
        await compose.start(path, project, self.external.compose, self.say, *services)

    async def _services(self) -> dict[str, str]:
        found = await self.calls(self.engine.containers, f"{RUN}={self.request.run_id}")
        return {it.labels[SERVICE]: it.id for it in found if SERVICE in it.labels}

    async def observers(self) -> Sequence[ContainerStatus]:
        """The Sentinels. If they could always reach the master, no partition would replace it."""
        found = await self._services()
        names = sentinels(self.file["services"])
        names = [it for it in names if it in found and it not in self.request.nodes]
        if names:
            self.say(f"in partitions, the Sentinels {' '.join(names)} stay with the majority")
        return [await self.calls(self.engine.inspect, found[it]) for it in names]

    async def published_ports(self) -> clients.Ports:
        names = {}
        for service, container in (await self._services()).items():
            status = await self.calls(self.engine.inspect, container)
            if status.networks:
                names[service], self.members[status.name] = status.name, status
        return {it: (names[name], port) for it, (name, port) in self.ports.items() if name in names}

    async def recreate(self, node: str, new: bool) -> tuple[str, str]:
        """Lets Compose replace a node's container by one with another image. The volumes stay."""
        services = self.file["services"]
        image = self.external.upgrade if new else self.images.get(node, "")
        self.images.setdefault(node, services[node].get("image", ""))
        services[node] = {**services[node], "image": image}
        await self._up(node)
        return (await self._services())[node], image

    async def explain(self, failure: NodeFailure) -> NodeFailure:
        """Also names the other services that have failed, because one may found the cluster."""
        first, newline, others = str(failure).partition("\n")
        for service, container in (await self._services()).items():
            code = (await self.calls(self.engine.inspect, container)).exit_code
            if code and service not in self.request.nodes:
                first += f". Service {service} ended with exit code {code} (services/{service}.log)"
        return await ExternalProvisioner.explain(self, NodeFailure(first + newline + others))

    async def save(self) -> None:
        """Saves the logs of all services."""
        for service, container in (await self._services()).items():
            path = self.request.folder / service / "log.txt"
            if service not in self.request.nodes:
                path = self.request.folder.parent / "services" / f"{service}.log"
                path.parent.mkdir(exist_ok=True)
            path.write_bytes(await self.calls(log_of, self.engine, container))
