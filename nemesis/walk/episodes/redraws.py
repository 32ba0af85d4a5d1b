"""One rule without a plan: at each notable event, draw anew what is cut, held, down and called."""

from __future__ import annotations

from collections.abc import Iterator

from harness.core.units import MILLISECOND
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes.dealer import MOST_ROUNDS
from harness.nemesis.walk.episodes.episode import Episode
from harness.nemesis.walk.episodes.moves import Harm, Move, Trigger
from harness.nemesis.walk.steps import Compact, CrashInAction, Ending, Release, Step, Transfer

LENGTH = 3, 12
"""In failovers."""


def redraws(episode: Episode, move: Move) -> Iterator[Step]:
    """Half of the events bring the move's harm. The others only change the links."""
    dealer, walker = episode.dealer, episode.walker
    until_ns = walker.now() + dealer.time_ms(LENGTH) * MILLISECOND
    has_calls = dealer.coin()
    while walker.now() < until_ns and not dealer.is_late:
        is_leader = walker.leader and dealer.coin()
        episode.victim = walker.leader if is_leader else dealer.rng.choice(walker.order)
        is_harmed = dealer.coin() and episode.can_take(move.harm, episode.victim)
        if has_calls and walker.serves_with(episode.victim) and dealer.coin():
            yield from _call(episode, move, is_harmed=is_harmed)
        elif is_harmed and move.trigger is Trigger.FILE:
            yield from episode.until(dealer.varied_hop(dealer.majority([episode.victim])), move)
        else:
            yield _change_links(episode)
            if is_harmed:
                yield from episode.harm(move)
        if walker.waiting and move.harm is Harm.WAIT and dealer.rarely():
            yield Release(tail=dealer.size(2))


def _change_links(episode: Episode) -> Step:
    dealer, walker, rng = episode.dealer, episode.walker, episode.dealer.rng
    victim = episode.victim
    nodes = rng.choice((walker.order, walker.others(victim), dealer.majority([victim])))
    elects = walker.leader not in nodes and walker.sees_elections
    early = Ending("election" if elects else "serving", dealer.size(MOST_ROUNDS))
    ending = rng.choice((early, early, Ending("write"), None))
    return dealer.varied_hop(nodes).but(ending=ending)


def _call(episode: Episode, move: Move, *, is_harmed: bool) -> Iterator[Step]:
    dealer = episode.dealer
    if is_harmed and move.trigger is Trigger.FILE and (actions := dealer.all_actions):
        step = CrashInAction(nodes=episode.place, action=dealer.rng.choice(actions))
        yield episode.at_file(step, move)
        return
    if way := dealer.way((ways.COMPACT, ways.TRANSFER)):
        yield Compact(nodes=episode.place) if way == ways.COMPACT else Transfer(nodes=episode.place)
    yield _change_links(episode)
