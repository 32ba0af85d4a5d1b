"""Controls the nodes of a real cluster by requests to its agent.

Runtimes differ in how they reach the agent (:mod:`harness.runtime.transport`) and in how they start
a server (:data:`Spawn`).
"""

from __future__ import annotations

import asyncio
import itertools
import math
from collections import Counter, defaultdict
from collections.abc import (
    Awaitable,
    Callable,
    Collection,
    Coroutine,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, TypeAlias

from harness.agent.network.tcp_proxy import Streams
from harness.core.capabilities.calls import CALLS, Catch, Seen, Trap
from harness.core.capabilities.process_clocks import PROCESS_CLOCKS, ClockErrors
from harness.core.capabilities.threads import THREADS, ThreadControl
from harness.core.cluster import (
    CLIENTS,
    ClockControl,
    ClockSkew,
    DiskControl,
    Hits,
    Limit,
    Link,
    LinkBehaviour,
    LinkCounts,
    NetworkControl,
    Place,
    ProcessControl,
    ProcessState,
    Provision,
    ResourceControl,
    ServerSpec,
)
from harness.core.cluster.network import CLIENT_DELAY, PORTS, GateOrder, node_of
from harness.core.cluster.processes import BeforeStart, announced
from harness.core.errors import EnvironmentFailure
from harness.core.operators import COMMAND, extended
from harness.runtime.client_network import ClientNetwork
from harness.runtime.detours import Paths
from harness.runtime.disks import Disks
from harness.runtime.memory_guard import guard_nodes
from harness.runtime.threads import Threads
from harness.runtime.transport import ANSWER_S, Agent, Requests

SHAPING = frozenset(
    ("slow", "loss", "rate", "duplicate", "reorder", "corrupt", "late", "answers", PORTS)
) | {CLIENT_DELAY}
TOOLS = ("nft", "iptables", "nfqueue", "tc", "netem", "disks", "limits", "prlimit", "clocks")
_WITH_TC = {
    **dict.fromkeys(("loss", "rate", PORTS), "tc"),
    **dict.fromkeys(("slow", "duplicate", "reorder", CLIENT_DELAY), "netem"),
}
"""The capabilities that do not depend on NFQUEUE → the tool that they need instead."""
_PROBE_TRIES = 3
"""How many datagrams a probe sends over a link at most. One could be lost in a full buffer."""


def union_of_cuts(wishes: Iterable[Mapping[str, frozenset[str]]]) -> set[Link]:
    """The links, as (from, to), that at least one fault cuts.

    Each item of ``wishes`` belongs to one fault. It maps a receiving node to the senders whose
    packets the node drops. Links from a node to itself are left out.
    """
    return {
        (source, to)
        for drops in wishes
        for to, sources in drops.items()
        for source in sources
        if source != to
    }


def combined_behaviours(
    wishes: Iterable[Mapping[Link, LinkBehaviour]],
) -> dict[Link, LinkBehaviour]:
    """The behaviour of each link if several faults change it. Each item of ``wishes`` is one fault.

    Delays add up, probabilities are combined as those of independent events, and the lowest rate
    applies.
    """
    by_link: defaultdict[Link, list[LinkBehaviour]] = defaultdict(list)
    for links in wishes:
        for link, behaviour in links.items():
            by_link[link].append(behaviour)
    total = {link: _combined(some) for link, some in by_link.items() if link[0] != link[1]}
    return {link: behaviour for link, behaviour in total.items() if behaviour != LinkBehaviour()}


def _combined(behaviours: Sequence[LinkBehaviour]) -> LinkBehaviour:
    def any_of(name: str) -> float:
        """The probability that at least one of the behaviours has the effect ``name``."""
        return 1 - math.prod((1 - getattr(it, name) for it in behaviours), start=1.0)

    return LinkBehaviour(
        delay_ns=sum(it.delay_ns for it in behaviours),
        jitter_ns=sum(it.jitter_ns for it in behaviours),
        loss=any_of("loss"),
        drop=any_of("drop"),
        duplicate=any_of("duplicate"),
        reorder=any_of("reorder"),
        corrupt=any_of("corrupt"),
        late_ns=max(it.late_ns for it in behaviours),
        bytes_per_s=min((it.bytes_per_s for it in behaviours if it.bytes_per_s), default=0),
        holds=any(it.holds for it in behaviours),
        answers=max(it.answers for it in behaviours),
        answer_share=max(it.answer_share for it in behaviours),
        calls=any(behaviour.calls for behaviour in behaviours),
        awkward=max(behaviour.awkward for behaviour in behaviours),
        awkward_share=max(behaviour.awkward_share for behaviour in behaviours),
        turn_ns=max(behaviour.turn_ns for behaviour in behaviours),
        cuts=any(behaviour.cuts for behaviour in behaviours),
        gated=any(behaviour.gated for behaviour in behaviours),
    )


def check_nodes(names: Iterable[str], nodes: frozenset[str]) -> None:
    """Raises ValueError if one of the names is not a node of this cluster."""
    if unknown := sorted(set(names) - nodes):
        raise ValueError(f"not of this cluster: {', '.join(unknown)}")


class LinkFaults:
    """Combines the changes that all active faults make to links.

    ``owner`` is the id of a fault. Both methods raise ValueError, and change nothing, if a name is
    not a node of this cluster.
    """

    def __init__(self, nodes: Iterable[str]) -> None:
        self._nodes = frozenset(nodes)
        self._cuts: dict[str, tuple[Mapping[str, frozenset[str]], bool]] = {}
        self._behaviours: dict[str, Mapping[Link, LinkBehaviour]] = {}

    def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> tuple[set[Link], set[Link]]:
        """Replaces the cuts of the fault ``owner``. Returns the links that any fault cuts.

        The first set has the links that drop packets silently. The second set has those that also
        send a reset to the sender. A link is in the first set if at least one fault cuts it
        silently.
        """
        senders = (names - {CLIENTS} for names in drops.values())
        check_nodes(frozenset(drops).union(*senders), self._nodes)
        self._cuts[owner] = drops, reject
        silent = union_of_cuts(drops for drops, rejects in self._cuts.values() if not rejects)
        return silent, union_of_cuts(drops for drops, _ in self._cuts.values()) - silent

    def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> dict[Link, LinkBehaviour]:
        """Replaces the link behaviours that the fault ``owner`` has set.

        Returns the behaviour of each changed link, in which the changes of all faults are combined.
        """
        ends = (
            link[1:]
            if link[0] == CLIENTS and (how.answers or how.awkward or how.delay_ns)
            else link
            for link, how in links.items()
        )
        check_nodes(map(node_of, itertools.chain(*ends)), self._nodes)
        self._behaviours[owner] = links
        return combined_behaviours(self._behaviours.values())


def _for_agent(behaviour: LinkBehaviour) -> dict[str, object]:
    """Converts a behaviour to fields of a request to the agent. Leaves out fields that are zero.

    The agent sees packets, not messages. So the probability that a message is dropped is sent as a
    probability of packet loss.
    """
    fields = asdict(_combined((LinkBehaviour(loss=behaviour.drop), replace(behaviour, drop=0.0))))
    return {name: value for name, value in fields.items() if value}


class Network(Paths):
    """Controls the links between nodes by requests to the agent.

    Implements :class:`~harness.core.cluster.NetworkControl`,
    :class:`~harness.core.cluster.SeesConnections`, :class:`~.calls.TrapsCalls`,
    :class:`~harness.core.cluster.CountsTraffic` and :class:`~harness.core.cluster.HoldsPackets`.
    """

    def __init__(self, agent: Requests, nodes: Sequence[str]) -> None:
        super().__init__(agent)
        self._probe_numbers = itertools.count(1)
        self._faults = LinkFaults(nodes)
        self._is_cut, self._leak = False, ""
        # Each request carries the union of all owners' wishes, so changes must not overlap.
        self._cutting = asyncio.Lock()
        self._shaping = asyncio.Lock()
        self._counting = asyncio.Lock()  # dropped and passing packets share their counters
        self._postponers: set[asyncio.Event] = set()

    @property
    def is_whole(self) -> bool:
        """Whether no link is cut, or about to be cut."""
        return not (self._is_cut or self._cutting.locked())

    @contextmanager
    def postponing_cuts(self) -> Iterator[None]:
        """Lets :meth:`cut` wait for the end of the block, which must begin if :attr:`is_whole`."""
        self._postponers.add(ended := asyncio.Event())
        try:
            yield
        finally:
            self._postponers.remove(ended)
            ended.set()

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        """Cuts links. Replaces the earlier cuts of the fault ``owner``.

        Raises:
            ValueError: one of the names is not a node of this cluster.
        """
        async with self._cutting:
            for ended in [*self._postponers]:
                await ended.wait()
            silent, rejected = self._faults.cut(owner, drops, reject=reject)
            self._is_cut = bool(silent or rejected)
            self.may_leak(self._leak)
            await self._agent.request("cut", links=sorted(silent), rejected=sorted(rejected))

    def may_leak(self, reason: str) -> None:
        """Records that packets may pass the current cuts, so that these are never proven."""
        self._leak = reason if self._is_cut else ""

    async def dropped(self) -> Mapping[Link, int]:
        if self._leak:
            raise EnvironmentFailure(self._leak)
        async with self._counting:
            answer = await self._agent.request("dropped")
        return {(source, to): count for source, to, count in answer["links"]}

    async def traffic(self, seconds: float) -> Mapping[Link, int]:
        async with self._cutting, self._counting:
            answer = await self._agent.request("traffic", seconds=seconds)
        return {(source, to): count for source, to, count in answer["links"]}

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        """Changes how links treat packets. Replaces the earlier changes of the fault ``owner``.

        Raises:
            ValueError: one of the names is not a node of this cluster.
        """
        async with self._shaping:
            total = sorted(self._faults.shape(owner, links).items())
            fields = [[*link, _for_agent(behaviour)] for link, behaviour in total]
            await self._agent.request("shape", links=fields)

    async def follow_calls(self, nodes: Sequence[str]) -> None:
        links = itertools.permutations(nodes, 2)
        await self.shape(CALLS, dict.fromkeys(links, LinkBehaviour(calls=True)))

    async def trap(
        self, services: Mapping[str, str], traps: Mapping[str, Trap]
    ) -> tuple[list[Seen], dict[str, Catch]]:
        fields = {name: asdict(trap) for name, trap in traps.items()}
        answer = await self._agent.request("trap", services=services, traps=fields)
        caught = {name: Catch(**catch) for name, catch in answer["caught"].items()}
        return [Seen(*call) for call in answer["seen"]], caught

    async def last_calls(self, node: str) -> list[Catch]:
        answer = await self._agent.request("last_calls", node=node)
        return [Catch(node, call, True, 0, [data]) for call, data in answer["calls"]]

    async def let_go(self, link: Link, packets: int | None = None) -> None:
        await self._agent.request("let_go", link=link, packets=packets)

    async def set_gates(self, orders: Mapping[Link, GateOrder]) -> Mapping[Link, int]:
        """Implements :class:`~harness.core.cluster.network.HasGates`."""
        links = [[*link, [*order]] for link, order in orders.items()]
        answer = await self._agent.request("gates", links=links)
        return {(source, to): waiting for source, to, waiting in answer["links"]}

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        answer = await self._agent.request("shaped")
        return {(source, to): LinkCounts(**counts) for source, to, counts in answer["links"]}

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        # The two ends of a link may have different agents.
        missing = {link: (*link, next(self._probe_numbers)) for link in links}
        for _ in range(_PROBE_TRIES):
            if probes := list(missing.values()):
                await self._agent.request("send_probes", links=probes)
                wait_s = timeout_s / _PROBE_TRIES
                answer = await self._agent.request(
                    "await_probes", ANSWER_S + wait_s, links=probes, timeout_s=wait_s
                )
                for source, to in answer["links"]:
                    del missing[source, to]
        return {link: link not in missing for link in links}

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        answer = await self._agent.request(
            "round_trip", ANSWER_S + timeout_s, link=link, timeout_s=timeout_s
        )
        nanoseconds: int | None = answer["ns"]
        return nanoseconds


async def prepare_network(
    agent: Agent,
    request: Provision,
    clients: str,
    say: Callable[[str], None],
    observers: Sequence[str] = (),
    *,
    lease: bool = False,
) -> Network:
    """Sets up the firewall, and returns the object that controls the nodes' network.

    ``clients`` are the addresses from which clients connect, separated by commas. ``say`` receives
    a line that names the firewall. ``observers`` are the addresses of services that stay with the
    majority in a partition. With ``lease``, the rules expire if the agent is killed.

    Raises:
        EnvironmentFailure: the firewall cannot be used here.
    """
    answer = await agent.request(
        "firewall",
        ANSWER_S,
        how=request.firewall,
        clients=clients,
        observers=observers,
        lease=lease,
        shaper=request.shaper,
    )
    say(f"firewall: {answer['why']}")
    await prepare_shaping(agent, request)
    return Network(agent, request.nodes)


async def prepare_shaping(agent: Requests, request: Provision, limit_s: float = ANSWER_S) -> None:
    """Prepares the shaper if the run's faults need it, and says so if it is tc."""
    if not SHAPING.isdisjoint(request.capabilities or ()):
        answer = await agent.request("prepare_shaping", limit_s)
        if answer["why"]:
            request.say(f"shaper: {answer['why']}")


Spawn: TypeAlias = Callable[[str, ServerSpec], Awaitable[None]]
"""Starts a node's server and returns when its process exists."""


@dataclass(slots=True)
class Processes:
    """Starts, stops and pauses the servers of nodes.

    Implements :class:`~harness.core.cluster.ProcessControl`. ``spawn`` starts the servers. The
    agent does everything else. ``ended`` is called after a server was killed, before :meth:`kill`
    returns. ``exit_code`` is needed for servers that the agent has not started. ``ended_code`` is
    the same, but does not wait for the exit.
    """

    agent: Requests
    spawn: Spawn
    ended: Callable[[], Awaitable[None]] | None = None
    exit_code: Callable[[str], Awaitable[int | None]] | None = field(default=None, kw_only=True)
    ended_code: Callable[[str], Awaitable[int | None]] | None = field(default=None, kw_only=True)
    before_start: BeforeStart | None = field(default=None, kw_only=True)
    _with_leftovers: set[str] = field(default_factory=set, kw_only=True)
    """The nodes whose server is gone, while other processes of its start script still run."""
    _specs: dict[str, ServerSpec] = field(default_factory=dict)
    _extensions: dict[str, ServerSpec] = field(default_factory=dict)
    _starts: Counter[str] = field(default_factory=Counter)
    _locks: dict[str, asyncio.Lock] = field(default_factory=lambda: defaultdict(asyncio.Lock))

    async def launch(self, node: str, spec: ServerSpec) -> None:
        self._specs[node] = spec
        await self.start(node)

    async def set_command(self, node: str, spec: ServerSpec) -> None:
        """Implements :class:`~harness.core.operators.ChangesCommand`."""
        (self._extensions if COMMAND in spec.argv else self._specs)[node] = spec

    async def start(self, node: str) -> None:
        """Starts the node's server again, unless it is running.

        Raises:
            EnvironmentFailure: the server was never launched, or its command cannot be started.
        """
        if node not in self._specs:
            raise EnvironmentFailure(f"{node} was never launched, so it cannot be started again")
        async with self._locks[node]:
            if (await self.state(node)).state == "gone":
                await self._kill_leftovers(node)
                spec, extension = self._specs[node], self._extensions.get(node)
                spec = extended(spec, extension) if extension else spec
                await self.spawn(node, announced(spec, node, self.before_start))
                self._starts[node] += 1

    async def _kill_leftovers(self, node: str) -> None:
        if node in self._with_leftovers:
            await self.agent.request("kill", node=node)
            await self.state(node)  # The agent must see the empty node, to forget the exit.

    async def kill(self, node: str) -> None:
        async with self._locks[node]:
            await self.agent.request("kill", node=node)
            if self.ended is not None:
                await self.ended()

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        async with self._locks[node]:
            answer = await self.agent.request(
                "stop", ANSWER_S + timeout_s, node=node, timeout_s=timeout_s
            )
            return bool(answer["ended"])

    async def power_off(self, node: str) -> int:
        """Simulates a power loss of a node. Returns the number of lost bytes.

        Implements :class:`~harness.core.cluster.PowerControl`. The node needs a disk that the agent
        has created.
        """
        async with self._locks[node]:
            answer = await self.agent.request("power_off", 2 * ANSWER_S, node=node)
            return int(answer["lost"])

    async def pause(self, node: str) -> None:
        async with self._locks[node]:
            await self.agent.request("pause", node=node)

    async def resume(self, node: str) -> None:
        async with self._locks[node]:
            await self.agent.request("resume", node=node)

    async def wipe(self, node: str, keep: Collection[str]) -> int:
        async with self._locks[node]:
            await self._kill_leftovers(node)
            answer = await self.agent.request("wipe", node=node, keep=sorted(keep))
        return int(answer["bytes"])

    async def state(self, node: str) -> ProcessState:
        starts, was_busy = self._starts[node], self._locks[node].locked()
        answer = await self.agent.request("state", node=node)
        state, pid, code = answer["state"], answer["pid"], answer.get("exit_code")
        inner = tuple(answer.get("inner_exits", ()))
        if self.exit_code and state == "gone" and not pid:
            code = await self.exit_code(node)
        elif self.ended_code and answer.get("lacks_first"):
            # During a start, the exit code may still be that of the previous server.
            is_current = not was_busy or node in self._with_leftovers
            code = await self.ended_code(node) if is_current else None
            code = code if starts == self._starts[node] else None
        state = "gone" if code else state
        self._with_leftovers.discard(node)
        if state == "gone" and pid:
            self._with_leftovers.add(node)
        if state == "gone":  # A script or a pipe may hide the server's exit code.
            pid, code = None, code or next(reversed(inner), None) or code
        return ProcessState(state, pid, self._starts[node], code, inner_exits=inner)

    async def await_exit(self, nodes: Collection[str], limit_s: float) -> None:
        """Implements :class:`~harness.core.cluster.AwaitsExits`."""
        if isinstance(self.agent, Agent):  # Several agents would all have to answer.
            await self.agent.request(
                "await_exit", ANSWER_S + limit_s, nodes=[*nodes], timeout_s=limit_s
            )


class Clocks:
    """Changes the clocks of servers.

    Implements :class:`~harness.core.cluster.ClockControl` for servers that read their skew from a
    file in their home, and :class:`~.process_clocks.SkewsProcesses` for all others.
    """

    def __init__(self, agent: Requests) -> None:
        self._agent = agent

    async def skew(self, node: str, skew: ClockSkew) -> None:
        await self._agent.request("clock", node=node, **asdict(skew))

    async def skew_processes(self, node: str, skew: ClockSkew) -> None:
        await self._agent.request("skew", node=node, **asdict(skew))

    async def restore_processes(self, node: str) -> int:
        return int((await self._agent.request("unskew", node=node))["processes"])

    async def errors(self, node: str) -> ClockErrors | None:
        answer = await self._agent.request("clock_errors", node=node)
        return ClockErrors(**answer) if answer else None


class SelfContained:
    """Base class of runtimes that need nothing from this machine and leave nothing behind.

    It has the methods of :class:`~harness.core.cluster.Runtime` that are the same for all of them.
    """

    def missing(self) -> str | None:
        """Always None."""
        return None

    def leftovers(self) -> Sequence[str]:
        """Always empty, because the nodes end with the harness."""
        return ()

    def clean(self) -> Sequence[str]:
        """Does nothing."""
        return ()


class UnchangeableClocks:
    """A :class:`~harness.core.cluster.ClockControl` that cannot change any clock.

    It is for servers that read the kernel's clock, which all nodes share.
    """

    async def skew(self, node: str, skew: ClockSkew) -> None:  # noqa: ARG002
        """Always raises EnvironmentFailure."""
        raise EnvironmentFailure(f"{node} has no clock of its own: all nodes read the kernel's")


class Resources:
    """Limits the CPU time, memory and open files of servers.

    Implements :class:`~harness.core.cluster.ResourceControl`. The agent limits CPU time and memory
    with cgroups, whose names contain ``name``.
    """

    def __init__(self, agent: Requests, name: str) -> None:
        self._agent = agent
        self._name = name

    async def limit(self, node: str, limit: Limit) -> None:
        await self._agent.request("limit", node=node, name=self._name, **asdict(limit))

    async def hits(self, node: str) -> Hits:
        return Hits(**await self._agent.request("hits", node=node))


@dataclass(slots=True)
class BaseCluster:
    """The usual parts of a :class:`~harness.core.cluster.Cluster`.

    Unless a subclass changes it, the harness starts no server and clients connect directly.
    """

    request: Provision
    clocks: ClockControl = field(default_factory=UnchangeableClocks, kw_only=True)
    threads: ThreadControl | None = field(default=None, kw_only=True)

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.request.nodes

    @property
    def addresses(self) -> Mapping[str, str]:
        return {node: node for node in self.nodes}

    def place(self, node: str) -> Place:
        return Place(node, self.addresses, "", "", "")

    def home(self, node: str) -> Path:
        return self.request.folder / node

    def address(self, node: str, port: int) -> tuple[str, int]:
        return self.addresses[node], port

    async def dial(self, node: str, port: int, timeout_s: float) -> Streams:
        async with asyncio.timeout(timeout_s):
            return await asyncio.open_connection(*self.address(node, port))


@dataclass(slots=True)
class AgentCluster(BaseCluster):
    """A cluster whose nodes are on this host, and are controlled by one agent."""

    agent: Agent
    addresses: Mapping[str, str] = field()  # Otherwise the property would be its default.
    network: NetworkControl
    processes: ProcessControl
    resources: ResourceControl
    disks: DiskControl = field(init=False)
    client_network: ClientNetwork | None = field(default=None, kw_only=True)
    guards_memory: bool = field(default=True, kw_only=True)

    def __post_init__(self) -> None:
        self.clocks, self.disks = Clocks(self.agent), Disks(self.agent)
        self.threads = Threads(self.agent)

    def watches(self) -> list[Coroutine[Any, Any, None]]:
        """See :class:`~harness.core.traits.ClusterTraits`."""
        return [guard_nodes(self.agent)] if self.guards_memory else []


class ChoosesShaper:
    """Base class of runtimes whose capabilities depend on ``--shaper``."""

    shaper = "auto"

    def use_shaper(self, shaper: str) -> None:
        """See :class:`~harness.core.traits.RuntimeTraits`."""
        self.shaper = shaper


def why_unavailable(
    capability: str, abilities: Mapping[str, str | None], shaper: str = "auto"
) -> str | None:
    """The reason why the agent's tools cannot provide a capability. None if they can.

    ``abilities`` maps each tool to None if it works, otherwise to the reason why it does not. The
    agent sends this as ``lacks`` in its answer to ``hello``.
    """
    match capability:
        case "kill" | "pause" | "clock" | "membership" | "transfer" | "snapshot":
            return None
        case "partition" | "reject":
            tools: tuple[str, ...] = ("nft", "iptables")
        case _ if capability in SHAPING or capability == CALLS:
            tools = () if shaper == "tc" else ("nfqueue",)
            if shaper != "nfqueue" and capability in _WITH_TC:
                tools += (_WITH_TC[capability],)
            if not tools:
                return "it needs --shaper nfqueue, because tc cannot hold, read or change packets"
        case "cpu" | "memory":
            tools = ("limits",)
        case _ if capability in (PROCESS_CLOCKS, THREADS):  # They share the tracer.
            tools = ("clocks",)
        case "files":
            tools = ("prlimit",)
        case "resources":
            return abilities["limits"] or abilities["prlimit"]
        case "disk" | "power" | "io":
            return abilities["disks"]
        case "steady":
            return "only a simulated network has no jitter"
        case "message":
            return "only a simulated network can cut between two messages"
        case _:
            return f"no runtime here knows how to do {capability!r}"
    reasons = [abilities[name] for name in tools]
    return None if None in reasons else "; ".join(str(reason) for reason in reasons)
