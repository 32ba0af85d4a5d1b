"""Gives each triple of hops a random part of the ingredients, as in swarm testing.

Leaving an ingredient out matters as much as using it (Groce et al., 2012). For example, a snapshot
repairs a diverged log.
"""

from __future__ import annotations

from dataclasses import dataclass

from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.chances import EndsAfter
from harness.nemesis.walk.episodes.dealer import Dealer


@dataclass(frozen=True, slots=True)
class Ingredients:
    """What the hops of one triple may use. Empty texts mean that an ingredient is left out.

    Attributes:
        way, port: how the nodes are separated.
        ends_after: how the first hop is cut short.
        has_laggard: whether one follower stays away.
        has_stars: whether a hop may let only one node win its election.
        pauses_leader: whether a leader is paused while it is away, so that it cannot step down.
        stop, action: what happens to the shared node between two hops.
        repairs: whether the deposed leader returns as a follower.
    """

    way: str
    port: int
    ends_after: EndsAfter
    has_laggard: bool
    has_stars: bool
    has_late_messages: bool
    pauses_leader: bool
    floods: bool
    overwrites: bool
    stop: str
    action: str
    repairs: bool = False


def draw_ingredients(dealer: Dealer, *, may_cut_short: bool = True) -> Ingredients:
    """The ingredients of the next triple. An episode replaces those that its row needs."""
    walker, draws = dealer.walker, dealer.draws
    way, port = _separation(dealer)
    stop = dealer.way(chances.STOPS) if draws(chances.RESTARTS) else ""
    ends_after = _ending(dealer, stop) if may_cut_short and draws(chances.CUT_SHORT) else ""
    # The answers that wait after such an ending do harm only if they reach a leader that has slept.
    awaits_answers = ends_after == "serving"
    can_spare_two = len(walker.order) - majority(len(walker.order)) > 1
    return Ingredients(
        way=way,
        port=port,
        ends_after=ends_after,
        has_laggard=can_spare_two and draws(chances.LAGGARD),
        has_stars=walker.gates.exist and draws(chances.STARS),
        has_late_messages=walker.gates.exist and (awaits_answers or draws(chances.LATE_MESSAGES)),
        pauses_leader=awaits_answers or draws(chances.PAUSED_LEADER),
        floods=draws(chances.FLOODS),
        overwrites=draws(chances.OVERWRITES),
        stop=stop,
        action=_action(dealer) if draws(chances.ACTIONS) else "",
    )


def _separation(dealer: Dealer) -> tuple[str, int]:
    ports = [port for port in dealer.ports if dealer.works(f"{ways.PORT} {port}")]
    if dealer.usable([ways.RESET]) and dealer.draws(chances.RESETS):
        return ways.RESET, 0
    if ports and dealer.draws(chances.ONE_PORT):
        return ways.PORT, dealer.deal(ports)
    return dealer.walker.usual_way, 0


def _ending(dealer: Dealer, stop: str) -> EndsAfter:
    """Empty if the runtime cannot make the ending that was dealt."""
    kind = dealer.deal(chances.ENDINGS_WITH_RESTARTS if stop else chances.ENDINGS)
    if kind == "crash":
        return kind if stop != ways.STOP and ways.STALL in dealer.allowed else ""
    if not dealer.walker.gates.exist:
        return ""
    return "opening" if kind == "election" and not dealer.walker.context.led else kind


def _action(dealer: Dealer) -> str:
    actions = [*dealer.usable([ways.COMPACT]), *dealer.actions]
    return dealer.deal(actions) if actions else ""
