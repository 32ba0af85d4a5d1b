"""Decides many histories of registers and counters without a search, for all objects at once."""

from __future__ import annotations

from harness.checker.search.effects import CAS, NEVER, READ, WRITE, Effects
from harness.columns.arrays import Flags, Numbers, highest_before, sorted_places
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
        wrong = np.append(observers[_are_replaced(effects, observers)], _surplus(effects))
    else:
        return {}
    wrong = wrong[np.argsort(-effects.ends[wrong])]
    return dict(zip(effects.owner[wrong].tolist(), wrong.tolist(), strict=True))


def _length(effects: Effects) -> int:
    """A number that is higher than all positions by at least two."""
    return int(np.where(effects.ends == NEVER, effects.calls, effects.ends).max()) + 2


def _surplus(effects: Effects) -> Numbers:
    """The cas operations that leave a state more often than it can have been entered by then."""
    length, changes = _length(effects), effects.kind >= WRITE
    is_leaving = (effects.kind == CAS) & (effects.ends != NEVER) & (effects.at != effects.to)
    leaving = np.flatnonzero(is_leaving)
    periods = effects.at[leaving] * length
    returns = periods + effects.ends[leaving]
    exits, entries = np.sort(returns), np.sort((effects.to * length + effects.calls)[changes])
    left = exits.searchsorted(returns, "right") - exits.searchsorted(periods)
    entered = entries.searchsorted(returns) - entries.searchsorted(periods)
    is_initial = effects.at[leaving] == effects.initial[effects.owner[leaving]]
    surplus: Numbers = leaving[left > entered + is_initial]
    return surplus


def _are_replaced(effects: Effects, observers: Numbers) -> Flags:
    """Which observers need a state whose sources had all returned before another change began."""
    changes = np.flatnonzero(effects.kind >= WRITE)
    calls, ends, needed = effects.calls[changes], effects.ends[changes], effects.at[observers]
    # Each state gets a period of its own, so that one pass serves all of them.
    length = _length(effects)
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
    """Which reads of a rising counter have too much, or lack something that was there before."""
    adds = np.flatnonzero(effects.kind != READ)
    owners = effects.owner[reads]
    # The additions of each counter are together, in any order.
    earlier: Numbers = np.append(0, np.cumsum(effects.to[adds]))[
        np.searchsorted(effects.owner[adds], owners)
    ]
    added = effects.at[reads] - effects.initial[owners]

    def total(times: Numbers, limits: Numbers) -> Numbers:
        order = sorted_places(times)
        sums: Numbers = np.append(0, np.cumsum(effects.to[adds[order]]))
        return sums[np.searchsorted(times[order], limits)] - earlier

    last_event = np.zeros(len(effects.initial), np.int64)
    np.maximum.at(
        last_event, effects.owner, np.where(effects.ends == NEVER, effects.calls, effects.ends)
    )
    returns = np.minimum(effects.ends[adds], last_event[effects.owner[adds]])
    calls, ends = effects.calls[reads], effects.ends[reads]
    is_wrong: Flags = (added < total(returns, calls)) | (added > total(effects.calls[adds], ends))
    # A read has at least what an earlier read had, plus an addition that lies between the two.
    # Each counter gets a range of its own, so that one pass serves all of them.
    counts = np.bincount(effects.owner[adds], minlength=len(effects.initial)).cumsum()
    limits = np.append(0, np.cumsum(effects.to[adds]))[counts]
    seen = np.minimum(earlier + added, limits[owners])
    grown = np.maximum(highest_before(ends, seen, effects.calls[adds]), 0) + effects.to[adds]
    grown = np.minimum(grown, limits[effects.owner[adds]])
    known = np.append(ends, effects.ends[adds]), np.append(seen, grown)
    is_wrong |= earlier + added < highest_before(*known, calls)
    return is_wrong
