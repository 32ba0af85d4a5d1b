"""Decides for some independent objects whether their operations have a legal order.

The engines have these names:

- ``auto``: Uses a monitor if every value is written once, and otherwise the general search.
- ``antichain``: Uses only the general search.
- ``wgl``: Uses the depth-first search of Wing & Gong with Lowe's cache. This engine ignores
  optional declarations, so it serves as a second opinion.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from itertools import pairwise

from harness.checker.search.antichain import search
from harness.checker.search.counter_try import try_counter
from harness.checker.search.effects import NEVER, NONE, Effects
from harness.checker.search.limits import Budget, LimitReached, in_turns
from harness.checker.search.monitors.registers import registers
from harness.checker.search.moves import Trail
from harness.checker.search.orders import legal_order, periods_of
from harness.checker.search.pieces import Pieces
from harness.checker.search.shortcuts import refuted
from harness.checker.search.windows import Numbered
from harness.columns.arrays import Numbers, order_of_groups
from harness.columns.lazy import np

TINY = 24
"""Up to this number of operations, the search is faster than the monitor and the shortcuts."""


class Engine(Enum):
    """A way to decide."""

    FASTEST = auto()
    SEARCH = auto()
    WGL = auto()


ENGINES: Mapping[str, Engine] = {
    "auto": Engine.FASTEST,
    "antichain": Engine.SEARCH,
    "wgl": Engine.WGL,
}


@dataclass(slots=True)
class Solved:
    """The verdicts for some objects. Operations are places in their effects.

    Attributes:
        order: the legal orders, one object after the other. Each has all operations that returned,
            and the unanswered ones that must have taken effect. The operations of an object without
            a legal order are arbitrary.
        culprits: for each object without one, the operation whose return no legal order passes.
        limits: for each undecided object, the limit that stopped its search.
    """

    order: Numbers
    culprits: dict[int, int]
    limits: dict[int, LimitReached]


def solve(effects: Effects, budget: Budget, engine: Engine, *, stops: bool = False) -> Solved:
    """Decides each object. If it ``stops``, a violation leaves other objects without a verdict.

    Raises:
        LimitReached: the monitor has used up the budget.
    """
    is_fast = engine is Engine.FASTEST and len(effects) > TINY
    are_registers = is_fast and effects.are_registers
    solved, places = Solved(effects.owner[:0], {}, {}), np.arange(len(effects))
    if are_registers:
        decided, culprits, solved.order = registers(effects, budget)
        violated = np.flatnonzero(culprits != NONE)
        solved.culprits = dict(zip(violated.tolist(), culprits[violated].tolist(), strict=True))
        places = places[~decided[effects.owner]]
    if not len(places) or (stops and solved.culprits):
        return solved
    some = effects if len(places) == len(effects) else effects[places]
    suspects = refuted(some) if is_fast else {}
    if stops and suspects:
        found = Solved(places[:0], suspects, {})
    elif are_registers:
        found = _search_pieces(some, suspects, budget, stops=stops)
    elif is_fast and effects.rises:
        found = _search_counters(some, suspects, budget, stops=stops)
    else:
        found = _search(some, suspects, budget, stops=stops)
    for owner in found.limits.keys() & suspects.keys():  # It is not known to be the first one.
        found.culprits[owner] = suspects[owner]
        del found.limits[owner]
    order = np.append(solved.order, places[found.order])
    return Solved(
        order[order_of_groups(effects.owner[order], len(effects.initial))],
        solved.culprits | {owner: int(places[it]) for owner, it in found.culprits.items()},
        found.limits,
    )


def _search_pieces(
    effects: Effects, suspects: Mapping[int, int], budget: Budget, *, stops: bool
) -> Solved:
    """Like :func:`_search`, for registers. It searches only where the order is not obvious."""
    pieces = Pieces(effects)
    # A suspect that is left out has an earlier culprit, because its own piece is legal.
    hard = {owner: int(pieces.places.searchsorted(it)) for owner, it in suspects.items()}
    places = np.append(pieces.places, NONE)
    hard = {owner: it for owner, it in hard.items() if places[it] == suspects[owner]}
    found = _search(pieces.hard, hard, budget, stops=stops)
    culprits = {owner: int(places[it]) for owner, it in found.culprits.items()}
    return Solved(pieces.completed(found.order), culprits, found.limits)


def _search_counters(
    effects: Effects, suspects: Mapping[int, int], budget: Budget, *, stops: bool
) -> Solved:
    """Like :func:`_search`, for rising counters. It searches only where a first try fails."""
    bounds = effects.owner.searchsorted(np.arange(len(effects.initial) + 1)).tolist()
    tries = {
        owner: partial(try_counter, effects[first:last])
        for owner, (first, last) in enumerate(pairwise(bounds))
        if last - first > TINY and owner not in suspects
    }
    is_open = np.ones(len(effects), np.bool_)
    orders = []
    for owner, order in in_turns(tries, np.diff(bounds).tolist(), budget):
        if isinstance(order, np.ndarray):
            orders.append(bounds[owner] + order)
            is_open[bounds[owner] : bounds[owner + 1]] = False
    places = np.flatnonzero(is_open)
    hard = {owner: int(places.searchsorted(place)) for owner, place in suspects.items()}
    found = _search(effects[places], hard, budget, stops=stops)
    culprits = {owner: int(places[place]) for owner, place in found.culprits.items()}
    return Solved(np.concatenate([places[found.order], *orders]), culprits, found.limits)


def _search(
    effects: Effects, suspects: Mapping[int, int], budget: Budget, *, stops: bool
) -> Solved:
    """Searches for the legal orders of some objects, or for culprits before their suspects."""
    history, trails = Numbered(effects), dict[int, Trail]()
    solved = Solved(effects.owner[:0], {}, {})
    goals = {it: int(history.ends.searchsorted(effects.ends[at])) for it, at in suspects.items()}
    owners = np.flatnonzero(np.diff(history.answered)).tolist()
    searches = {it: partial(search, history, it, refuted=goals.get(it)) for it in owners}
    sizes = np.bincount(effects.owner, minlength=len(effects.initial)).tolist()
    for owner, found in in_turns(searches, sizes, budget):
        if isinstance(found, LimitReached):
            solved.limits[owner] = found
        elif found.culprit == NONE:
            trails[owner] = found.trail
        else:
            solved.culprits[owner] = int(history.places[found.culprit])
            if stops:
                return solved
    if trails:
        required = np.isin(effects.owner, [*trails]) & (effects.ends != NEVER)
        solved.order = legal_order(effects, periods_of(history, trails), required)
    return solved
