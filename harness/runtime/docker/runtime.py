"""The Docker runtime: checks the engine, provides clusters and removes what dead runs left."""

from __future__ import annotations

import asyncio
import secrets
import shlex
import socket
import threading
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing
from dataclasses import replace
from functools import cache, partial
from itertools import chain

from harness.core.cluster import Cluster, Place, Provision
from harness.core.cluster.compose_paths import first_path
from harness.core.cluster.services import Service, service_names
from harness.core.errors import EnvironmentFailure, unknown
from harness.core.platforms import is_linux, or_netns
from harness.core.programs import Program
from harness.core.protocols import Containers, ExternalContainers
from harness.core.results.outline import Launch
from harness.core.traits import RuntimeTraits
from harness.core.util.dry_run import skips
from harness.runtime.controls import TOOLS, ChoosesShaper, why_unavailable
from harness.runtime.docker import (
    compose,
    compose_config,
    external,
    images,
    leftovers,
    programs,
    sealing,
)
from harness.runtime.docker.attached import AttachedTransport, agent_container
from harness.runtime.docker.cluster import HOME, NodeProvisioner, node_user
from harness.runtime.docker.compose_builds import provide_images
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import image_of, users_image
from harness.runtime.docker.compose_nodes import choose, sentinels
from harness.runtime.docker.compose_project import ComposeProvisioner, find_data
from harness.runtime.docker.compose_services import declares_server, group_services, with_replicas
from harness.runtime.docker.data_folders import Mount
from harness.runtime.docker.engine import Engine, EngineFailure, EngineInfo
from harness.runtime.docker.owner import Owner, labels
from harness.runtime.docker.provisioner import Provisioner, provisioned
from harness.runtime.netns import groups
from harness.runtime.transport import Agent

_CONNECT_S = 3
_PROBE_S = 20.0
_CREATE_S = 0.5
"""The pause after each search for leftovers, in seconds.

In this time, the engine may still create a container that a killed run requested.
"""
_ROUNDS = 4
"""How many times to search for leftovers.

Without a limit, the search would never end if an object cannot be removed.
"""

_probed: dict[tuple[str, str, str], Mapping[str, str | None]] = {}
"""The results of :func:`_probe`, by the engine's address, the image and the shaper."""


