"""The base class for code that creates a cluster of containers.

It starts an agent in a container beside the nodes, and removes everything at the end.
"""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace

from harness.core.cluster import Cluster, Provision
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.util.tasks import shielded
from harness.runtime import client_network
from harness.runtime.client_network import ClientNetwork
from harness.runtime.docker import clients, leftovers
from harness.runtime.docker.attached import AttachedTransport, agent_container
from harness.runtime.docker.calls import Calls
from harness.runtime.docker.engine import ContainerSpec, ContainerStatus, Engine
from harness.runtime.docker.owner import Owner, labels
from harness.runtime.transport import Agent


@dataclass(slots=True)
class Provisioner:
    """Creates a cluster and removes it. Everything it creates carries the run's label."""

    engine: Engine
    request: Provision
    image: str
    """The image of the agent and of the harness's own nodes."""
    say: Callable[[str], None]
    """Receives a line for the user. May be called from any thread."""
    publish: bool
    """Must clients use published ports, because this host cannot reach the nodes' addresses?"""
    calls: Calls = field(default_factory=Calls)
    owner: Owner = field(default_factory=Owner.here)
    agent: Agent | None = None
    sockets: list[socket.socket] = field(default_factory=list)
    clients: ContainerStatus | None = None
    """The container in whose network the clients live."""
    stack: AsyncExitStack = field(default_factory=AsyncExitStack)
    """Ends the clients' network."""

    async def build(self) -> Cluster:
        """Creates the cluster. The caller has to call :meth:`end` even if this fails.

        Raises:
            EnvironmentFailure: the cluster cannot be created.
        """
        raise NotImplementedError

    async def save(self) -> None:
        """Saves data that would be lost with the containers, such as logs."""

    async def explain(self, failure: NodeFailure) -> NodeFailure:
        """Adds what the user can do about nodes that do not start."""
        return failure

    def name(self, what: str) -> str:
        """The name for a container, network or volume of this run. It ends with ``what``."""
        return f"harness-{self.request.run_id}-{what}"

    def labels(self, role: str, node: str = "") -> dict[str, str]:
        """The labels for a container, network or volume of this run."""
        return labels(self.request.run_id, self.owner, role, node)

    async def start_agent(
        self,
        *,
        disks: bool = False,
        mounts: Sequence[tuple[str, str]] = (),
        readable: Sequence[tuple[str, str]] = (),
        volumes: Sequence[tuple[str, str]] = (),
        shared: Sequence[tuple[str, str]] = (),
    ) -> Agent:
        """Starts the agent in a container that has these mounts (:class:`ContainerSpec`)."""
        spec = agent_container(self.name("agent"), self.image, self.labels("agent"), disks=disks)
        spec = replace(spec, mounts=tuple(mounts), readable=tuple(readable))
        spec = replace(spec, volumes=tuple(volumes), shared=tuple(shared))
        container = await self.calls(self.engine.create, spec)
        self.agent = Agent(AttachedTransport(await self.attach(container)))
        await self.calls(self.engine.start, container)
        await self.agent.start()
        return self.agent

    @property
    def has_client_network(self) -> bool:
        """Whether the clients should live in the cluster's network."""
        return client_network.is_wanted(self.request) and not self.publish

    async def start_clients(self, networks: Sequence[str]) -> None:
        """Starts the container in whose network the clients live, if they need one."""
        if not self.has_client_network:
            return
        spec = ContainerSpec(
            name=self.name("clients"),
            image=self.image,
            command=("cat",),
            labels=self.labels("clients"),
            network=networks[0],
        )
        try:
            container = await self.calls(self.engine.create, spec)
            for network in networks[1:]:
                await self.calls(self.engine.join, container, network)
            await self.attach(container)
            await self.calls(self.engine.start, container)
        except EnvironmentFailure as error:
            self.say(f"clients reach the nodes only at node.address(): {error}")
        else:
            self.clients = await self.calls(self.engine.inspect, container)

    def client_addresses(self, gateways: Sequence[str]) -> str:
        """All addresses from which clients connect, separated by commas."""
        status = self.clients
        pairs = [*status.networks.values(), *status.ipv6.values()] if status else []
        own = [address for address, _ in pairs]
        return ",".join(dict.fromkeys(filter(None, [*gateways, *own])))

    async def enter_clients(self, names: Mapping[str, Sequence[str]]) -> ClientNetwork | None:
        """Lets clients live in the network of their container, where they resolve ``names``."""
        if self.clients is None or self.agent is None:
            return None
        channel = self.stack.enter_context(await clients.open_channel(self.agent, self.clients.pid))
        entered = client_network.entered(self.agent, channel, names, self.say)
        return await self.stack.enter_async_context(entered)

    async def attach(self, container: str) -> socket.socket:
        """Connects to a container's standard input, which is closed when the harness ends."""

        def connect() -> socket.socket:
            # Keep the socket in the thread, because the connection is made even if the caller was
            # cancelled.
            self.sockets.append(self.engine.attach(container))
            return self.sockets[-1]

        return await self.calls(connect)

    async def end(self) -> str:
        """Removes everything that was created. Each step is taken even if an earlier one fails.

        Returns:
            What could not be removed, or an empty text.
        """
        problem = ""

        async def remove() -> None:
            nonlocal problem
            try:
                await self.calls(leftovers.remove, self.engine, self.request.run_id)
            except EnvironmentFailure as error:
                problem = str(error)

        async with AsyncExitStack() as steps:  # in reverse order
            steps.push_async_callback(remove)
            await self.calls.settle()
            for attached in self.sockets[::-1]:
                steps.callback(attached.close)
            if self.agent is not None:
                steps.push_async_callback(self.agent.close)
            steps.push_async_callback(self.stack.aclose)
            try:
                await self.save()
            except (EnvironmentFailure, OSError) as error:
                self.request.say(f"not all logs were saved: {error}")
        return problem


@asynccontextmanager
async def provisioned(provisioner: Provisioner) -> AsyncIterator[Cluster]:
    """Provides a cluster while the ``with`` block runs, and removes everything afterwards.

    Raises:
        EnvironmentFailure: the cluster cannot be created, or something could not be removed.
    """
    try:
        try:
            yield await provisioner.build()
        except NodeFailure as failure:
            with suppress(EnvironmentFailure):
                failure = await provisioner.explain(failure)
            raise failure from None
    except BaseException as error:
        if problem := await shielded(provisioner.end()):
            error.add_note(f"left behind: {problem}")
        raise
    if problem := await shielded(provisioner.end()):
        raise EnvironmentFailure(f"left behind: {problem} (run `harness clean`)")
