"""Builds a cluster from external containers.

They are containers that already run, or the services of a Compose file
(:mod:`harness.runtime.docker.compose_project`).

The server is the first process of its container. So when the server ends, the container's network
disappears, and the network's faults with it. After each start of a container, the harness sends the
request ``borrow`` to the agent, which applies the active faults to the new network.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, TypeAlias

from harness.analysis.exits import Exited
from harness.core.cluster import NetworkControl, ProcessState, ResourceControl, ServerSpec
from harness.core.cluster.node_logs import last_lines_of, save_times
from harness.core.cluster.processes import BeforeStart
from harness.core.cluster.services import HasServices, Service
from harness.core.errors import EnvironmentFailure, NodeFailure, UsageError
from harness.core.protocols import Containers
from harness.core.util.tasks import together
from harness.runtime.client_network import ClientNetwork
from harness.runtime.controls import BaseCluster, Clocks, Resources, prepare_network
from harness.runtime.docker import clients
from harness.runtime.docker.calls import Calls
from harness.runtime.docker.engine import ContainerStatus, Engine, EngineFailure, NotFound
from harness.runtime.docker.owner import RESUME
from harness.runtime.docker.provisioner import Provisioner
from harness.runtime.docker.start_order import StartOrder
from harness.runtime.memory_guard import guard_nodes
from harness.runtime.netns import groups
from harness.runtime.port_forwarder import LOOPBACK
from harness.runtime.threads import Threads
from harness.runtime.transport import Agent

Recreate: TypeAlias = Callable[[str, bool], Awaitable[tuple[str, str]]]
"""A function that replaces a node's container by one with another image.

The arguments are the node, and whether to use the image for the upgrade instead of the original
one. The result is (container, image).
"""

_POLL_S = 0.1
_END_POLLS = 50
_HEALTHY_S = 120.0
_STATES = {"running": "running", "paused": "stopped"}


def find(engine: Engine, names: Sequence[str]) -> dict[str, str]:
    """Finds running containers by name or by label (``app=shop``). Returns name → id.

    Raises:
        UsageError: there is no such container, or it does not run.
    """
    found: dict[str, str] = {}
    for name in names:
        if "=" in name:
            running = [it for it in engine.containers(name) if it.state == "running"]
            if not running:
                raise UsageError(f"no running container has the label {name}")
            found |= {it.name: it.id for it in sorted(running, key=lambda it: it.name)}
            continue
        try:
            status = engine.inspect(name)
        except NotFound:
            raise UsageError(f"there is no container {name!r}") from None
        if status.state != "running":
            raise UsageError(f"container {name} is {status.state}, not running")
        found[status.name] = status.id
    return found


def log_of(engine: Engine, container: str, known: bytes = b"") -> bytes:
    """A container's output. If the engine does not have it, the ``known`` part or the reason."""
    try:
        return engine.log(container)
    except EngineFailure as error:
        return known or f"There is no log: {error}\n".encode()


def last_words(engine: Engine, status: ContainerStatus) -> str:
    """Quotes why a container has ended, as the end of a sentence. Empty if it logged nothing."""
    with suppress(EngineFailure):
        if line := Exited(last_lines_of(engine.log(status.id)), status.exit_code).line:
            return f" and the message “{line}”"
    return ""


