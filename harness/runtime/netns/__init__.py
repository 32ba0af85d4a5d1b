"""Nodes as network namespaces.

They need no image, no daemon and no privileges, and start in a fraction of a second.

The agent creates them inside namespaces of its own, so the host's network is never changed and runs
cannot disturb each other. The kernel removes everything when the agent ends, and the agent ends
with the harness.
"""

from __future__ import annotations

import asyncio
import functools
import json
import os
import socket
import stat
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from harness.agent.disk.temporary import HOMES, LONGEST_HOME
from harness.agent.network import bridge
from harness.core.cluster import Cluster, Place, Provision, ServerSpec
from harness.core.cluster.nodes import SHARED
from harness.core.errors import EnvironmentFailure
from harness.core.platforms import needs_linux
from harness.core.programs import programs_of
from harness.core.traits import TargetTraits
from harness.core.util.children import last_lines
from harness.runtime import client_network, disks
from harness.runtime.controls import (
    AgentCluster,
    ChoosesShaper,
    Processes,
    Resources,
    prepare_network,
    why_unavailable,
)
from harness.runtime.netns import environment, groups
from harness.runtime.port_forwarder import PortForwarder
from harness.runtime.programs import run
from harness.runtime.set_up_signs import save_signs
from harness.runtime.transport import HARNESS, Agent, SubprocessTransport, agent_command

_PROBE_S = 20.0


