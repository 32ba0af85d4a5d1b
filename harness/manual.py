"""A cluster for asynchronous tests that make their own calls and inject their own faults."""

from __future__ import annotations

import asyncio
import secrets
import warnings
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Coroutine,
    Mapping,
    Sequence,
)
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

from harness.core.cluster import Cluster as Nodes
from harness.core.cluster import Provision
from harness.core.errors import EnvironmentFailure, UsageError, unknown
from harness.core.operations import Call, Operation
from harness.core.plan import RunSpec
from harness.core.protocols import HasLeader
from harness.core.util.alarm import Alarm
from harness.core.values import freeze
from harness.core.verdict import CheckResult
from harness.engine import start
from harness.engine.set_up import releasing
from harness.nemesis.faults import until
from harness.runs.permission import confirm
from harness.runs.plan import plugins
from harness.runs.plan.system import System
from harness.runs.scripted.calls import CheckedCalls
from harness.runs.scripted.faults import InjectedFault, ScriptedFaults
from harness.store.scratch import scratch_in
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.user_client import (
    MISTAKES,
    Instance,
    has_only_transactions,
    has_operations,
)
from harness.target.adapters.readiness import POLL_S, STATUS_S

T = TypeVar("T")


class Cluster:
    """A running cluster. The test itself sends requests and injects faults."""

    def __init__(self, nodes: Nodes, faults: ScriptedFaults) -> None:
        self.nodes = nodes.nodes
        self._cluster = nodes
        self._faults = faults
        self._client = faults.system.callable
        self._recovery_timeout_s = faults.spec.recovery_timeout_s
        self._clients: list[Client] = []
        self._drops: Mapping[str, frozenset[str]] = {}
        self._calls: CheckedCalls | None = None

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
        """Undoes the faults of :meth:`inject`, and closes all clients."""
        await self._faults.close()
        if self._calls:
            await self._calls.close()
        await asyncio.gather(*(client.close() for client in self._clients))

    async def inject(self, fault: str) -> InjectedFault:
        """Begins a fault such as ``slow:delay=300ms@n1/n2``, and returns when it is in force.

        The fault has the syntax of ``--nemesis``. It lasts until you call its ``end()`` or
        :meth:`heal`, or until the time given in ``for=`` has passed. A delay with ``for=run``
        stays in force after :meth:`heal`.

        Raises:
            UsageError: the name, a value or the aim is wrong.
            EnvironmentFailure: the fault does not work here, or found nothing to hit.
        """
        return await self._faults.inject(fault)

    async def call(
        self, name: str, f: str, key: object = None, value: object = None, *, required: bool = False
    ) -> Operation:
        """Makes a call of the workload at a node, and records it for :meth:`check`.

        The result has the outcome. A call that fails or times out raises no exception, unless it is
        ``required``. It is then repeated, after a refusal at the next node.

        Raises:
            AssertionError: a required call got no answer within ``recovery_timeout``.
        """
        if not required:
            return await (await self.send(name, f, key, value))
        return await self._checked().insist(self._known(name), Call(f, freeze(key), freeze(value)))

    async def send(
        self, name: str, f: str, key: object = None, value: object = None
    ) -> asyncio.Task[Operation]:
        """Like :meth:`call`, but does not wait for the answer."""
        return self._checked().send(self._known(name), Call(f, freeze(key), freeze(value)))

    async def check(self, *final: Sequence[Any]) -> tuple[CheckResult, ...]:
        """Heals the cluster, makes final reads such as ``("read", "k")``, and checks the calls.

        Raises:
            AssertionError: a check has found a violation, a final read got no answer, none of the
                injected faults took effect, or the healed cluster takes no write.
        """
        calls = [Call(f, *map(freeze, arguments)) for f, *arguments in final]
        await self.heal()
        return await self._checked().check(calls, self._faults.records.values())

    def _checked(self) -> CheckedCalls:
        if self._calls is None:
            faults = self._faults
            self._calls = CheckedCalls(self._cluster, faults.system, faults.spec, faults.journal)
        return self._calls

    async def partition(self, *groups: Sequence[str], keep: bool = False) -> None:
        """Cuts the links between these groups of nodes. This replaces the previous partition.

        Nodes in the same group can reach each other. A node that is in no group can reach all
        nodes, so a single group cuts nothing and gets a warning. With ``keep=True``, the links of
        the previous partition stay cut.
        """
        drops = {
            self._known(node): frozenset(
                it for other in groups if other is not group for it in other
            )
            for group in groups
            for node in group
        }
        rest = [node for node in self.nodes if node not in drops]
        if drops and rest and not any(drops.values()):
            warnings.warn(
                "A partition with one group cuts nothing. To cut these nodes off, call "
                f"partition({[*drops]}, {rest}).",
                stacklevel=2,
            )
        for node, senders in self._drops.items() if keep else ():
            drops[node] = senders.union(drops.get(node, ()))
        await self._cut(drops)

    async def _cut(self, drops: Mapping[str, frozenset[str]]) -> None:
        cuts = self._faults.claims.of("cut")  # The proofs of other faults leave these links out.
        cuts.release("story")
        cuts.take("story", [(sender, node) for node in drops for sender in drops[node]])
        await self._cluster.network.cut("story", drops)
        self._drops = drops

    async def isolate(self, name: str, *, keep: bool | None = None) -> None:
        """Cuts a node off from all other nodes. Clients still reach it.

        This replaces the previous partition, unless you pass ``keep=True``. If that heals a link,
        the method warns, unless you pass ``keep=False``.
        """
        others = [node for node in self.nodes if node != self._known(name)]
        heals = any(senders - {name} for node, senders in self._drops.items() if node != name)
        if heals and keep is None:
            warnings.warn(
                f"isolate({name!r}) heals the previous partition. Pass keep=True to keep its "
                "links cut, or keep=False if you want to heal them.",
                stacklevel=2,
            )
        await self.partition([name], others, keep=bool(keep))

    async def heal(self) -> None:
        """Undoes all faults, and waits until the cluster serves requests again."""
        await self._cut({})
        await self._faults.end_all()
        for name in self.nodes:
            await self._cluster.processes.resume(name)
            await self._cluster.processes.start(name)
        await self._faults.system.target.await_ready(self._cluster, self._recovery_timeout_s)

    async def kill(self, name: str) -> None:
        """Kills the server of a node with SIGKILL, and waits until it has exited."""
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
        return await self._leader_among(self.nodes)

    async def wait_for_leader(self, *, other_than: str | None = None) -> str:
        """Waits until a node reports that it is the leader, and returns its name.

        A leader that is cut off may still claim to be the leader. Pass it as ``other_than`` to
        ignore it.

        Raises:
            TimeoutError: there was no such leader within ``recovery_timeout``.
        """
        old = other_than and self._known(other_than)
        others = [node for node in self.nodes if node != old]
        leader = await until(lambda: self._leader_among(others), self._recovery_timeout_s)
        if leader is None:
            other = f" other than {old}" if old else ""
            raise TimeoutError(f"There is no leader{other} after {self._recovery_timeout_s:g} s.")
        return leader

    async def leader_first(self, *names: str, within: float = 10.0) -> tuple[str, ...]:
        """Waits until one of these nodes is the leader. Returns their names, leader first.

        If none of them leads after ``within`` seconds, the names keep their order.
        """
        known = [*map(self._known, names)]
        leader = await until(lambda: self._leader_among(known), within)
        return tuple(sorted(known, key=lambda node: node != leader))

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

    async def _leader_among(self, nodes: Collection[str]) -> str | None:
        target = self._faults.target
        if not isinstance(target, HasLeader):
            raise UsageError(
                f"{target.name} cannot name its leader. Add leader() to the client class."
            )
        statuses = await target.statuses(self._cluster, STATUS_S)
        leaders = [it for it in statuses.values() if it.role == "leader" and it.node in nodes]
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