class DockerRuntime(ChoosesShaper):
    """Implements :class:`~harness.core.cluster.Runtime`. Connects to an engine only when necessary.

    ``publish``: should clients use ports that are published on this host's loopback? By default
    they do only if the engine keeps its containers in a virtual machine.
    """

    name = "docker"

    def __init__(self, publish: bool | None = None) -> None:
        self._publish = publish
        self.why_nodes = ""
        self._abilities: Mapping[str, str | None] | None = None
        self._read = cache(compose_config.read)
        self._lacks_data = cache(partial(_lacks_data, self._read))

    def missing(self) -> str | None:
        try:
            with closing(Engine.connect(_CONNECT_S)) as engine:
                return _why_unusable(engine)
        except EngineFailure as error:
            return str(error)

    def lacks(self, capability: str) -> str | None:
        """The reason why a capability does not work here. None if it works or if this is unknown.

        To find out, this starts a temporary agent, which tries its tools. The agent needs the
        nodes' image. Before the first run this image does not exist, so a missing tool is only
        reported when the cluster is created.
        """
        unasked = dict.fromkeys(TOOLS)
        reason = why_unavailable(capability, unasked, self.shaper)
        if reason is not None or why_unavailable(capability, dict.fromkeys(TOOLS, "x")) is None:
            return reason
        if self._abilities is None and not skips("whether containers here lack a tool for a fault"):
            with closing(Engine.connect()) as engine:
                self._abilities = _probe(engine, self.shaper) or unasked
        return why_unavailable(capability, self._abilities or unasked, self.shaper)

    def lacks_program(self, program: Program) -> str | None:
        with closing(Engine.connect()) as engine:
            return programs.lacking(engine, program)

    def program_version(self, program: Program) -> str | None:
        with closing(Engine.connect()) as engine:
            return programs.version(engine, program)

    def nodes_of(self, containers: Containers, wanted: tuple[str, ...]) -> tuple[str, ...]:
        if containers.compose:
            file = self._read(containers.compose)
            self.why_nodes = "" if wanted else choose(file.get("services") or {}).why
            nodes = compose.nodes(file, wanted)
            _check_project(file, containers)
            return nodes
        with closing(Engine.connect()) as engine:
            found = external.find(engine, containers.names)
        for name in wanted:
            if name not in found:
                raise unknown("container", name, found)
        return wanted or tuple(found)

    def find_services(
        self, containers: Containers, wanted: tuple[str, ...], is_asked: bool
    ) -> tuple[Service, ...]:
        """See :class:`~harness.core.traits.RuntimeTraits`."""
        file = self._read(containers.compose)
        services = group_services(named := file.get("services") or {}, wanted)
        nodes = tuple(service_names(services))
        # Sentinels stay with the majority of all nodes, so other services must not count.
        is_one_cluster = wanted or len(services) < 2 or sentinels(named)
        if is_one_cluster and not is_asked and named.keys() >= {*nodes}:
            return ()
        compose.nodes(file := with_replicas(file, nodes), nodes)
        _check_project(file, containers)
        return _with_folders(file, containers, services)

    def lacks_data(self, containers: Containers, wanted: tuple[str, ...]) -> str | None:
        if not containers.compose:
            return "running containers cannot get other disks. Start them with --compose"
        return self._lacks_data(containers, wanted)

    def places(self, request: Provision) -> Sequence[Place]:
        """See :class:`~harness.core.traits.RuntimeTraits`. The start chooses a free subnet."""
        return [replace(place, home=HOME) for place in RuntimeTraits().places(request)]

    def launches(self, containers: Containers, nodes: tuple[str, ...]) -> Mapping[str, Launch]:
        """See :class:`~harness.core.traits.RuntimeTraits`."""
        if not containers.compose:
            return {}
        file = with_replicas(self._read(containers.compose), nodes)
        with closing(Engine.connect()) as engine:
            folders = find_data(engine, file, containers, nodes).all
            return {node: _launch(engine, file, node, folders) for node in nodes}

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        with closing(await asyncio.to_thread(Engine.connect)) as engine:
            if reason := await asyncio.to_thread(_why_unusable, engine):
                raise EnvironmentFailure(f"runtime docker: {reason}")
            loop = asyncio.get_running_loop()

            def say(line: str) -> None:
                loop.call_soon_threadsafe(request.say, line)

            await asyncio.to_thread(_clean_up, engine, say)
            image = await _ensure_image(engine, say)
            info = await asyncio.to_thread(engine.info)
            in_vm = _in_virtual_machine(info)
            if in_vm:
                say(f"times in the nodes' traces are those of {info.system}'s virtual machine")
            publish = in_vm if self._publish is None else self._publish
            if isinstance(request.target, ExternalContainers):
                containers = request.target.containers
                kind = ComposeProvisioner if containers.compose else external.ExternalProvisioner
                provisioner: Provisioner = kind(
                    engine, request, image, say, publish, external=containers
                )
            else:
                image, folders = await asyncio.to_thread(
                    programs.provide, engine, image, request.target, say
                )
                if folders and publish:
                    raise EnvironmentFailure(
                        f"{info.system} keeps nodes in a virtual machine, which cannot run "
                        "programs of this host: use --runtime netns, --compose, or the harness's "
                        "container (see docs/container.md)"
                    )
                provisioner = NodeProvisioner(
                    engine, request, image, say, publish, user=node_user(), folders=folders
                )
            async with provisioned(provisioner) as cluster:
                yield cluster

    def leftovers(self) -> Sequence[str]:
        with closing(Engine.connect()) as engine:
            return [*map(leftovers.describe, chain(*leftovers.dead_runs(engine).values()))]

    def clean(self) -> Sequence[str]:
        """Removes what dead runs left, and returns a description of each removed object."""
        with closing(Engine.connect()) as engine:
            return _remove_dead_runs(engine)

    def old_images(self) -> Sequence[str]:
        with closing(Engine.connect()) as engine:
            return [*map(leftovers.describe_old, leftovers.old_images(engine))]

    def remove_old_images(self) -> Sequence[str]:
        with closing(Engine.connect()) as engine:
            return leftovers.remove_old_images(engine)


async def _ensure_image(engine: Engine, say: Callable[[str], None]) -> str:
    """Returns the name of the nodes' image. A cancellation also ends a pull."""
    stop = threading.Event()
    try:
        return await asyncio.to_thread(images.ensure, engine, say, stop)
    finally:
        stop.set()


def _check_project(file: File, containers: Containers) -> None:
    """Raises an error for a project that no run could test, before anything is built."""
    sealing.check(file, first_path(containers.compose).resolve().parent, containers.share)
    if not containers.upgrade:
        return
    with closing(Engine.connect()) as engine:
        # Compose 1 reads ContainerConfig of an image, which this version of the API has dropped.
        if engine.has_api("1.45") and compose_config.is_version_1():
            raise EnvironmentFailure(
                "--upgrade does not work with docker-compose 1 on Docker 26 or later. Install "
                f"{compose_config.PLUG_IN}."
            )


def _lacks_data(
    read: Callable[[str], File], containers: Containers, wanted: tuple[str, ...]
) -> str | None:
    file = with_replicas(read(containers.compose), wanted)
    nodes = compose.nodes(file, wanted)
    with closing(Engine.connect()) as engine:
        if not (lacking := find_data(engine, file, containers, nodes).lacking):
            return None
        error = _provide_images(engine, file, containers.compose, lacking)
        if not all(engine.has_image(image_of(file, it)) for it in lacking):
            return None if skips("") else f"the image of a node is missing ({error})"
        return find_data(engine, file, containers, nodes).refusal()


