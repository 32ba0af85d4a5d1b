"""A fake cluster in virtual time, for the tests of faults.

Every call pauses before and after its effect, so that a test can cancel the call before or after
the effect.

A fault must notice when it had no effect. To test this, a test can make parts of the cluster fail
or ignore requests.
"""

from __future__ import annotations

import asyncio
import random
import selectors
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NoReturn, TypeVar, cast

from harness.core.cluster import (
    CLIENTS,
    ClockSkew,
    Cluster,
    DiskCounts,
    DiskTrouble,
    Hits,
    Limit,
    Link,
    LinkBehaviour,
    LinkCounts,
    ProcessState,
    ServerSpec,
)
from harness.core.protocols import FaultContext, NodeStatus, Target
from harness.core.util.clock import here
from harness.core.util.reference_counts import ReferenceCounts

T = TypeVar("T")

MOMENT_S = 0.002
PACKETS_PER_S = 20.0
TRIP_NS = 200_000
EPOCH_NS = 1_700_000_000_000_000_000


class _JumpingSelector(selectors.SelectSelector):
    """A selector that never waits. It advances the time of its loop to the next timer instead."""

    def __init__(self) -> None:
        super().__init__()
        self.now = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout == 0:  # The loop has work, and selects again before the time can advance.
            return []
        ready = super().select(0)
        if not ready:
            if timeout is None:
                raise AssertionError("deadlock: all tasks wait, and no timer is set")
            self.now += timeout
        return ready


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop in virtual time. If nothing is ready, the time jumps to the next timer."""

    def __init__(self) -> None:
        self._jumping = _JumpingSelector()
        super().__init__(self._jumping)

    def time(self) -> float:
        return self._jumping.now

    def monotonic_ns(self) -> int:
        return round(self._jumping.now * 1e9)

    def wall_ns(self) -> int:
        return EPOCH_NS + self.monotonic_ns()


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in virtual time."""
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(work)


async def moment() -> None:
    await asyncio.sleep(MOMENT_S)


def _now() -> float:
    return asyncio.get_running_loop().time()


@dataclass
class Faulty:
    """Base class of the fakes. Calls whose names are in ``broken`` fail without an effect."""

    broken: set[str] = field(default_factory=set)

    async def enter(self, name: str) -> None:
        await moment()
        if name in self.broken:
            raise OSError(f"{name} is broken")


CHANCES = ("loss", "duplicate", "reorder", "corrupt")
PLAIN = LinkBehaviour()


