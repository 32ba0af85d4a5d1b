"""Nemeses, their faults, and what a fault can use."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from typing import Any, Protocol, cast, runtime_checkable

from harness.core.cluster import Cluster, Link
from harness.core.cluster.services import Service
from harness.core.effects import EffectLog, EffectSpan
from harness.core.faults import FaultRecord, FaultSpec, FaultStep, Proof
from harness.core.observations import Observations
from harness.core.protocols.targets import HasLeader, NodeStatus, Target
from harness.core.util.reference_counts import ReferenceCounts
from harness.core.values import Value
from harness.core.walks import Scene

_CLEARLY_BUSIER = 1.25
"""A node with more than this multiple of any other node's packets is guessed to be the leader."""


@dataclass(frozen=True, slots=True)
class FaultContext:
    """Gives a fault access to the nodes, to the target, and to what other faults need."""

    cluster: Cluster
    target: Target
    id: str
    claims: ReferenceCounts = field(default_factory=ReferenceCounts)
    """What the active faults of the run need, such as servers that must stay down."""
    traffic: Mapping[Link, int] = field(default_factory=dict)
    """The packets on each link shortly before the fault. Empty if they were not counted."""
    left_s: Callable[[], float] = lambda: inf
    """How much longer the fault may wait for the system, so that the run ends in time."""
    burst: Callable[..., None] = lambda *_: None
    """``burst(node, clients, calls=1)`` lets additional clients call a node. It does not wait."""
    effects: EffectLog = field(default_factory=EffectLog)
    """Records what the fault does. Kills, pauses, cuts and disk faults of ``cluster`` go here."""
    seen: Observations = field(default_factory=Observations)
    """What the run has seen of the system, such as acknowledged writes and failover times."""
    services: tuple[Service, ...] = ()
    """All services of the system. Empty if all nodes are alike."""
    aim: tuple[tuple[str, ...], ...] = ()
    """The nodes of each name in the fault's aim: one group for ``@db``, two for ``@api/db``.

    A fault of links that cuts off a node gets this node and all others.
    """

    def is_late(self) -> bool:
        """Whether the run's time is up, so that the fault must stop waiting for the system."""
        return self.left_s() <= 0

    @property
    def number(self) -> int:
        """The fault's place among those of its nemesis, such as 2 for ``P2``."""
        return int("".join(filter(str.isdigit, self.id)) or 0)

    @property
    def led(self) -> bool:
        """Whether the target can report its leader. If not, :meth:`leader` is only a guess."""
        if self.aim and (len(self.aim) > 1 or len(self.aim[0]) == 1):
            return False  # A link or a single node leaves no choice.
        # This runs at every poll for the leader, and isinstance() is slow for a protocol.
        return getattr(self.target, "statuses", None) is not None

    async def leader(self, timeout_s: float = 1.0) -> str | None:
        """The leader of the highest term among the nodes that answer. None if there is none.

        If the target cannot report its leader, this is a guess: the node that clearly sends and
        receives the most packets. If there is none, each fault gets the next node in turn.
        """
        if not self.led:
            packets: Counter[str] = Counter()
            for link, count in self.traffic.items():
                packets.update(dict.fromkeys(link, count))
            match packets.most_common(2):
                case [(busiest, most), (_, fewer)] if most > _CLEARLY_BUSIER * fewer:
                    return busiest
            return self.cluster.nodes[self.number % len(self.cluster.nodes)]
        status = await self.leading(timeout_s)
        return None if status is None else status.node

    async def leading(self, timeout_s: float = 1.0) -> NodeStatus | None:
        """The status that the leader reports. None if there is no leader.

        If the system reports no terms, ``term`` counts the leaders that the run has seen. If it has
        a leader for each shard, the faults get them in turn.
        """
        if not self.led:
            return None
        statuses = await cast(HasLeader, self.target).statuses(self.cluster, timeout_s)
        leaders = [status for status in statuses.values() if status.role == "leader"]
        if leaders and all(status.node in self.seen.sharded for status in leaders):
            turn = self.seen.leader_turns.setdefault(self.id, len(self.seen.leader_turns))
            return sorted(leaders, key=lambda status: status.node)[turn % len(leaders)]
        reports_terms = any(status.term for status in statuses.values())
        if not reports_terms:
            named = {
                node: node if status in leaders else status.leader
                for node, status in statuses.items()
            }
            terms = self.seen.succession.terms(named, len(self.cluster.nodes))
            leaders = [replace(status, term=terms[status.node]) for status in leaders]
        return max(leaders, key=lambda status: status.term, default=None)

    def take(self, what: str, things: Iterable[Any]) -> None:
        """Records that this fault needs ``things`` of the kind ``what``, until it releases them.

        For example, a fault that kills servers takes them with the kind ``down``. Then no other
        fault restarts these servers when it ends.
        """
        self.claims.of(what).take(self.id, things)

    def release(self, what: str, things: Iterable[Any] | None = None) -> None:
        """Records that this fault no longer needs ``things`` of the kind ``what``.

        None means all things of this kind.
        """
        self.claims.of(what).release(self.id, things)

    def is_first(self, queue: str) -> bool:
        """Joins a queue of faults that must take turns. Returns whether it is this fault's turn.

        The fault leaves the queue with :meth:`release`.
        """
        self.take(queue, (queue,))
        return next(iter(self.claims.of(queue).by_fault)) == self.id

    def held(self, what: str) -> frozenset[Any]:
        """The things of the kind ``what`` that other faults need."""
        return self.claims.of(what).of_others(self.id)


