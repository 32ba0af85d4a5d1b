"""Draws storms, in which actors that know nothing of each other disturb a cluster under load."""

from __future__ import annotations

from collections.abc import Iterator

from harness.core import operators
from harness.core.units import MILLISECOND
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.episode import Episode
from harness.nemesis.walk.episodes.moves import Move
from harness.nemesis.walk.steps import (
    Disturbance,
    Step,
)
from harness.nemesis.walk.steps.disturbance import ACTORS
from harness.nemesis.walk.storm import LINKS, MEMBERS, REQUESTS
from harness.nemesis.walk.traps import IN_SYNC

STORM_LENGTH = 5
PAUSES, LENGTHS, LINK_LENGTHS = (0.01, 1.0), (0.03, 2.5), (0.2, 2.5)
"""The times of a storm count in failovers. An actor draws them from these ranges."""


def storm(episode: Episode, _: Move) -> Iterator[Step]:
    """A bare majority must serve before the heal can repair what the storm has left."""
    dealer = episode.dealer
    possible = [actor for actor in ACTORS if _ways(dealer, actor)]
    actors = [actor for actor in possible if not dealer.rarely()]
    left_ms = (dealer.until_ns - dealer.walker.now()) / MILLISECOND
    length_ms = min(dealer.ms(STORM_LENGTH), max(dealer.ms(1), left_ms))
    steps = [step for actor in actors for step in _steps_of(dealer, actor, length_ms)]
    yield from sorted(steps, key=lambda step: step.at_ms)
    yield from episode.whole(dealer.hop(dealer.majority([episode.victim])))


def _ways(dealer: Dealer, actor: str) -> list[str]:
    """A storm calls only methods that have worked. It must be able to list the members."""
    walker = dealer.walker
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


def _steps_of(dealer: Dealer, actor: str, length_ms: float) -> Iterator[Disturbance]:
    """A change of the members ends when the system allows it, so a storm has only one."""
    at_ms = dealer.time_ms(PAUSES)
    if actor == MEMBERS:
        at_ms += round(dealer.rng.uniform(0, length_ms / 2))
    while at_ms < length_ms:
        step = _step(dealer, actor).but(at_ms=at_ms)
        yield step
        if actor == MEMBERS:
            return
        at_ms += step.for_ms + dealer.time_ms(PAUSES)


def _step(dealer: Dealer, actor: str) -> Disturbance:
    rng, count = dealer.rng, len(dealer.walker.order)
    way, nodes = rng.choice(_ways(dealer, actor)), rng.sample(range(count), count)
    step = Disturbance(
        nodes=tuple(nodes[:1]),
        way=way,
        for_ms=dealer.time_ms(LINK_LENGTHS if actor == LINKS else LENGTHS),
        at_leader=way != ways.TRANSFER and dealer.coin(),
    )
    if actor == LINKS:
        peers = count - 1 if dealer.coin() else rng.randrange(1, count)
        return step.but(
            nodes=tuple(nodes[: 1 + peers]),
            direction="both" if dealer.coin() else rng.choice(("in", "out")),
            loses=dealer.coin(),
        )
    if way == ways.WAIT:
        return step.but(point=rng.choice((IN_SYNC, dealer.point(way))))
    if way == ways.REMOVE and dealer.coin():
        return step.but(nodes=tuple(nodes[:2]))
    if actor == REQUESTS and way == ways.ACTION:
        return step.but(action=rng.choice(dealer.actions))
    return step
