"""Node selectors (one, leader, minority, majority, all). They are resolved when a fault begins."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain, repeat
from typing import Literal

from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect
from harness.core.protocols import FaultContext, Resolved, Variant
from harness.core.values import Value
from harness.nemesis.faults import having, in_state, wait_to_begin
from harness.nemesis.intact import catch_up, unrepaired

DOWN, PAUSED = "down", "paused"
"""The names of two reference counts: for servers kept down, and for servers kept paused."""

LEADER_WAIT_S = 30.0
"""How long a fault waits for a leader, or for a server that it can hit.

This is longer than two faults usually last, because other faults may keep a majority down.
"""

Who = Literal["one", "leader", "minority", "majority", "all"]

WHO: Mapping[str, Variant] = {
    "one": Variant("one node, chosen at random"),
    "leader": Variant("the leader", every_second=True),
    "minority": Variant("the largest minority", least_nodes=3),
    "majority": Variant("the smallest majority"),
    # Early, because only data on disk survives it.
    "all": Variant("every node", early=True),
}


def majority(nodes: int) -> int:
    """The size of the smallest majority."""
    return nodes // 2 + 1


def minority(nodes: int) -> int:
    """The largest number of nodes whose loss leaves a majority. 0 for one or two nodes."""
    return (nodes - 1) // 2


def few(nodes: Collection[str]) -> tuple[str, ...]:
    """Selectors for few nodes: ``one``, ``leader`` and, with three or more nodes, ``minority``."""
    return ("one", "leader", "minority") if minority(len(nodes)) else ("one", "leader")


def count_of(who: str, nodes: int) -> int:
    """How many of ``nodes`` nodes the selector ``who`` selects."""
    counts = {"one": 1, "leader": 1, "minority": minority(nodes), "majority": majority(nodes)}
    return counts.get(who, nodes)


def leader_first(order: tuple[str, ...], leader: str | None) -> tuple[str, ...]:
    """``order`` with the leader moved to the front. Unchanged if there is no leader."""
    if leader is None or leader not in order:
        return order
    return (leader, *(node for node in order if node != leader))


def choose(
    who: str, order: tuple[str, ...], leader: str | None, able: Collection[str]
) -> tuple[str, ...]:
    """The nodes that ``who`` selects: the first nodes of ``order`` that are also in ``able``.

    With the selector ``leader``, the leader comes before the others. If ``able`` has too few nodes,
    fewer are selected.
    """
    candidates = leader_first(order, leader) if who == "leader" else order
    return tuple(node for node in candidates if node in able)[: count_of(who, len(order))]


def patience() -> Iterator[float]:
    """Timeouts for asking the nodes again and again who the leader is, in seconds.

    The first timeouts are short, because a paused node uses up the whole timeout. The later ones
    are longer, because on a busy host no node may answer within a short one.
    """
    return chain((0.4, 0.4, 1.0), repeat(2.0))


async def find_leader(context: FaultContext) -> str | None:
    """Waits for a leader. None if there is still none after :data:`LEADER_WAIT_S`."""
    times = patience()
    return await wait_to_begin(
        context, "a leader", lambda: context.leader(next(times)), LEADER_WAIT_S, 0.1
    )


def bracket(*parts: str, leader: str | None = None) -> str:
    """Puts details for a report in brackets: `` (a; b; leader was n2)``.

    Leaves out empty parts, and the leader if it is None.
    """
    known = [*filter(None, parts), *([f"leader was {leader}"] if leader else [])]
    return f" ({'; '.join(known)})" if known else ""


@dataclass(kw_only=True)
class ServerFault:
    """Base class of faults that hit servers.

    Attributes:
        who: the node selector.
        order: all nodes in a random order. Nodes are selected in this order.
        gap_ms: the time between undoing the fault at one node and at the next.
    """

    who: Who
    order: tuple[str, ...]
    gap_ms: int = 0

    def __post_init__(self) -> None:
        self.nodes: tuple[str, ...] = ()
        """The selected servers."""
        self.leader: str | None = None
        """The leader, if the selector is ``leader`` and the leader is selected."""
        self.led = True
        """Whether the target reports its leader."""
        self.hit_ns: int | None = None
        """When the servers were hit (monotonic), if that was before the effect was checked."""
        self.tasks: list[asyncio.Task[None]] = []
        """Background tasks. They run until the fault ends."""

    def is_safe(self, context: FaultContext, nodes: Collection[str]) -> bool:  # noqa: ARG002
        """Whether the fault may hit these nodes. See :mod:`harness.nemesis.intact`."""
        return True

    async def look(self, context: FaultContext) -> None:
        """Asks the system for what :meth:`is_safe` needs to know."""

    async def select(self, context: FaultContext, states: Collection[str], claim: str) -> None:
        """Selects servers and reserves them under the reference count ``claim``.

        A server is available if its state is in ``states`` and no other fault has reserved it under
        ``claim``. Waits until a server is available. With the selector ``leader``, waits until the
        leader is available. Selects fewer servers if :meth:`is_safe` does not allow all of them.

        Raises:
            EnvironmentFailure: no server was available within :data:`LEADER_WAIT_S`.
        """
        times, able, free = patience(), set[str](), set[str]()

        async def found() -> bool:
            nonlocal able, free
            if not self.is_safe(context, choose(self.who, self.order, self.leader, self.order)):
                await catch_up(context)
            self.leader = await context.leader(next(times)) if self.who == "leader" else None
            await self.look(context)
            fit = set(await in_state(context, self.order, *states))
            free = fit - context.held(claim)
            able = {node for node in free if self.is_safe(context, (node,))}
            if able and self.leader in free - able and unrepaired(context):
                self.who, self.leader = "one", None  # Waiting would not repair the other nodes.
            return bool(able) and (self.who != "leader" or self.leader in able)

        what = "a leader" if self.who == "leader" else "a server"
        await wait_to_begin(context, what, found, LEADER_WAIT_S, 0.1)
        # There is no await between the last check and `take`, so no other fault takes these nodes.
        self.nodes = choose(self.who, self.order, self.leader, able)
        while self.nodes and not self.is_safe(context, self.nodes):
            self.nodes = self.nodes[:-1]
        if free and not self.nodes:
            raise EnvironmentFailure("no majority of the voters would keep its data")
        if not self.nodes:
            wanted = " or ".join(sorted(states))
            raise EnvironmentFailure(f"no server is {wanted} and free of other faults")
        context.take(claim, self.nodes)
        self.leader = self.leader if self.leader in self.nodes else None
        self.name_leader(context)

    def name_leader(self, context: FaultContext) -> None:
        """Lets reports name the leader, unless the leader was only guessed.

        :meth:`FaultContext.leader` guesses if the target cannot report its leader.
        """
        self.led = context.led
        self.leader = self.leader if self.led else None

    def resolved(self, what: str, *effects: Effect, **data: Value) -> Resolved:
        """What the fault hit: as text, such as ``n4 SIGKILL (leader was n4)``, and as JSON data.

        The selected nodes have ``effects`` for the time of the fault.
        """
        detail: str = self.who if self.who not in ("one", "leader") else ""
        if detail and len(self.nodes) < count_of(self.who, len(self.order)):
            detail += f": only {len(self.nodes)} available"
        data |= {"who": self.who, "nodes": self.nodes}
        if self.who == "leader" and self.led:
            data["leader"] = self.leader
        words = f"{' '.join(self.nodes)} {what}" + bracket(detail, leader=self.leader)
        return Resolved(words, data, self.hit_ns, having(self.nodes, *effects))