@dataclass
class FakeNetwork(Faulty):
    """Fake links between nodes, with the cuts and the link behaviour that faults have requested.

    The ``owner`` of a request is the name of the fault. Packets flow on all links all the time,
    unless ``idle`` is True.
    """

    nodes: tuple[str, ...] = ()
    firewall: str = "fake"
    shaper: str = "fake"
    idle: bool = False
    ignores_requests: bool = False
    """If True, the network accepts requests but ignores them."""
    never_undoes: bool = False
    """If True, no fault can be undone."""
    leaks: set[Link] = field(default_factory=set)
    """Links that pass packets even if they are cut."""
    dead: set[Link] = field(default_factory=set)
    """Links that pass no packets although they are not cut."""
    rejecting: set[str] = field(default_factory=set)
    """Faults (by owner) whose cuts reject packets instead of dropping them."""
    swallows: bool = False
    """If True, packets that a fault held back are lost, instead of being delivered later."""
    cuts: dict[str, Mapping[str, frozenset[str]]] = field(default_factory=dict)
    shapes: dict[str, Mapping[Link, LinkBehaviour]] = field(default_factory=dict)
    rng: random.Random = field(default_factory=lambda: random.Random(1))
    _dropped: Counter[Link] = field(default_factory=Counter)
    _counts: dict[Link, LinkCounts] = field(default_factory=lambda: defaultdict(LinkCounts))
    _seen_at: float = 0.0

    def is_cut(self, link: Link) -> bool:
        if link in self.leaks or self.ignores_requests:
            return False
        source, end = link
        return any(source in drops.get(end, ()) for drops in self.cuts.values())

    def deaf_to_clients(self, node: str) -> bool:
        return self.is_cut((CLIENTS, node))

    def behaviour(self, link: Link) -> LinkBehaviour:
        shapes = [links[link] for links in self.shapes.values() if link in links]
        if self.ignores_requests or not shapes:
            return PLAIN
        return LinkBehaviour(
            sum(one.delay_ns for one in shapes),
            sum(one.jitter_ns for one in shapes),
            loss=_any_of(one.loss for one in shapes),
            duplicate=_any_of(one.duplicate for one in shapes),
            reorder=_any_of(one.reorder for one in shapes),
            corrupt=_any_of(one.corrupt for one in shapes),
            bytes_per_s=min((one.bytes_per_s for one in shapes if one.bytes_per_s), default=0),
            holds=any(one.holds for one in shapes),
        )

    def _flow(self) -> None:
        """Simulates and counts the packets that were sent since the last call."""
        packets = int((_now() - self._seen_at) * PACKETS_PER_S)
        if self.idle or not packets:
            return
        self._seen_at = _now()
        for source in (CLIENTS, *self.nodes):
            for end in self.nodes:
                if source != end:
                    self._send((source, end), packets)

    def _send(self, link: Link, packets: int = 1) -> bool:
        """Sends packets, and returns whether the last one arrived."""
        if self.is_cut(link):
            self._dropped[link] += packets
            return False
        behaviour, arrived = self.behaviour(link), True
        if behaviour is PLAIN:
            return link not in self.dead
        if behaviour.holds:
            so_far = self._counts[link]
            self._counts[link] = replace(so_far, held=so_far.held + packets)
            return False
        for _ in range(packets):
            hit = {kind: self.rng.random() < getattr(behaviour, kind) for kind in CHANCES}
            arrived = not (hit["loss"] or hit["corrupt"])
            so_far = self._counts[link]
            self._counts[link] = replace(
                so_far,
                delayed=so_far.delayed + (arrived and behaviour.delay_ns > 0),
                lost=so_far.lost + hit["loss"],
                duplicated=so_far.duplicated + hit["duplicate"],
                reordered=so_far.reordered + hit["reorder"],
                corrupted=so_far.corrupted + hit["corrupt"],
                limited=so_far.limited + (behaviour.bytes_per_s > 0),
            )
        return arrived and link not in self.dead

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        await self.enter("cut")
        self._flow()
        self.rejecting = {*self.rejecting, owner} if reject and drops else self.rejecting - {owner}
        _request(self.cuts, owner, drops, self.never_undoes)
        await moment()

    async def dropped(self) -> Mapping[Link, int]:
        await self.enter("dropped")
        self._flow()
        return dict(self._dropped)

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        await self.enter("shape")
        self._flow()
        _request(self.shapes, owner, links, self.never_undoes)
        for link in self.links():
            if not self.behaviour(link).holds:
                self._release(link, None)
        await moment()

    def _release(self, link: Link, packets: int | None) -> None:
        so_far = self._counts[link]
        waiting = 0 if self.swallows else so_far.held - so_far.released
        gone = waiting if packets is None else min(packets, waiting)
        if gone:
            self._counts[link] = replace(so_far, released=so_far.released + gone)

    async def let_go(self, link: Link, packets: int | None = None) -> None:
        await self.enter("let_go")
        self._flow()
        self._release(link, packets)

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        await self.enter("shaped")
        self._flow()
        return {link: self._counts[link] for link in self.links()}

    def links(self) -> list[Link]:
        return [(one, two) for one in self.nodes for two in self.nodes if one != two]

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        await self.enter("probe")
        self._flow()
        passed = {link: self._send(link) for link in links}
        await asyncio.sleep(MOMENT_S if all(passed.values()) else timeout_s)
        return passed

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        await self.enter("round_trip")
        self._flow()
        there, back = link, link[::-1]
        if not (self._send(there) and self._send(back)):
            await asyncio.sleep(timeout_s)
            return None
        trip = TRIP_NS
        for way in (self.behaviour(there), self.behaviour(back)):
            trip += way.delay_ns + round(self.rng.uniform(-1, 1) * way.jitter_ns)
        await asyncio.sleep(trip / 1e9)
        return trip