@dataclass(slots=True)
class ExternalProcesses:
    """Starts, stops and pauses external containers, and thereby the servers in them.

    Implements :class:`~harness.core.cluster.ProcessControl`.
    """

    engine: Engine
    agent: Agent
    containers: dict[str, str]
    folder: Path
    shared: Sequence[str]
    """The names of the nodes' networks.

    All nodes are in the first network. Their addresses are those that they have there.
    """
    recreate: Recreate
    """Replaces a node's container by one with another image. See :data:`Recreate`."""
    calls: Calls = field(default_factory=Calls)
    started: Callable[[], Awaitable[None]] | None = None
    """Is called after a container was restarted, because it may have another address."""
    registered: dict[str, ContainerStatus] = field(default_factory=dict)
    """Node → the status of its container when it was last registered, the latest last."""
    starts: dict[str, int] = field(default_factory=dict)
    locks: dict[str, asyncio.Lock] = field(default_factory=dict)
    starting: StartOrder = field(default_factory=StartOrder)
    logs: dict[str, dict[str, bytes]] = field(default_factory=dict)
    """Node → the output of each container that it has had."""
    log_times: dict[str, dict[int, int]] = field(default_factory=dict)
    setting_up: Sequence[Service] = ()
    """The services, until they are ready. Meanwhile, jobs may end, and servers may be restarted."""
    ended_jobs: set[str] = field(default_factory=set)
    before_start: BeforeStart | None = field(default=None, kw_only=True)
    """Its variables are ignored, because those of a container cannot change."""
    _inner_exits: dict[str, tuple[int | None, ...]] = field(default_factory=dict, kw_only=True)
    _saved_ends: dict[str, tuple[str, str]] = field(default_factory=dict, kw_only=True)
    """Node → the container and the time of the latest end whose log is saved."""

    async def launch(self, node: str, spec: ServerSpec) -> None:  # noqa: ARG002
        """Waits until the container is healthy, if it has a health check.

        The container is already running, so there is nothing to start.

        Raises:
            NodeFailure: the container ended, or did not become healthy in time.
        """
        self.starts[node], self.locks[node] = 1, asyncio.Lock()
        status = await self.inspect(node)
        loop = asyncio.get_running_loop()
        until = loop.time() + _HEALTHY_S
        while status.health not in ("", "healthy") and node not in self.ended_jobs:
            is_late = loop.time() > until
            if status.state == "exited" or (is_late and not status.pid):
                await self.require_running(node, status)
            if is_late:
                raise NodeFailure(
                    f"{node} is {status.health} after {_HEALTHY_S:.0f} s", nodes=[node]
                )
            await asyncio.sleep(_POLL_S)
            status = await self.inspect(node)

    async def require_running(self, node: str, status: ContainerStatus) -> None:
        """Raises NodeFailure if the container has ended, unless it is a job."""
        if not status.pid and node not in self.ended_jobs:
            words = await self.calls(last_words, self.engine, status)
            raise NodeFailure(
                f"{node} does not run: it ended with exit code {status.exit_code}{words}",
                nodes=[node],
            )

    async def inspect(self, node: str) -> ContainerStatus:
        """The status of the node's container.

        If the container was restarted, this also registers it with the agent.
        """
        status = await self.status(node)
        addresses = [status.networks[name][0] for name in self.shared if name in status.networks]
        if addresses and status.pid not in (0, getattr(self.registered.get(node), "pid", 0)):
            try:
                await self.agent.request(
                    "borrow",
                    node=node,
                    server=status.pid,
                    address=addresses[0],
                    besides=addresses[1:],
                    container=status.id,
                )
            except EnvironmentFailure:
                # The server may have ended in the meantime.
                if not await self._has_ended(status):
                    raise
                return await self.inspect(node)
            else:
                # Clients read this mapping in other threads, so it is replaced and not changed.
                others = {name: it for name, it in self.registered.items() if name != node}
                self.registered = others | {node: status}
                if self.started is not None:
                    await self.started()
        end = status.id, status.ended_at
        if not status.pid and self._saved_ends.get(node) != end:
            await self.save_log(node, timed=False)
            self._saved_ends[node] = end
        return status

    async def status(self, node: str) -> ContainerStatus:
        """The engine's status of a container. During the set-up, waits for its restart policy."""
        status = await self.calls(self.engine.inspect, self.containers[node])
        may_end = any(one.may_end and node in one.nodes for one in self.setting_up)
        if may_end and status.state == "restarting" and not status.exit_code:
            self.ended_jobs.add(node)  # Its restart policy repeats the job for ever.
        while self.setting_up and status.state == "restarting" and node not in self.ended_jobs:
            await asyncio.sleep(_POLL_S)
            status = await self.calls(self.engine.inspect, self.containers[node])
        if may_end and status.state == "exited" and not status.exit_code:
            self.ended_jobs.add(node)
        return status

    async def _has_ended(self, status: ContainerStatus) -> bool:
        """Whether a container's process has ended. The engine notices this a moment later."""
        for _ in range(_END_POLLS):
            if (await self.calls(self.engine.inspect, status.id)).pid != status.pid:
                return True
            await asyncio.sleep(_POLL_S)
        return False

    async def start(self, node: str) -> None:
        async with self.locks[node]:
            if (await self.inspect(node)).state == "restarting":  # The engine may wait a minute.
                await self.calls(self.engine.stop, self.containers[node], 1)
            if not (await self.inspect(node)).pid:
                async with self.starting.turn():
                    if self.before_start:
                        self.before_start(node)
                    await self.agent.request("starting")
                    await self.calls(self.engine.start, self.containers[node])
                    self.starts[node] += 1
                    await self.inspect(node)
                await self._exits_inside(node)  # The agent begins to look for the new server.

    async def kill(self, node: str) -> None:
        """Kills the container. The engine does not restart a container that is killed this way."""
        async with self.locks[node]:
            await self.calls(self.engine.kill, self.containers[node])
            await self.calls(self.engine.wait, self.containers[node])
            await self.inspect(node)

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        async with self.locks[node]:
            limit_s = 0 if await self._discards_stop_signal(node) else max(1, round(timeout_s))
            await self.calls(self.engine.stop, self.containers[node], limit_s)
            killed = 128 + 9
            return (await self.inspect(node)).exit_code != killed

    async def _discards_stop_signal(self, node: str) -> bool:
        """Then the engine kills the container in any case, and the wait would only cost time."""
        status = await self.inspect(node)
        if status.state != "running":
            return False
        answer = await self.agent.request("discards", pid=status.pid, name=status.stop_signal)
        return bool(answer["discards"])

    async def pause(self, node: str) -> None:
        async with self.locks[node]:
            await self.calls(self.engine.pause, self.containers[node])

    async def resume(self, node: str) -> None:
        async with self.locks[node]:
            await self.calls(self.engine.unpause, self.containers[node])

    async def state(self, node: str) -> ProcessState:
        try:
            status = await self.inspect(node)
        except NotFound:
            async with self.locks[node]:  # Its holder is replacing the container.
                status = await self.inspect(node)
        state = _STATES.get(status.state, "gone")
        code = status.exit_code if state == "gone" else None
        inner = await self._exits_inside(node) if state == "running" else ()
        starts = self.starts.get(node, 1)
        return ProcessState(state, status.pid or None, starts, code, inner_exits=inner)

    async def _exits_inside(self, node: str) -> tuple[int | None, ...]:
        """The exit codes of servers that have ended while their container runs."""
        if node not in self.registered:
            return ()
        answer = await self.agent.request("state", node=node)
        codes = tuple(answer.get("inner_exits", ()) if answer["pid"] else ())
        if codes and codes != self._inner_exits.get(node):
            await self.save_log(node, timed=False)
        self._inner_exits[node] = codes
        return codes

    async def change_version(self, node: str, *, new: bool) -> str:
        async with self.locks[node], self.starting.turn():
            await self.save_log(node)
            self.containers[node], version = await self.recreate(node, new)
            self.starts[node] += 1
            await self.inspect(node)
        return version

    async def save_log(self, node: str, *, timed: bool = True) -> None:
        """Writes the output of the node's containers so far to its log."""
        container, logs = self.containers[node], self.logs.setdefault(node, {})
        known = logs.setdefault(container, b"")
        logs[container] = await self.calls(log_of, self.engine, container, known)
        (self.folder / node / "log.txt").write_bytes(b"".join(logs.values()))
        if timed:
            await self.calls(self._save_times, node, container)

    def _save_times(self, node: str, container: str) -> None:
        """Stores when the engine received each line of the node's newest container."""
        log, times = self.logs[node][container], self.log_times.setdefault(node, {})
        size = sum(map(len, self.logs[node].values())) - len(log)
        boot_ns = time.time_ns() - time.monotonic_ns()
        with suppress(EngineFailure, ValueError):
            stamped = self.engine.log(container, timestamps=True).split(b"\n")
            for line, with_time in zip(log.split(b"\n")[:-1], stamped, strict=False):
                size += len(line) + 1
                received = datetime.fromisoformat(with_time.partition(b" ")[0].decode())
                times[size] = round(received.timestamp() * 1e9) - boot_ns
        save_times(self.folder / node, times)


