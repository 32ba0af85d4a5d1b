"""Draws the steps of a walk. An episode is a row of hops, after which the cluster heals."""

from __future__ import annotations

from collections.abc import Iterator

from harness.core.operators import MEMBERS
from harness.nemesis.admin.rejoin import member_operator
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.dealer import RARELY, Dealer
from harness.nemesis.walk.ingredients import (
    draw_extras,
    draw_ingredients,
)
from harness.nemesis.walk.steps import (
    Add,
    EmptyDisk,
    FailedTransfer,
    Flood,
    Heal,
    Hop,
    Remove,
    Step,
    Stop,
    Transfer,
    Without,
)
from harness.nemesis.walk.triples import Triples

TRIPLES = 1, 1, 2, 3
"""The numbers of triples in an episode."""
LAST_WRITES = 6
"""The number of writes that are under way when all nodes stop."""
CHANGE_HOP_MS = 3000
"""The longest hop during a change of the members, which has its own time limit."""


class Episodes:
    """Chooses the episodes, and the steps on the healed cluster between them."""

    def __init__(self, dealer: Dealer) -> None:
        self.dealer, self.walker = dealer, dealer.walker
        self._triples = Triples(dealer, dealer.walker)

    def steps(self, until_ns: int) -> Iterator[Step]:
        dealer = self.dealer
        walker, began_ns = self.walker, self.walker.now()
        yield from self._without_each()
        dealer.failover_s = max(walker.waits_s, default=0)
        until_ns -= min(walker.now() - began_ns, (until_ns - began_ns) // 8)
        yield from self._episode(1, until_ns)
        yield from self._restart_all(ways.KILL)
        if ways.POWER in dealer.allowed and walker.now() < until_ns:
            yield from self._episode(1, until_ns)
            yield from self._restart_all(ways.POWER)
        while walker.now() < until_ns:
            yield from self._on_healed_cluster()
            yield from self._episode(dealer.deal("triples", TRIPLES), until_ns)
        yield from self._without_each()

    def _restart_all(self, way: str) -> Iterator[Step]:
        walker = self.walker
        if way in self.dealer.allowed:
            yield Stop(nodes=walker.places_of(walker.order), way=way, writes=LAST_WRITES)
            yield Heal()

    def _without_each(self) -> Iterator[Step]:
        """The leader comes last, so that there is only one election."""
        walker = self.walker
        for node in walker.order[::-1]:
            if node not in walker.tally.needed:
                yield Without(nodes=(walker.order.index(node),), way=walker.usual_way)

    def _episode(self, triples: int, until_ns: int) -> Iterator[Step]:
        dealer = self.dealer
        extras, flooded_ns = draw_extras(dealer), dealer.spent_ns[Flood]
        self._triples.has_stalled = False
        while triples and not (self._triples.has_stalled or self._triples.is_late(until_ns)):
            using = draw_ingredients(dealer, extras)
            yield from self._triples.steps(using, until_ns)
            extras -= {"disk errors", "bridges"}  # They need whole hops.
            triples -= not using.repairs  # The repaired node may lead now, and is tested next.
        yield Heal(floods=dealer.spent_ns[Flood] > flooded_ns and dealer.has_time_for(Flood))
        if self._triples.has_stalled and dealer.has_time_for(Without):
            yield from self._without_each()

    def _on_healed_cluster(self) -> Iterator[Step]:
        """Perhaps moves the leader, or replaces a member or its disk."""
        dealer = self.dealer
        walker, nodes = self.walker, (dealer.rng.randrange(len(self.walker.order)),)
        usable = dealer.usable([*ways.CHANGES, ways.EMPTY, ways.TRANSFER])
        way = min(usable, key=walker.tries.__getitem__, default="")
        has_time = dealer.has_time_for(Remove, Add, EmptyDisk, Transfer, FailedTransfer)
        if dealer.untried_stops or not (way and has_time):
            return
        if way == ways.TRANSFER:
            follower = (dealer.rng.randrange(1, len(walker.order)),)
            if not dealer.spent_ns[FailedTransfer] and walker.usual_way:
                yield FailedTransfer(nodes=follower, way=walker.usual_way)
            yield Transfer(nodes=nodes)
        elif way == ways.EMPTY:
            yield EmptyDisk(nodes=nodes)
        else:
            yield self._removal(nodes, way)
            yield Add(hops=self._during_change()) if walker.removal else Heal()

    def _removal(self, nodes: tuple[int, ...], way: str) -> Remove:
        """Each second time, two followers are to leave, and then form a majority of their own."""
        hops, count = self._during_change(), len(self.walker.order)
        if not (hops and way == ways.REMOVE and self.walker.tries[way] % 2 == 0):
            return Remove(nodes=nodes, way=way, hops=hops)
        rivals = self.dealer.rng.sample(range(1, count), majority(count))
        hop = Hop(nodes=tuple(sorted(rivals)), way=self.walker.usual_way, tail=1)
        return Remove(nodes=tuple(rivals[:2]), way=way, hops=(hop.but(limit_ms=hops[0].limit_ms),))

    def _during_change(self) -> tuple[Hop, ...]:
        """Without ``members()``, the outcome of an interrupted change would be unknown."""
        dealer = self.dealer
        walker, operator = self.walker, member_operator(self.walker.context.target)
        is_possible = (
            walker.leader and walker.usual_way and not (operator and operator.lacks(MEMBERS))
        )
        using, size = draw_ingredients(dealer, ()), majority(len(walker.order))
        is_calm = dealer.spent_ns[Remove] and dealer.chance(RARELY)  # Many walks have one change.
        count = dealer.rng.choice((1, 1, 2)) if is_possible and not is_calm else 0
        outlines = self._triples.outlines(using)[:count]
        hops = (
            self._triples.hop(using, dealer.rng.sample(walker.order, size), hop) for hop in outlines
        )
        return tuple(hop.but(limit_ms=min(hop.limit_ms, CHANGE_HOP_MS)) for hop in hops)