@dataclass
class CountingNetwork(FakeNetwork):
    """A network that can also cut off a leader after it has sent a given number of messages."""

    leader: Callable[[], str | None] = lambda: None
    patient: int = 9
    """The number of calls of ``cut_after`` that can find a leader. All later calls find none."""
    asked: list[tuple[tuple[str, ...], int]] = field(default_factory=list)

    async def cut_after(
        self, owner: str, nodes: Collection[str], messages: int, timeout_s: float
    ) -> str | None:
        await self.enter("cut_after")
        self.asked.append((tuple(nodes), messages))
        leader = self.leader()
        if leader is None or leader not in nodes or len(self.asked) > self.patient:
            await asyncio.sleep(timeout_s)
            return None
        self._flow()
        others = frozenset(node for node in self.nodes if node != leader)
        self.cuts[owner] = {leader: others} | dict.fromkeys(others, frozenset((leader,)))
        await moment()
        return leader


def _any_of(chances: Iterable[float]) -> float:
    """The chance that at least one of several independent events happens."""
    none = 1.0
    for chance in chances:
        none *= 1 - chance
    return 1 - none


def _request(
    requests: dict[str, Any], owner: str, request: Mapping[Any, Any], never_undoes: bool
) -> None:
    if request:
        requests[owner] = request
    elif not never_undoes:
        requests.pop(owner, None)


@dataclass
class FakeProcesses(Faulty):
    """Fake servers. Each consists only of a state and a process id."""

    states: dict[str, ProcessState] = field(default_factory=dict)
    immortal: set[str] = field(default_factory=set)
    """Nodes whose servers survive a kill."""
    sleepless: set[str] = field(default_factory=set)
    """Nodes whose servers cannot be paused."""
    stubborn: set[str] = field(default_factory=set)
    """Nodes whose servers end only when they are killed."""
    exits_at_start: set[str] = field(default_factory=set)
    """Nodes whose servers end as soon as they are started."""
    booted: dict[str, float] = field(default_factory=dict)
    _pids: int = 1000

    async def launch(self, node: str, spec: ServerSpec) -> None:
        await self.start(node)

    async def start(self, node: str) -> None:
        await self.enter("start")
        before = self.states.get(node, ProcessState("gone", None, 0))
        if before.state == "gone":
            self._pids += 1
            if node in self.exits_at_start:
                self.states[node] = ProcessState("gone", None, before.starts + 1)
            else:
                self.states[node] = ProcessState("running", self._pids, before.starts + 1)
                self.booted[node] = _now()
        await moment()

    async def kill(self, node: str) -> None:
        await self.enter("kill")
        if node not in self.immortal:
            self.states[node] = ProcessState("gone", None, self.states[node].starts)
        await moment()

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        stubborn = self.states[node].state == "stopped" or node in self.stubborn
        await self.kill(node)
        return not stubborn

    async def pause(self, node: str) -> None:
        await self.enter("pause")
        if node not in self.sleepless:
            self._turn(node, "running", "stopped")
        await moment()

    async def resume(self, node: str) -> None:
        await self.enter("resume")
        self._turn(node, "stopped", "running")
        await moment()

    def _turn(self, node: str, old: str, new: str) -> None:
        now = self.states[node]
        if now.state == old:
            self.states[node] = ProcessState(new, now.pid, now.starts)

    async def state(self, node: str) -> ProcessState:
        await moment()
        return self.states[node]


@dataclass
class FakeResources(Faulty):
    """Fake resource limits. Each call of ``hits`` reports that the limit was reached again.

    If ``plenty`` is True, no limit is ever reached.
    """

    processes: FakeProcesses = field(default_factory=FakeProcesses)
    plenty: bool = False
    fatal: bool = False
    """If True, a server ends when it reaches its limit for the second time."""
    limits: dict[str, Limit] = field(default_factory=dict)
    met: Counter[str] = field(default_factory=Counter)

    async def limit(self, node: str, limit: Limit) -> None:
        await self.enter("limit")
        self.met[node] = 0
        if limit != Limit():
            self.limits[node] = limit
        else:
            self.limits.pop(node, None)
        await moment()

    async def hits(self, node: str) -> Hits:
        await self.enter("hits")
        if node in self.limits and not self.plenty:
            self.met[node] += 1
            if self.fatal and self.met[node] > 1:
                await self.processes.kill(node)
        count, limit = self.met[node], self.limits.get(node, Limit())
        return Hits(
            count * (limit.cpu is not None),
            count * (limit.memory is not None),
            count * limit.files,
        )


