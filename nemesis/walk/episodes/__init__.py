"""Draws the steps of a walk. An *episode* aims at one row of the checklist, and then heals.

The table in :mod:`harness.core.checklist` names the episode of each row, and its weight.

- ``agenda``: chooses the row.
- ``hops``, ``returns``, ``operators``, ``disks``, ``storms``, ``clocks``: the episodes.
- ``triples``: draws three hops in a row, with their ``ingredients``.
- ``dealer``: makes all random choices, from the table of ``chances``.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import takewhile
from math import inf
from operator import attrgetter

from harness.core import checklist as rows
from harness.core.operators import ADD
from harness.core.units import MILLISECOND, SECOND
from harness.core.walks import WORKED
from harness.nemesis.walk import ways
from harness.nemesis.walk.abilities import REFUSALS
from harness.nemesis.walk.demands import PATIENCE
from harness.nemesis.walk.episodes.agenda import EPISODE_FAILOVERS, Agenda
from harness.nemesis.walk.episodes.clocks import Clocks
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.disks import Disks
from harness.nemesis.walk.episodes.hops import Hops
from harness.nemesis.walk.episodes.operators import Operators
from harness.nemesis.walk.episodes.returns import Returns
from harness.nemesis.walk.episodes.storms import Storms
from harness.nemesis.walk.episodes.triples import Triples
from harness.nemesis.walk.steps import Heal, Step, Without

CLOSING_SHARE = 0.2
"""A walk takes each node away again only if this share of its time is enough."""
CIRCLE_SHARE = 0.4
"""A slow walk makes the circle only if this share of its time is enough. Other hops count too."""
SMALLEST = 3
_OF_OPENINGS = "openings", "ms of openings", "ms of failovers"
_ON_THE_WAY = rows.RETURN, rows.HOP
"""Other episodes reach these rows too."""
_FIRST = rows.SKEW, rows.LOST_VOLUME
"""A walk begins with these rows, until the suite has reached them."""
_MISS_WRITES = (
    rows.RETURN,
    rows.CUT_CATCH_UP,
    rows.IN_CATCH_UP,
    rows.AFTER_REQUEST,
    rows.ABSENT_REMOVED,
    rows.LOST_VOLUME,
)


class Episodes:
    """Chooses the episodes, and the steps on the healed cluster between them."""

    def __init__(self, dealer: Dealer) -> None:
        self.dealer, self.walker = dealer, dealer.walker
        self._triples = Triples(dealer, dealer.walker)
        self.hops = Hops(dealer, self._triples)
        self.operators = Operators(dealer)
        self.returns = Returns(dealer, dealer.walker)
        self.disks = Disks(dealer, dealer.walker, self.returns, self.operators)
        self.storms = Storms(dealer)
        self.clocks = Clocks(dealer)

    def steps(self) -> Iterator[Step]:
        """Even after its time, a walk tries what a suite needs, one catch-up and some hops."""
        dealer, walker = self.dealer, self.walker
        length_ns = dealer.until_ns - walker.now()
        opening_ns = yield from self._opening()
        dealer.failover_s = max(dealer.failover_s, walker.tally.failover_ns / SECOND)
        has_closing = not dealer.is_slow or opening_ns < CLOSING_SHARE * length_ns
        if has_closing:
            dealer.until_ns -= min(opening_ns, round(CLOSING_SHARE * length_ns))
        agenda = self._agenda()
        yield from self._first_rows(agenda)
        yield from self.operators.first_tries()
        yield from self._heal()
        yield from self._circle()
        if walker.tally.learnt.get(WORKED + ADD) and agenda.is_untried(rows.MEMBERS):
            yield from self._episode(agenda, rows.MEMBERS)  # The first try was only the easy one.
        while walker.now() < dealer.until_ns:
            yield from self._episode(agenda, agenda.due(self._possible(), walker.tally.reached))
        possible = self._possible()
        for row in *rows.needed_rows(possible), rows.IN_CATCH_UP, rows.HOP:
            is_done = row in agenda.tried or (row in _ON_THE_WAY and row in walker.tally.reached)
            if row in possible and rows.ROWS[row].episode and not (is_done or row in _FIRST):
                yield from self._episode(agenda, row)
        if has_closing:
            yield from self._without_each()

    def _opening(self) -> Generator[Step, None, int]:
        """Takes each node away once. Returns how long this takes.

        Real servers are spared this if they have served without each node in an earlier walk. A
        simulated walk must repeat exactly without its suite.
        """
        walker, tally, learnt = self.walker, self.walker.tally, self.walker.learnt
        count, took, failover = (f"{name} on {len(walker.order)} nodes" for name in _OF_OPENINGS)
        if learnt[count] and not walker.context.seen.repeats_exactly:
            walker.spared.update(walker.order)
            tally.failover_ns = learnt[failover] * MILLISECOND // learnt[count]
            return learnt[took] * MILLISECOND // learnt[count]
        yield from self._without_each()
        if walker.spared == {*walker.order}:
            learnt.add(count)
            learnt.add(took, tally.opening_ns // MILLISECOND)
            learnt.add(failover, tally.failover_ns // MILLISECOND)
        return tally.opening_ns

    def _first_rows(self, agenda: Agenda) -> Iterator[Step]:
        """A row may end each walk with a violation, so only few walks begin with it."""
        learnt = self.walker.learnt
        for row in _FIRST:
            tries = f"beginnings with {row}"
            if row in self._possible() and not learnt.earlier.get(row) and learnt[tries] < REFUSALS:
                learnt.add(tries)
                yield from self._episode(agenda, row)

    def _agenda(self) -> Agenda:
        dealer, walker = self.dealer, self.walker
        crashes = "with" if ways.KILL in dealer.allowed else "without"
        episode_ms = 1000 * EPISODE_FAILOVERS * dealer.failover_s
        ahead_ms = {row: episode_ms * dealer.rng.random() for row in rows.ROWS}
        return Agenda(walker.learnt, f"on {len(walker.order)} nodes {crashes} crashes", ahead_ms)

    def _circle(self) -> Iterator[Step]:
        walker, abilities = self.walker, self.walker.abilities
        is_settled = abilities.has_passed_circle or abilities.failed_circles >= REFUSALS
        if not (is_settled or walker.tally.needed):
            until_ns = walker.now() + self._circle_ns()
            yield from takewhile(lambda _: walker.now() < until_ns, self.hops.circle())
            yield from self._heal()

    def _circle_ns(self) -> float:
        """Without the circle, a silent majority is only a doubt. But episodes need time too.

        Only the walk in which it costs least, on three nodes without restarts, always finishes it.
        """
        dealer, count = self.dealer, len(self.walker.order)
        if count == SMALLEST and ways.KILL not in dealer.allowed:
            return inf
        share_ns = CIRCLE_SHARE * (dealer.until_ns - self.walker.now())
        needed_ns = count * dealer.failover_s * SECOND
        if dealer.is_slow:
            return share_ns if needed_ns <= share_ns else 0
        return max(share_ns, 2 * PATIENCE * needed_ns)

    def _possible(self) -> list[str]:
        dealer, walker = self.dealer, self.walker
        means = {*filter(dealer.works, dealer.allowed), *ways.questions_of(walker.context.target)}
        if not walker.gates.exist:
            means.discard(ways.HOLD)
        possible = rows.allowed_rows(means, len(walker.order))
        if ways.KILL in means:  # Without points, the node crashes at the end of its catch-up.
            possible.append(rows.IN_CATCH_UP)
        left_out = [*filter(dealer.has_failed_in, (rows.ALL_LOSE_POWER, rows.TWO_CRASHES))]
        if rows.cannot_skew(walker.learnt.earlier):
            left_out.append(rows.SKEW)
        if not walker.spared:  # No node can miss a write.
            left_out += _MISS_WRITES
        return [row for row in possible if row not in left_out]

    def _episode(self, agenda: Agenda, row: str) -> Iterator[Step]:
        walker, began_ns = self.walker, self.walker.now()
        walker.episode, self._triples.has_stalled = row, False
        self.dealer.is_first_try = agenda.is_untried(row)
        steps: Iterator[Step] = attrgetter(rows.ROWS[row].episode)(self)()
        yield from (step.but(episode=row) for step in steps)
        yield from self._heal()
        agenda.add(row, walker.now() - began_ns)
        if self._triples.has_stalled and self.dealer.has_time_for(Without):
            yield from self._without_each()

    def _heal(self) -> Iterator[Step]:
        if not self.walker.is_healed:
            yield Heal()

    def _without_each(self) -> Iterator[Step]:
        """The leader comes last, so that there is only one election."""
        walker = self.walker
        for node in walker.order[::-1]:
            if node not in walker.tally.needed:
                yield Without(nodes=self.dealer.at(node), way=walker.usual_way)
