"""Starts the services of a user's Compose file as a project of its own, beside the user's stack.

The harness waits up to two minutes for health checks to pass, and then until the nodes answer the
client.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness.core.cluster import ServerSpec
from harness.core.cluster.compose_paths import first_path
from harness.core.cluster.services import service_names, tested_disks
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.protocols import Containers, HasDrivers
from harness.core.server_assertions import ASSERTIONS_FILE
from harness.runtime import disks
from harness.runtime.docker import (
    bind_mounts,
    clients,
    compose,
    compose_config,
    compose_data,
    data_folders,
    sealing,
    subnets,
    user_volumes,
)
from harness.runtime.docker.compose_builds import NOT_BUILT, provide_images
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_data import DATA, DataProcesses, DiskCluster, DiskProcesses
from harness.runtime.docker.compose_images import image_for, image_of
from harness.runtime.docker.compose_nodes import has_container, sentinels
from harness.runtime.docker.compose_services import join_networks
from harness.runtime.docker.data_folders import Choice
from harness.runtime.docker.engine import SERVICE, ContainerStatus, Engine
from harness.runtime.docker.external import ExternalProvisioner, last_words, log_of
from harness.runtime.docker.host_ports import refuse_used_ports
from harness.runtime.docker.owner import RUN, project_of

_POLL_S = 0.1
_TMPFS = {"type": "tmpfs", "device": "tmpfs"}


def find_data(engine: Engine, file: File, containers: Containers, nodes: Sequence[str]) -> Choice:
    """Chooses the data folders, with the images and external volumes that the engine has now."""
    folder = first_path(containers.compose).resolve().parent
    user_volumes.as_bind_mounts(file, engine)
    return data_folders.choose(file, folder, nodes, containers.data, engine.image_volumes)


@dataclass(slots=True)
class ComposeProvisioner(ExternalProvisioner):
    """Provides a cluster of the services of a Compose file, and removes them at the end."""

    file: File = field(default_factory=dict)
    ports: clients.Ports = field(default_factory=dict)
    """The ports that the user's file publishes, with the names of their services."""
    sentinels: Sequence[str] = ()
    upgrade: str = ""
    """The image of ``--upgrade``, which a service may build."""
    originals: dict[str, File] = field(default_factory=dict)
    """Node → its service before the first change of its image or command."""
    composing: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Commands of Compose run one by one, because each of them writes the same file."""

    async def start_containers(self) -> dict[str, str]:
        """Starts the agent and the services. Returns service → container."""
        run_id = self.request.run_id
        paths = await self.calls(compose_config.files_of, self.external.compose)
        self.say(f"{' with '.join(paths)}: building the images and starting the services")
        file = await self._read_and_seal()
        self.sentinels = sentinels(file["services"])
        self.upgrade = image_for(file, self.external.upgrade)
        if self.groups and (network := join_networks(file["services"], self.request.nodes)):
            self.say(f"the nodes share no network, so all of them join {network}")
        taken = [*await self.calls(self.engine.subnets), *subnets.host_routes()]
        fixed = compose.fixed_subnets(file)
        moves = await self.calls(subnets.moves, run_id, fixed, taken, self._claim)
        if moves:
            changes = ", ".join(f"{new} instead of {old}" for old, new in moves.items())
            self.say(f"subnets of the file are in use, so the run uses {changes}")
        file = compose.with_moved_subnets(file, moves)
        volumes = await self._user_volumes(file)
        active = [*file["services"]]
        await self._provide_images(
            file, [name for name in active if has_container(file["services"][name])]
        )
        choice = await self._choose_data(file)
        copies, data = await self._start_agent_and_copy(
            file, volumes, moves, keeps_data=bool(choice)
        )
        self.ports = compose.published_ports(file)
        free = filter(self._claim, subnets.candidates(run_id, [*taken, *fixed, *moves.values()]))
        labels = self.labels("service")
        unpublished = self.request.nodes
        if self.groups and not (self.has_client_network or self.publish):
            unpublished = (*service_names(one for one in self.groups if one.is_default),)
        adapt = partial(compose.for_run, keeps_ports=self._needs_host_ports())
        self.file = await self.calls(adapt, file, unpublished, labels, free, self.publish)
        refuse_used_ports(self.file)
        try:
            done = await self._provide_data(choice, copies, data) if choice else ()
            await self.calls(self._share_assertions)
            await self._up("-d", *(it for it in active if it not in done))
        except EnvironmentFailure as error:
            # Compose names a container that is not healthy only by its id.
            words = str(error)
            for service, container in (await self._services()).items():
                words = words.replace(container[:12], service)
            words, failed = await self._with_exits(words, ())
            raise EnvironmentFailure(words, nodes=failed) from None
        services = await self._services()
        for node in self.request.nodes:
            if node not in services:
                raise NodeFailure(f"Compose did not start {node}", nodes=[node])
        return services

    async def _read_and_seal(self) -> File:
        shared, nodes = self.external.share, self.request.nodes
        file = await self.calls(compose_config.read, self.external.compose, nodes)
        if replaced := [name for name in sealing.outside_networks(file) if name not in shared]:
            self.say(f"the run uses private networks instead of {' '.join(replaced)} (see --share)")
        return compose_data.active_part(sealing.sealed(file, shared), nodes)

    def _needs_host_ports(self) -> bool:
        """Whether the user's code may call ``localhost`` in the host's network."""
        on_host = isinstance(self.request.target, HasDrivers) and not self.has_client_network
        return on_host or sealing.HOST in self.external.share

    def _claim(self, subnet: str) -> bool:
        """Reserves a subnet until the run ends, because Compose creates its network only later."""
        name = re.sub(r"\W", "-", f"harness-subnet-{subnet}")
        return self.engine.claim(name, self.labels("subnet"))

    def _share_assertions(self) -> None:
        """Gives each node a file for its assertions, if the engine sees the folder of the run."""
        folder, services = self.request.folder.resolve(), self.file["services"]
        files = {node: folder / node / ASSERTIONS_FILE for node in self.request.nodes}
        for path in files.values():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch()
            with suppress(OSError):  # Some file systems have no modes.
                path.chmod(0o666)  # Many images have a user of their own.
        if self.engine.has_path(str(folder), self.image, self.labels("probe")):
            for node in files.keys() & services.keys():
                services[node] = compose.with_assertions(services[node], files[node])

    async def _provide_images(self, file: File, names: Sequence[str]) -> None:
        has_image = self.engine.has_image
        if error := await provide_images(file, self.external.compose, names, self.engine):
            for name in names:
                if not await self.calls(has_image, image_of(file, name)):
                    raise EnvironmentFailure(f"the Compose file does not start: {error}")
            self.say(f"{NOT_BUILT} ({error})")

    async def _choose_data(self, file: File) -> Choice | None:
        """The nodes' data folders. None if no fault of the run needs them."""
        request = self.request
        if not request.disks and "membership" not in (request.capabilities or ()):
            return None
        nodes = (request.disks and tested_disks(self.groups)) or request.nodes
        choice = await self.calls(find_data, self.engine, file, self.external, nodes)
        if request.disks and (reason := choice.refusal()):
            raise EnvironmentFailure(f"Disk faults do not work here: {reason}.")
        self.say(choice.describe())
        return choice

    async def _user_volumes(self, file: File) -> dict[Path, str]:
        """Replaces the user's volumes in ``file`` by paths. Returns path → volume to copy."""
        names = {}
        found = await self.calls(user_volumes.as_bind_mounts, file, self.engine)
        for path, volume in found.items():
            names[path] = volume.name
            if volume.options:
                await self._volume(role := f"original-{volume.name}", volume.options)
                names[path] = self.name(role)
        return names

    async def _start_agent_and_copy(
        self,
        file: File,
        volumes: Mapping[Path, str],
        moves: Mapping[str, str],
        *,
        keeps_data: bool,
    ) -> tuple[str, str]:
        """Starts the agent, and replaces the bind mounts in ``file`` by copies.

        Returns the host's paths of the volumes for the copies and for the data, if they are needed.
        """
        folder = (await self.calls(first_path(self.external.compose).resolve)).parent

        def engine_has(path: Path) -> bool:
            labels = self.labels("probe")
            return path in volumes or self.engine.has_path(str(path), self.image, labels)

        # Only now does the file have the mounts of the containers in ``volumes_from``.
        await self.calls(sealing.check, file, folder, self.external.share)
        found = await self.calls(bind_mounts.sources, file, folder, engine_has)
        has_disks = self.request.disks
        copies = await self._volume("copies") if found or keeps_data else ""
        data = await self._volume("data", _TMPFS if has_disks else None) if keeps_data else ""
        agent = await self.start_agent(
            disks=has_disks,
            mounts=[(copies, bind_mounts.COPIES)] if copies else (),
            readable=[
                (volumes.get(source.path, str(source.path)), source.seen_at)
                for source in found
                if source.exists
            ],
            # Only a bind mount can be shared, but only a volume makes the engine mount the tmpfs.
            volumes=[(self.name("data"), "/tmpfs" if has_disks else DATA)] if data else (),
            shared=[(data, DATA)] if has_disks else (),
        )
        done = await bind_mounts.copy(agent, found, moves, folder)
        bind_mounts.use_copies(file, folder, done, copies)
        if done:
            self.say(bind_mounts.describe(done, folder))
        return copies, data

    async def _volume(self, role: str, options: Mapping[str, str] | None = None) -> str:
        create = self.engine.create_volume
        return await self.calls(create, self.name(role), self.labels(role), options)

    async def _provide_data(self, choice: Choice, copies: str, data: str) -> list[str]:
        """Fills the data folders, and lets the file mount them. Returns the services that ran."""
        assert self.agent is not None
        file, first = self.file, compose_data.preparers(self.file, choice)
        initial = partial(compose_data.initial_place, copies)
        await compose_data.create(self.agent, choice)
        for name in (*first, *choice.folders):
            if paths := {str(it.target): initial(it) for it in choice.filled_by(name)}:
                image = image_of(file, name)
                await self.calls(self.engine.fill, image, paths, self.labels("fill"))
        if first:
            self.file = data_folders.redirected(file, choice, initial)
            await self._run_to_end(first)
        kind = DataProcesses
        if self.request.disks:
            await disks.mount(self.agent, {node: f"{DATA}/{node}" for node in choice.folders})
            kind, self.make_cluster = DiskProcesses, DiskCluster
        self.make_processes = partial(
            kind, folders=choice.folders, renew=self._renew, set_command=self._set_command
        )
        for node, folders in choice.folders.items():
            await compose_data.reset(self.agent, node, folders)
        file = compose_data.without(file, first)
        self.file = data_folders.redirected(file, choice, partial(compose_data.place, data))
        return first

    async def _run_to_end(self, names: Sequence[str]) -> None:
        await self._up("-d", *names)
        containers, loop = await self._services(), asyncio.get_running_loop()
        until = loop.time() + compose.START_S
        for name in names:
            inspect = partial(self.engine.inspect, containers[name])
            while (status := await self.calls(inspect)).state != "exited":
                if loop.time() > until:
                    raise EnvironmentFailure(
                        f"Service {name} still runs after {compose.START_S:.0f} s. See "
                        f"services/{name}.log."
                    )
                await asyncio.sleep(_POLL_S)
            if status.exit_code:  # The caller adds its last words.
                raise EnvironmentFailure(f"the Compose file does not start: {name} has failed")

    async def _up(self, *arguments: str) -> None:
        path = self.request.folder.parent / "compose.json"
        project, words = project_of(self.request.run_id), ("up", "--no-build", *arguments)
        async with self.composing:
            error = await compose.execute(self.file, path, project, self.external.compose, *words)
        if error is not None:
            raise EnvironmentFailure(f"the Compose file does not start: {error}")

    async def _set_command(self, node: str, spec: ServerSpec) -> None:
        services = self.file["services"]
        image = services[node]["image"]
        original = self.originals.setdefault(node, services[node]) | {"image": image}
        of_image = await self.calls(self.engine.image_command, image)
        services[node] = compose.with_command(original, spec, of_image)

    async def _renew(self, node: str) -> str:
        # Compose 1 cannot replace a container on Docker 26 or later.
        await self.calls(self.engine.remove, (await self._services())[node])
        await self._up("--no-start", "--no-deps", node)
        return (await self._services())[node]

    async def _services(self) -> dict[str, str]:
        found = await self.calls(self.engine.containers, f"{RUN}={self.request.run_id}")
        return {it.labels[SERVICE]: it.id for it in found if SERVICE in it.labels}

    def keeps_addresses(self) -> bool:
        services = self.file["services"]
        return all(compose.has_fixed_addresses(services[node]) for node in self.request.nodes)

    async def observers(self) -> Sequence[ContainerStatus]:
        """The Sentinels. If they could always reach the master, no partition would replace it."""
        found = await self._services()
        names = [it for it in self.sentinels if it in found and it not in self.request.nodes]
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
        original = self.originals.setdefault(node, services[node])
        image = self.upgrade if new else original["image"]
        policy = "never" if await self.calls(self.engine.has_image, image) else "always"
        services[node] = {**services[node], "image": image, "pull_policy": policy}
        # Many containers ignore SIGTERM, so they are killed soon.
        await self._up("-d", "--no-deps", "-t", "2", node)
        return (await self._services())[node], image

    async def explain(self, failure: NodeFailure) -> NodeFailure:
        """Also names the other services that have failed, because one may found the cluster."""
        first, newline, others = str(failure).partition("\n")
        first, _ = await self._with_exits(first, self.request.nodes)
        return await ExternalProvisioner.explain(self, failure.reworded(first + newline + others))

    async def _with_exits(self, message: str, known: Collection[str]) -> tuple[str, list[str]]:
        """Adds why services have failed, except for those that are ``known`` to the message.

        Returns the message, and the nodes among the added services.
        """
        nodes: list[str] = []
        for service, container in sorted((await self._services()).items()):
            status = await self.calls(self.engine.inspect, container)
            is_node = service in self.request.nodes
            # Further nodes would mostly repeat the message of the first.
            if status.exit_code and service not in known and not (is_node and nodes):
                words = await self.calls(last_words, self.engine, status)
                log = f"nodes/{service}/log.txt" if is_node else f"services/{service}.log"
                code = status.exit_code
                message = message.rstrip(".")
                message += f". Service {service} ended with exit code {code}{words} ({log})"
                if is_node:
                    nodes.append(service)
        return message, nodes

    async def save(self) -> None:
        """Saves the logs of all services, and lists the files on the disks."""
        nodes = {*self.request.nodes} - (self.processes.ended_jobs if self.processes else set())
        if self.agent is not None and self.request.disks:
            await disks.save_listing(self.agent, self.request.folder, "/")
        for service, container in (await self._services()).items():
            if self.processes is not None and service in nodes:
                self.processes.containers[service] = container
                await self.processes.save_log(service)
                continue
            path = self.request.folder / service / "log.txt"
            if service not in nodes:
                path = self.request.folder.parent / "services" / f"{service}.log"
                path.parent.mkdir(exist_ok=True)
            path.write_bytes(await self.calls(log_of, self.engine, container))
