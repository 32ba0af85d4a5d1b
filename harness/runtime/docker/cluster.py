"""Creates a cluster of containers and removes it at the end."""

from __future__ import annotations

import asyncio
import os
import re
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from harness.agent.network import tcp_proxy
from harness.core.cluster import Place, ServerSpec
from harness.core.cluster.nodes import SHARED
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.programs import programs_of
from harness.core.traits import TargetTraits
from harness.core.util.tasks import together
from harness.runtime import disks
from harness.runtime.controls import AgentCluster, Processes, Resources, prepare_network
from harness.runtime.docker import hidden_files, images, subnets
from harness.runtime.docker.attached import HOMES
from harness.runtime.docker.engine import ContainerSpec, EngineFailure
from harness.runtime.docker.hostbase import PYTHON
from harness.runtime.docker.provisioner import Provisioner
from harness.runtime.host_python import interpreter
from harness.runtime.netns import environment, groups
from harness.runtime.port_forwarder import LOOPBACK
from harness.runtime.set_up_signs import save_signs
from harness.runtime.transport import HARNESS

HOME = "/node"
"""The path of a node's home inside the node's container."""
_SHARED = "/node-shared"

_PROXY = (PYTHON, "-I", "-S", f"{images.CODE}/harness/agent/network/tcp_proxy.py")
_START = 'ulimit -Sn "$(ulimit -Hn)" 2>/dev/null; exec "$@" >>log.txt 2>&1 </dev/null'
"""Since version 29, the engine gives containers a low soft limit of open files."""
_PATHS = re.compile(r"(^|:)/(?!/)")
_EXIT_POLLS, _EXIT_POLL_S = 20, 0.05
_PORT_S = 10.0
_SUBNET_IN_USE = 403


@dataclass(slots=True)
class DockerCluster(AgentCluster):
    """A cluster whose nodes are containers that the harness created.

    Implements :class:`~harness.core.cluster.Cluster`.
    """

    published: Mapping[str, int]
    """Node → the port of this host through which clients reach the node.

    Empty if this host can reach the nodes' addresses.
    """
    folders: tuple[str, ...]
    """The folders of this host that nodes see. Empty if they run the programs of their image."""
    runtime: str = "docker"

    def place(self, node: str) -> Place:
        if self.folders:
            return Place(node, self.addresses, str(interpreter()), HARNESS, HOME, shared=_SHARED)
        return Place(node, self.addresses, PYTHON, images.CODE, HOME, shared=_SHARED)

    def why_hidden(self, lines: Sequence[str]) -> str:
        programs = [program.name for program in programs_of(self.request.target)]
        return hidden_files.why_hidden(programs, lines, self.folders) if self.folders else ""

    def address(self, node: str, port: int) -> tuple[str, int]:
        if node in self.published:
            raise EnvironmentFailure(f"{node} is in a virtual machine and has no address here")
        return self.addresses[node], port

    async def dial(self, node: str, port: int, timeout_s: float) -> tcp_proxy.Streams:
        async with asyncio.timeout(timeout_s):
            if node in self.published:
                return await tcp_proxy.dial(LOOPBACK, self.published[node], port)
            return await asyncio.open_connection(self.addresses[node], port)


def bridge_name(run_id: str) -> str:
    """The name of the run's bridge on the engine's host. The kernel allows at most 15
    characters."""
    name = f"qh-{run_id}"
    return name if len(name) <= 15 else f"qh-{zlib.crc32(run_id.encode()):08x}"


