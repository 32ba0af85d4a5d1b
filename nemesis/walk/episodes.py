"""Draws the steps of a walk. An episode aims at one row of the checklist, and then heals."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial

from harness.core import checklist as rows
from harness.core.operators import MEMBERS
from harness.core.units import SECOND
from harness.nemesis.admin.rejoin import member_operator
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.agenda import Agenda
from harness.nemesis.walk.dealer import RARELY, SOMETIMES, Dealer
from harness.nemesis.walk.ingredients import (
    EndsAfter,
    Extra,
    draw_extras,
    draw_ingredients,
)
from harness.nemesis.walk.returns import Returns
from harness.nemesis.walk.steps import (
    Add,
    Compact,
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
SHORTEST_NS = SECOND // 10
"""An episode counts with at least this time. Otherwise one without steps would stay due."""
CLOSING_SHARE = 0.2
"""A slow walk takes each node away again only if this share of its time is enough."""
CHANGE_HOP_MS = 3000
"""The longest hop during a change of the members, which has its own time limit."""


class Episodes:
    """Chooses the episodes, and the steps on the healed cluster between them."""

    def __init__(self, dealer: Dealer) -> None:
        self.dealer, self.walker = dealer, dealer.walker
        self._triples = Triples(dealer, dealer.walker)
        self._agenda = Agenda(self.walker.context.seen.points.visits)
        self._until_ns = 0
        returns = Returns(dealer, dealer.walker)
        self._episodes: Mapping[str, Callable[[], Iterator[Step]]] = {
            rows.HOP: self._hops,
            rows.FORMER_LEADER: partial(self._hops, "repair"),
            rows.DISK_ERROR: partial(self._hops, "disk errors"),
            rows.AFTER_ELECTION: partial(self._restart_in_hop, "election"),
            rows.IN_ELECTION: partial(self._restart_in_hop, "crash"),
            rows.TWO_CRASHES: self._two_crashes,
            rows.ALL_KILLED: partial(self._restart_all, ways.KILL),
            rows.ALL_LOSE_POWER: partial(self._restart_all, ways.POWER),
            rows.MEMBERS: self._change_members,
            rows.AFTER_MEMBERS: self._restart_after_change,
            rows.TRANSFER: self._transfer,
            rows.RETURN: returns.plain,
            rows.CUT_CATCH_UP: returns.cut_catch_up,
            rows.IN_CATCH_UP: returns.crash_in_catch_up,
            rows.IN_WRITE: returns.crash_in_write,
            rows.IN_LOAD: returns.crash_under_load,
            rows.IN_RECOVERY: returns.crash_in_recovery,
            rows.IN_COMPACTION: returns.crash_in_action,
            rows.AFTER_REQUEST: returns.restart_after_request,
        }

    def steps(self, until_ns: int) -> Iterator[Step]:
        """Even after its time, a walk tries what a suite needs, one catch-up and some hops."""
        walker, began_ns = self.walker, self.walker.now()
        yield from self._without_each()
        self.dealer.failover_s = max(walker.waits_s, default=0)
        opening_ns = walker.tally.opening_ns
        has_closing = not self.dealer.is_slow or opening_ns < CLOSING_SHARE * (until_ns - began_ns)
        closing_ns = min(opening_ns, (until_ns - began_ns) // 8) if has_closing else 0
        self._until_ns = until_ns - closing_ns
        while walker.now() < self._until_ns:
            yield from self._episode(self._agenda.due(self._possible()))
        possible = self._possible()
        for row in *rows.needed_rows(possible), rows.IN_CATCH_UP, rows.HOP:
            is_done = self._agenda.turns[row] or (
                row == rows.RETURN and row in walker.tally.reached
            )
            if row in self._episodes and row in possible and not is_done:
                yield from self._episode(row)
        if has_closing:
            yield from self._without_each()

    def _possible(self) -> list[str]:
        dealer, walker = self.dealer, self.walker
        usable = frozenset(filter(dealer.works, dealer.allowed))
        possible = rows.allowed_rows(usable if walker.gates.exist else usable - {ways.HOLD})
        if ways.KILL in usable:  # Without points, the node crashes at the end of its catch-up.
            possible.append(rows.IN_CATCH_UP)
        if ways.EMPTY in usable:
            possible.append(rows.MEMBERS)
        left_out = [*filter(dealer.has_failed_in, (rows.ALL_LOSE_POWER, rows.TWO_CRASHES))]
        if not walker.spared:  # No node can miss a write.
            left_out += rows.RETURN, rows.CUT_CATCH_UP, rows.IN_CATCH_UP, rows.AFTER_REQUEST
        return [row for row in possible if row not in left_out]

    def _episode(self, row: str) -> Iterator[Step]:
        walker, began_ns = self.walker, self.walker.now()
        walker.episode, self._triples.has_stalled = row, False
        yield from (step.but(episode=row) for step in self._episodes[row]())
        if not walker.is_healed:
            yield Heal()
        self._agenda.add(row, max(SHORTEST_NS, walker.now() - began_ns))
        if self._triples.has_stalled and self.dealer.has_time_for(Without):
            yield from self._without_each()

    def _restart_all(self, way: str) -> Iterator[Step]:
        yield Stop(nodes=self.walker.places_of(self.walker.order), way=way, writes=LAST_WRITES)

    def _without_each(self) -> Iterator[Step]:
        """The leader comes last, so that there is only one election."""
        walker = self.walker
        for node in walker.order[::-1]:
            if node not in walker.tally.needed:
                yield Without(nodes=(walker.order.index(node),), way=walker.usual_way)

    def _hops(self, first: Extra | None = None) -> Iterator[Step]:
        """Some triples. The first one gets the extra ``first``."""
        dealer, until_ns = self.dealer, self._until_ns
        extras, flooded_ns = draw_extras(dealer), dealer.spent_ns[Flood]
        triples = 1 if first or dealer.is_slow else dealer.deal("triples", TRIPLES)
        if first:
            extras = (extras - {"bridges"}) | {first}
        while triples and not (self._triples.has_stalled or self._triples.is_late(until_ns)):
            using = draw_ingredients(dealer, extras)
            yield from self._triples.steps(using, until_ns)
            extras -= {"disk errors", "bridges", "repair"}  # They need whole hops.
            triples -= not using.repairs  # The repaired node may lead now, and is tested next.
        yield Heal(floods=dealer.spent_ns[Flood] > flooded_ns and dealer.has_time_for(Flood))

    def _restart_in_hop(self, ends_after: EndsAfter) -> Iterator[Step]:
        """A node ends in or just after an election, and the next majority depends on it."""
        if ends_after == "election" and not self.walker.context.led:
            ends_after = "opening"
        using = draw_ingredients(self.dealer, ())
        using = replace(using, stop=self.dealer.crash_way(), ends_after=ends_after)
        return self._triples.steps(using, self._until_ns)

    def _two_crashes(self) -> Iterator[Step]:
        return self._triples.two_crashes(draw_ingredients(self.dealer, ()))

    def _transfer(self) -> Iterator[Step]:
        dealer, walker = self.dealer, self.walker
        follower = (dealer.rng.randrange(1, len(walker.order)),)
        if not dealer.spent_ns[FailedTransfer] and walker.usual_way:
            yield FailedTransfer(nodes=follower, way=walker.usual_way)
        yield Transfer(nodes=follower)

    def _change_members(self) -> Iterator[Step]:
        """Replaces a member or its disk. Hops mostly interrupt the change."""
        dealer = self.dealer
        walker, nodes = self.walker, (dealer.rng.randrange(len(self.walker.order)),)
        way = min(dealer.usable([*ways.CHANGES, ways.EMPTY]), key=walker.tries.__getitem__)
        if way == ways.EMPTY:
            yield EmptyDisk(nodes=nodes)
        else:
            yield self._removal(nodes, way)
            if walker.removal:
                yield Add(hops=self._during_change())

    def _restart_after_change(self) -> Iterator[Step]:
        """All nodes restart after a removal, and one after the addition.

        If they keep their data, a majority is removed. It must not serve on its own.
        """
        dealer, walker = self.dealer, self.walker
        way, count = dealer.deal("changes", dealer.usable(ways.CHANGES)), len(walker.order)
        is_majority = way == ways.REMOVE and bool(walker.usual_way and walker.leader)
        removed = tuple(dealer.rng.sample(range(1, count), majority(count) if is_majority else 1))
        yield Remove(nodes=removed, way=way, in_turn=is_majority)
        if not walker.removal:
            return
        if dealer.one_of(SOMETIMES, [ways.COMPACT]):
            yield Compact(nodes=walker.places_of(walker.majority))
        members, limit_ms = walker.places_of(walker.majority), dealer.hop_limit_ms
        if is_majority:
            yield Stop(nodes=removed, way=dealer.crash_way())
            yield Hop(nodes=removed, way=walker.usual_way, tail=1, limit_ms=limit_ms)
        yield Stop(nodes=members, way=dealer.crash_way())
        yield Add()
        yield Stop(nodes=(dealer.rng.randrange(count),), way=dealer.crash_way())

    def _removal(self, nodes: tuple[int, ...], way: str) -> Remove:
        """Each second time, two followers are to leave, and then form a majority of their own."""
        hops, count = self._during_change(), len(self.walker.order)
        if not (hops and way == ways.REMOVE and self._agenda.turns[rows.MEMBERS] % 2 == 0):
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
