"""Gives each triple of hops a random part of the ingredients, as in swarm testing.

Leaving an ingredient out matters as much as using it (Groce et al., 2012). For example, a snapshot
repairs a diverged log.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from harness.core.operators import operator_of
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.dealer import HARDLY, OFTEN, RARELY, SOMETIMES, Dealer
from harness.nemesis.walk.steps import (
    Stop,
)

RESTARTS_SHARE = 0.5
"""While restarts have taken a larger share of the time, episodes have none."""
STOPS = ways.STOP, ways.KILL, ways.KILL, *[ways.POWER] * 5
"""A power loss shows most of what the others show."""

EndsAfter = Literal["", "opening", "election", "write", "serving", "crash"]
ENDINGS: Mapping[EndsAfter, tuple[int, int]] = {
    "": (4, 1),
    "opening": (1, 0),
    "election": (4, 1),
    "write": (1, 2),
    "serving": (3, 0),
    "crash": (0, 1),
}
"""The cards for a triple's first hop, without restarts and with them."""
Extra = Literal["restarts", "pauses", "bridges", "floods", "disk errors", "load", "repair"]
EXTRAS: Sequence[Extra] = "bridges", "floods", "bridges", "floods", "pauses", "load"
"""These undo what other ingredients build up, so most episodes have at most one, and restarts."""
BLANKS = 5
"""The number of further cards, for episodes without an extra."""


@dataclass(frozen=True, slots=True)
class Ingredients:
    """What the hops of one triple may use. Empty texts mean that an ingredient is left out.

    Attributes:
        way, port: how the nodes are separated.
        ends_after: how the first hop is cut short.
        repairs: whether the deposed leader returns as a follower.
        has_laggard: whether one follower stays away.
        pauses_leader: whether a leader is paused while it is away, so that it cannot step down.
        stop, fails_disks, action: what happens to the shared node between two hops.
    """

    way: str
    port: int
    ends_after: EndsAfter
    repairs: bool
    has_laggard: bool
    has_stars: bool
    has_late_messages: bool
    has_bridges: bool
    pauses_leader: bool
    floods: bool
    overwrites: bool
    is_busy: bool
    stop: str
    fails_disks: bool
    action: str


def draw_extras(dealer: Dealer) -> set[Extra]:
    """Mostly one."""
    card = dealer.deal("extras", [*[None] * BLANKS, *EXTRAS])
    dealt: set[Extra] = {card} if card else set()
    if dealer.uses("restarts", 5, 6):
        dealt.add("restarts")
    return {*dealt, *(extra for extra in dict.fromkeys(EXTRAS) if dealer.chance(HARDLY))}


def draw_ingredients(dealer: Dealer, extras: Collection[Extra]) -> Ingredients:
    """The ingredients of the next triple, in an episode with these extras."""
    walker, is_slow, uses = dealer.walker, dealer.is_slow, dealer.uses
    operator = operator_of(walker.context.target)
    actions = operator.named if operator and ways.ACTION in dealer.allowed else ()
    ports = [port for port in dealer.ports if dealer.works(f"{ways.PORT} {port}")]
    has_spares = len(walker.order) - majority(len(walker.order)) > 1
    way = dealer.one_of(1 - RARELY if is_slow else HARDLY, [ways.RESET])
    way = way or dealer.one_of(RARELY, [ways.PORT] * bool(ports)) or walker.usual_way
    stop = _stop_way(dealer) if "restarts" in extras else ""
    fails_disks = "disk errors" in extras and not {*ways.DISK_ERRORS}.isdisjoint(dealer.allowed)
    has_bridges = "bridges" in extras and bool(walker.usual_way) and not is_slow
    repairs = "repair" in extras
    is_fixed = fails_disks or has_bridges or repairs
    ends_after = "" if is_fixed else _ending_kind(dealer, stop)
    is_plain = not (ends_after or fails_disks or has_bridges or is_slow)
    compares_logs = repairs or (is_plain and not stop)  # A flood would outgrow the tail.
    awaits_answers = ends_after == "serving"
    pauses = "pauses" in extras or (awaits_answers and uses("pauses", 4, 5))
    return Ingredients(
        way=way,
        port=dealer.rng.choice(ports) if way == ways.PORT else 0,
        ends_after=ends_after,
        repairs=repairs,
        has_laggard=has_spares if repairs else dealer.chance(OFTEN if has_spares else HARDLY),
        has_stars=walker.gates.exist and not is_slow and (is_plain or uses("stars", 2, 3)),
        has_late_messages=walker.gates.exist and (awaits_answers or uses("late", 1, 3)),
        has_bridges=has_bridges,
        pauses_leader=bool(dealer.one_of(pauses and not is_slow, [ways.PAUSE])),
        floods=not compares_logs and "floods" in extras,
        overwrites=uses("overwrites", 1, 2),
        is_busy="load" in extras,
        stop=stop or dealer.one_of(HARDLY, [ways.PAUSE]),
        fails_disks=fails_disks,
        action=dealer.one_of(
            SOMETIMES if stop or not ends_after else RARELY, [ways.COMPACT], actions
        ),
    )


def _ending_kind(dealer: Dealer, stop: str) -> EndsAfter:
    walker = dealer.walker
    cards = [kind for kind, counts in ENDINGS.items() for _ in range(counts[bool(stop)])]
    kind = dealer.deal(f"endings {bool(stop)}", cards)
    if kind == "crash":
        return kind if stop != ways.STOP and ways.STALL in dealer.allowed else ""
    if not walker.gates.exist or (dealer.is_slow and not dealer.chance(RARELY)):
        return ""
    return "opening" if kind == "election" and not walker.context.led else kind


def _stop_way(dealer: Dealer) -> str:
    if dealer.walker.waking_ns + dealer.spent_ns[Stop] > RESTARTS_SHARE * dealer.spent_ns.total():
        return ""
    return dealer.one_of(1, [dealer.deal("stops", STOPS)]) or dealer.one_of(1, STOPS)