@dataclass(frozen=True, slots=True)
class Resolved:
    """What a fault hit, with the names of nodes instead of roles such as "the leader".

    ``words`` is a text for reports, and ``data`` is the same as JSON data. ``at_ns`` is when the
    fault began, on the monotonic clock. None means that it began when :meth:`Fault.begin` returned.
    ``effects`` last as long as the fault, and add to those in :attr:`FaultContext.effects`.
    """

    words: str
    data: Mapping[str, Value] = field(default_factory=dict)
    at_ns: int | None = None
    effects: tuple[EffectSpan, ...] = ()


class Fault(Protocol):
    """One injected fault. The engine calls ``begin``, ``prove`` and ``end``, in this order.

    It always calls ``end``, even if ``begin`` failed. Its optional members are in
    :class:`~harness.core.traits.FaultTraits`.
    """

    async def begin(self, context: FaultContext) -> Resolved:
        """Injects the fault. If it raises an exception halfway, ``end`` undoes what was done."""

    async def prove(self, context: FaultContext) -> Proof:
        """Whether the fault took effect, and the evidence. Called just before ``end``."""

    async def end(self, context: FaultContext) -> Proof:
        """Undoes the fault. Returns whether that worked, and the evidence. Can be called twice."""


class Parts(Protocol):
    """Injects faults for another fault. Each gets a record.

    The first two faults of step 3 have ids such as ``WK1.3`` and ``WK1.3.2``.
    """

    recovery_s: float
    """How long the user allows the system to recover."""

    def is_stopped(self) -> bool:
        """Whether the run is ending early."""

    def end_load(self) -> None:
        """Ends the load early, because further faults would test nothing."""

    def note(self, words: str, /) -> None:
        """Shows a message to the user."""

    def show_step(self, scene: Scene, /) -> None:
        """Shows a step that has ended."""

    async def begin(self, fault: Fault, data: Mapping[str, Value], limit_s: float) -> FaultRecord:
        """Injects a fault, which may wait ``limit_s`` for the system. Its record gets ``data``."""

    async def end(self, part: str) -> FaultRecord:
        """Checks the effect of the fault with this id, and undoes it."""


@runtime_checkable
class WritesAfresh(Protocol):
    """:class:`Parts` that can rule out stuck clients."""

    async def write_afresh(self, nodes: Sequence[str], /) -> str:
        """Lets clients in a new process try a write at these nodes, in case the others are stuck.

        Returns a sign of stuck clients if there is one, and if no others could ask.
        """


@runtime_checkable
class HasParts(Protocol):
    """A :class:`Fault` that consists of other faults, and decides itself when it is over."""

    async def inject_parts(self, context: FaultContext, parts: Parts, duration_s: float) -> None:
        """Is called after ``begin``, in the place of the wait for the planned duration."""


@dataclass(frozen=True, slots=True)
class Variant:
    """One variant of a nemesis, ``name:variant`` on the command line.

    Attributes:
        words: a description.
        needs: what the runtime must be able to do for this variant, if it differs from the
            ``capability`` of the nemesis.
        by_name: whether the variant is used only if the user names it.
        least_nodes: the smallest number of nodes for which the variant works.
        every_second: whether the variant is preferred. The preferred variants share every second
            fault, beginning with the first. The other variants share the faults in between.
        early: whether the variant has its first turn before variants that are not ``early``.
            Preferred variants and other variants are ordered separately.
        damages: whether the variant changes synced data. Many systems, such as PostgreSQL, do not
            promise to survive that. So ``all`` on real nodes prefers the other variants, unless the
            user names this one or ``disk``. Its faults must name it in their parameter ``how``.
        mild: whether a system rarely notices the variant alone, for example because TCP hides it.
            With ``all`` on real nodes, nemeses that have only such variants share periods.
        at_functions: whether the variant sets breakpoints in the servers. Its faults fill the load,
            because there are many functions.
        builds_up: whether its effect takes long to build up. If the user names the variant, its
            faults also fill the load.
        loses_unsynced: whether the variant loses unsynced data, if it differs from its nemesis.
        spares_servers: whether the servers keep running, although other variants stop them.
    """

    words: str
    needs: str = ""
    by_name: bool = False
    least_nodes: int = 1
    every_second: bool = False
    early: bool = False
    damages: bool = False
    mild: bool = False
    at_functions: bool = False
    builds_up: bool = False
    loses_unsynced: bool | None = None
    spares_servers: bool = False


class Nemesis(Protocol):
    """A kind of fault, such as partitions. Plans when its faults happen, and creates them."""

    name: str
    capability: str
    """What the runtime must be able to do. See :meth:`Runtime.lacks`."""
    colour: str
    """The colour of its faults in the report. It is one of the names in the palette."""
    variants: Mapping[str, Variant]

    def unfit(self, target: Target, *, simulated: bool) -> str | None:
        """Why the nemesis does not work with a target, whatever the runtime. None if it works."""

    def plan(
        self,
        rng: random.Random,
        nodes: tuple[str, ...],
        duration_ns: int,
        variant: str | None,
        intensity: str = "normal",
    ) -> tuple[FaultStep, ...]:
        """Plans the faults for a load of ``duration_ns``. The last fault ends before the load does.

        ``intensity`` is calm, normal or brutal, and decides how quickly faults follow each other.

        Raises:
            UsageError: the variant or the intensity is unknown, or the variant needs more nodes.
        """

    def fault(self, spec: FaultSpec) -> Fault:
        """Creates a fault from its planned parameters.

        Raises:
            UsageError: the parameters are not valid for this nemesis.
        """


def capability_of(nemesis: Nemesis, variant: str | None) -> str:
    """What a runtime must be able to do for a nemesis, or for one of its variants."""
    needs = nemesis.variants[variant].needs if variant else ""
    return needs or nemesis.capability
