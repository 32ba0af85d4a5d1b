"""Draws the episodes in which one node leaves and returns.

Mostly the leader stays. An election costs time, and resets what a leader knows about its followers.
After its crash, a node misses only few writes until it is read, because a snapshot would repair it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.core.operators import actions_of
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.dealer import OFTEN, RARELY, SLOW_FAILOVER_S, SOMETIMES, Dealer
from harness.nemesis.walk.steps import (
    Compact,
    CrashInAction,
    CrashInStart,
    CrashInWrites,
    CutCatchUp,
    Flood,
    Heal,
    Hop,
    Miss,
    Return,
    Step,
    Stop,
)
from harness.nemesis.walk.steps.crashes import HEAVY
from harness.nemesis.walk.traps import Where
from harness.nemesis.walk.walker import Walker

MISSED_WRITES = 1, 3, 8, 16
INTERRUPTIONS = 1, 2, 4, 6
"""A node crashes at most this often in one return. It ends earlier if its work is done."""
CUTS = 1, 2, 3
CUT_AFTER = 0, 1, 1, 2, 2, 3, 3, 4, 5, 6, 7, 8, 10, 12
"""The numbers of messages after which a catch-up is cut."""
MOST_PASSED = 4, 12
"""A disk that cannot name its points stalls within one of these numbers of points."""
LOAD_MS = 30, 300
"""The range of the time that a heavy load lasts before its crash is armed."""
MOST_UNREAD = 4
"""A follower that answers no reads must lead after this number of situations."""


@dataclass(slots=True)
class Returns:
    """Each public method yields one episode, which begins and ends on a healed cluster."""

    dealer: Dealer
    walker: Walker

    def plain(self) -> Iterator[Step]:
        node = self._follower()
        yield from self._fall_behind(node)
        yield from self._return(node)

    def crash_in_catch_up(self) -> Iterator[Step]:
        dealer, node = self.dealer, self._any_node(RARELY)
        yield from self._fall_behind(node)
        # A snapshot is expensive to cause, and has many points.
        most = dealer.deal("interruptions", INTERRUPTIONS)
        for turn in range(max(INTERRUPTIONS) if node in self.walker.far_behind else most):
            if turn and dealer.chance(OFTEN):
                yield self._miss(node).but(writes=2)
            way, writers = dealer.crash_way(), 0 if turn else self._writers()
            yield Return(nodes=self._at(node), way=way, point=self._point(), writers=writers)
            if not self.walker.has_hit_point:
                break
            yield from self._crashes_in_start(node, SOMETIMES)
        yield from self._return(node)

    def cut_catch_up(self) -> Iterator[Step]:
        dealer, node = self.dealer, self._follower()
        yield from self._fall_behind(node)
        for _ in range(dealer.deal("cuts", CUTS)):
            yield CutCatchUp(nodes=self._at(node), messages=dealer.deal("messages", CUT_AFTER))
            if dealer.chance(RARELY) and (way := dealer.crash_way()):
                yield Stop(nodes=self._at(node), way=way)
        yield from self._return(node)

    def crash_in_write(self) -> Iterator[Step]:
        yield from self._crash_in_writes(self._any_node(SOMETIMES), 1, self._point())

    def crash_under_load(self) -> Iterator[Step]:
        point = self._point() if self.dealer.chance(OFTEN) else ""
        yield from self._crash_in_writes(self._any_node(SOMETIMES), HEAVY, point)

    def crash_in_recovery(self) -> Iterator[Step]:
        """A crash under load leaves most to recover."""
        node, dealer = self._follower(), self.dealer
        yield self._in_writes(node, HEAVY, self._point())
        for _ in range(dealer.deal("starts", INTERRUPTIONS)):
            yield from self._crashes_in_start(node, 1)
            if not self.walker.has_hit_point:
                break
        yield from self._return(node)

    def crash_in_action(self) -> Iterator[Step]:
        dealer, context, node = self.dealer, self.walker.context, self._follower()
        if actions := [*filter(dealer.works, actions_of(context.target, context.cluster))]:
            yield CrashInAction(
                nodes=self._at(node),
                way=dealer.crash_way(),
                action=dealer.deal("actions", actions),
                point=self._point(),
                writers=self._writers(),
            )
            yield from self._return(node)

    def restart_after_request(self) -> Iterator[Step]:
        """A node must know a repeated request, even if only its snapshot has the first one."""
        walker, dealer, asked = self.walker, self.dealer, self._follower()
        least_ms = round(
            1000 * min(dealer.failover_s, SLOW_FAILOVER_S) * dealer.rng.uniform(0.5, 1.5)
        )
        yield Miss(nodes=self._at(asked), way=ways.HOLD, unanswered=3, least_ms=least_ms)
        followers = [node for node in walker.others(asked) if node != walker.leader]
        node = self._at(dealer.rng.choice(followers))
        yield Compact(nodes=node) if dealer.usable([ways.COMPACT]) else Flood()
        yield Stop(nodes=node, way=dealer.crash_way())
        yield Heal()

    def _crash_in_writes(self, node: str, writers: int, point: Where) -> Iterator[Step]:
        yield self._in_writes(node, writers, point)
        yield from self._return(node)
        if self.dealer.chance(RARELY):  # Only the next start shows what a recovery has written.
            yield Stop(nodes=self._at(node), way=self.dealer.crash_way())
            yield from self._return(node)

    def _in_writes(self, node: str, writers: int, point: Where) -> Step:
        return CrashInWrites(
            nodes=self._at(node),
            way=self.dealer.crash_way(),
            point=point,
            writers=writers,
            after_ms=self.dealer.rng.randint(*LOAD_MS) if writers > 1 else min(LOAD_MS),
        )

    def _crashes_in_start(self, node: str, chance: float) -> Iterator[Step]:
        if self.dealer.chance(chance):
            way = self.dealer.crash_way()
            yield CrashInStart(nodes=self._at(node), way=way, point=self._point())

    def _fall_behind(self, node: str) -> Iterator[Step]:
        """A node that is only cut off keeps its memory, which a snapshot must then replace."""
        dealer, walker = self.dealer, self.walker
        if node == walker.leader:
            yield self._hop(walker.others(node)).but(tail=3)
        if dealer.uses("leaves by a stop", 1, 2) and (way := dealer.crash_way()):
            way = dealer.one_of(RARELY, [ways.STOP]) or way
            yield Stop(nodes=self._at(node), way=way, writes=dealer.rng.choice((0, 3)))
        yield self._miss(node)
        if dealer.uses("far behind", 1, 2):
            yield from self._outrun(node)

    def _outrun(self, node: str) -> Iterator[Step]:
        """Tries to make the others forget the entries that a node lacks."""
        dealer, walker = self.dealer, self.walker
        compacts = dealer.one_of(SOMETIMES, [ways.COMPACT])
        if not compacts or dealer.chance(SOMETIMES):
            yield Flood(writes=walker.snapshots.flood_writes)
            # Many servers keep old entries for slow followers, but only in their memory.
            if walker.snapshots.is_flood_in_vain and dealer.one_of(OFTEN, [ways.KILL]):
                yield Stop(nodes=walker.places_of(walker.others(node)), way=ways.KILL)
                yield self._hop(walker.others(node))
        if compacts:
            yield Compact(nodes=self._at(walker.writer))
            yield self._miss(node)

    def _hop(self, nodes: Sequence[str]) -> Hop:
        places, limit_ms = self.walker.places_of(nodes), self.dealer.hop_limit_ms
        return Hop(nodes=places, way=self.walker.usual_way, limit_ms=limit_ms)

    def _miss(self, node: str) -> Miss:
        return Miss(
            nodes=self._at(node),
            way=self.walker.usual_way,
            writes=self.dealer.deal("missed writes", MISSED_WRITES),
            overwrites=self.dealer.uses("missed overwrites", 2, 3),
        )

    def _return(self, node: str) -> Iterator[Step]:
        """A follower may refuse reads, or pass them on. Then only a leader shows its own data."""
        walker = self.walker
        yield Return(nodes=self._at(node), writers=0 if node in walker.stopped else self._writers())
        is_due = walker.evidence.unread(node) >= MOST_UNREAD or self.dealer.uses("leads", 1, 10)
        if is_due and walker.is_healed and node != walker.leader and not walker.tally.needed:
            yield from self._make_leader(node)

    def _make_leader(self, node: str) -> Iterator[Step]:
        """In the second majority, only this node has the last write."""
        walker = self.walker
        others, further = walker.others(node), majority(len(walker.order)) - 1
        for nodes in others[:further], others[-further:]:
            yield self._hop([node, *nodes])
        yield Heal()

    def _point(self) -> Where:
        rng = self.dealer.rng
        if ways.STALL not in self.dealer.allowed:
            return ""
        return None if self.walker.traps.can_aim else rng.randrange(rng.choice(MOST_PASSED))

    def _writers(self) -> int:
        return self.dealer.deal("writers", (0, 0, 0, 1, HEAVY))

    def _follower(self) -> str:
        """A node without which the others serve, if there is one."""
        walker = self.walker
        followers = walker.others(walker.leader)
        spare = [node for node in followers if node not in walker.tally.needed]
        return self.dealer.rng.choice(spare or followers)

    def _any_node(self, leader_chance: float) -> str:
        is_leader = self.dealer.chance(leader_chance) and not self.walker.tally.needed
        return self.walker.writer if is_leader else self._follower()

    def _at(self, node: str) -> tuple[int]:
        return (self.walker.order.index(node),)
