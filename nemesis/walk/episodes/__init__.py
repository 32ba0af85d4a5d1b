"""Draws the steps of a walk.

An *episode* has one to three moves, whose harms overlap. Then a bare majority needs the victim, and
the cluster heals.

- ``moves``: the table of all moves. ``chooser``: picks the next one.
- ``activities``, ``members``, ``redraws``, ``storms``: what a victim does in a move.
- ``episode``: the triggers, the harms, and the hops that need the victim.
- ``dealer``: draws the details, such as sizes.
- ``preparation``: the steps before the first episode.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from harness.core import checklist as rows
from harness.core.units import SECOND
from harness.nemesis.walk import ways
from harness.nemesis.walk.abilities import REFUSALS
from harness.nemesis.walk.episodes import activities, members, preparation, redraws, storms
from harness.nemesis.walk.episodes.chooser import Chooser, is_possible
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.episode import Episode
from harness.nemesis.walk.episodes.moves import (
    FOR_ROWS,
    OF_ABSENT_NODES,
    OF_SERVING_NODES,
    Activity,
    Harm,
    Move,
    Role,
    Trigger,
)
from harness.nemesis.walk.steps import Heal, Release, Step, Without

MOVES_PER_EPISODE = 1, 2, 3
MOST_REPEATS = 4
CLOSING_SHARE = 0.2
"""A walk takes each node away again only if this share of its time is enough."""
AFTER_STALLS_SHARE = 0.08
"""It also does so after a stall, in at most this share of its time."""
_FIRST = rows.SKEW, rows.LOST_VOLUME
"""A walk begins with these rows, until the suite has reached them."""

_ACTIVITIES: Mapping[Activity, Callable[[Episode, Move], Iterator[Step]]] = {
    Activity.WRITES: activities.writes,
    Activity.SHORT_CATCH_UP: activities.catch_up,
    Activity.LONG_CATCH_UP: activities.catch_up,
    Activity.START: activities.start,
    Activity.ELECTION: activities.election,
    Activity.ACTION: activities.action,
    Activity.TRANSFER: activities.transfer,
    Activity.REMOVAL: members.removal,
    Activity.ADDITION: members.addition,
    Activity.STORM: storms.storm,
    Activity.REDRAWS: redraws.redraws,
}


def drawn_steps(dealer: Dealer) -> Iterator[Step]:
    """Even after its time, a walk tries what a suite needs, and some hops."""
    walker = dealer.walker
    length_ns = dealer.until_ns - walker.now()
    opening_ns = yield from preparation.opening(dealer)
    dealer.failover_s = max(dealer.failover_s, walker.tally.failover_ns / SECOND)
    has_closing = not dealer.is_slow or opening_ns < CLOSING_SHARE * length_ns
    if has_closing:
        dealer.until_ns -= min(opening_ns, round(CLOSING_SHARE * length_ns))
    yield from _first_rows(dealer)
    for prepare in (preparation.first_requests, preparation.circle):
        yield from prepare(dealer)
        yield from _heal(dealer)
    chooser = Chooser(dealer)
    while not dealer.is_late:
        yield from _episode(dealer, chooser)
    yield from _last_rows(dealer)
    if has_closing:
        yield from preparation.without_each(dealer)


def _first_rows(dealer: Dealer) -> Iterator[Step]:
    """A row may end each walk with a violation, so only few walks begin with it."""
    learnt = dealer.walker.learnt
    for row in _FIRST:
        tries, episode = f"beginnings with {row}", Episode(dealer, dealer.walker)
        is_due = not learnt.earlier.get(row) and learnt[tries] < REFUSALS
        if is_due and is_possible(episode, FOR_ROWS[row]):
            learnt.add(tries)
            yield from _move(episode, FOR_ROWS[row])
            yield from _heal(dealer)


def _last_rows(dealer: Dealer) -> Iterator[Step]:
    """Makes the moves for those needed rows that chance has left out, and some hops."""
    walker = dealer.walker
    dealer.left_out = ()
    for row in *rows.needed_rows(rows.allowed_rows(dealer.allowed, len(walker.order))), rows.HOP:
        episode, move = Episode(dealer, walker), FOR_ROWS.get(row)
        if not move or row in (*_FIRST, *walker.tally.reached) or not is_possible(episode, move):
            continue
        if row == rows.ALL_LOSE_POWER and dealer.usable([ways.POWER]):
            dealer.left_out = (ways.KILL,)
        yield from _move(episode, move)
        dealer.left_out = ()
        if row == rows.HOP:
            yield from _labelled(episode.need_victim(), move)
        yield from _heal(dealer)


def _episode(dealer: Dealer, chooser: Chooser) -> Iterator[Step]:
    walker = dealer.walker
    episode = Episode(dealer, walker)
    move = chooser.first(episode)
    yield from _repeated(episode, move)
    for _ in range(dealer.rng.choice(MOVES_PER_EPISODE) - 1):
        if episode.has_stalled or dealer.is_late:
            break
        move = chooser.next(episode, move)
        yield from _repeated(episode, move)
    if not (episode.has_stalled or (dealer.is_late and dealer.is_slow)):
        yield from _labelled(_end(episode, move), move)
    yield from _heal(dealer)
    has_time = dealer.spent_ns[Without] <= AFTER_STALLS_SHARE * dealer.spent_ns.total()
    if episode.has_stalled and has_time:
        yield from preparation.without_each(dealer)


def _repeated(episode: Episode, move: Move) -> Iterator[Step]:
    """Unfinished work matters most if the next try to finish it is interrupted too."""
    dealer, walker = episode.dealer, episode.walker
    again = move._replace(role=Role.SAME) if move.activity in OF_ABSENT_NODES else move
    yield from _move(episode, move)
    is_complete = move.trigger is Trigger.ANSWER or move.activity is Activity.REDRAWS
    for _ in range(0 if is_complete else dealer.size(MOST_REPEATS)):
        has_missed = move.trigger is Trigger.FILE and not walker.has_hit_point
        is_over = has_missed or episode.has_stalled or dealer.is_late or walker.is_healed
        if is_over or not is_possible(episode, again):
            return
        yield from _move(episode, again)


def _move(episode: Episode, move: Move) -> Iterator[Step]:
    walker = episode.walker
    walker.episode = move.name
    if move.activity in OF_SERVING_NODES and not (walker.is_serving or walker.removal):
        # A plain return to the old leader would repair the last harm before it could show.
        yield from _labelled(episode.meet_victim(), move)
    if episode.has_stalled:
        return
    episode.aim_at(move.role)
    yield from _labelled(_ACTIVITIES[move.activity](episode, move), move)
    is_done = move.trigger is Trigger.FILE or move.activity is Activity.REDRAWS
    if not (is_done or episode.has_stalled):
        yield from _labelled(episode.harm(move), move)


def _end(episode: Episode, last: Move) -> Iterator[Step]:
    """An operation that has just begun to wait outlasts a change of the leader."""
    dealer, walker = episode.dealer, episode.walker
    if walker.waiting and last.harm is Harm.WAIT:
        activity = Activity.SHORT_CATCH_UP if episode.victim == walker.leader else Activity.ELECTION
        sees_leader = activity is Activity.ELECTION and walker.sees_elections
        trigger = Trigger.NEW_LEADER if sees_leader else Trigger.ANSWER
        if is_possible(episode, move := Move(Role.SAME, activity, trigger, Harm.CUT)):
            yield from _ACTIVITIES[activity](episode, move)
    if walker.waiting:
        episode.victim = walker.waiting[0]
        yield Release(after_ms=dealer.size(dealer.ms(1)), tail=dealer.size(2))
    episode.victim = walker.failing or episode.victim
    yield from members.end_removal(episode) if walker.removal else episode.need_victim()


def _labelled(steps: Iterator[Step], move: Move) -> Iterator[Step]:
    return (step.but(episode=move.name) for step in steps)


def _heal(dealer: Dealer) -> Iterator[Step]:
    if not dealer.walker.is_healed:
        yield Heal()
