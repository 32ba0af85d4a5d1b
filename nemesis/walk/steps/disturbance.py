"""The step of a storm. It begins a short fault, and the next step does not wait for its end.

Each choice of an actor is a step of its own, so a reduction can leave it out like any other. The
first step of another kind waits until the storm is over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Literal, Self

from harness.core import checklist as rows
from harness.core.cluster import DiskTrouble, Link
from harness.core.cluster.network import GateOrder
from harness.core.faults import Effect, Proof
from harness.core.operators import actions_of
from harness.core.protocols import Fault, FaultContext, HasTransfer, Resolved
from harness.core.units import MILLISECOND, SECOND
from harness.nemesis.admin.membership import MembersFault, Request, add_once
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import REFUSED
from harness.nemesis.network.shapes import across, between
from harness.nemesis.selectors import DOWN
from harness.nemesis.walk import ways
from harness.nemesis.walk.absence import Absence
from harness.nemesis.walk.conditions import ASK_S, MOMENT_S, WAITING_S
from harness.nemesis.walk.links import CLOSED
from harness.nemesis.walk.steps.base import Place, Step
from harness.nemesis.walk.steps.servers import MILDER, STALLED_SYNC_NS
from harness.nemesis.walk.storm import LINKS, MEMBERS, REQUESTS, SERVERS, SYNCS, Storm
from harness.nemesis.walk.walker import OPERATOR_S, STORM, Part, Walker, listed

ACTORS: Mapping[str, Sequence[str]] = {
    LINKS: (ways.HOLD, ways.CUT),
    SYNCS: (ways.SLOW,),
    SERVERS: (ways.PAUSE, *ways.ENDS),
    MEMBERS: ways.CHANGES,
    REQUESTS: (ways.TRANSFER, ways.COMPACT, ways.ACTION),
}
"""The ways of each actor."""

Direction = Literal["both", "in", "out"]
_MESSAGES = {"both": "of {} with {}", "in": "to {} from {}", "out": "from {} to {}"}


class Disturbance(Step, frozen=True, kw_only=True, tag="disturbance"):
    """Harms the first of its ``nodes``, ``at_ms`` after the start of the storm, for ``for_ms``.

    The further nodes are the other ends of its links, or those of an overlapping removal.

    Attributes:
        at_leader: whether the node that leads at that time changes places with the first one.
        direction: of the messages that wait, as the first node sees them.
        loses: whether these messages are lost in the end, instead of arriving late.
        action: the method of the client, if the way is an action.
    """

    way: str
    at_ms: Place = 0
    for_ms: Place = 0
    at_leader: bool = False
    direction: Direction = "both"
    loses: bool = False
    action: str = ""

    @property
    def actor(self) -> str:
        return next((actor for actor, own in ACTORS.items() if self.way in own), "")

    def is_possible(self, walker: Walker) -> bool:
        has_nodes = len(self.nodes) > (self.actor == LINKS)
        has_means = bool(self.actor) and (self.way != ways.HOLD or walker.gates.exist)
        return has_nodes and has_means and bool(walker.is_healed or walker.storm)

    async def take(self, walker: Walker) -> None:
        at_ns = self.at_ms * MILLISECOND
        if not (storm := walker.storm):
            storm = walker.storm = Storm(walker.now() - at_ns, walker.leader)
            walker.conditions.elected.clear()
            walker.is_healed = walker.is_serving = False
            walker.conditions.set_quiet(is_quiet=False)
        await asyncio.sleep(max(0, storm.began_ns + at_ns - walker.now()) / SECOND)
        await storm.await_actor(self.actor)
        if walker.is_over:
            return
        nodes = await self._aimed(walker)
        if self.actor == MEMBERS:
            walker.say(f"An operator began to remove {listed(nodes)}, and then to undo that.")
            storm.start(self.actor, self._change_members(walker, storm, nodes))
        elif self.actor == REQUESTS:
            walker.say(f"An operator asked for {self._request(nodes[0])}.")
            storm.start(self.actor, self._ask(walker, nodes[0]))
        elif self.actor != LINKS and nodes[0] in walker.context.held(DOWN):
            walker.say(f"The step had no effect, because {nodes[0]} was down or joining.")
        elif part := await walker.inject(self._fault(walker, nodes), self.way, STORM):
            walker.say(f"{self._words(nodes)} for {self.for_ms:,} ms.")
            storm.start(self.actor, self._keep(walker, part, nodes))
        await asyncio.sleep(MOMENT_S)  # The fault gets the number of this step.

    async def _aimed(self, walker: Walker) -> list[str]:
        nodes = walker.nodes_at(self.nodes)
        if not self.at_leader:
            return nodes
        walker.leader = await walker.conditions.leader(walker.order, ASK_S[:1])
        first = walker.leader or nodes[0]
        return [first, *(nodes[0] if node == first else node for node in nodes[1:])]

    def _fault(self, walker: Walker, nodes: Sequence[str]) -> Fault:
        if self.actor == SYNCS:
            return _SlowSyncs(nodes[0], min(STALLED_SYNC_NS, self.for_ms * MILLISECOND))
        if self.actor == SERVERS:
            return Absence(nodes=(nodes[0],), way=self.way)
        separation = walker.separation_of((nodes[0],), tuple(nodes[1:]), self.way)
        separation.links = self._links(nodes)
        return separation

    def _links(self, nodes: Sequence[str]) -> frozenset[Link]:
        if self.direction == "both":
            return across(nodes[:1], nodes[1:])
        is_out = self.direction == "out"
        return between(nodes[:1], nodes[1:]) if is_out else between(nodes[1:], nodes[:1])

    async def _keep(self, walker: Walker, part: Part, nodes: Sequence[str]) -> None:
        links = self._links(nodes) if self.way == ways.HOLD else frozenset()
        try:
            await walker.gates.order(dict.fromkeys(links, CLOSED))
            await asyncio.sleep(self.for_ms / 1000)
        finally:
            await walker.undo(part)
            opening = GateOrder(True, 0, "lost" if self.loses else "kept")
            await walker.gates.order(dict.fromkeys(links, opening))

    async def _change_members(self, walker: Walker, storm: Storm, nodes: Sequence[str]) -> None:
        """The members are restored only after the storm, because a link may hold a removal."""

        async def at_once(requests: Request) -> None:
            with suppress(*REFUSED):
                await requests()

        how: Literal["replace", "remove"] = "replace" if self.way == ways.REPLACE else "remove"
        fault = MembersFault(how=how, who="one", order=(nodes[0],))
        fault.is_disturbed = True
        if how == "remove" and nodes[1:]:
            fault.also, fault.interrupt = tuple(nodes[1:]), at_once
        record = await walker.begin_part(fault, self.way, max(OPERATOR_S, self.for_ms / 1000))
        if record.began_ns is not None:
            walker.evidence.note(rows.MEMBERS)
            await asyncio.sleep(self.for_ms / 1000)
            for node in nodes if how == "remove" else ():
                with suppress(*REFUSED):
                    await add_once(walker.context, node)
        await storm.has_calmed.wait()
        await asyncio.sleep(WAITING_S)
        await walker.add_again(Part(record.id, STORM))

    async def _ask(self, walker: Walker, node: str) -> None:
        target, cluster = walker.context.target, walker.context.cluster
        actions = actions_of(target, cluster)
        if isinstance(target, HasTransfer):
            actions[ways.TRANSFER] = partial(target.transfer, cluster)
        if action := actions.get(self.action or self.way):
            ask = partial(action, node, min(OPERATOR_S, self.for_ms / 1000))
            fault = _Request(self._request(node), ask, self.way == ways.TRANSFER)
            await walker.undo(Part((await walker.begin_part(fault, self.way)).id, STORM))

    def _request(self, node: str) -> str:
        if self.way == ways.TRANSFER:
            return f"a transfer of the leadership to {node}"
        return f"a call of {self.action or self.way}() at {node}"

    def _words(self, nodes: Sequence[str]) -> str:
        if self.actor == LINKS:
            fate = "lost" if self.loses or self.way == ways.CUT else "held"
            return f"Messages {self._route(nodes)} were {fate}"
        if self.actor == SYNCS:
            return f"The syncs of {nodes[0]} were delayed"
        if self.way == ways.PAUSE:
            return f"{nodes[0]} was paused"
        return f"{nodes[0]} {ways.WAYS[self.way].words}, and stayed down"

    def _route(self, nodes: Sequence[str]) -> str:
        return _MESSAGES[self.direction].format(nodes[0], listed(nodes[1:]))

    def subject(self, order: Sequence[str]) -> str:
        nodes = [order[place] for place in self.nodes]
        if self.at_leader:
            nodes = ["the leader", *(["other nodes"] if nodes[1:] else [])]
        if self.actor == LINKS:
            is_lost = self.loses or self.way == ways.CUT
            return f"{'lost' if is_lost else 'late'} messages {self._route(nodes)} under load"
        if self.actor == REQUESTS:
            return f"{self._request(nodes[0])} under load"
        noun = "a removal" if self.actor == MEMBERS else ways.WAYS[self.way].noun
        return f"{noun} of {listed(nodes)} under load"

    def simpler(self) -> Iterator[Self]:
        if self.way in MILDER:
            yield self.but(way=MILDER[self.way])
        if self.actor == MEMBERS and self.nodes[1:]:
            yield self.but(nodes=self.nodes[:1])

    def moved(self, places: Mapping[int, int]) -> Self | None:
        return super().moved(places) if self.nodes and self.nodes[0] in places else None


@dataclass
class _SlowSyncs:
    """The fault that delays each sync of a node."""

    node: str
    slow_ns: int
    _before: int = 0

    async def begin(self, context: FaultContext) -> Resolved:
        self._before = (await disks_of(context).counts(self.node)).slowed
        await disks_of(context).trouble(self.node, DiskTrouble(slow_ns=self.slow_ns))
        words = f"{self.node} disk slow, {self.slow_ns // MILLISECOND} ms per sync"
        return Resolved(words, {"nodes": (self.node,), "how": "slow"})

    async def prove(self, context: FaultContext) -> Proof:
        slowed = (await disks_of(context).counts(self.node)).slowed - self._before
        return Proof(slowed > 0, f"slow syncs: {slowed}")

    async def end(self, context: FaultContext) -> Proof:
        await disks_of(context).trouble(self.node, DiskTrouble())
        return Proof(True, "the disk is fast again")


@dataclass
class _Request:
    """The fault that makes a request once. In a storm, the system may well refuse it."""

    words: str
    ask: Callable[[], Awaitable[object]]
    moves_leader: bool

    async def begin(self, context: FaultContext) -> Resolved:
        if self.moves_leader:
            context.effects.begin(Effect.LEADER_MOVED, context.cluster.nodes)
        await self.ask()
        return Resolved(self.words)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        return Proof(True, "the request was accepted")

    async def end(self, context: FaultContext) -> Proof:  # noqa: ARG002
        return Proof(True, "nothing to undo")
