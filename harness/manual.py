"""A cluster for asynchronous tests that make their own calls and inject their own faults."""

from __future__ import annotations

import asyncio
import secrets
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

from harness.core.cluster import Cluster as Nodes
from harness.core.cluster import Provision
from harness.core.errors import UsageError, unknown
from harness.core.plan import RunSpec
from harness.core.protocols import HasLeader, Target
from harness.engine import start
from harness.engine.set_up import releasing
from harness.nemesis.faults import until
from harness.runs.alarm import Alarm
from harness.runs.permission import confirm
from harness.runs.plan.system import System
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.user_client import MISTAKES, Instance
from harness.target.adapters.readiness import POLL_S, STATUS_S

T = TypeVar("T")


class Cluster:
    """A running cluster. The test itself sends requests and injects faults."""

    def __init__(
        self, nodes: Nodes, target: Target, client: type | str, recovery_timeout_s: float = 30.0
    ) -> None:
        self.nodes = nodes.nodes
        self._cluster = nodes
        self._client = client
        self._recovery_timeout_s = recovery_timeout_s
        self._target = target
        self._clients: list[Client] = []

    def node(self, name: str) -> Node:
        """Returns a node.

        ``node.address(6379)`` is an address at which any program on this machine reaches port 6379
        of the node.
        """
        return Node(self._known(name), self._cluster)

    def address(self, name: str) -> str:
        """The address at which other nodes reach this node."""
        return self._cluster.addresses[self._known(name)]

    def client(self, name: str) -> Client:
        """Returns a new client of one node. It is closed when the cluster is closed."""
        if not isinstance(self._client, type):
            raise UsageError("No client class given. Pass client=YourClass to harness.cluster().")
        self._clients.append(Client(self._client, self.node(name)))
        return self._clients[-1]

    async def close(self) -> None:
        """Closes all clients."""
        await asyncio.gather(*(it.close() for it in self._clients))

    async def partition(self, *groups: Sequence[str]) -> None:
        """Cuts the links between these groups of nodes, and restores links that were cut before.

        Nodes in the same group can reach each other. A node that is in no group can reach all
        nodes.
        """
        drops = {
            self._known(node): frozenset(
                it for other in groups if other is not group for it in other
            )
            for group in groups
            for node in group
        }
        await self._cluster.network.cut("story", drops)

    async def isolate(self, name: str) -> None:
        """Cuts a node off from all other nodes. Clients still reach it."""
        await self.partition([name], [node for node in self.nodes if node != name])

    async def heal(self) -> None:
        """Restores all links and servers, and waits until the cluster serves requests again."""
        await self._cluster.network.cut("story", {})
        for name in self.nodes:
            await self._cluster.processes.resume(name)
            await self._cluster.processes.start(name)
        await self._target.await_ready(self._cluster, self._recovery_timeout_s)

    async def kill(self, name: str) -> None:
        """Kills the server of a node with SIGKILL, and waits for its end."""
        await self._cluster.processes.kill(self._known(name))

    async def start(self, name: str) -> None:
        """Starts the server of a node again."""
        await self._cluster.processes.start(self._known(name))

    async def pause(self, name: str) -> None:
        """Pauses the server of a node."""
        await self._cluster.processes.pause(self._known(name))

    async def resume(self, name: str) -> None:
        """Resumes a paused server."""
        await self._cluster.processes.resume(self._known(name))

    async def leader(self) -> str | None:
        """The name of the leader, or None if there is none."""
        return await self._leader_except(None)

    async def wait_for_leader(self, *, other_than: str | None = None) -> str:
        """Waits until a node reports that it is the leader, and returns its name.

        A leader that is cut off may still report this. Pass it as ``other_than`` to ignore it.

        Raises:
            TimeoutError: there was no such leader within ``recovery_timeout``.
        """
        old = other_than and self._known(other_than)
        leader = await until(lambda: self._leader_except(old), self._recovery_timeout_s)
        if leader is None:
            other = f" other than {old}" if old else ""
            raise TimeoutError(f"There is no leader{other} after {self._recovery_timeout_s:g} s.")
        return leader

    async def retry(self, method: Callable[..., Awaitable[T]], /, *args: Any, **kwargs: Any) -> T:
        """Calls a method of a client until it raises no exception, and returns its result.

        A call that raised an exception may still have taken effect.

        Raises:
            TimeoutError: no call succeeded within ``recovery_timeout``.
        """
        last: Exception | None = None
        with suppress(TimeoutError):
            async with asyncio.timeout(self._recovery_timeout_s):
                while True:
                    try:
                        return await method(*args, **kwargs)
                    except MISTAKES:
                        raise
                    except Exception as error:
                        last = error
                    await asyncio.sleep(POLL_S)
        raise TimeoutError(f"No call succeeded within {self._recovery_timeout_s:g} s.") from last

    async def _leader_except(self, ignored: str | None) -> str | None:
        target = self._target
        if not isinstance(target, HasLeader):
            raise UsageError(
                f"{target.name} cannot name its leader. Add leader() to the client class."
            )
        statuses = await target.statuses(self._cluster, STATUS_S)
        leaders = [it for it in statuses.values() if it.role == "leader" and it.node != ignored]
        return max(leaders, key=lambda it: it.term).node if leaders else None

    def _known(self, name: str) -> str:
        if name not in self.nodes:
            raise unknown("node", str(name), self.nodes)
        return name


class Client:
    """A client of the user's class, in its own thread. Every method of the class can be awaited."""

    def __init__(self, kind: type, node: Node) -> None:
        self._made = Instance(kind, node)

    async def close(self) -> None:
        """Closes the client. A second call does nothing."""
        await self._made.close()

    def __getattr__(self, name: str) -> Callable[..., Coroutine[Any, Any, Any]]:
        async def method(*args: Any, **kwargs: Any) -> Any:
            await self._made.make()
            return await self._made.ask(name, *args, **kwargs)

        return method


@asynccontextmanager
async def started(spec: RunSpec) -> AsyncIterator[Cluster]:
    """Starts a cluster, and removes it when the context ends."""
    if spec.client:
        spec = replace(spec, workload="")
    with Alarm() as alarm, tempfile.TemporaryDirectory(prefix="harness-") as folder:
        alarm.cancels_this_task()
        system = await asyncio.to_thread(System, spec)
        spec, target = await asyncio.to_thread(system.with_nodes), system.target
        if await asyncio.to_thread(lambda: system.simulated):
            raise UsageError("harness.cluster() needs real nodes. Use the runtime netns or docker.")
        await asyncio.to_thread(system.require)
        await asyncio.to_thread(confirm, spec, system.runtime, ["those that the test injects"])
        homes = Path(folder, "nodes")
        request = Provision(secrets.token_hex(4), spec.node_names, homes, spec.firewall, target)
        async with system.runtime.provision(request) as nodes, releasing(nodes, target):
            await start(nodes, target, spec.ready_timeout_s, settled=spec.settled)
            made = Cluster(nodes, target, system.callable, spec.recovery_timeout_s)
            try:
                yield made
            finally:
                await made.close()
