"""The steps that show what a system can do, before a walk demands it."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import takewhile
from math import inf

from harness.core import operators
from harness.core.units import MILLISECOND, SECOND
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.abilities import REFUSALS
from harness.nemesis.walk.demands import PATIENCE
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.members import keeping_data
from harness.nemesis.walk.steps import (
    Act,
    Add,
    Compact,
    Ending,
    Flood,
    Hop,
    Remove,
    Step,
    Transfer,
    Without,
)

CIRCLE_SHARE = 0.4
"""A slow walk makes the circle only if this share of its time is enough. Other hops count too."""
SMALLEST = 3
_OF_OPENINGS = "openings", "ms of openings", "ms of failovers"


def opening(dealer: Dealer) -> Generator[Step, None, int]:
    """Takes each node away once. Returns how long this takes.

    Real servers are spared this if they have served without each node in another walk. A
    simulated walk must repeat exactly without its suite.
    """
    walker = dealer.walker
    tally, learnt = walker.tally, walker.learnt
    count, took, failover = (f"{name} on {len(walker.order)} nodes" for name in _OF_OPENINGS)
    if learnt[count] and not walker.context.seen.repeats_exactly:
        walker.spared.update(walker.order)
        tally.failover_ns = learnt[failover] * MILLISECOND // learnt[count]
        return learnt[took] * MILLISECOND // learnt[count]
    yield from without_each(dealer)
    if walker.spared == {*walker.order}:
        learnt.add(count)
        learnt.add(took, tally.opening_ns // MILLISECOND)
        learnt.add(failover, tally.failover_ns // MILLISECOND)
    return tally.opening_ns


def without_each(dealer: Dealer) -> Iterator[Step]:
    """The leader comes last, so that there is only one election."""
    walker = dealer.walker
    for node in walker.order[::-1]:
        if node not in walker.tally.needed:
            yield Without(nodes=dealer.at(node), way=walker.usual_way)


def first_requests(dealer: Dealer) -> Iterator[Step]:
    """Makes the easiest request with each of the operator's methods that has not worked yet.

    A node that keeps its data first misses many writes, as it would in an operator's day.
    """
    walker = dealer.walker
    has_worked = walker.abilities.has_worked
    if dealer.usable([ways.COMPACT]) and not has_worked(operators.COMPACT):
        yield Compact(nodes=walker.places_of(walker.order))
    for action in dealer.actions:
        if not has_worked(action):
            yield Act(nodes=dealer.at(walker.writer), action=action)
    if dealer.usable([ways.TRANSFER]) and not has_worked(operators.TRANSFER):
        yield Transfer(nodes=dealer.at(dealer.follower()))
    if (way := keeping_data(dealer)) and not has_worked(operators.ADD):
        yield Remove(nodes=dealer.at(dealer.follower()), way=way)
        if walker.removal and way == ways.REMOVE:
            yield Flood()
        yield Add()


def circle(dealer: Dealer) -> Iterator[Step]:
    """Shows whether each majority must serve. See :mod:`harness.nemesis.walk.abilities`."""
    walker, abilities = dealer.walker, dealer.walker.abilities
    is_settled = abilities.has_passed_circle or abilities.failed_circles >= REFUSALS
    if not (is_settled or walker.tally.needed):
        until_ns = walker.now() + _circle_ns(dealer)
        yield from takewhile(lambda _: walker.now() < until_ns, _hops_of_circle(dealer))


def _circle_ns(dealer: Dealer) -> float:
    """Without the circle, a silent majority is only a doubt. But episodes need time too.

    Only the walk in which it costs least, on three nodes without restarts, always finishes it.
    """
    count = len(dealer.walker.order)
    if count == SMALLEST and ways.KILL not in dealer.allowed:
        return inf
    share_ns = CIRCLE_SHARE * (dealer.until_ns - dealer.walker.now())
    needed_ns = count * dealer.failover_s * SECOND
    if dealer.is_slow:
        return share_ns if needed_ns <= share_ns else 0
    return max(share_ns, 2 * PATIENCE * needed_ns)


def _hops_of_circle(dealer: Dealer) -> Iterator[Step]:
    walker = dealer.walker
    order, size = [*walker.order], majority(len(walker.order))

    def hop(turn: int) -> Hop:
        first = turn * (len(order) - size)
        return dealer.hop([order[(first + place) % len(order)] for place in range(size)])

    for turn in range(len(order) + 1):
        yield hop(turn)
        if not walker.is_serving:
            return
    yield hop(1).but(ending=Ending("election")) if walker.sees_elections else hop(1).but(writes=0)
    yield hop(2)
