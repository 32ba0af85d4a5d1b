"""Faults that hit each new leader soon after its election.

The first round trips of a new leader are critical: it writes the first entry of its term, and must
not answer reads before this entry is on a majority. Faults at random times rarely hit this phase.
Some bugs show only if the leader fails between two particular messages. So a fault can also hit
each leader after a planned number of its messages.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Literal

from harness.core.cluster import CutsBetweenMessages
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import NOT_BACK, Effect, Proof
from harness.core.protocols import FaultContext, Resolved, Variant
from harness.core.util.clock import here
from harness.core.values import Value
from harness.nemesis.faults import REFUSED, give_up_if_late, having, state_of, until
from harness.nemesis.kill import KillFault
from harness.nemesis.network.partition import PartitionFault
from harness.nemesis.planner import Draft, Family, log_uniform
from harness.nemesis.selectors import DOWN, majority

Way = Literal["cut", "kill"]
VERBS: Mapping[Way, str] = {"cut": "cut off", "kill": "SIGKILL"}
MOST_HITS = 6
"""The maximum number of leaders that one fault hits.

It can be greater than the number of nodes, because nodes return during the fault and can lead
again.
"""
FIRST_WAIT_S = 30.0
NEXT_WAIT_S = 1.5
"""How long a fault waits for each leader after the first one.

If no leader is elected in this time, there is probably no majority, usually because of another
fault. For the first leader, the fault waits up to :data:`FIRST_WAIT_S`.
"""
MESSAGES_WAIT_S = 3.0
"""How long a fault waits for each new leader that it hits between two messages.

This is longer than :data:`NEXT_WAIT_S`, because the new leader has to send some messages first.
"""
LAST_HIT_S = 9.0
"""The maximum time between the first and the last hit of a fault.

