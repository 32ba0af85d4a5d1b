"""Draws the episodes that consist of hops."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.chances import EndsAfter
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.ingredients import Ingredients, draw_ingredients
from harness.nemesis.walk.episodes.triples import Outline, Triples
from harness.nemesis.walk.steps import CrashInWrites, Ending, Hop, Step, Stop
from harness.nemesis.walk.traps import IN_SYNC


@dataclass(slots=True)
class Hops:
    """Each public method yields one episode, which begins on a healed cluster."""

    dealer: Dealer
    triples: Triples

    def plain(self) -> Iterator[Step]:
        for _ in range(1 if self.dealer.is_slow else self.dealer.deal(chances.TRIPLES)):
            yield from self.triples.steps(draw_ingredients(self.dealer))

    def circle(self) -> Iterator[Step]:
        """Shows whether each majority must serve. See :mod:`harness.nemesis.walk.abilities`."""
        dealer, walker = self.dealer, self.dealer.walker
        order, size = [*walker.order], majority(len(walker.order))

        def hop(turn: int) -> Hop:
            first = turn * (len(order) - size)
            return dealer.hop(order[(first + place) % len(order)] for place in range(size))

        for turn in range(len(order) + 1):
            yield hop(turn)
            if not walker.is_serving:
                return
        yield (
            hop(1).but(ending=Ending("election")) if walker.sees_elections else hop(1).but(writes=0)
        )
        yield hop(2)

    def repair(self) -> Iterator[Step]:
        return self._repair(has_laggard=False)

    def repair_with_laggard(self) -> Iterator[Step]:
        return self._repair(has_laggard=True)

    def _repair(self, *, has_laggard: bool) -> Iterator[Step]:
        """A flood would outgrow the tail. The repaired node may lead in the triple that follows."""
        using = replace(self._uncut(), repairs=True, floods=False, has_laggard=has_laggard)
        yield from self.triples.steps(using)
        yield from self.triples.steps(draw_ingredients(self.dealer))

    def _uncut(self) -> Ingredients:
        return draw_ingredients(self.dealer, may_cut_short=False)

    def restart_after_election(self) -> Iterator[Step]:
        return self._restart("election" if self.dealer.walker.context.led else "opening")

    def crash_in_election(self) -> Iterator[Step]:
        return self._restart("crash")

    def _restart(self, ends_after: EndsAfter) -> Iterator[Step]:
        """A node ends in or just after an election, and the next majority depends on it."""
        using = replace(self._uncut(), stop=self.dealer.crash_way(), ends_after=ends_after)
        return self.triples.steps(replace(using, floods=False, pauses_leader=False))

    def two_crashes(self) -> Iterator[Step]:
        """A follower recovers from a kill, and loses its power before it has a new reason to sync.

        An election would be such a reason, so the leader is paused during the restart.
        """
        dealer, triples, walker = self.dealer, self.triples, self.dealer.walker
        using = self._uncut()
        yield triples.hop(using, triples.next_majority(using, "keeps"), Outline("keeps", writes=1))
        if walker.is_serving:
            nodes = walker.majority
            followers = [node for node in nodes if node != walker.leader]
            follower = dealer.at(dealer.rng.choice(followers))
            yield CrashInWrites(nodes=follower, way=ways.KILL, point=IN_SYNC, writers=1)
            if walker.leader and dealer.usable([ways.PAUSE]):
                yield Stop(nodes=dealer.at(walker.leader), way=ways.PAUSE)
            yield triples.hop(using, nodes, Outline("stays", writes=0))
            yield Stop(nodes=follower, way=ways.POWER)
            yield triples.hop(using, triples.next_majority(using, "deposes"), Outline("deposes"))
        triples.has_stalled |= not walker.is_serving
