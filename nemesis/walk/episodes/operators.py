"""Draws the episodes in which an operator changes the members or moves the leadership."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from harness.core import operators
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.steps import (
    Act,
    Add,
    Compact,
    Ending,
    FailedTransfer,
    Flood,
    Hop,
    Miss,
    Remove,
    Step,
    Stop,
    Transfer,
)

CHANGE_HOP_MS = 3000
"""The longest hop during a change of the members, which has its own time limit."""
WRITERS = 4


@dataclass(slots=True)
class Operators:
    """The methods that the checklist names yield one episode, which begins on a healed cluster."""

    dealer: Dealer

    def first_tries(self) -> Iterator[Step]:
        """Makes the easiest request with each method that has not worked yet.

        A node that keeps its data first misses many writes, as it would in an operator's day.
        """
        dealer, walker = self.dealer, self.dealer.walker
        has_worked = walker.abilities.has_worked
        if dealer.usable([ways.COMPACT]) and not has_worked(operators.COMPACT):
            yield Compact(nodes=walker.places_of(walker.order))
        for action in dealer.actions:
            if not has_worked(action):
                yield Act(nodes=dealer.at(walker.writer), action=action)
        if dealer.usable([ways.TRANSFER]) and not has_worked(operators.TRANSFER):
            yield Transfer(nodes=dealer.at(dealer.follower()))
        if (way := self._way()) and not has_worked(operators.ADD):
            yield Remove(nodes=dealer.at(dealer.follower()), way=way)
            if walker.removal and way == ways.REMOVE:
                yield Flood()
            yield Add()

    def transfer(self) -> Iterator[Step]:
        dealer, walker = self.dealer, self.dealer.walker
        follower = dealer.at(dealer.follower())
        if not dealer.spent_ns[FailedTransfer] and walker.usual_way:
            yield FailedTransfer(nodes=follower, way=walker.usual_way)
        yield Transfer(nodes=follower)

    def change(self) -> Iterator[Step]:
        """Replaces a member. Hops interrupt the removal or the addition.

        An addition has many moments at which it can lose its leader, so it may be repeated.
        """
        dealer, walker = self.dealer, self.dealer.walker
        node = dealer.at(dealer.node(chances.AT_LEADER))
        way = dealer.way(ways.CHANGES)
        yield Remove(nodes=node, way=way, hops=self._perhaps_interrupted())
        if walker.removal and dealer.draws(chances.COIN):
            yield from self.next_leader(dealer.rng.choice(walker.majority))
        yield from self.add()
        for _ in range(dealer.size(chances.ADDITIONS) - 1):
            if walker.now() < dealer.until_ns and self.can_interrupt:
                yield Remove(nodes=dealer.at(dealer.follower()), way=way)
                yield Add(hops=self._interruption())

    def remove_absent_node(self) -> Iterator[Step]:
        """The node is dead or cut off. It returns with its old data, and may meet a follower."""
        dealer, walker = self.dealer, self.dealer.walker
        node = dealer.node(chances.AT_LEADER)
        # Without leader(), the request could go to the node that is cut off.
        is_stopped = not walker.leader or dealer.draws(chances.LEAVES_BY_STOP)
        if is_stopped and (way := dealer.crash_way()):
            yield Stop(nodes=dealer.at(node), way=way)
        yield Miss(nodes=dealer.at(node), way=walker.usual_way)
        yield Remove(nodes=dealer.at(node), way=self._way())
        if not walker.removal:
            return
        if self._way() == ways.REMOVE and dealer.draws(chances.FAR_BEHIND):
            yield Flood(writes=walker.snapshots.flood_writes)
        if walker.usual_way and dealer.draws(chances.COIN):
            followers = [other for other in walker.others(node) if other != walker.leader]
            former = dealer.rng.sample(followers, majority(len(walker.order)) - 1)
            yield dealer.hop([node, *former]).but(limit_ms=round(1000 * dealer.failover_s))
        yield dealer.hop(walker.order)
        yield from self.add()

    def remove_leader(self) -> Iterator[Step]:
        """Mostly the leader is cut off, and the others must not miss a write of it."""
        dealer, walker = self.dealer, self.dealer.walker
        is_cut_off = self.can_interrupt and dealer.draws(chances.USE)
        hops = (self.short(dealer.hop(walker.others(walker.writer))),) if is_cut_off else ()
        way = dealer.way(ways.CHANGES)
        yield Remove(nodes=dealer.at(walker.writer), way=way, hops=hops, writers=WRITERS)
        yield from self.add()

    def two_changes(self) -> Iterator[Step]:
        """Two followers are to leave, and then form a majority of their own."""
        dealer, walker = self.dealer, self.dealer.walker
        if not self.can_interrupt:
            return
        rivals = dealer.rng.sample(walker.others(walker.leader), majority(len(walker.order)))
        hop = self.short(dealer.hop(rivals)).but(tail=1)
        yield Remove(nodes=walker.places_of(rivals[:2]), way=ways.REMOVE, hops=(hop,))
        yield from self.add()

    def restart_after_change(self) -> Iterator[Step]:
        """All nodes restart after a removal, and one after the addition.

        If they keep their data, a majority is removed. It must not serve on its own.
        """
        dealer, walker = self.dealer, self.dealer.walker
        way, count = dealer.way(ways.CHANGES), len(walker.order)
        is_majority = way == ways.REMOVE and bool(walker.usual_way and walker.leader)
        removed = tuple(dealer.rng.sample(range(1, count), majority(count) if is_majority else 1))
        yield Remove(nodes=removed, way=way, in_turn=is_majority)
        if not walker.removal:
            return
        if dealer.usable([ways.COMPACT]) and dealer.draws(chances.COMPACTION):
            yield Compact(nodes=walker.places_of(walker.majority))
        members = walker.places_of(walker.majority)
        if is_majority:
            yield Stop(nodes=removed, way=dealer.crash_way())
            yield dealer.hop(walker.nodes_at(removed)).but(tail=1)
        yield Stop(nodes=members, way=dealer.crash_way())
        yield Add()
        yield Stop(nodes=(dealer.rng.randrange(count),), way=dealer.crash_way())

    def _way(self) -> str:
        """The way of changing the members in which a removed node keeps its data longest."""
        return next(iter(self.dealer.usable(ways.CHANGES)), "")

    def next_leader(self, node: str) -> Iterator[Step]:
        """Lets a node lead while the removed ones are cut off, so that they cannot ask to join."""
        dealer, walker = self.dealer, self.dealer.walker
        members = walker.majority
        if not (walker.is_serving and node in members and self.can_interrupt):
            return
        yield dealer.hop(members)
        if walker.leader in ("", node):
            return
        if dealer.usable([ways.TRANSFER]):
            yield Transfer(nodes=dealer.at(node))
        elif way := dealer.crash_way():
            yield Stop(nodes=dealer.at(walker.leader), way=way)
            yield dealer.hop(members).but(centre=walker.order.index(node))

    def add(self) -> Iterator[Step]:
        if self.dealer.walker.removal:
            yield Add(hops=self._perhaps_interrupted())

    def _perhaps_interrupted(self) -> tuple[Hop, ...]:
        return self._interruption() if self.dealer.draws(chances.INTERRUPTED) else ()

    @property
    def can_interrupt(self) -> bool:
        """Without ``members()``, the outcome of an interrupted change would be unknown."""
        walker = self.dealer.walker
        can_list = operators.MEMBERS in ways.questions_of(walker.context.target)
        return bool(walker.leader and walker.usual_way and can_list)

    def _interruption(self) -> tuple[Hop, ...]:
        """A change gets some rounds of messages, and loses its leader. This leader may return."""
        dealer, walker = self.dealer, self.dealer.walker
        if not self.can_interrupt:
            return ()
        rounds, size = (
            dealer.least_tried("rounds", chances.CHANGE_ROUNDS),
            majority(len(walker.order)),
        )
        hops = [dealer.hop(walker.order).but(ending=Ending("opening", rounds))]
        successors = dealer.hop(dealer.rng.sample(walker.others(walker.leader), size))
        if dealer.draws(chances.LEADER_RETURNS):
            hops += successors.but(ending=Ending("election")), dealer.hop(walker.order)
        else:
            hops.append(successors)
        return tuple(map(self.short, hops))

    def short(self, hop: Hop) -> Hop:
        return hop.but(limit_ms=min(hop.limit_ms, CHANGE_HOP_MS))
