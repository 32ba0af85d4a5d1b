"""Draws the episodes in which nodes leave and return, mostly one at a time.

Mostly the leader stays. An election costs time, and resets what a leader knows about its followers.
After its crash, a node misses only few writes until it is read, because a snapshot would repair it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.steps import (
    Compact,
    CrashInAction,
    CrashInStart,
    CrashInWrites,
    CutCatchUp,
    EmptyDisk,
    Flood,
    Heal,
    Miss,
    Return,
    Step,
    Stop,
)
from harness.nemesis.walk.steps.crashes import HEAVY
from harness.nemesis.walk.traps import Where
from harness.nemesis.walk.walker import Walker

LAST_WRITES = 6
"""The number of writes that are under way when all nodes stop."""
ALONE_MS = 5000
"""The least time for which an empty node stays cut off. It may first search for its peers."""
MOST_UNREAD = 4
"""A follower that answers no reads must lead after this number of situations."""


@dataclass(slots=True)
class Returns:
    """A method without arguments yields one episode, which begins and ends on a healed cluster."""

    dealer: Dealer
    walker: Walker

    def plain(self) -> Iterator[Step]:
        node = self.dealer.follower()
        yield from self.fall_behind(node)
        yield from self._return(node)

    def all_killed(self) -> Iterator[Step]:
        yield self._stop_all(ways.KILL)

    def all_lose_power(self) -> Iterator[Step]:
        yield self._stop_all(ways.POWER)

    def crash_in_catch_up(self) -> Iterator[Step]:
        dealer, node = self.dealer, self.dealer.node(chances.LEADER_FALLS_BEHIND)
        yield from self.fall_behind(node)
        # A snapshot is expensive to cause, and has many points.
        most = dealer.size(chances.INTERRUPTIONS)
        for turn in range(max(chances.INTERRUPTIONS) if node in self.walker.far_behind else most):
            if turn and dealer.draws(chances.USE):
                yield self._miss(node).but(writes=2)
            way, writers = dealer.crash_way(), 0 if turn else dealer.deal(chances.WRITERS)
            yield Return(nodes=dealer.at(node), way=way, point=dealer.point(), writers=writers)
            if not self.walker.has_hit_point:
                break
            if dealer.draws(chances.CRASH_IN_START):
                yield self._crash_in_start(node)
        yield from self._return(node)

    def cut_catch_up(self) -> Iterator[Step]:
        dealer, node = self.dealer, self.dealer.follower()
        yield from self.fall_behind(node)
        for _ in range(dealer.size(chances.CUTS)):
            yield CutCatchUp(nodes=dealer.at(node), messages=dealer.deal(chances.CUT_AFTER))
            yield from self._perhaps_crash(node)
        yield from self._return(node)

    def crash_in_write(self) -> Iterator[Step]:
        yield from self._crash_in_writes(1, self.dealer.point())

    def crash_under_load(self) -> Iterator[Step]:
        point = self.dealer.point() if self.dealer.draws(chances.USE) else ""
        yield from self._crash_in_writes(HEAVY, point)

    def crash_in_recovery(self) -> Iterator[Step]:
        """A crash under load leaves most to recover."""
        node = self.dealer.follower()
        yield self._in_writes(node, HEAVY, self.dealer.point())
        for _ in range(self.dealer.size(chances.INTERRUPTIONS)):
            yield self._crash_in_start(node)
            if not self.walker.has_hit_point:
                break
        yield from self._return(node)

    def crash_in_action(self) -> Iterator[Step]:
        dealer, node = self.dealer, self.dealer.follower()
        if actions := dealer.all_actions:
            yield CrashInAction(
                nodes=dealer.at(node),
                way=dealer.crash_way(),
                action=dealer.deal(actions),
                point=self.dealer.point(),
                writers=dealer.deal(chances.WRITERS),
            )
            yield from self._return(node)

    def restart_after_request(self) -> Iterator[Step]:
        """A node must know a repeated request, even if only its snapshot has the first one."""
        walker, dealer, asked = self.walker, self.dealer, self.dealer.follower()
        least_ms = round(1000 * min(dealer.failover_s, chances.SLOW_FAILOVER_S))
        yield Miss(nodes=dealer.at(asked), way=ways.HOLD, unanswered=3, least_ms=least_ms)
        followers = [node for node in walker.others(asked) if node != walker.leader]
        node = dealer.at(dealer.rng.choice(followers))
        yield Compact(nodes=node) if dealer.usable([ways.COMPACT]) else Flood()
        yield Stop(nodes=node, way=dealer.crash_way())

    def lose_volume(self) -> Iterator[Step]:
        """A first try takes each node in turn, because only one may found a cluster.

        A node may take a refused connection for a missing peer, and a silent one for a slow peer.
        """
        dealer, walker = self.dealer, self.walker
        spare = sorted({*walker.order} - {*walker.tally.needed})
        for node in spare if dealer.is_first_try else dealer.rng.sample(spare, len(spare))[:1]:
            if walker.emptied:
                return
            if walker.usual_way and dealer.draws(chances.FAR_BEHIND):
                hop = dealer.hop(walker.others(node))
                yield hop.but(way=dealer.way([ways.RESET]) or hop.way)
            yield EmptyDisk(nodes=dealer.at(node), alone_ms=max(ALONE_MS, dealer.hop_limit_ms))
            yield dealer.hop(self.majorities_for(node)[0]).but(limit_ms=0)
            yield Heal()

    def _stop_all(self, way: str) -> Step:
        return Stop(nodes=self.walker.places_of(self.walker.order), way=way, writes=LAST_WRITES)

    def _crash_in_writes(self, writers: int, point: Where) -> Iterator[Step]:
        """Only the next start shows what a recovery has written, so some nodes crash again."""
        node = self.dealer.node(chances.AT_LEADER)
        yield self._in_writes(node, writers, point)
        yield from self._return(node)
        yield from self._perhaps_crash(node)

    def _in_writes(self, node: str, writers: int, point: Where) -> Step:
        dealer = self.dealer
        return CrashInWrites(
            nodes=dealer.at(node),
            way=dealer.crash_way(),
            point=point,
            writers=writers,
            after_ms=dealer.deal(chances.LOAD_MS) if writers > 1 else min(chances.LOAD_MS),
        )

    def _crash_in_start(self, node: str) -> Step:
        way = self.dealer.crash_way()
        return CrashInStart(nodes=self.dealer.at(node), way=way, point=self.dealer.point())

    def _perhaps_crash(self, node: str) -> Iterator[Step]:
        if self.dealer.draws(chances.EXCEPTION) and (way := self.dealer.crash_way()):
            yield Stop(nodes=self.dealer.at(node), way=way)

    def fall_behind(self, node: str, *, is_far: bool | None = None) -> Iterator[Step]:
        """A node that is only cut off keeps its memory, which a snapshot must then replace."""
        dealer, walker = self.dealer, self.walker
        if node == walker.leader:
            yield dealer.hop(walker.others(node)).but(tail=max(chances.SHORT_TAILS))
        if dealer.draws(chances.LEAVES_BY_STOP) and (way := dealer.way(chances.STOPS)):
            yield Stop(nodes=dealer.at(node), way=way, writes=dealer.deal(chances.SHORT_TAILS))
        yield self._miss(node)
        if dealer.draws(chances.FAR_BEHIND) if is_far is None else is_far:
            yield from self.outrun(node)

    def outrun(self, node: str) -> Iterator[Step]:
        """Tries to make the others forget the entries that a node lacks."""
        dealer, walker = self.dealer, self.walker
        compacts = dealer.usable([ways.COMPACT]) and dealer.draws(chances.COMPACTION)
        if not compacts or dealer.draws(chances.COIN):
            yield Flood(writes=walker.snapshots.flood_writes)
            # Many servers keep old entries for slow followers, but only in their memory.
            may_restart = walker.snapshots.is_flood_in_vain and dealer.usable([ways.KILL])
            if may_restart and dealer.draws(chances.USE):
                yield Stop(nodes=walker.places_of(walker.others(node)), way=ways.KILL)
                yield dealer.hop(walker.others(node))
        if compacts:
            yield Compact(nodes=dealer.at(walker.writer))
            yield self._miss(node)

    def _miss(self, node: str) -> Miss:
        return Miss(
            nodes=self.dealer.at(node),
            way=self.walker.usual_way,
            writes=self.dealer.deal(chances.MISSED_WRITES),
            overwrites=self.dealer.draws(chances.MISSED_OVERWRITES),
        )

    def _return(self, node: str) -> Iterator[Step]:
        """A follower may refuse reads, or pass them on. Then only a leader shows its own data."""
        dealer, walker = self.dealer, self.walker
        writers = 0 if node in walker.stopped else dealer.deal(chances.WRITERS)
        yield Return(nodes=dealer.at(node), writers=writers)
        is_due = walker.evidence.unread(node) >= MOST_UNREAD or dealer.draws(chances.MADE_LEADER)
        if is_due and walker.is_healed and node != walker.leader and not walker.tally.needed:
            yield from map(dealer.hop, self.majorities_for(node))
            yield Heal()

    def majorities_for(self, node: str) -> tuple[list[str], list[str]]:
        """The first needs a node. In the second, only this node has the last write, and leads."""
        walker = self.walker
        others = sorted(walker.others(node), key=lambda other: other != walker.leader)
        further = majority(len(walker.order)) - 1
        return [node, *others[:further]], [node, *others[-further:]]
