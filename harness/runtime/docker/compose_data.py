"""Keeps the data folders of a Compose file's nodes, so that faults can reach them.

A folder's initial content is collected in the run's volume of copies: from a bind mount, from the
image, and from services that prepare it. The node works on a copy of it in a second volume.

For disk faults, the second volume is a tmpfs, in which the agent mounts a disk for each node. The
engine unmounts a tmpfs volume, with all mounts in it, when its last container ends. That container
is the agent's, so no mount stays on the host even if the agent is killed.

A service that mounts a node's folder uses the same disk, but keeps running when the node loses
power. A replaced member gets the initial content again, in a new container.

A power loss never destroys the files that a folder had before its server started, such as those
written by an init service.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from harness.core.capabilities.power import OtherFile
from harness.core.cluster import ServerSpec
from harness.core.errors import EnvironmentFailure, UsageError
from harness.runtime.disks import Disks
from harness.runtime.docker.bind_mounts import COPIES, COPY_S
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_nodes import is_active
from harness.runtime.docker.data_folders import Choice, Mount
from harness.runtime.docker.external import ExternalCluster, ExternalProcesses
from harness.runtime.transport import ANSWER_S, Agent

DATA = "/data"
"""The folder in which the agent sees the nodes' data."""
COMPLETED = "service_completed_successfully"


def initial_place(copies: str, folder: Mount) -> str:
    """Where a folder's initial content is, if the volume of the copies is at ``copies``."""
    return f"{copies}{folder.source}"


def place(data: str, folder: Mount) -> str:
    """Where a data folder is. On its node's disk, it has the same path as in the container."""
    return f"{data}/{folder.service}{folder.target}"


async def create(agent: Agent, choice: Choice) -> None:
    """Creates the folders for initial content that are no copies of bind mounts."""
    # A server would have created a missing folder itself, so it must be able to write there.
    modes = {initial_place(COPIES, it): 0o777 if it.added else 0o755 for it in choice.all}
    await agent.request("folders", modes=modes)


async def reset(agent: Agent, node: str, folders: Sequence[Mount]) -> int:
    """Gives a node's folders their initial content. Returns the number of removed bytes."""
    pairs = [(initial_place(COPIES, it), place(DATA, it)) for it in folders]
    return int((await agent.request("reset", COPY_S, node=node, folders=pairs))["bytes"])


def needs(file: File, service: str) -> dict[str, str]:
    """The services that a service depends on, each with the condition."""
    needed = file["services"][service].get("depends_on") or ()
    if isinstance(needed, Mapping):
        return {name: it.get("condition", "") for name, it in needed.items()}
    return dict.fromkeys(needed, "")


def active_part(file: File, nodes: Sequence[str]) -> File:
    """A copy of the file without the services that Compose does not start.

    Raises:
        UsageError: one of them is a node, or another service needs it.
    """
    active = {name: it for name, it in file["services"].items() if is_active(it)}
    for name in (*nodes, *(it for one in active for it in needs(file, one))):
        if name not in active:
            raise UsageError(f"The profile of service {name} is not active. Set COMPOSE_PROFILES.")
    return file | {"services": active}


def preparers(file: File, choice: Choice) -> list[str]:
    """The services that must run to their end to give the data folders their initial content."""

    def before(names: Collection[str]) -> set[str]:
        direct = {it for name in names for it in needs(file, name) if it in file["services"]}
        return direct and direct | before(direct)

    nodes = choice.folders.keys()
    waiting = nodes | before(nodes)
    awaited = {it for name in waiting for it, how in needs(file, name).items() if how == COMPLETED}
    folders = choice.all
    writers = {it.service for it in choice.mounts if it.writable and any(map(it.overlaps, folders))}
    found = {it for it in awaited & writers if nodes.isdisjoint({it} | before([it]))}
    return sorted(found | before(found) & awaited)


def without(file: File, done: Collection[str]) -> File:
    """A copy of the file in which no service depends on these ones."""
    services = {}
    for name, service in file["services"].items():
        services[name] = changed = dict(service)
        if isinstance(needed := service.get("depends_on"), Mapping):
            changed["depends_on"] = {key: it for key, it in needed.items() if key not in done}
        elif needed:
            changed["depends_on"] = [it for it in needed if it not in done]
    return {**file, "services": services}


@dataclass(slots=True, kw_only=True)
class DataProcesses(ExternalProcesses):
    """Containers whose data folders the agent keeps.

    Implements :class:`~harness.core.cluster.WipesData`.
    """

    folders: Mapping[str, Sequence[Mount]]
    renew: Callable[[str], Awaitable[str]]
    """Replaces a node's container by a new one that is not started, and returns it."""
    set_command: Callable[[str, ServerSpec], Awaitable[None]]
    """Changes the command of a node's next containers (:func:`.compose.with_command`)."""

    async def wipe(self, node: str, keep: Collection[str]) -> int:  # noqa: ARG002
        """Also replaces the container, because it may hold data outside of its volumes."""
        async with self.locks[node]:
            if (await self.inspect(node)).pid:
                raise EnvironmentFailure(f"{node} cannot be wiped while its server runs")
            if node not in self.folders:
                raise EnvironmentFailure(f"{node} cannot be wiped, because it is trusted")
            removed = await reset(self.agent, node, self.folders[node])
            self.containers[node] = await self.renew(node)
        return removed


class DiskProcesses(DataProcesses):
    """Containers whose data folders are on the agent's disks.

    Implements :class:`~harness.core.cluster.PowerControl`.
    """

    async def power_off(self, node: str) -> int:
        async with self.locks[node]:
            container = self.containers[node]
            # The agent kills the server, because only it can do so during a sync. The engine would
            # take that for a crash, and might restart the container.
            policy = await self.calls(self.engine.set_restart_policy, container, {"Name": "no"})
            try:
                if (await self.inspect(node)).state != "running":
                    # A frozen process does not die before the engine has thawed it.
                    await self.calls(self.engine.kill, container)
                answer = await self.agent.request("power_off", 2 * ANSWER_S, node=node)
                await self.calls(self.engine.wait, container)
            finally:
                await self.calls(self.engine.set_restart_policy, container, policy)
            await self.inspect(node)
        return int(answer["lost"])


class DiskCluster(ExternalCluster):
    """Implements :class:`~harness.core.cluster.HasDisks`."""

    @property
    def disks(self) -> Disks:
        """Injects the disk faults."""
        return Disks(self.processes.agent)

    async def other_files(self, node: str) -> Sequence[OtherFile]:
        """See :class:`~.power.SeesOtherFiles`. Not every engine can tell."""
        processes = self.processes
        with suppress(EnvironmentFailure):
            return await processes.calls(processes.engine.changed_files, processes.containers[node])
        return ()
