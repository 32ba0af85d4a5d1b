"""Decides for some independent objects whether their operations have a legal order.

The engines have these names:

- ``auto``, ``python``, ``monitor``: Uses a monitor if every value is written once, and otherwise
  the general search.
- ``antichain``: Uses only the general search.
- ``wgl``: Uses the depth-first search of Wing & Gong with Lowe's cache. This engine ignores
  optional declarations, so it serves as a second opinion.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial

from harness.checker.search.antichain import search
from harness.checker.search.effects import NEVER, NONE, Effects
from harness.checker.search.limits import Budget, LimitReached, in_turns
from harness.checker.search.monitors.registers import registers
from harness.checker.search.moves import Trail
from harness.checker.search.orders import legal_order, periods_of
from harness.checker.search.shortcuts import in_order_of_return, refuted
from harness.checker.search.windows import Numbered
from harness.columns.arrays import Flags, Numbers, order_of_groups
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
    "python": Engine.FASTEST,
    "antichain": Engine.SEARCH,
    "monitor": Engine.FASTEST,
    "wgl": Engine.WGL,
}


@dataclass(slots=True)
class Solved:
    """The verdicts for some objects. Operations are places in their effects.

    Attributes:
        order: the legal orders, one object after the other. Each has all operations that returned,
            and the unanswered ones that must have taken effect.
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
    objects = len(effects.initial)
    orders, culprits, is_open = [effects.owner[:0]], dict[int, int](), np.ones(objects, bool)
    suspects: Mapping[int, int] = {}
    if engine is Engine.FASTEST and len(effects) > TINY:
        if effects.are_registers:
            is_open, culprits, orders = _without_search(effects, budget)
        if is_open.any() and not (stops and culprits):
            suspects = {it: place for it, place in refuted(effects).items() if is_open[it]}
    if stops and (culprits or suspects):
        return Solved(orders[0][:0], {**suspects, **culprits}, {})
    limits: dict[int, LimitReached] = {}
    if is_open.any():
        places = np.flatnonzero(is_open[effects.owner])
        known = {it: int(places.searchsorted(place)) for it, place in suspects.items()}
        some = effects if len(places) == len(effects) else effects[places]
        searched = _search(some, np.flatnonzero(is_open).tolist(), known, budget, stops=stops)
        culprits |= {it: int(places[place]) for it, place in searched.culprits.items()}
        orders.append(places[searched.order])
        limits = searched.limits
    order = np.concatenate(orders)
    return Solved(order[order_of_groups(effects.owner[order], objects)], culprits, limits)


def _without_search(
    effects: Effects, budget: Budget
) -> tuple[Flags, dict[int, int], list[Numbers]]:
    """Which registers are left to the search, and the culprits and legal orders of the others."""
    decided, culprits, order = registers(effects, budget)
    orders = [order]
    if not decided.all():
        is_legal, order = in_order_of_return(effects)
        orders.append(order[(is_legal & ~decided)[effects.owner[order]]])
        decided |= is_legal
    violated = np.flatnonzero(culprits != NONE).tolist()
    return ~decided, {it: int(culprits[it]) for it in violated}, orders


def _search(
    effects: Effects, owners: list[int], suspects: Mapping[int, int], budget: Budget, *, stops: bool
) -> Solved:
    """Searches for the legal orders of some objects, or for culprits before their suspects."""
    history, trails = Numbered(effects), dict[int, Trail]()
    solved = Solved(effects.owner[:0], {}, {})
    goals = {it: int(history.ends.searchsorted(effects.ends[at])) for it, at in suspects.items()}
    searches = {it: partial(search, history, it, refuted=goals.get(it)) for it in owners}
    sizes = np.bincount(effects.owner, minlength=len(effects.initial)).tolist()
    for owner, found in in_turns(searches, sizes, budget):
        if isinstance(found, LimitReached):
            if owner in suspects:
                solved.culprits[owner] = suspects[owner]
            else:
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
