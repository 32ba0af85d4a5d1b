"""The step of a storm. It begins a short fault, and the next step does not wait for its end.

Each choice of an actor is a step of its own, so a reduction can leave it out like any other. The
first step of another kind waits until the storm is over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Literal, Self

from harness.core import checklist as rows
from harness.core.cluster import Link
from harness.core.cluster.network import GateOrder
from harness.core.points import LOAD
from harness.core.protocols import Fault
from harness.core.units import MILLISECOND, SECOND
from harness.nemesis.admin.membership import MembersFault, add_once
from harness.nemesis.faults import REFUSED
from harness.nemesis.network.shapes import across, between
from harness.nemesis.selectors import DOWN
from harness.nemesis.walk import ways
from harness.nemesis.walk.absence import Absence
from harness.nemesis.walk.conditions import ASK_S, MOMENT_S, WAITING_S
from harness.nemesis.walk.harms import Waiting
from harness.nemesis.walk.links import CLOSED
from harness.nemesis.walk.requests import Request
from harness.nemesis.walk.steps.base import Place, Step
from harness.nemesis.walk.steps.servers import MILDER
from harness.nemesis.walk.storm import DISKS, LINKS, MEMBERS, REQUESTS, SERVERS, Storm
from harness.nemesis.walk.traps import Trap, Where
from harness.nemesis.walk.walker import OPERATOR_S, STORM, Part, Walker, listed

ACTORS: Mapping[str, Sequence[str]] = {
    LINKS: (ways.HOLD, ways.CUT),
    DISKS: (ways.WAIT,),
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
        point: the file operation that waits.
    """

    way: str
    at_ms: Place = 0
    for_ms: Place = 0
    at_leader: bool = False
    direction: Direction = "both"
    loses: bool = False
    action: str = ""
    point: Where = ""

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
            walker.say(f"An operator asked for {self._request(nodes[0]).words}.")
            storm.start(self.actor, self._request(nodes[0]).make(walker))
        elif self.actor != LINKS and nodes[0] in walker.context.held(DOWN):
            walker.say(f"The step had no effect, because {nodes[0]} was down or joining.")
        elif part := await walker.inject(await self._fault(walker, nodes), self.way, STORM):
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

    async def _fault(self, walker: Walker, nodes: Sequence[str]) -> Fault:
        if self.actor == DISKS:
            trap = Trap(walker.traps, nodes[0], self.way)
            await trap.arm(LOAD, self.point)
            return Waiting(trap)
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

        async def at_once(requests: Callable[[], Awaitable[object]]) -> None:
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

    def _request(self, node: str) -> Request:
        return Request(self.way, self.action, node, min(OPERATOR_S, self.for_ms / 1000))

    def _words(self, nodes: Sequence[str]) -> str:
        if self.actor == LINKS:
            fate = "lost" if self.loses or self.way == ways.CUT else "held"
            return f"Messages {self._route(nodes)} were {fate}"
        if self.actor == DISKS:
            return f"A file operation of {nodes[0]} was to wait"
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
            return f"{self._request(nodes[0]).words} under load"
        noun = "a removal" if self.actor == MEMBERS else ways.WAYS[self.way].noun
        return f"{noun} of {listed(nodes)} under load"

    def simpler(self) -> Iterator[Self]:
        if self.way in MILDER:
            yield self.but(way=MILDER[self.way])
        if self.actor == MEMBERS and self.nodes[1:]:
            yield self.but(nodes=self.nodes[:1])

    def moved(self, places: Mapping[int, int]) -> Self | None:
        return super().moved(places) if self.nodes and self.nodes[0] in places else None
