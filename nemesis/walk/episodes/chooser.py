"""Chooses the moves of a walk."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import islice

from harness.core import checklist as rows
from harness.core import operators
from harness.core.util.least_tried import CANDIDATES, least_tried, pairs_of
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.episode import WAYS_OF, Episode
from harness.nemesis.walk.episodes.members import can_interrupt
from harness.nemesis.walk.episodes.moves import (
    MOVES,
    OF_ABSENT_NODES,
    Activity,
    Harm,
    Move,
    Role,
    Trigger,
)

EPISODES_PER_SUBSET = 8
FILE_TRIES = 3
"""Moves at file operations get this many times as many tries, because a server has hundreds."""
TWICE = Activity.ELECTION, Activity.LONG_CATCH_UP, Activity.REMOVAL
"""These get twice as many tries, because many bugs of the track record need one of them."""
_WITHOUT_WRITES = Activity.START, Activity.ELECTION, Activity.REDRAWS
"""In these activities, a disk cannot simply fail at the next write."""


@dataclass(slots=True)
class Chooser:
    """Enables a random part of the activities and harms, and takes the move that was tried least.

    Leaving something out matters as much as using it (Groce et al., 2012). For example, a restart
    repairs what is wrong in memory, and a snapshot repairs a diverged log. An election with a cut
    is always enabled, and always possible.
    """

    dealer: Dealer
    _enabled: list[Move] = field(default_factory=list)
    _episodes: int = 0

    def first(self, episode: Episode) -> Move:
        """The first move of an episode."""
        if self._episodes % EPISODES_PER_SUBSET == 0:
            self._draw_subset()
        self._episodes += 1
        return self.next(episode, None)

    def _draw_subset(self) -> None:
        dealer = self.dealer
        activities = [one for one in Activity if one is Activity.ELECTION or dealer.coin()]
        harms = [one for one in Harm if one is Harm.CUT or dealer.coin() or dealer.coin()]
        self._enabled = [one for one in MOVES if one.activity in activities and one.harm in harms]
        dealer.left_out = () if Harm.CRASH in harms else ways.ENDS

    def next(self, episode: Episode, last: Move | None) -> Move:
        """The move after the ``last`` one."""
        learnt, rng = self.dealer.walker.learnt, self.dealer.rng
        shuffled = rng.sample(self._enabled, len(self._enabled))
        possible = (move for move in shuffled if is_possible(episode, move))
        before = f"after {last.harm} in {last.activity}" if last else "first"

        def pairs(move: Move) -> list[str]:
            row = f"{move.harm} at {move.trigger} of {move.activity}"
            return [row, *pairs_of((row, move.role)), *pairs_of((row, before))]

        move = least_tried(islice(possible, CANDIDATES), pairs, learnt.__getitem__)
        cost = 1 if move.trigger is Trigger.FILE else FILE_TRIES
        for pair in pairs(move):
            learnt.add(pair, cost if move.activity in TWICE else 2 * cost)
        return move


def is_possible(episode: Episode, move: Move) -> bool:
    """Whether the system allows a move, and the cluster can make it now."""
    episode.walker.episode = move.name  # The usable ways depend on it.
    return all(allows(episode, move) for allows in (_has_role, _can_harm, _can_trigger, _can_do))


def _has_role(episode: Episode, move: Move) -> bool:
    walker = episode.walker
    needed = walker.tally.needed if move.activity in OF_ABSENT_NODES else ()
    if move.role is Role.SAME:
        return episode.victim not in ("", *walker.removed, *needed)
    return move.role is not Role.LEADER or not needed


def _can_harm(episode: Episode, move: Move) -> bool:
    dealer, walker = episode.dealer, episode.walker
    if move.harm is Harm.CUT:
        return True
    if not dealer.usable(WAYS_OF[move.harm]):
        return False
    if move.harm is Harm.ONE_WAY:
        return walker.gates.exist and not walker.removal
    if move.harm is Harm.SKEW:
        return walker.is_healed and not rows.cannot_skew(walker.learnt.earlier)
    if move.harm is Harm.LOST_VOLUME:
        return walker.is_healed and bool(walker.spared)
    victim = {Role.SAME: episode.victim, Role.LEADER: walker.writer}.get(move.role, "")
    return move.trigger is not Trigger.FILE or episode.can_take(move.harm, victim)


def _can_trigger(episode: Episode, move: Move) -> bool:
    dealer, walker = episode.dealer, episode.walker
    if move.trigger is Trigger.FILE and move.activity in _WITHOUT_WRITES:
        return dealer.can_aim or (move.harm is Harm.CRASH and ways.STALL in dealer.allowed)
    if move.trigger is Trigger.NEW_LEADER:
        return walker.sees_elections
    if move.trigger is Trigger.MESSAGE and move.activity in (Activity.REMOVAL, Activity.ADDITION):
        return can_interrupt(walker)
    return move.trigger is not Trigger.MESSAGE or walker.gates.exist


def _can_do(episode: Episode, move: Move) -> bool:
    dealer, walker = episode.dealer, episode.walker
    is_same = move.role is Role.SAME
    others_wait = bool({*walker.waiting} - ({episode.victim} if is_same else set()))
    match move.activity:
        case Activity.SHORT_CATCH_UP | Activity.LONG_CATCH_UP:
            return bool(walker.spared) and not (walker.removal or others_wait)
        case Activity.START:
            return bool(walker.spared and dealer.usable([ways.KILL]))
        case Activity.ACTION:
            return bool(dealer.all_actions) and not walker.waiting
        case Activity.TRANSFER:
            return bool(dealer.usable([ways.TRANSFER]))
        case Activity.REMOVAL | Activity.ADDITION:
            has_worked = walker.abilities.has_worked(operators.ADD)
            return has_worked and bool(dealer.usable(ways.CHANGES)) and _can_change(episode, move)
        case Activity.STORM:
            return walker.is_healed
        case Activity.REDRAWS:
            return not walker.removal
    return True


def _can_change(episode: Episode, move: Move) -> bool:
    """Only a waiting operation, or the absence of the node that leaves, may overlap a removal."""
    walker = episode.walker
    if move.activity is Activity.ADDITION:
        return walker.is_healed or bool(walker.removal)
    if walker.removal or walker.failing or walker.emptied:
        return False
    if walker.is_healed:
        return True
    if move.role is not Role.SAME:
        return False
    if move.trigger is Trigger.MESSAGE:
        return walker.waiting == [episode.victim] and episode.victim != walker.leader
    return not walker.waiting and walker.stopped.keys() <= {episode.victim}
