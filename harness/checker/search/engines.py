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

import numpy as np

from harness.checker.search.antichain import search
from harness.checker.search.effects import NEVER, NONE, Effects
from harness.checker.search.limits import Budget, LimitReached, in_turns
from harness.checker.search.monitors.registers import registers
from harness.checker.search.moves import Trail
from harness.checker.search.orders import legal_order, periods_of
from harness.checker.search.windows import Numbered
from harness.columns.arrays import Numbers, order_of_groups

TINY = 24
"""Up to this number of operations, the search is faster than the monitor for registers."""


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
    solved, is_open = Solved(effects.owner[:0], {}, {}), np.ones(objects, bool)
    if engine is Engine.FASTEST and len(effects) > TINY and not effects.commutes:
        decided, culprits, solved.order = registers(effects, budget)
        solved.culprits = {
            it: int(culprits[it]) for it in np.flatnonzero(culprits != NONE).tolist()
        }
        is_open = ~decided
    if not is_open.any() or (stops and solved.culprits):
        return solved
    history, trails = Numbered(effects), dict[int, Trail]()
    searches = {it: partial(search, history, it) for it in np.flatnonzero(is_open).tolist()}
    sizes = np.bincount(effects.owner, minlength=objects).tolist()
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
        order = np.append(solved.order, legal_order(effects, periods_of(history, trails), required))
        solved.order = order[order_of_groups(effects.owner[order], objects)]
    return solved