@dataclass(slots=True)
class ExternalCluster(BaseCluster):
    """A cluster whose nodes are external containers.

    Implements :class:`~harness.core.cluster.Cluster`.
    """

    network: NetworkControl
    processes: ExternalProcesses
    resources: ResourceControl
    publish: bool
    """Must clients use published ports, because this host cannot reach the containers'
    addresses?"""
    runtime: str = "docker"
    client_network: ClientNetwork | None = None
    is_own: bool = field(default=False, kw_only=True)
    """Whether the run has started the containers, and may therefore stop them."""

    def watches(self) -> list[Coroutine[Any, Any, None]]:
        """See :class:`~harness.core.traits.ClusterTraits`."""
        return [guard_nodes(self.processes.agent)] if self.is_own else []

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(node for node in self.request.nodes if node not in self.processes.ended_jobs)

    def end_set_up(self) -> None:
        """See :class:`~harness.core.traits.ClusterTraits`."""
        self.processes.setting_up = ()

    @property
    def addresses(self) -> Mapping[str, str]:
        """Node → its current address."""
        return {node: self._address(node) for node in self.nodes}

    def _address(self, node: str) -> str:
        return self.processes.registered[node].networks[self.processes.shared[0]][0]

    def address(self, node: str, port: int) -> tuple[str, int]:
        if not self.publish:
            host = self._address(node)
            holder = [it for it in self.processes.registered if self._address(it) == host][-1]
            if holder != node:
                raise ConnectionRefusedError(f"{node} is down, and {holder} has its address now")
            return host, port
        published = self.processes.registered[node].ports
        if port not in published:
            raise UsageError(f"port {port} of {node} is not published: add it to the node's ports")
        return LOOPBACK, published[port]


