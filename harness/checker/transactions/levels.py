"""What each isolation level forbids, and which level implies which.

The definitions are those of Adya (1999). Snapshot isolation forbids the cycles that have no two
``rw`` dependencies in a row (Cerone and Gotsman 2016).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

from harness.core.isolation import (
    CAUSAL,
    PREFIX,
    READ_ATOMIC,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SERIALIZABLE,
    SESSION,
    SNAPSHOT_ISOLATION,
    STRICT_SERIALIZABLE,
    STRONG,
    WITH_STRONG,
)

WW, WR, RW, PREDICATE_RW = "ww", "wr", "rw", "predicate-rw"
PROCESS, REALTIME = "process", "realtime"
MISSES = (RW, PREDICATE_RW)
"""The dependencies in which a read did not see a write."""


class Order(IntEnum):
    """The order of the calls that a level keeps."""

    NONE = 0
    PROCESS = 1
    REALTIME = 2


_KINDS = {
    READ_UNCOMMITTED: (WW,),
    REPEATABLE_READ: (WW, WR, RW),
    **dict.fromkeys((READ_COMMITTED, READ_ATOMIC, CAUSAL), (WW, WR)),
    **dict.fromkeys((PREFIX, SNAPSHOT_ISOLATION, SERIALIZABLE), (WW, WR, *MISSES)),
}
_LADDER = (READ_UNCOMMITTED, READ_COMMITTED, READ_ATOMIC, CAUSAL, PREFIX, SNAPSHOT_ISOLATION)
_IMPLIED = {
    **{base: _LADDER[: place + 1] for place, base in enumerate(_LADDER)},
    REPEATABLE_READ: (*_LADDER[:3], REPEATABLE_READ),
    SERIALIZABLE: (*_LADDER, REPEATABLE_READ, SERIALIZABLE),
}


class Level(NamedTuple):
    """An isolation level: a level without an order of calls, and the order that it also keeps."""

    base: str
    order: Order = Order.NONE

    @property
    def kinds(self) -> tuple[str, ...]:
        """The kinds of dependencies that the level must respect."""
        return _KINDS[self.base] + (PROCESS, REALTIME)[: self.order]

    @property
    def snapshots(self) -> bool:
        """Whether a transaction reads at one point and commits at a later one."""
        return self.base in (SNAPSHOT_ISOLATION, PREFIX)

    def of_visibility(self, sessions_only: bool) -> bool:
        """Whether the level is defined by what a transaction must see, and not by cycles.

        The tools that record only sessions define read committed in this way as well.
        """
        return self.base in (READ_ATOMIC, CAUSAL) or (sessions_only and self.base == READ_COMMITTED)

    def implies(self, other: Level) -> bool:
        """Whether each history that satisfies this level also satisfies the other one."""
        return other.base in _IMPLIED[self.base] and other.order <= self.order

    def forbids(self, cycle: Sequence[str]) -> bool:
        """Whether a cycle with these kinds of dependencies violates the level."""
        before = (*MISSES, WW) if self.base == PREFIX else MISSES
        return {*cycle} <= {*self.kinds} and not (self.snapshots and _has_pair(cycle, before))


def _has_pair(cycle: Sequence[str], before: Sequence[str] = MISSES) -> bool:
    """Whether a missed write follows a dependency of one of the kinds ``before``."""
    return any(kind in MISSES and cycle[at - 1] in before for at, kind in enumerate(cycle))


_PLAIN = (READ_UNCOMMITTED, READ_COMMITTED, SNAPSHOT_ISOLATION, REPEATABLE_READ, SERIALIZABLE)
MAIN: Mapping[str, Level] = {
    **{base: Level(base) for base in _PLAIN},
    **{SESSION + base: Level(base, Order.PROCESS) for base in _PLAIN},
    STRICT_SERIALIZABLE: Level(SERIALIZABLE, Order.REALTIME),
}
"""The levels that are always decided. No level implies a later one."""
FURTHER: Mapping[str, Level] = {
    READ_ATOMIC: Level(READ_ATOMIC),
    CAUSAL: Level(CAUSAL, Order.PROCESS),
    PREFIX: Level(PREFIX, Order.PROCESS),
}
"""Levels that take quadratic time. They are decided only on request."""
_IN_REAL_TIME = {STRONG + base: Level(base, Order.REALTIME) for base in WITH_STRONG}
"""These levels are decided only on request too, because few databases promise them."""
NEED_TIMES = frozenset({STRICT_SERIALIZABLE, *_IN_REAL_TIME})


def levels_for(promise: str, *, sessions_only: bool) -> Mapping[str, Level]:
    """The levels to decide. No level implies a later one, unless both are the same.

    The tools that record only sessions count the order of a session at every level, and also know
    the further levels.
    """
    levels = {
        **MAIN,
        **{name: it for name, it in FURTHER.items() if sessions_only or name == promise},
        **{name: it for name, it in _IN_REAL_TIME.items() if name == promise},
    }
    if sessions_only:
        plain = (*_PLAIN, *FURTHER, promise)
        levels = {it: Level(levels[it].base, Order.PROCESS) for it in plain}
    bases = (*_LADDER, REPEATABLE_READ, SERIALIZABLE)
    return dict(sorted(levels.items(), key=lambda it: (it[1].order, bases.index(it[1].base))))


def cycle_name(cycle: Sequence[str]) -> str:
    """Elle's name for a cycle with these kinds of dependencies, such as ``G2-item-realtime``."""
    misses = sum(kind in MISSES for kind in cycle)
    if not misses:
        name = "G1c" if WR in cycle else "G0"
    else:
        name = "G-single" if misses == 1 else "G2" if _has_pair(cycle) else "G-nonadjacent"
        name += "" if PREDICATE_RW in cycle else "-item"
    return name + next((f"-{it}" for it in (REALTIME, PROCESS) if it in cycle), "")