@dataclass(slots=True)
class NetnsCluster(AgentCluster):
    """A cluster whose nodes are network namespaces on this host.

    Implements :class:`~harness.core.cluster.Cluster`.
    """

    forwarder: PortForwarder
    homes: Mapping[str, str]
    """The path at which each server finds its home."""
    runtime: str = "netns"

    def place(self, node: str) -> Place:
        """The paths and addresses that the node's server uses.

        They include the harness's own Python, because a node sees the host's files.
        """
        return _place(node, self.addresses, self.homes)

    def address(self, node: str, port: int) -> tuple[str, int]:
        return self.forwarder.address(node, self.request.localhost.own_port(node, port))

    async def bound_addresses(self) -> Mapping[str, Sequence[tuple[str, int]]]:
        """See :class:`~harness.core.traits.ClusterTraits`."""
        if not TargetTraits.of(self.request.target).inherits_environment:  # There is no --server.
            return {}
        found = (await self.agent.request("bound"))["nodes"]
        return {node: [(host, port) for host, port in found[node]] for node in found}

    async def dial(
        self, node: str, port: int, timeout_s: float
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a port of a node.

        The agent creates the socket inside the cluster's network, because this process is outside
        of it.
        """
        port = self.request.localhost.own_port(node, port)
        async with asyncio.timeout(timeout_s):
            passed = await self.agent.pass_socket()
            try:
                passed.setblocking(False)
                loop = asyncio.get_running_loop()
                await loop.sock_connect(passed, (self.addresses[node], port))
                return await asyncio.open_connection(sock=passed)
            except BaseException:
                passed.close()
                raise


class NetnsRuntime(ChoosesShaper):
    """Implements :class:`~harness.core.cluster.Runtime`."""

    name = "netns"
    guards_memory = True
    _agent_mode = "cluster"

    def missing(self) -> str | None:
        """The reason why this runtime does not work here. None if it works.

        Creates namespaces, a bridge and a node to find out, and removes them at once.
        """
        return _abilities(self.shaper)[0]

    def lacks(self, capability: str) -> str | None:
        """The reason why a capability does not work here. None if it works.

        The agent's tools are tested only once per process.
        """
        missing, abilities = _abilities(self.shaper)
        return missing or why_unavailable(capability, abilities, self.shaper)

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        """Provides a cluster while the ``async with`` block runs. Then kills its processes."""
        groups.remove_orphaned()
        request = replace(request, folder=request.folder.resolve())
        _make_homes(request)
        homes = self._homes(request)
        is_private = self._is_private(request)
        async with AsyncExitStack() as stack:
            # The agent passes single sockets over one pair, and those of clients over the other.
            pairs = [socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET) for _ in range(2)]
            passed, channel = (stack.enter_context(ours) for ours, _ in pairs)
            with pairs[0][1] as first, pairs[1][1] as second:
                inherited = first.fileno(), second.fileno()
                command = agent_command(
                    sys.executable, HARNESS, self._agent_mode, str(inherited[0])
                )
                if is_private:
                    command.append(str(request.folder))
                agent = Agent(await SubprocessTransport.start(command, inherited), passed)
            stack.push_async_callback(agent.close)
            if request.disks:
                stack.push_async_callback(disks.save_listing, agent, request.folder)
            await self._start_agent(agent, request)
            if self._is_linked(request):
                await agent.request("link_homes", folder=str(request.folder))
            cluster = await _build(agent, request, homes, self._short_homes(request))
            cluster.guards_memory = self.guards_memory
            if TargetTraits.of(request.target).inherits_environment:
                await agent.request("watch_set_up")
                stack.push_async_callback(save_signs, agent, request.folder)
            if client_network.is_wanted(request):
                await agent.request("clients", channel=inherited[1])
                names = {node: [address] for node, address in cluster.addresses.items()}
                cluster.client_network = await stack.enter_async_context(
                    client_network.entered(agent, channel, names, request.say)
                )
                if request.localhost.ports and cluster.client_network is None:
                    # A redirect would lead clients to whatever listens on this host.
                    raise EnvironmentFailure(
                        "--localhost needs clients in the cluster's network. Run as root."
                    )
            async with cluster.forwarder.running(cluster.dial, cluster.client_network):
                yield cluster

    def _is_private(self, request: Provision) -> bool:
        return self._agent_mode == "cluster" and _needs_second_path(request)

    def _homes(self, request: Provision) -> list[tuple[str, str]]:
        folder = HOMES if self._is_private(request) else request.folder
        return [(node, str(folder / node)) for node in request.nodes]

    def _is_linked(self, request: Provision) -> bool:
        is_long = any(len(os.fsencode(home)) > LONGEST_HOME for _, home in self._homes(request))
        can_link = self._agent_mode == "cluster" and HOMES.parent.is_dir()
        is_foreign = environment.is_inherited(request.target)
        return is_long and can_link and is_foreign and not self._is_private(request)

    def _short_homes(self, request: Provision) -> dict[str, str]:
        """The paths that the servers get."""
        if self._is_linked(request):
            return {node: str(HOMES / node) for node in request.nodes}
        return dict(self._homes(request))

    def places(self, request: Provision) -> Sequence[Place]:
        """See :class:`~harness.core.traits.RuntimeTraits`."""
        homes = self._short_homes(replace(request, folder=request.folder.resolve()))
        numbered = enumerate(request.nodes, start=1)
        addresses = {node: bridge.address(number, _free_subnet()) for number, node in numbered}
        return [_place(node, addresses, homes) for node in request.nodes]

    async def _start_agent(self, agent: Agent, request: Provision) -> None:  # noqa: ARG002
        await agent.start()

    def leftovers(self) -> Sequence[str]:
        """The empty cgroups of killed runs.

        The kernel removes everything else when the last process of a cluster ends.
        """
        return [str(group) for group in groups.orphaned()]

    def clean(self) -> Sequence[str]:
        """Removes what dead runs left behind."""
        return groups.remove_orphaned()


def _place(node: str, addresses: Mapping[str, str], homes: Mapping[str, str]) -> Place:
    shared = str(Path(homes[node]).with_name(SHARED))
    return Place(node, addresses, sys.executable, HARNESS, homes[node], homes=homes, shared=shared)


def _free_subnet() -> int:
    """An earlier client may still try to send its write, and must not reach a new cluster."""
    known = client_network.addresses_of_clients()
    return next((subnet for subnet in range(256) if bridge.address(1, subnet) not in known), 0)


async def _build(
    agent: Agent, request: Provision, homes: Sequence[tuple[str, str]], short: Mapping[str, str]
) -> NetnsCluster:
    ports = request.localhost.ports
    built = await agent.request("build", nodes=homes, subnet=_free_subnet(), ports=ports)
    network = await prepare_network(agent, request, built["hub"], request.say)
    if request.disks:
        inside = {node: f"{home}/{disks.DATA}" for node, home in homes}
        request.say(await disks.mount(agent, inside))

    inherits = environment.is_inherited(request.target)

    async def spawn(node: str, spec: ServerSpec) -> None:
        variables = environment.inherited(node) | {"HOME": short[node]} if inherits else {}
        await agent.request("spawn", node=node, argv=spec.argv, env={**variables, **spec.env})

    taken = [port for own in ports.values() for port in own]
    forwarder = PortForwarder(agent, taken, built["hub"] if request.has_only_clients else "")
    return NetnsCluster(
        agent=agent,
        request=request,
        addresses=built["addresses"],
        network=network,
        processes=Processes(agent, spawn, forwarder.update),
        resources=Resources(agent, groups.owner_name()),
        forwarder=forwarder,
        homes=short,
    )


def _needs_second_path(request: Provision) -> bool:
    """Whether the path must be fixed, or a server that drops root could not reach its home."""
    may_drop_root = not os.geteuid() and bool(programs_of(request.target))
    parents = (parent for parent in request.folder.parents if parent.exists())
    is_open = all(parent.stat().st_mode & stat.S_IXOTH for parent in parents)
    return (request.fixed_homes or (may_drop_root and not is_open)) and HOMES.parent.is_dir()


def _make_homes(request: Provision) -> None:
    try:
        (shared := request.folder / SHARED).mkdir(parents=True, exist_ok=True)
        for node in request.nodes:
            (data := request.folder / node / disks.DATA).mkdir(parents=True, exist_ok=True)
            # After a strict umask, the folder of the run still keeps the host's users out.
            for folder in (request.folder, shared, data.parent, data) if not os.geteuid() else ():
                with suppress(PermissionError):  # Some file systems have no modes.
                    folder.chmod(folder.stat().st_mode | 0o055)
    except OSError as error:
        raise EnvironmentFailure(f"cannot make a node's home: {error}") from error


@functools.cache
def _abilities(shaper: str) -> tuple[str | None, Mapping[str, str | None]]:
    """Returns why no cluster is possible here, and which of the agent's tools work.

    The first value is None if a cluster is possible. The second value maps each tool to None if it
    works, otherwise to the reason why it does not.
    """
    if reason := needs_linux("a network namespace"):
        return reason, {}
    ended = run(agent_command(sys.executable, HARNESS, "hello", shaper), _PROBE_S)
    if ended.returncode != 0:
        return last_lines(ended.stderr, 1) or f"the agent ended with status {ended.returncode}", {}
    with suppress(ValueError):
        abilities: dict[str, str | None] = json.loads(ended.stdout)
        # Servers run as the same user as the agent, so the agent may limit them.
        return None, abilities | {"prlimit": None}
    return "the agent did not print JSON", {}