@dataclass
class FakeDisks(Faulty):
    """Fake disks. The servers write all the time, and read their data when they start."""

    processes: FakeProcesses = field(default_factory=FakeProcesses)
    ignores_requests: bool = False
    """If True, the disks accept faults but ignore them."""
    empty: float = 0
    """The number of calls of ``damage`` that find no data to damage. Later calls find some."""
    accepts_damage: bool = False
    """If True, servers start although their data is damaged."""
    never_undoes: bool = False
    """If True, no fault can be undone."""
    troubles: dict[str, DiskTrouble] = field(default_factory=dict)
    damaged: set[str] = field(default_factory=set)
    met: Counter[str] = field(default_factory=Counter)

    async def trouble(self, node: str, trouble: DiskTrouble) -> None:
        await self.enter("trouble")
        if trouble != DiskTrouble():
            self.troubles[node] = trouble
        elif not self.never_undoes:
            self.troubles.pop(node, None)
        await moment()

    async def counts(self, node: str) -> DiskCounts:
        await self.enter("counts")
        trouble = self.troubles.get(node)
        if (
            trouble is None
            or self.ignores_requests
            or self.processes.states[node].state != "running"
        ):
            return DiskCounts(self.met[node], self.met[node], self.met[node])
        self.met[node] += 1
        if not (trouble.slow_ns or trouble.bytes_per_s):
            starts = self.processes.states[node].starts
            self.processes.states[node] = ProcessState("gone", None, starts)
        return DiskCounts(self.met[node], self.met[node], self.met[node])

    async def damage(self, node: str, how: str) -> str | None:
        await self.enter("damage")
        assert self.processes.states[node].state == "gone"
        if self.empty > 0:
            self.empty -= 1
            return None
        if not self.accepts_damage:
            self.damaged.add(node)
            self.processes.exits_at_start.add(node)
        await moment()
        return f"{how} of {node}"

    async def repair(self, node: str) -> None:
        await self.enter("repair")
        if not self.never_undoes:
            self.damaged.discard(node)
            self.processes.exits_at_start.discard(node)
        await moment()


@dataclass
class FakeClocks(Faulty):
    """Fake clocks. They store the skew of each node, and when it began."""

    skews: dict[str, tuple[ClockSkew, float]] = field(default_factory=dict)
    gained: dict[str, float] = field(default_factory=dict)
    """Seconds that each monotonic clock has gained during earlier skews."""
    ignores_requests: bool = False
    never_undoes: bool = False

    async def skew(self, node: str, skew: ClockSkew) -> None:
        await self.enter("skew")
        old, since = self.skews.get(node, (ClockSkew(), 0.0))
        if not (self.never_undoes or self.ignores_requests):
            pace = old.rate * old.monotonic_rate - 1
            self.gained[node] = self.gained.get(node, 0.0) + pace * (_now() - since)
        if skew != ClockSkew():
            self.skews[node] = (skew, _now())
        elif not self.never_undoes:
            self.skews.pop(node, None)
        await moment()

    def monotonic_ns(self, node: str, booted: float) -> int:
        """Returns the monotonic clock of a node.

        When a skew ends, this clock does not jump back. It keeps the time that it has gained.
        """
        skew, since = self.skews.get(node, (ClockSkew(), 0.0))
        since = max(since, booted)
        elapsed = 0.0 if self.ignores_requests else _now() - since
        gained = self.gained.get(node, 0.0) + (skew.rate * skew.monotonic_rate - 1) * elapsed
        return round((1000 + _now() + gained) * 1e9)

    def wall_ns(self, node: str, booted: float) -> int:
        """Returns the wall clock of a node.

        Its drift begins when the server starts or when the skew begins, whichever is later.
        """
        skew, since = self.skews.get(node, (ClockSkew(), 0.0))
        since = max(since, booted)
        if self.ignores_requests:
            skew = ClockSkew()
        elapsed = round((_now() - since) * 1e9)
        error = skew.offset_ns + round((skew.rate - 1) * elapsed)
        if skew.strobe_period_ns and elapsed // skew.strobe_period_ns % 2:
            error += skew.strobe_ns
        return here().wall_ns() + error