Without this limit, the nodes that were hit first could be down for too long.
"""
POLL_S = 0.005
ASK_S = 0.2


@dataclass(slots=True)
class _Hit:
    """One leader that was cut off or killed. Each hit has its own proofs, like a separate fault."""

    node: str
    context: FaultContext
    fault: PartitionFault | KillFault
    took_effect: Proof | None = None
    undone: Proof | None = None
    returning: asyncio.Task[None] | None = None
    """The task that undoes the hit, if the node returns before the fault ends."""

    async def prove(self) -> Proof:
        """Returns the proof that the hit took effect.

        If the node has already returned, the proof is from the time before its return.
        """
        return self.took_effect or await self.fault.prove(self.context)

    async def return_early(self) -> None:
        """Checks that the hit took effect, and begins to undo it without waiting for the result."""
        if isinstance(self.fault, PartitionFault):
            self.took_effect = await self.fault.prove_quickly(self.context)
        else:
            self.took_effect = await self.fault.prove(self.context)
        self.returning = asyncio.create_task(self.end())

    async def end(self) -> None:
        """Undoes the hit. A failure is only recorded, so that the other hits are undone as well."""
        try:
            self.undone = await self.fault.end(self.context)
        except REFUSED as error:
            self.undone = Proof(False, str(error) or type(error).__name__)


@dataclass(kw_only=True)
class ChurnFault:
    """Cuts off or kills one leader after the other.

    Attributes:
        down: how many of the hit nodes may be down at once. When this number is reached, the node
            that has been down longest returns before the next leader is hit.
        back: the order in which the nodes return when the fault ends. 0 is the leader that was hit
            first.
        gap_ms: the time between two returns when the fault ends.
        how: ``cut`` or ``kill``, the same for all leaders. Ignored if ``hows`` is set.
        hows: a list with ``cut`` or ``kill`` for each leader.
        delays_ms: how long each leader leads before it is hit.
        messages: how many messages each leader sends to one other node before it is hit. Used
            instead of ``delays_ms``.
    """

    down: int
    back: tuple[int, ...]
    gap_ms: int
    how: Way = "cut"
    hows: tuple[Way, ...] = ()
    delays_ms: tuple[int, ...] = ()
    messages: tuple[int, ...] = ()

    def __post_init__(self) -> None:
        count = len(self.messages or self.delays_ms)
        self.hows = self.hows or (self.how,) * count
        self.hits: list[_Hit] = []
        self.hit_ns: int | None = None
        self.term = 0
        same_length = len(self.hows) == count and sorted(self.back) == list(range(count))
        if not count or not same_length or self.down < 1:
            raise UsageError("fault churn: hows, back, and delays_ms or messages do not fit")

    def _down(self) -> list[_Hit]:
        return [hit for hit in self.hits if hit.returning is None]

    async def begin(self, context: FaultContext) -> Resolved:
        """Hits the leader, then each new one, up to the planned number or until none is elected.

        Raises:
            EnvironmentFailure: there was no leader, or a leader could not be hit.
        """
        loop = asyncio.get_running_loop()
        deadline, wait_s = 0.0, FIRST_WAIT_S
        hit_next = self._hit_between_messages if self.messages else self._hit_after_delay
        for number in range(len(self.hows)):
            if len(self._down()) >= self.down:
                await self._down()[0].return_early()
            if not await hit_next(context, min(wait_s, context.left_s()), number):
                break
            if number == 0:
                deadline = loop.time() + LAST_HIT_S - NEXT_WAIT_S
                wait_s = MESSAGES_WAIT_S if self.messages else NEXT_WAIT_S
            if loop.time() >= deadline or context.is_late():
                break
        if not self.hits:
            give_up_if_late(context, "a leader")
            raise EnvironmentFailure("there was no leader")
        if self.messages and len(self._down()) >= self.down > 1:
            # So that an earlier leader can lead again while the last one is down.
            await self._down()[0].return_early()
        return self._resolved()

    def _resolved(self) -> Resolved:
        nodes = tuple(hit.node for hit in self.hits)
        hows, counts = self.hows[: len(nodes)], self.messages[: len(nodes)]
        data: dict[str, Value] = {"nodes": nodes, "leader": nodes[0]}
        if counts:
            rows = zip(nodes, hows, counts, strict=True)
            hits = [f"{node} {VERBS[how]} after {count}" for node, how, count in rows]
            words = f"{', then '.join(hits)} messages as leader"
            data |= {"hows": hows, "messages": counts}
        else:
            words = f"{', then '.join(nodes)} {VERBS[hows[0]]} when elected"
            data = {"how": hows[0], **data}
        early = ", ".join(hit.node for hit in self.hits if hit.returning is not None)
        words += f"; returned before the end: {early}" if early else ""
        return Resolved(words, data, self.hit_ns, having(sorted({*nodes}), Effect.INTERRUPTED))

    async def _hit_after_delay(self, context: FaultContext, wait_s: float, number: int) -> bool:
        """Hits the next leader when it has led for the planned time. Returns whether it hit one.

        ``wait_s`` is how long to wait for this leader. ``number`` is how many leaders were hit
        before.
        """
        down = {hit.node for hit in self._down()}

        async def done() -> bool:
            leader = await self._next_leader(context)
            if leader is None or leader in down:
                return False
            await asyncio.sleep(self.delays_ms[number] / 1000)
            # Another fault may have killed the leader during the delay.
            if await state_of(context, leader) == "gone" or leader in context.held(DOWN):
                return False
            await self._hit(context, number, leader)
            return True

        return await until(done, wait_s, POLL_S)

    async def _next_leader(self, context: FaultContext) -> str | None:
        """The leader. One that was cut off may claim its old term for seconds."""
        if not (context.seen.sets_pace and context.led):
            return await context.leader(ASK_S)
        leader = await context.leading(ASK_S)
        if leader is None or (self.hits and leader.term <= self.term):
            return None
        self.term = leader.term
        return leader.node

    async def _hit_between_messages(
        self, context: FaultContext, wait_s: float, number: int
    ) -> bool:
        """Hits the next leader after the planned number of messages. Returns whether it hit one.

        ``wait_s`` is how long to wait for this leader. ``number`` is how many leaders were hit
        before.
        """
        network = context.cluster.network
        if not isinstance(network, CutsBetweenMessages):
            instead = "use churn:cut or churn:kill, which hit leaders by time"
            raise EnvironmentFailure(f"this network cannot cut between messages: {instead}")
        # Nodes that another fault keeps down need no check, because they send no messages.
        down = {hit.node for hit in self._down()}
        candidates = [node for node in context.cluster.nodes if node not in down]
        trap = f"{context.id}.{number + 1}, caught"
        try:
            leader = await network.cut_after(trap, candidates, self.messages[number], wait_s)
            if leader is not None:
                await self._hit(context, number, leader)
        finally:
            # `_hit` has cut off or killed the leader by now, so this cut is not needed any more.
            await context.cluster.network.cut(trap, {})
        return leader is not None

    async def _hit(self, context: FaultContext, number: int, leader: str) -> None:
        own = replace(context, id=f"{context.id}.{number + 1}")
        others = (node for node in context.cluster.nodes if node != leader)
        fault: PartitionFault | KillFault = PartitionFault(shape="one", order=(leader, *others))
        if self.hows[number] == "kill":
            fault = KillFault(who="one", order=(leader,))
        self.hit_ns = self.hit_ns or here().monotonic_ns()
        self.hits.append(_Hit(leader, own, fault))
        await fault.begin(own)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Checks that every hit took effect."""
        return self._together(await asyncio.gather(*(hit.prove() for hit in self.hits)))

    async def end(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Undoes the hits that are left, in the planned order. Checks that all hits are undone."""
        order = [self.hits[place] for place in self.back if place < len(self.hits)]
        left = [it for it in order if it.returning is None and not (it.undone and it.undone.holds)]
        for turn, hit in enumerate(left):
            if turn:
                await asyncio.sleep(self.gap_ms / 1000)
            await hit.end()
        for hit in self.hits:
            if hit.returning:
                await hit.returning
                hit.returning = None
        return self._together([hit.undone for hit in self.hits if hit.undone])

    def _together(self, proofs: Sequence[Proof]) -> Proof:
        """Combines the proofs of all hits into one, which holds if all of them hold.

        The text lists the proofs that do not hold. If there are none, it lists all proofs.
        """
        found = [(hit.node, it) for hit, it in zip(self.hits, proofs, strict=True)]
        wrong = [(node, proof) for node, proof in found if not proof.holds]
        words = "; ".join(f"{node}: {proof.words}" for node, proof in wrong or found)
        figures: dict[str, Value] = {"falls": len(self.hits)}
        if wrong and all(NOT_BACK in proof.figures for _, proof in wrong):
            figures[NOT_BACK] = tuple(node for node, _ in wrong)
        return Proof(not wrong, words or "no leader was hit", figures)


class Churn(Family):
    """Cuts off or kills each new leader. By default, the faults alternate between the two."""

    name = "churn"
    capability = colour = "partition"
    letter = "U"
    least_nodes = 3
    injection = ChurnFault
    variants: Mapping[str, Variant] = {
        "cut": Variant("each leader is cut off from all others", "partition"),
        "kill": Variant("each leader is killed", "kill"),
        "message": Variant(
            "each leader is cut off, or killed, between two of its messages",
            needs="message",
            by_name=True,
        ),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Draws how many leaders are hit, how many are down at once, and when each is hit.

        With the variant ``message``, most faults keep two nodes down at once. So each leader stays
        down at least until the next one is hit.
        """
        rng, between = draft.rng, draft.variant == "message"
        if between and rng.random() < 0.75:
            hits, down = rng.randint(3, MOST_HITS), 2
        else:
            hits, down = _counts(rng, majority(len(draft.nodes)))
        wanted: dict[str, Value]
        if between:
            # More cuts than kills: a leader that is cut off still accepts writes of clients, and
            # these writes are on no other node.
            hows = tuple("kill" if rng.random() < 1 / 3 else "cut" for _ in range(hits))
            messages = tuple(_messages(rng) for _ in range(hits))
            wanted = {"hows": hows, "down": down, "messages": messages}
        else:
            delays_ms = tuple(_delay_ms(rng) for _ in range(hits))
            wanted = {"how": draft.variant, "down": down, "delays_ms": delays_ms}
        wanted["back"] = tuple(rng.sample(range(hits), hits))
        wanted["gap_ms"] = rng.choice((0, _delay_ms(rng), 5 * _delay_ms(rng)))
        return wanted


def _counts(rng: Random, most: int) -> tuple[int, int]:
    """Draws how many leaders are hit, and how many of them are down at once.

    In half of the faults, the first nodes return before the last leader is hit, so that they can
    lead again.
    """
    if rng.random() < 0.5:
        hits = rng.randint(2, most)
        return hits, hits
    down = rng.randint(max(1, most - 1), most)
    return rng.randint(down + 1, MOST_HITS), down


def _messages(rng: Random) -> int:
    """A geometrically distributed number of messages: 0 in two of five cases."""
    messages = 0
    while rng.random() < 0.6:
        messages += 1
    return messages


def _delay_ms(rng: Random) -> int:
    """A random delay of 0 to 400 ms, log-uniform."""
    return log_uniform(rng, 1, 401) - 1
