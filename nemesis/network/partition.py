"""Partitions: links between nodes are cut in one or both directions, once or again and again."""

from __future__ import annotations

import asyncio
import itertools
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from random import Random
from typing import Literal

from harness.core.aims import hits_clients
from harness.core.cluster import CLIENTS, Link, NetworkControl, SeesConnections
from harness.core.cluster.network import UNUSED_PORT
from harness.core.errors import UsageError
from harness.core.faults import Effect, EffectSpan, FaultRecord, FaultSpec, Proof
from harness.core.nemeses.names import FaultName
from harness.core.nemeses.values import FaultValue, Text
from harness.core.protocols import Fault, FaultContext, HasLeader, Resolved, Variant
from harness.core.values import Value, freeze
from harness.nemesis.faults import ASK_S, REFUSED, Times, in_state, read, serving, stop, until
from harness.nemesis.network import shapes
from harness.nemesis.network.links import if_used
from harness.nemesis.network.ports import PORT, at_its_port
from harness.nemesis.network.shapes import ONE_WAY, RANDOM, SHAPES, TWO_WAY, Cut, around, between
from harness.nemesis.network.staged_heal import heal_followers
from harness.nemesis.planner import Draft, Family, Story
from harness.nemesis.selectors import (
    DOWN,
    PAUSED,
    ServerFault,
    bracket,
    choose,
    few,
    find_leader,
    leader_first,
    minority,
)

LEADER_NAME_S = 0.2
"""How long to wait for the name of the leader if only the report needs it."""
PROBE_TIMEOUT_S = 0.4
PROBE_ROUNDS = 8
"""The number of lost probes after which a link counts as cut.

A few lost probes prove nothing, because another fault may lose or delay them.
"""
DROP_LIMIT_S = 3.0
"""How long a partition waits for the system to send a packet that is dropped."""
HEAL_LIMIT_S = 10.0
COUNTER_ROUNDS = 5
AT_ONCE_EVERY = 3
"""One of this number of partitions never heals in stages."""
_CLIENTS_CUT = "clients cut"


