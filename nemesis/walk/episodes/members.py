"""The activities in which an operator changes the members."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.core import operators
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes.dealer import MOST_ROUNDS, Dealer
from harness.nemesis.walk.episodes.episode import CRASHES, Episode
from harness.nemesis.walk.episodes.moves import Move, Role, Trigger
from harness.nemesis.walk.steps import Add, Ending, Flood, Hop, Miss, Remove, Step, Stop, Transfer
from harness.nemesis.walk.walker import Walker

CHANGE_HOP_MS = 3000
"""The longest hop during a change of the members, which has its own time limit."""
WRITERS = 4
"""The clients that write while a leader removes itself."""


def can_interrupt(walker: Walker) -> bool:
    """Without ``members()``, the outcome of an interrupted change would be unknown."""
    can_list = operators.MEMBERS in ways.questions_of(walker.context.target)
    return bool(walker.leader and walker.usual_way and can_list)


def keeping_data(dealer: Dealer) -> str:
    """The way of changing the members in which a removed node keeps its data longest."""
    return next(iter(dealer.usable(ways.CHANGES)), "")


def removal(episode: Episode, move: Move) -> Iterator[Step]:
    """The victim is removed, or it hears of a removal while one of its file operations waits."""
    dealer, walker, victim = episode.dealer, episode.walker, episode.victim
    way = dealer.way(ways.CHANGES)
    writers = WRITERS if victim == walker.leader else 0
    if move.trigger is Trigger.MESSAGE:
        if not walker.is_whole:
            yield dealer.hop(walker.order)
        removed = [dealer.follower() if victim in walker.waiting else victim]
        if way == ways.REMOVE and dealer.coin():  # The leader gets a second request meanwhile.
            removed += [node for node in walker.others(walker.leader) if node not in removed][:1]
        places = tuple(map(walker.order.index, removed))
        yield Remove(nodes=places, way=way, hops=_interruption(dealer, removed), writers=writers)
    elif move.role is Role.ALL and way == ways.REMOVE and walker.is_healed and walker.leader:
        leaving = dealer.rng.sample(walker.others(walker.leader), majority(len(walker.order)))
        yield Remove(nodes=walker.places_of(leaving), way=way, in_turn=True)
    elif walker.is_healed and dealer.coin():
        yield Remove(nodes=episode.place, way=way, writers=writers)
    else:
        # Without leader(), the request could go to the node that is cut off.
        if not walker.leader or dealer.coin():
            yield from episode.crash()
        yield Miss(nodes=episode.place, way=walker.usual_way)
        yield Remove(nodes=episode.place, way=keeping_data(dealer))


def addition(episode: Episode, move: Move) -> Iterator[Step]:
    """A removed node returns, often after it has missed enough for a snapshot."""
    dealer, walker = episode.dealer, episode.walker
    if not walker.removal:
        yield Remove(nodes=episode.place, way=dealer.way(ways.CHANGES))
    if walker.removal and dealer.coin():
        yield Flood(writes=walker.snapshots.flood_writes)
    is_interrupted = move.trigger is Trigger.MESSAGE and can_interrupt(walker)
    yield Add(hops=_interruption(dealer, ()) if is_interrupted else ())


def _interruption(dealer: Dealer, removed: Sequence[str]) -> tuple[Hop, ...]:
    """A change gets some rounds of messages, and loses its leader. This leader may return.

    A node whose file operation waits may lose the leader alone, for longer than its time-out.
    """
    walker, hops = dealer.walker, []
    if rounds := dealer.size(MOST_ROUNDS) + 2 * len(walker.waiting):
        hops.append(dealer.hop(walker.order).but(ending=Ending("opening", rounds)))
    absent = dealer.rng.choice([*walker.waiting, walker.leader])
    others = dealer.hop(dealer.majority({*removed} - {absent}, lacking=[absent]))
    if absent == walker.leader and dealer.coin():
        hops += others.but(ending=Ending("election")), dealer.hop(walker.order)
    else:
        hops.append(others.but(tail=int(absent == walker.leader)))
    return tuple(hop.but(limit_ms=min(hop.limit_ms, CHANGE_HOP_MS)) for hop in hops)


def end_removal(episode: Episode) -> Iterator[Step]:
    """The removed nodes must not serve without the leader, and the next leader must not know them.

    That leader is elected while they are cut off, so that they cannot ask to join.
    """
    dealer, walker = episode.dealer, episode.walker
    members = [node for node in walker.order if node not in walker.removed]
    if walker.usual_way and (walker.removed[1:] or dealer.coin()):
        yield dealer.hop(dealer.majority(walker.removed, lacking=[walker.leader])).but(tail=1)
    if can_interrupt(walker) or not walker.is_serving:
        yield dealer.hop(members)
    heir = episode.victim if episode.victim in members else dealer.rng.choice(members)
    if walker.is_serving and can_interrupt(walker) and heir != walker.leader:
        if dealer.usable([ways.TRANSFER]):
            yield Transfer(nodes=dealer.at(heir))
        elif way := dealer.way(CRASHES):
            yield Stop(nodes=dealer.at(walker.leader), way=way)
            yield dealer.hop(members).but(centre=walker.order.index(heir))
    yield Add()