@dataclass(slots=True)
class ExternalProvisioner(Provisioner):
    """Provides a cluster of containers that are already running. They continue after the run."""

    external: Containers = field(default_factory=Containers)
    processes: ExternalProcesses | None = None
    members: dict[str, ContainerStatus] = field(default_factory=dict)
    """Name → the status of each container in the nodes' networks."""
    make_processes: Callable[..., ExternalProcesses] = ExternalProcesses
    make_cluster: type[ExternalCluster] = ExternalCluster
    """:meth:`start_containers` may replace these two by subclasses that allow more faults."""

    @property
    def groups(self) -> tuple[Service, ...]:
        """The services to which the nodes belong, if any."""
        target = self.request.target
        return target.node_services if isinstance(target, HasServices) else ()

    async def build(self) -> ExternalCluster:
        """Provides the cluster. If this fails, the caller still has to call :meth:`end`.

        Raises:
            EnvironmentFailure: the cluster cannot be provided.
        """
        request, engine = self.request, self.engine
        for node in request.nodes:
            (request.folder / node).mkdir(parents=True, exist_ok=True)
        containers = await self.start_containers()
        assert self.agent is not None
        self.processes = processes = self.make_processes(
            engine, self.agent, containers, request.folder, (), self.recreate, self.calls
        )
        processes.setting_up = self.groups
        statuses = await together(*map(processes.status, request.nodes))
        shared = processes.shared = await _shared_networks(processes, statuses, request.nodes)
        await self.start_clients(shared)
        statuses = [await processes.inspect(node) for node in request.nodes]
        await _shared_networks(processes, statuses, request.nodes)
        gateways = [at for it in statuses for name in shared for _, at in it.addresses_in(name)]
        for name in () if all(gateways) else shared:
            gateways += await self.calls(engine.host_addresses, name)
        senders = self.client_addresses(gateways)
        watching = await self.observers()
        observers = [at for it in watching for name in shared for at, _ in it.addresses_in(name)]
        # The containers of a Compose file belong to the run, so their rules need no lease.
        network = await prepare_network(
            self.agent, request, senders, self.say, observers, lease=not self.external.compose
        )
        if self.keeps_addresses():
            processes.starting.network = network
        return self.make_cluster(
            request=request,
            network=network,
            processes=processes,
            resources=Resources(self.agent, groups.owner_name()),
            clocks=Clocks(self.agent),
            threads=Threads(self.agent) if self.external.compose else None,
            publish=self.publish,
            is_own=bool(self.external.compose),
            client_network=await self._enter_clients(processes),
        )

    async def start_containers(self) -> dict[str, str]:
        """Starts the agent, and returns the container of each node.

        Also creates a volume whose label lists the containers. If the harness is killed, the next
        cleanup finds this label and resumes them.
        """
        labels = self.labels("lent") | {RESUME: " ".join(self.request.nodes)}
        await self.calls(self.engine.create_volume, self.name("lent"), labels)
        await self.start_agent()
        return await self.calls(find, self.engine, self.request.nodes)

    async def recreate(self, node: str, new: bool) -> tuple[str, str]:  # noqa: ARG002
        """See :data:`Recreate`."""
        raise UsageError(f"{node} cannot get another image. --upgrade needs --compose.")

    def keeps_addresses(self) -> bool:
        """Whether each node gets its addresses back, whatever the order of the starts."""
        return False

    async def observers(self) -> Sequence[ContainerStatus]:
        """Containers that are no nodes, but decide about a failover."""
        return ()

    async def published_ports(self) -> clients.Ports:
        """The ports that the user has published on the host."""
        members = self.members.items()
        return {to: (name, port) for name, it in members for port, to in it.ports.items()}

    async def _enter_clients(self, processes: ExternalProcesses) -> ClientNetwork | None:
        def names() -> Mapping[str, Sequence[str]]:
            self.members |= {it.name: it for it in processes.registered.values()}
            return clients.names_of(self.members.values(), processes.shared)

        def address_of(name: str) -> str:
            return next(iter(self.members[name].networks.values()))[0]

        if self.clients is None:
            return None
        found = await self.calls(self.engine.members, processes.shared)
        self.members = {it.name: it for it in found}
        network = await self.enter_clients(names())
        if network is not None:
            processes.started = lambda: network.add_names(names())
            await clients.forward_ports(
                network, await self.published_ports(), address_of, self.stack
            )
        return network

    async def explain(self, failure: NodeFailure) -> NodeFailure:
        advice = f"The nodes are {' '.join(self.request.nodes)}. Choose others with --nodes."
        first, newline, others = str(failure).partition("\n")
        return failure.reworded(f"{first.rstrip('.')}. {advice}{newline}{others}")

    async def save(self) -> None:
        if self.processes is not None:
            for node in self.request.nodes:
                await self.processes.save_log(node)


async def _shared_networks(
    processes: ExternalProcesses, statuses: Sequence[ContainerStatus], nodes: Sequence[str]
) -> tuple[str, ...]:
    """The networks that all nodes share, followed by those that only some nodes are in.

    Raises:
        NodeFailure: there is no common network, or a container has ended.
    """
    for node, status in zip(nodes, statuses, strict=True):
        await processes.require_running(node, status)
    if not (statuses := [status for status in statuses if status.pid]):
        raise NodeFailure("all services have ended")
    common = [name for name in statuses[0].networks if all(name in it.networks for it in statuses)]
    if not common:
        raise NodeFailure("no network contains all nodes")
    others = {name for it in statuses for name in it.networks} - set(common)
    return *common, *sorted(others)
