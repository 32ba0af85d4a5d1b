"""Decides many histories of registers and counters without a search, for all objects at once."""

from __future__ import annotations

from harness.checker.search.effects import CAS, NEVER, NONE, READ, READ_OTHER, WRITE, Effects
from harness.columns.arrays import Flags, Numbers, highest_before
from harness.columns.lazy import np


def refuted(effects: Effects) -> dict[int, int]:
    """For some objects, an operation whose return no legal order passes. It may not be the first.

    No two registers may share an observed state.
    """
    if effects.rises:
        observers = np.flatnonzero(effects.kind == READ)
        wrong = observers[_are_out_of_bounds(effects, observers)]
    elif effects.are_registers:
        is_observer = (effects.kind == READ) | (effects.kind == CAS)
        observers = np.flatnonzero(is_observer & (effects.ends != NEVER))
        wrong = observers[_are_replaced(effects, observers)]
    else:
        return {}
    wrong = wrong[np.argsort(-effects.ends[wrong])]
    return dict(zip(effects.owner[wrong].tolist(), wrong.tolist(), strict=True))


def _are_replaced(effects: Effects, observers: Numbers) -> Flags:
    """Which observers need a state whose sources had all returned before another change began."""
    changes = np.flatnonzero(effects.kind >= WRITE)
    calls, ends, needed = effects.calls[changes], effects.ends[changes], effects.at[observers]
    # Each state gets a period of its own, so that one pass serves all of them.
    length = (
        int(effects.calls.max()) + int(effects.ends.max(where=effects.ends != NEVER, initial=0)) + 2
    )
    periods, own = effects.to[changes] * length, needed * length
    returns = periods + np.minimum(ends, length - 1)
    source = highest_before(periods + calls, returns, own + effects.ends[observers])
    first_call = np.full(len(effects.initial), NEVER)
    np.minimum.at(first_call, effects.owner, effects.calls)
    owners = effects.owner[observers]
    is_unwritten = source < own
    last_return = np.where(is_unwritten, first_call[owners] - 1, source - own)
    is_replaced: Flags = highest_before(ends, calls, effects.calls[observers]) > last_return
    is_replaced |= is_unwritten & (needed != effects.initial[owners])
    return is_replaced


def _are_out_of_bounds(effects: Effects, reads: Numbers) -> Flags:
    """Which reads of a rising counter lack an addition that had returned, or have too much."""
    adds = np.flatnonzero(effects.kind != READ)
    owners = effects.owner[reads]
    # The additions of each counter are together, in any order.
    earlier: Numbers = np.append(0, np.cumsum(effects.to[adds]))[
        np.searchsorted(effects.owner[adds], owners)
    ]
    added = effects.at[reads] - effects.initial[owners]

    def total(times: Numbers, limits: Numbers) -> Numbers:
        order = np.argsort(times, kind="stable")
        sums: Numbers = np.append(0, np.cumsum(effects.to[adds[order]]))
        return sums[np.searchsorted(times[order], limits)] - earlier

    last_event = np.zeros(len(effects.initial), np.int64)
    np.maximum.at(
        last_event, effects.owner, np.where(effects.ends == NEVER, effects.calls, effects.ends)
    )
    returns = np.minimum(effects.ends[adds], last_event[effects.owner[adds]])
    is_too_low: Flags = added < total(returns, effects.calls[reads])
    return is_too_low | (added > total(effects.calls[adds], effects.ends[reads]))


def in_order_of_return(effects: Effects) -> tuple[Flags, Numbers]:
    """For which registers the order of the returns is legal, and the answered operations in it.

    This is so for most keys whose operations seldom overlap.
    """
    order = np.argsort(effects.ends, kind="stable")[: np.count_nonzero(effects.ends != NEVER)]
    kind, owner = effects.kind[order], effects.owner[order]
    places = np.arange(len(order))
    last_change = np.append(NONE, np.maximum.accumulate(np.where(kind >= WRITE, places, NONE)))[:-1]
    is_own = (last_change != NONE) & (owner[last_change] == owner)
    state = np.where(is_own, effects.to[order[last_change]], effects.initial[owner])
    is_wrong = (kind != WRITE) & ((state == effects.at[order]) == (kind == READ_OTHER))
    is_legal: Flags = np.bincount(owner[is_wrong], minlength=len(effects.initial)) == 0
    return is_legal, order