def _provide_images(engine: Engine, file: File, path: str, names: list[str]) -> str | None:
    """Only the current images show whether they declare volumes."""
    providing = provide_images(file, path, names, engine)
    with ThreadPoolExecutor(1) as pool:  # The caller may have an event loop.
        return pool.submit(asyncio.run, providing).result()


def _launch(engine: Engine, file: File, node: str, folders: Sequence[Mount]) -> Launch:
    service, image = file["services"][node], image_of(file, node)
    parts = (service.get(key) or () for key in ("entrypoint", "command"))
    words = [*chain(*(shlex.split(part) if isinstance(part, str) else part for part in parts))]
    data = tuple(str(folder.target) for folder in folders if folder.service == node)
    return Launch(
        image=users_image(file, node), command=(*(words or engine.image_command(image)),), data=data
    )


def _with_folders(
    file: File, containers: Containers, services: tuple[Service, ...]
) -> tuple[Service, ...]:
    """Marks the services with data folders. The others are trusted, unless no service has any."""
    nodes = [*service_names(services)]
    # A job or a sidecar may mount the folder of a cluster's node, which still owns it.
    clusters = (
        one
        for one in services
        if len(one.nodes) > 1 or declares_server(file["services"][one.nodes[0]])
    )
    owners = [*service_names(one for one in clusters if one.is_default)]
    with closing(Engine.connect()) as engine:
        missing = [node for node in nodes if not engine.has_image(image_of(file, node))]
        _provide_images(engine, file, containers.compose, missing)
        folders = find_data(engine, file, containers, nodes).all
        folders += find_data(engine, file, replace(containers, data=()), owners).all
    having = {folder.service for folder in folders}
    marked = (replace(one, has_folder=not having.isdisjoint(one.nodes)) for one in services)
    return tuple(replace(one, trusted=bool(having) and not one.has_folder) for one in marked)


def _in_virtual_machine(info: EngineInfo) -> bool:
    """Are the containers in a virtual machine, so that clients need published ports?"""
    return info.system == "Docker Desktop" or not is_linux()


def _why_unusable(engine: Engine) -> str | None:
    if not engine.is_local:
        return (
            f"the engine at {engine.address} is on another host, but the nodes' homes are folders "
            f"of this one: use an engine here{or_netns()}"
        )
    info = engine.info()
    if info.kind != "linux":
        return f"the engine runs {info.kind} containers: switch it to Linux containers"
    if info.rootless:
        return (
            "the engine is rootless, so the harness cannot change its containers' networks: use "
            f"an engine that runs as root{or_netns()}"
        )
    interfaces = {name for _, name in socket.if_nameindex()}
    if not _in_virtual_machine(info) and engine.bridge() not in {None, *interfaces}:
        return (
            "the engine's containers cannot be reached from here: if this is a container, start it "
            "with --network host; or use --runtime netns"
        )
    return None


def _remove_dead_runs(engine: Engine) -> list[str]:
    removed = groups.remove_orphaned()
    # The engine may still create an object that a killed run requested.
    for _ in range(_ROUNDS):
        found = leftovers.dead_runs(engine)
        if not found:
            break
        for run_id in found:
            removed += leftovers.remove(engine, run_id)
        time.sleep(_CREATE_S)
    return removed


def _clean_up(engine: Engine, say: Callable[[str], None]) -> None:
    """Removes what dead runs left, before a new run. Reports a failure, but does not raise it."""
    try:
        removed = _remove_dead_runs(engine)
    except EnvironmentFailure as error:
        say(f"cannot remove what dead runs left: {error}")
        return
    if removed:
        say(f"removed what dead runs left: {', '.join(removed)}")


def _probe(engine: Engine, shaper: str) -> Mapping[str, str | None] | None:
    """Tests which of the agent's tools work in a container.

    Returns tool → None, or the reason why it does not work. Returns None if there is no image for
    the container. A process tests each image only once, because a suite plans hundreds of runs.
    """
    image = images.existing(engine)
    if image is None:
        return None
    key = engine.address, image, shaper
    if key not in _probed:
        # The caller may have an event loop, so run this one in another thread.
        with ThreadPoolExecutor(1) as pool:
            _probed[key] = pool.submit(asyncio.run, _abilities(engine, image, shaper)).result()
    return _probed[key]


async def _abilities(engine: Engine, image: str, shaper: str) -> Mapping[str, str | None]:
    probe = f"probe-{secrets.token_hex(4)}"
    spec = agent_container(
        f"harness-{probe}", image, labels(probe, Owner.here(), "probe"), disks=True
    )
    container = engine.create(spec)
    agent = Agent(AttachedTransport(engine.attach(container)))
    try:
        engine.start(container)
        await agent.start()
        hello = await agent.request("hello", _PROBE_S, probe=True, shaper=shaper)
        return dict(hello["lacks"])
    except EnvironmentFailure as error:
        raise EngineFailure(f"the agent does not run in a container here: {error}") from None
    finally:
        await agent.close()
        engine.remove(container)