@dataclass
class FakeCluster:
    """A fake cluster. At first, all servers run."""

    nodes: tuple[str, ...] = ("n1", "n2", "n3", "n4", "n5")
    runtime: str = "fake"

    def __post_init__(self) -> None:
        self.network = FakeNetwork(nodes=self.nodes)
        self.processes = FakeProcesses(
            states={
                node: ProcessState("running", 100 + place, 1)
                for place, node in enumerate(self.nodes)
            }
        )
        self.clocks = FakeClocks()
        self.disks = FakeDisks(processes=self.processes)
        self.resources = FakeResources(processes=self.processes)
        self.claims = ReferenceCounts()
        self.addresses = {node: node for node in self.nodes}

    def place(self, node: str) -> NoReturn:
        raise AssertionError("the fake cluster starts no servers")

    def home(self, node: str) -> Path:
        """A folder that can never exist, so that logs are empty and every write fails."""
        return Path("/dev/null", node)

    async def dial(self, node: str, port: int, timeout_s: float) -> NoReturn:
        raise AssertionError("fake nodes accept no connections")

    def is_whole(self) -> bool:
        """Whether all servers run and no fault is active."""
        running = all(state.state == "running" for state in self.processes.states.values())
        network = self.network
        faults = (network.cuts, network.shapes, self.clocks.skews, self.resources.limits)
        return running and not (any(faults) or self.disks.troubles or self.disks.damaged)


@dataclass
class FakeTarget:
    """A target that reports a leader.

    The leader is the node ``crowned`` if it runs, or else the first running node that is not cut
    off. With ``anarchy`` there is no leader.
    """

    cluster: FakeCluster
    crowned: str | None = None
    anarchy: bool = False
    name: str = "fake"
    promise: str = "nothing"

    def server(self, place: object) -> NoReturn:
        raise AssertionError("the fake cluster starts no servers")

    async def await_ready(self, cluster: object, timeout_s: float) -> None:
        await moment()

    def client(self, cluster: object, node: str, process: int) -> NoReturn:
        raise AssertionError("the fake cluster has no clients")

    def leader(self) -> str | None:
        states = self.cluster.processes.states
        running = [node for node in self.cluster.nodes if states[node].state == "running"]
        if self.anarchy or not running:
            return None
        if self.crowned in running:
            return self.crowned
        return next((node for node in running if not self._is_alone(node)), running[0])

    def _is_alone(self, node: str) -> bool:
        network = self.cluster.network
        others = [other for other in self.cluster.nodes if other != node]
        return bool(others) and all(network.is_cut((node, other)) for other in others)

    async def statuses(self, cluster: Cluster, timeout_s: float) -> Mapping[str, NodeStatus]:
        await moment()  # Clocks are read between the request and the answer.
        states = self.cluster.processes.states
        stopped = any(state.state == "stopped" for state in states.values())
        leader = self.leader()
        answers = {
            node: NodeStatus(
                node,
                "leader" if node == leader else "follower",
                3,
                leader,
                self.cluster.clocks.wall_ns(node, self.cluster.processes.booted.get(node, 0)),
                self.cluster.clocks.monotonic_ns(node, self.cluster.processes.booted.get(node, 0)),
            )
            for node, state in states.items()
            if not self.cluster.network.deaf_to_clients(node)
            if state.state == "running"
        }
        await asyncio.sleep(timeout_s - MOMENT_S if stopped else MOMENT_S)
        return answers


def context(cluster: FakeCluster, target: Target | None = None, name: str = "F1") -> FaultContext:
    """Returns the context that a fault needs to act on the fake cluster."""
    faked = cast(Cluster, cluster)
    return FaultContext(faked, target or FakeTarget(cluster), name, cluster.claims)