@dataclass(slots=True)
class NodeProvisioner(Provisioner):
    """Creates a cluster whose nodes are containers."""

    user: str = ""
    folders: tuple[str, ...] = ()
    """Folders of this host that nodes see under the same paths, to run the programs in them.

    Empty if nodes run the programs of their image.
    """
    inits: dict[str, tuple[str, int]] = field(default_factory=dict)
    """Node → its address, and the pid of its first process on the engine's host."""
    containers: dict[str, str] = field(default_factory=dict)
    gateway: str = ""
    """The host's address in the nodes' network."""
    published: dict[str, int] = field(default_factory=dict)
    executions: dict[str, str] = field(default_factory=dict)
    """Node → the engine's ID of the last start of its server."""

    @property
    def _runs_own_server(self) -> bool:
        """Whether nodes run the user's program of this host, which must work as with netns."""
        return bool(self.folders) and TargetTraits.of(self.request.target).inherits_environment

    async def build(self) -> DockerCluster:
        """Creates the cluster. If this fails, the caller still has to call :meth:`end`.

        Raises:
            EnvironmentFailure: the cluster cannot be created.
        """
        request = self.request
        for node in request.nodes:
            (request.folder / node / disks.DATA).mkdir(parents=True, exist_ok=True)
        (request.folder / SHARED).mkdir(exist_ok=True)
        homes = [(str(request.folder.resolve()), HOMES)]
        await together(self.start_agent(mounts=homes, disks=request.disks), self._start_nodes())
        agent = self.agent
        assert agent is not None
        for node in request.nodes:
            (address, init), home = self.inits[node], f"{HOMES}/{node}"
            await agent.request(
                "register",
                node=node,
                init=init,
                address=address,
                home=home,
                container=self.containers[node],
            )
        network = await prepare_network(
            agent, request, self.client_addresses([self.gateway]), self.say
        )
        if self._runs_own_server:
            await agent.request("watch_set_up")
        if request.disks:
            inside = dict.fromkeys(request.nodes, f"{HOME}/{disks.DATA}")
            self.say(await disks.mount(agent, inside))
        return DockerCluster(
            agent=agent,
            request=request,
            addresses={node: self.inits[node][0] for node in request.nodes},
            network=network,
            processes=Processes(
                agent, self._spawn, exit_code=self._exit_code, ended_code=self._ended_code
            ),
            resources=Resources(agent, groups.owner_name()),
            published=self.published,
            folders=self.folders,
            client_network=await self.enter_clients({it: [at[0]] for it, at in self.inits.items()}),
        )

    async def save(self) -> None:
        if self.agent is not None and self.request.disks:
            await disks.save_listing(self.agent, self.request.folder)
        if self.agent is not None and self._runs_own_server:
            await save_signs(self.agent, self.request.folder)

    async def _start_nodes(self) -> None:
        addresses = await self._create_network()
        nodes = (self._start_node(node, addresses) for node in addresses)
        await together(*nodes, self.start_clients([self.name("net")]))

    async def _create_network(self) -> Mapping[str, str]:
        run_id = self.request.run_id
        if len(self.request.nodes) > subnets.MAX_NODES:
            raise UsageError(f"a network has room for at most {subnets.MAX_NODES} nodes")
        taken = [*await self.calls(self.engine.subnets), *subnets.host_routes()]
        reason = "every candidate is in use"
        for subnet in subnets.candidates(run_id, taken):
            try:
                await self.calls(
                    self.engine.create_network,
                    self.name("net"),
                    subnet,
                    subnets.gateway(subnet),
                    bridge_name(run_id),
                    self.labels("network"),
                )
            except EngineFailure as error:
                if error.status != _SUBNET_IN_USE:
                    raise
                # Another process took the subnet after it was listed as free.
                reason = str(error)
                continue
            self.gateway = subnets.gateway(subnet)
            return subnets.addresses(subnet, self.request.nodes)
        raise EnvironmentFailure(f"no subnet is free for the nodes: {reason}")

    async def _start_node(self, node: str, addresses: Mapping[str, str]) -> None:
        # The first process only waits. The node's server is started and killed beside it. The
        # process ends with its standard input, which the harness holds, so no node outlives the
        # harness. When the first process of a container ends, the kernel kills all others. Neither
        # this process nor the server needs a capability.
        # Docker's seccomp profile forbids system calls that servers use, such as those of io_uring.
        seccomp = ("seccomp=unconfined",) if self._runs_own_server else ()
        address = addresses[node]
        spec = ContainerSpec(
            name=self.name(node),
            image=self.image,
            command=(*_PROXY, address) if self.publish else ("cat",),
            labels=self.labels("node", node),
            hostname=node,
            hosts=addresses,
            user=self.user,
            mounts=(
                (str((self.request.folder / node).resolve()), HOME),
                (str((self.request.folder / SHARED).resolve()), _SHARED),
            ),
            readable=tuple((it, it) for it in self.folders),
            network=self.name("net"),
            address=address,
            publish=(tcp_proxy.PORT,) if self.publish else (),
            security=("no-new-privileges", "label=disable", *seccomp),
        )
        container = await self.calls(self.engine.create, spec)
        self.containers[node] = container
        await self.attach(container)
        await self.calls(self.engine.start, container)
        status = await self.calls(self.engine.inspect, container)
        if self.publish:
            port = status.ports[tcp_proxy.PORT]
            try:
                await tcp_proxy.await_open(LOOPBACK, port, _PORT_S)
            except TimeoutError:
                raise EnvironmentFailure(
                    f"the published port {port} of {node} does not answer"
                ) from None
            self.published[node] = port
        self.inits[node] = address, status.pid

    async def _spawn(self, node: str, spec: ServerSpec) -> None:
        # Programs of this host are found through this host's PATH.
        path = {"PATH": os.environ.get("PATH", os.defpath)} if self.folders else {}
        is_inherited = environment.is_inherited(self.request.target)
        inherited = environment.inherited(node) if is_inherited else {}
        if not self.folders:  # The paths of this host mean nothing in an image.
            inherited = {name: text for name, text in inherited.items() if not _PATHS.search(text)}
        self.executions[node] = await self.calls(
            self.engine.execute,
            self.containers[node],
            ("sh", "-c", _START, "sh", *spec.argv),
            env={"HOME": HOME, "LANG": "C.UTF-8", **path, **inherited, **spec.env},
            user=self.user,
            workdir=HOME,
        )

    async def _exit_code(self, node: str) -> int | None:
        """Asks several times, because the engine learns of an exit later than the agent."""
        for _ in range(_EXIT_POLLS if node in self.executions else 0):
            if (code := await self._ended_code(node)) is not None:
                return code
            await asyncio.sleep(_EXIT_POLL_S)
        return None

    async def _ended_code(self, node: str) -> int | None:
        return await self.calls(self.engine.exit_code_of, self.executions[node])


def node_user() -> str:
    """The user and group of the nodes' servers, as ``uid:gid``.

    Servers run as the user of the harness, so that this user can remove their files.

    Empty if the harness runs as root or the platform has no user ids. Servers then run as the
    image's user, which is root.
    """
    if not hasattr(os, "getuid") or os.getuid() == 0:
        return ""
    return f"{os.getuid()}:{os.getgid()}"