def _runs_workload(spec: RunSpec) -> bool:
    """Whether the test has chosen a standard workload. Otherwise a client may have any methods."""
    if "workload" not in spec.given or plugins.names_an_application(spec.workload):
        return False
    client = plugins.client(spec.client)
    return not isinstance(client, type) or has_operations(client) or has_only_transactions(client)


@asynccontextmanager
async def started(spec: RunSpec, *, disks: bool = False) -> AsyncIterator[Cluster]:
    """Starts a cluster, and removes it when the context ends."""
    if spec.client and not _runs_workload(spec):
        spec = replace(spec, workload="")
    spec = replace(spec, plain_keys=bool(spec.workload))  # Its own clients may read these keys.
    with Alarm() as alarm, ExitStack() as stack:
        alarm.cancels_this_task()
        system = await asyncio.to_thread(System, spec)
        spec, target = await asyncio.to_thread(system.with_nodes), system.target
        if await asyncio.to_thread(lambda: system.simulated):
            raise UsageError("harness.cluster() needs real nodes. Use the runtime netns or docker.")
        await asyncio.to_thread(system.require)
        if disks and (reason := await asyncio.to_thread(system.refusal, "disk")):
            raise EnvironmentFailure(f"disks=True does not work here: {reason}.")
        await asyncio.to_thread(confirm, spec, system.runtime, ["those that the test injects"])
        if system.remote:  # The first question starts agents, which cannot share a machine.
            await asyncio.to_thread(system.runtime.lacks, "pause")
        parent = Path("runs") if system.runtime.name == "docker" else None
        homes = stack.enter_context(scratch_in(parent)) / "nodes"
        request = Provision(secrets.token_hex(4), spec.node_names, homes, spec.firewall, target)
        request = replace(request, disks=disks, shaper=spec.shaper, localhost=spec.localhost_ports)
        async with system.runtime.provision(request) as nodes, releasing(nodes, target):
            await start(nodes, target, spec.ready_timeout_s, settled=spec.settled)
            made = Cluster(nodes, ScriptedFaults(nodes, system, spec, has_disks=disks))
            try:
                yield made
            finally:
                await made.close()