@dataclass(kw_only=True)
class PartitionFault:
    """A partition of the nodes.

    Attributes:
        shape: a name in :data:`SHAPES`.
        order: all nodes in a random order, to which the shape is applied.
        way: the direction, see :func:`shapes.lay`.
        links: the links to cut if the shape is ``random``.
        reject: whether the sender of a dropped TCP packet gets a reset.
        sides: the fault's aim. Two sides replace the shape.
        for_ms: the duration, if the user has chosen it.
    """

    shape: str
    order: tuple[str, ...]
    way: Literal["both", "out", "in"] = "both"
    links: tuple[Link, ...] = ()
    reject: bool = False
    for_ms: int = 0

    cut_at_s = 0.0
    sides: tuple[tuple[str, ...], ...] = ()

    def __post_init__(self) -> None:
        if self.shape not in SHAPES:
            raise UsageError(f"fault partition: unknown shape {self.shape!r}")
        self.cut = Cut()
        self.tasks: list[asyncio.Task[None]] = []
        self.before: Mapping[Link, int] = {}

    @property
    def proof_s(self) -> float:
        """The time for the probes that do not arrive, and for the requests around them."""
        return 2 * PROBE_TIMEOUT_S + 0.5

    def resolve(self, nodes: tuple[str, ...], leader: str | None) -> Cut:  # noqa: ARG002
        """The links to cut, given the current leader."""
        if len(self.sides) == 2:
            return shapes.apart(self.sides[0], self.sides[1], self.way)
        if self.shape == RANDOM:
            return shapes.random_cut(self.order, self.links)
        needs_leader = SHAPES[self.shape].every_second or self.shape.endswith("bridge")
        order = leader_first(self.order, leader) if needs_leader else self.order
        return shapes.lay(self.shape, order, self.way)

    async def begin(self, context: FaultContext) -> Resolved:
        """Finds the leader if the shape needs it, and cuts the links."""
        hits_leader = self.shape in SHAPES and SHAPES[self.shape].every_second
        # On a busy host, the short question may get no answer. A bridge could then miss the leader.
        waits = hits_leader or (self.shape.endswith("bridge") and bool(context.traffic))
        leader, self.sides = None, context.aim
        if waits or not context.seen.sharded:  # The question would use up a leader's turn.
            leader = await (find_leader(context) if waits else context.leader(LEADER_NAME_S))
        cut = self._cut_with_traffic(context, leader)
        network = context.cluster.network
        if isinstance(network, SeesConnections):
            await network.is_direct(cut.links)  # The cut may end the connections that show this.
        self.before = await network.dropped()
        # Noted before the call, so that `end` undoes a cut that failed halfway.
        self.cut = cut
        context.take("cut", cut.links)
        await self.apply(context)
        self.cut_at_s = asyncio.get_running_loop().time()
        data: dict[str, Value] = {
            "shape": self.shape,
            "groups": cut.groups,
            "drops": freeze({node: sorted(missed) for node, missed in cut.drops.items()}),
        }
        if hits_leader and context.led:
            data["leader"] = leader
        if self.reject:
            data["reject"] = True
        reset = ", answered with TCP resets" if self.reject else ""
        words = cut.words(leader if context.led else None) + reset
        return Resolved(words, data, effects=(EffectSpan(Effect.CONFINED),))

    def _cut_with_traffic(self, context: FaultContext, leader: str | None) -> Cut:
        """The planned cut. If its links are hardly in use, the same shape on other nodes.

        A few packets are not enough, because they may belong to an election that has just ended.
        """
        enough = max(context.traffic.values(), default=0) / 4
        for _ in self.order:
            cut = self.resolve(context.cluster.nodes, leader)
            if any(context.traffic.get(link, 0) >= enough for link in cut.links):
                return cut
            self.order = (*self.order[1:], self.order[0])
        return self.resolve(context.cluster.nodes, leader)

    async def apply(self, context: FaultContext) -> None:
        """Cuts the links."""
        await context.cluster.network.cut(context.id, self.cut.drops, reject=self.reject)

    async def prove_quickly(self, context: FaultContext) -> Proof:
        """Waits until the partition has dropped a packet on links that the servers use.

        A short partition has no time for more.
        """

        async def count() -> int:
            after = await context.cluster.network.dropped()
            return _increase(self.before, after, self.cut.links)

        dropped = await until(count, min(self.for_ms / 1000, self.proof_s) or DROP_LIMIT_S)
        if not dropped:
            return Proof(False, "the partition dropped no packets", {"dropped": 0})
        proof = Proof(True, f"{dropped} packets dropped", {"dropped": dropped})
        return await if_used(proof, context.cluster.network, self.cut.links)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that exactly the planned links are cut, and that packets were dropped.

        Packets must have been dropped on every front. A front is a set of links that are cut
        together, such as all links from one side to the other (:mod:`.network.shapes`).
        """
        cut, network = self.cut, context.cluster.network
        quick = await self.prove_quickly(context)
        if 0 < self.for_ms < 1000 * self.proof_s:
            return quick
        leaks: set[Link] = set()
        for _ in range(2):
            leaks |= cut.links - await _blocked(network, cut.links)
        after = await network.dropped()
        # Servers that another fault killed or paused send nothing.
        inactive = context.held(DOWN) | context.held(PAUSED)
        idle = [
            front
            for front in cut.fronts
            if not _increase(self.before, after, front)
            and inactive.isdisjoint(itertools.chain(*front))
        ]
        surplus = await self._surplus(context)
        figures: dict[str, Value] = {
            **quick.figures,
            "links_cut": len(cut.links),
            "links_leaking": len(leaks),
            "links_dead_beside": len(surplus),
        }
        if leaks:
            return Proof(False, f"packets still pass {_show(leaks)}", figures)
        if surplus:
            return Proof(False, f"links outside the partition are cut: {_show(surplus)}", figures)
        if detour := await self._detour(network):
            return Proof(False, f"NAT or a proxy bypasses the cut: {detour}", figures)
        if idle:
            return Proof(False, f"no packet was dropped on {_show(idle[0])}", figures)
        if not quick.holds:
            return Proof(False, quick.words, figures)
        words = f"{quick.words}, no probe passed the {len(cut.links)} cut links"
        return Proof(True, words, figures)

    async def _detour(self, network: NetworkControl) -> str | None:
        """Looks only at the second half of the cut, because earlier data may predate it."""
        if not isinstance(network, SeesConnections):
            return None
        lasted_s = asyncio.get_running_loop().time() - self.cut_at_s
        return await network.detour(self.cut.links, lasted_s / 2)

    async def _surplus(self, context: FaultContext) -> frozenset[Link]:
        """Links on which no probe arrives, although no fault cuts them."""
        nodes = context.cluster.nodes
        links = between(nodes, nodes) - self.cut.links
        for _ in range(PROBE_ROUNDS):
            links -= context.held("cut")
            if links:
                links = _of_running(context, await _blocked(context.cluster.network, links))
        return links

    async def end(self, context: FaultContext) -> Proof:
        """Heals the partition. Checks that a probe passes every link, and that no more packets are
        dropped."""
        links, network = self.cut.links, context.cluster.network
        if not links:
            return Proof(True, "no link was cut")
        await network.cut(context.id, {})
        context.release("cut")
        loop = asyncio.get_running_loop()
        began, blocked = loop.time(), links

        async def still_blocked() -> frozenset[Link]:
            nonlocal blocked
            blocked -= context.held("cut")
            blocked = await _blocked(network, blocked) if blocked else blocked
            return _of_running(context, blocked)

        if await until(still_blocked, HEAL_LIMIT_S, none=True):
            return Proof(False, f"no packet passes {_show(blocked)}")
        waited_ms = round((loop.time() - began) * 1000)
        figures: dict[str, Value] = {"links": len(links), "heal_ms": waited_ms}
        grown = await self._growing(context)
        if grown:
            return Proof(False, f"packets are still dropped on {_show(grown)}", figures)
        return Proof(True, f"probes passed all {len(links)} links again", figures)

    async def _growing(self, context: FaultContext) -> frozenset[Link]:
        """Links on which packets are still dropped although no fault cuts them."""
        network = context.cluster.network
        for _ in range(COUNTER_ROUNDS):
            free = self.cut.links - context.held("cut")
            before = await network.dropped()
            if free:
                await _blocked(network, free)
            after = await network.dropped()
            # Packets may also be dropped by a fault that began after the first count. If it has
            # ended as well, this does not show here. So suspicious links are checked again.
            free -= context.held("cut")
            growing = frozenset(link for link in free if _increase(before, after, (link,)))
            if not growing:
                break
        return growing


class StagedFault(PartitionFault):
    """A partition that mostly heals in stages on real nodes. See :mod:`.staged_heal`."""

    since_ns = 0
    in_stages = False

    async def apply(self, context: FaultContext) -> None:
        await super().apply(context)
        self.since_ns = context.seen.now()

    async def prove(self, context: FaultContext) -> Proof:
        proof = await super().prove(context)
        # This is decided last, so that an interrupted run heals at once.
        self.in_stages = context.seen.sets_pace and context.number % AT_ONCE_EVERY > 0
        self.in_stages &= not self.for_ms
        self.in_stages &= len(self.sides) < 2 and not context.seen.entries.keys() & {*self.order}
        return proof

    async def end(self, context: FaultContext) -> Proof:
        last = None
        if self.in_stages:
            self.in_stages = False
            with suppress(*REFUSED):  # The links must be healed in any case.
                dropped = Counter(await context.cluster.network.dropped()) - Counter(self.before)
                last = await heal_followers(
                    context,
                    self.cut,
                    self.since_ns,
                    dropped,
                    of_leader=SHAPES[self.shape].every_second,
                )
        proof = await super().end(context)
        return proof.plus(f"; the links of {last} were healed last", last=last) if last else proof


@dataclass(kw_only=True)
class FlappingFault(PartitionFault):
    """A partition that heals and returns again and again.

    The links are cut for ``cut_ms``, then open for ``whole_ms``, then cut again. At the end, the
    fault waits until the links are cut, because only then can the partition be checked.
    """

    cut_ms: Times
    whole_ms: Times

    over = False
    cuts = 1

    async def begin(self, context: FaultContext) -> Resolved:
        """Cuts the links for the first time. A background task heals and cuts them after that."""
        resolved = await super().begin(context)
        self.tasks.append(asyncio.create_task(self._flap(context)))
        return replace(resolved, words=f"{resolved.words}, flapping")

    async def _flap(self, context: FaultContext) -> None:
        for cut_ms, whole_ms in itertools.cycle(zip(self.cut_ms, self.whole_ms, strict=False)):
            await asyncio.sleep(cut_ms / 1000)
            await context.cluster.network.cut(context.id, {})
            await asyncio.sleep(whole_ms / 1000)
            await self.apply(context)
            self.cut_at_s = asyncio.get_running_loop().time()
            self.cuts += 1
            if self.over:
                return

    async def prove(self, context: FaultContext) -> Proof:
        """Waits until the links are cut again. Then makes the checks of :class:`PartitionFault`."""
        self.over = True
        await asyncio.gather(*self.tasks)
        proof = await super().prove(context)
        return proof.plus(f"; cut {self.cuts} times", cuts=self.cuts)

    async def end(self, context: FaultContext) -> Proof:
        await stop(self.tasks)
        return await super().end(context)


@dataclass(kw_only=True)
class SwizzleFault(PartitionFault):
    """Cuts off the nodes one by one, and later reconnects them one by one.

    ``gap_ms`` is the time between two nodes. ``back`` is the order in which they are reconnected.
    """

    back: tuple[str, ...]
    gap_ms: int

    def __post_init__(self) -> None:
        if sorted(self.order) != sorted(self.back) or not self.order:
            raise UsageError("fault partition: order and back must name the same nodes")
        self.cut = Cut()
        self.off: list[str] = []

    def resolve(self, nodes: tuple[str, ...], leader: str | None) -> Cut:  # noqa: ARG002
        """The links that are cut when the last node has been cut off."""
        fronts = tuple(around(node, nodes) for node in self.order)
        back = f"reconnected in the order {' '.join(self.back)}"
        return Cut((), fronts, f"{' '.join(self.order)} cut off one by one", back)

    async def apply(self, context: FaultContext) -> None:
        """Cuts off one node after the other."""
        for node in self.order:
            if self.off:
                await asyncio.sleep(self.gap_ms / 1000)
            self.off.append(node)
            await self._cut_off(context)

    async def _cut_off(self, context: FaultContext) -> None:
        fronts = tuple(around(node, context.cluster.nodes) for node in self.off)
        await context.cluster.network.cut(context.id, Cut(fronts=fronts).drops)

    async def end(self, context: FaultContext) -> Proof:
        """Reconnects the nodes one by one. Then makes the checks of :class:`PartitionFault`."""
        for node in self.back[:-1]:
            if node in self.off:
                self.off.remove(node)
                await self._cut_off(context)
                await asyncio.sleep(self.gap_ms / 1000)
        self.off.clear()
        return await super().end(context)


class ClientsFault(ServerFault):
    """Cuts some nodes off from clients, but not from other nodes."""

    before = 0

    async def begin(self, context: FaultContext) -> Resolved:
        """Finds the leader if the selector needs it, and cuts the nodes off."""
        self.leader = await find_leader(context) if self.who == "leader" else None
        nodes = choose(self.who, self.order, self.leader, self.order)
        self.name_leader(context)
        self.before = await self._count(context, nodes)
        self.nodes = nodes
        context.take(_CLIENTS_CUT, nodes)
        await context.cluster.network.cut(context.id, dict.fromkeys(nodes, frozenset({CLIENTS})))
        words = f"clients | {' '.join(nodes)}" + bracket(leader=self.leader)
        return replace(self.resolved("", Effect.ANSWERS_LOST, shape=CLIENTS), words=words)

    async def _count(self, context: FaultContext, nodes: tuple[str, ...]) -> int:
        counts = await context.cluster.network.dropped()
        return sum(counts.get((CLIENTS, node), 0) for node in nodes)

    async def _reached(self, context: FaultContext) -> set[str]:
        """The nodes that answer a client, even if they only refuse the connection."""
        if isinstance(context.target, HasLeader):
            return await serving(context, self.nodes)
        reached = set()
        for node in self.nodes:
            try:
                _, writer = await context.cluster.dial(node, UNUSED_PORT, ASK_S)
                writer.close()
            except ConnectionRefusedError:
                pass
            except (OSError, TimeoutError):
                continue
            reached.add(node)
        return reached

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that packets from clients were dropped, and that no client reaches the nodes."""

        async def count() -> int:
            return await self._count(context, self.nodes) - self.before

        dropped = await until(count, DROP_LIMIT_S)
        answering = await self._reached(context)
        reached = tuple(node for node in self.nodes if node in answering)
        figures: dict[str, Value] = {"dropped": dropped, "reached": reached}
        if reached:
            return Proof(False, f"clients still reach {' '.join(reached)}", figures)
        if not dropped:
            return Proof(False, "the partition dropped no packets of clients", figures)
        return Proof(True, f"{dropped} packets of clients dropped, no node answers them", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Heals the partition. Checks that every running node answers clients."""
        if not self.nodes:
            return Proof(True, "no node was cut off")
        await context.cluster.network.cut(context.id, {})
        context.release(_CLIENTS_CUT)

        async def missing() -> list[str]:
            reached = await self._reached(context) | context.held(_CLIENTS_CUT)
            rest = [node for node in self.nodes if node not in reached]
            return await in_state(context, rest, "running")

        rest = await until(missing, HEAL_LIMIT_S, none=True)
        if rest:
            return Proof(False, f"clients do not reach {' '.join(rest)}")
        return Proof(True, "every running node answers clients again")


async def _blocked(network: NetworkControl, links: frozenset[Link]) -> frozenset[Link]:
    """The links on which no probe arrives."""
    # Sorted, because the order of a set depends on the hash seed.
    passed = await network.probe(tuple(sorted(links)), PROBE_TIMEOUT_S)
    return frozenset(link for link in links if not passed.get(link))


def _of_running(context: FaultContext, links: frozenset[Link]) -> frozenset[Link]:
    """The links between nodes that are not down.

    The others are left out, because a container without a process has no network.
    """
    down = context.held(DOWN)
    return frozenset(link for link in links if down.isdisjoint(link))


def _increase(before: Mapping[Link, int], after: Mapping[Link, int], links: Iterable[Link]) -> int:
    return sum(after.get(link, 0) - before.get(link, 0) for link in links)


def _show(links: Iterable[Link]) -> str:
    pairs = [f"{start}→{end}" for start, end in sorted(links)]
    more = f" and {len(pairs) - 4} more" if len(pairs) > 4 else ""
    return ", ".join(pairs[:4]) + more


class Partition(Family):
    """Cuts links between nodes.

    By default, every second fault separates the leader from other nodes.
    """

    name = capability = colour = "partition"
    letter = "P"
    needs_traffic = True
    link_variants = ("one", "one-way-one", "reject", "flapping")
    client_variant = CLIENTS
    stories: Mapping[str, Story] = {
        "leader-minority": Story.LEADER_IN_MINORITY,
        "leader": Story.LEADER_CUT_OFF,
        "all": Story.ALL_SEPARATED,
    }
    least_nodes = 2
    variants: Mapping[str, Variant] = {
        **SHAPES,
        "reject": Variant("two-way shapes; senders get a TCP reset", "reject", True),
        "flapping": Variant("two-way shapes that heal and return again and again", by_name=True),
        "swizzle": Variant(
            "a minority is cut off node by node, and reconnected in another order",
            by_name=True,
            least_nodes=5,
        ),
        CLIENTS: Variant("clients cannot reach a node, the leader or a minority", by_name=True),
    }
    takes: Mapping[str, FaultValue] = {
        "port": replace(PORT, variants=(*SHAPES, "flapping", "swizzle")),
        "direction": FaultValue(
            "cuts only what the first side sends (out) or receives (in)",
            Text("in or out", "in|out"),
            "out",
            "way",
            variants=tuple(shape for shape in SHAPES if shape.startswith(ONE_WAY)),
            implies=f"{ONE_WAY}one",
        ),
    }

    def turns(self, rng: Random, count: int, nodes: int, asked: str | None) -> tuple[str, ...]:
        """Chooses the shape of each of ``count`` partitions.

        By default, all shapes take turns. If the user asked for a shape, all partitions have this
        shape. If the user asked for a variant that is not a shape, such as ``flapping``, the
        two-way shapes take turns.
        """
        if asked and (asked in SHAPES or nodes == 1):
            return (asked,) * count
        names = self.possible(nodes)
        return self.rotate(rng, count, [name for name in names if name in TWO_WAY or not asked])

    def draw(self, draft: Draft) -> dict[str, Value]:
        rng, shape, order = draft.rng, draft.variant, draft.order()
        if draft.asked == CLIENTS:
            return {"shape": CLIENTS, "order": order, "who": rng.choice(few(order))}
        if draft.asked == "swizzle":
            # A system that is slow to notice a lost node can fail if nodes return in another order.
            # FoundationDB's documentation of its tests calls this "swizzle-clogging".
            count = rng.randint(2, minority(len(order)))
            chosen = tuple(rng.sample(draft.nodes, count))
            back = tuple(rng.sample(chosen, count))
            gap_ms = rng.choice((50, 150, 400))
            return {"shape": "swizzle", "order": chosen, "back": back, "gap_ms": gap_ms}
        if shape == RANDOM:
            return {"shape": shape, "order": order, "links": shapes.random_links(rng, draft.nodes)}
        way = rng.choice(("out", "in")) if shape.startswith(ONE_WAY) else "both"
        wanted: dict[str, Value] = {"shape": shape, "order": order, "way": way}
        if draft.asked == "reject":
            wanted["reject"] = True
        if draft.asked == "flapping":
            # 50 ms to 1.5 s, log-uniform. After the eighth the fault starts with the first again.
            for name in ("cut_ms", "whole_ms"):
                wanted[name] = tuple(round(10 ** rng.uniform(1.7, 3.17)) for _ in range(8))
        return wanted

    def names_of(self, spec: FaultSpec, record: FaultRecord) -> Iterable[FaultName]:
        if hits_clients(spec, self):
            yield FaultName(self.name, CLIENTS, "+".join(record.hit))

    def fault(self, spec: FaultSpec) -> Fault:
        match spec.params.get("shape"):
            case "swizzle":
                return at_its_port(read(spec, SwizzleFault), spec)
            case "clients":
                return read(spec, ClientsFault)
            case _:
                kind = FlappingFault if "cut_ms" in spec.params else StagedFault
                return at_its_port(read(spec, kind), spec)
