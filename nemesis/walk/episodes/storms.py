"""Draws storms, in which actors that know nothing of each other disturb a cluster under load."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from harness.core import operators
from harness.core.units import MILLISECOND
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.steps import Disturbance, Step
from harness.nemesis.walk.steps.disturbance import ACTORS
from harness.nemesis.walk.storm import LINKS, MEMBERS, REQUESTS
from harness.nemesis.walk.traps import IN_SYNC


@dataclass(slots=True)
class Storms:
    dealer: Dealer

    def storm(self) -> Iterator[Step]:
        """A bare majority must serve before the heal can repair what the storm has left."""
        dealer, walker = self.dealer, self.dealer.walker
        possible = [actor for actor in ACTORS if self._ways(actor)]
        actors = [actor for actor in possible if dealer.draws(chances.ACTOR)]
        failover_ms = 1000 * dealer.failover_s
        left_ms = max(failover_ms, (dealer.until_ns - walker.now()) / MILLISECOND)
        length_ms = min(chances.STORM_LENGTH * failover_ms, left_ms)
        if len(actors) < 2:
            actors = possible
        steps = [step for actor in actors for step in self._steps_of(actor, length_ms)]
        yield from sorted(steps, key=lambda step: step.at_ms)
        yield dealer.hop(dealer.rng.sample(walker.order, majority(len(walker.order))))

    def _ways(self, actor: str) -> list[str]:
        """A storm calls only methods that have worked. It must be able to list the members."""
        dealer, walker = self.dealer, self.dealer.walker
        if actor == LINKS:
            return [walker.usual_way] if walker.usual_way else []
        if actor == MEMBERS and operators.MEMBERS not in ways.questions_of(walker.context.target):
            return []
        return [
            way
            for way in dealer.usable(ACTORS[actor])
            if all(map(walker.abilities.has_worked, ways.WAYS[way].methods))
            if way != ways.ACTION or dealer.actions
        ]

    def _steps_of(self, actor: str, length_ms: float) -> Iterator[Disturbance]:
        """A change of the members ends when the system allows it, so a storm has only one."""
        dealer = self.dealer
        at_ms = dealer.time_ms(chances.PAUSES)
        if actor == MEMBERS:
            at_ms += round(dealer.rng.uniform(0, length_ms / 2))
        while at_ms < length_ms:
            step = self._step(actor).but(at_ms=at_ms)
            yield step
            if actor == MEMBERS:
                return
            at_ms += step.for_ms + dealer.time_ms(chances.PAUSES)

    def _step(self, actor: str) -> Disturbance:
        dealer, count = self.dealer, len(self.dealer.walker.order)
        way, nodes = dealer.deal(self._ways(actor)), dealer.rng.sample(range(count), count)
        step = Disturbance(
            nodes=tuple(nodes[:1]),
            way=way,
            for_ms=dealer.time_ms(chances.LINK_LENGTHS if actor == LINKS else chances.LENGTHS),
            at_leader=way != ways.TRANSFER and dealer.draws(chances.AT_LEADER),
        )
        if actor == LINKS:
            peers = count - 1 if dealer.draws(chances.USE) else dealer.rng.randrange(1, count)
            return step.but(
                nodes=tuple(nodes[: 1 + peers]),
                direction=dealer.deal(chances.DIRECTIONS),
                loses=dealer.draws(chances.COIN),
            )
        if way == ways.WAIT:
            return step.but(point=dealer.deal((IN_SYNC, dealer.point(way))))
        if way == ways.REMOVE and dealer.draws(chances.COIN):
            return step.but(nodes=tuple(nodes[:2]))
        if actor == REQUESTS and way == ways.ACTION:
            return step.but(action=dealer.deal(dealer.actions))
        return step
