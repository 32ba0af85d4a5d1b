"""Decides whether a register is linearizable, if each observed value is written only once.

The register may have compare-and-set. This is the method of Gibbons & Korach, "Testing shared
memories" (1997), section 4, extended by chains of compare-and-set. It checks all keys at once.

A *cluster* is the write of a value and all reads of this value. In a legal order, the operations of
a cluster are adjacent. A successful compare-and-set from a to b puts the cluster of b directly
after the cluster of a. Clusters that are joined in this way form a *block*. The order within a
block is fixed, except for reads of the same value.

Between blocks only real time matters. Let f be the first return in a block, and s the last call in
it. Block A must precede block B if and only if f(A) < s(B). The *zone* of a block is the interval
between f and s. The monitor sorts the blocks by the start of their zones. If A must precede B, and
B need not precede A, the zone of A starts first:

- If s(B) < f(B), the zone of B starts at s(B), and that of A at f(A) or earlier.
- Otherwise the zone of B starts at f(B), which is after s(A), because B need not precede A.

So the sorted operations respect real time, unless two blocks must precede each other.

Blocks only grow with the history. So a beginning of the history can fail only because of blocks
that are out of order in the whole history, and the culprit is found among these by bisection.
"""

from __future__ import annotations

from typing import NamedTuple

from harness.checker.search.effects import CAS, NEVER, NONE, READ, WRITE, Effects
from harness.checker.search.limits import Budget
from harness.columns.arrays import Flags, Numbers, sorted_places
from harness.columns.lazy import np


class Zones(NamedTuple):
    """What the monitor has decided. Operations are places in the effects.

    Attributes:
        decided: for each object, whether it meets the monitor's precondition.
        culprits: the culprit of each object, or ``NONE``.
        order: the legal orders of the decided objects without a culprit, one after the other.
    """

    decided: Flags
    culprits: Numbers
    order: Numbers


def registers(effects: Effects, budget: Budget) -> Zones:
    """Decides the objects that meet the precondition. No two objects may share an observed state.

    Raises:
        LimitReached: the budget is used up.
    """
    decided = _are_unique(effects)
    culprits = np.full(len(decided), NONE)
    places = np.flatnonzero(decided[effects.owner])
    if not len(places):
        return Zones(decided, culprits, places)
    some = effects if len(places) == len(effects) else effects[places]
    order, suspects = _sorted(some)
    if len(suspects):
        found = places[suspects[_culprits(some[suspects], budget)]]
        culprits[effects.owner[found]] = found
        order = order[culprits[some.owner[order]] == NONE]
    return Zones(decided, culprits, places[order])


def _are_unique(effects: Effects) -> Flags:
    """Which objects have only reads, writes and cas, and one source for each observed state."""
    kind = effects.kind
    is_change = (kind == WRITE) | (kind == CAS)
    is_odd = ~is_change & (kind != READ)
    decided: Flags = np.bincount(effects.owner[is_odd], minlength=len(effects.initial)) == 0
    if decided[effects.owner].any():
        possible = decided[effects.owner]
        changes = np.flatnonzero(is_change & possible)
        states = max(effects.at.max(), effects.to.max(), effects.initial.max()) + 1
        sources = np.bincount(np.append(effects.to[changes], effects.initial), minlength=states)
        decided[effects.owner[possible & (kind != WRITE) & (sources[effects.at] > 1)]] = False
    return decided


def _sorted(effects: Effects) -> tuple[Numbers, Numbers]:
    """The operations in the only order that may be legal, and those of the blocks that are wrong.

    Unanswered changes are left out unless their value was observed. A legal order remains legal
    without them.
    """
    count, calls, ends = len(effects), effects.calls, effects.ends
    is_read = effects.kind == READ
    parents, is_wrong = _parents(effects)
    is_answered = np.append(ends != NEVER, np.zeros(len(effects.initial), bool))
    roots, depths, is_needed = _roots(parents, is_answered)
    cyclic = np.flatnonzero(parents[roots] != roots)
    is_wrong[cyclic], roots[cyclic] = True, count + effects.owner[cyclic]
    is_needed = is_needed[:count]
    chained = np.flatnonzero(is_needed & (effects.kind == CAS))
    is_wrong[chained] |= np.bincount(parents[chained])[parents[chained]] > 1
    order = sorted_places(calls)
    order = order[is_needed[order]]
    blocks = roots[order]
    first_return, last_call = np.full(len(roots), NEVER), np.full(len(roots), NONE)
    np.minimum.at(first_return, blocks, ends[order])
    np.maximum.at(last_call, blocks, calls[order])
    zones = np.minimum(first_return, last_call) + 1
    # The initial value comes first. The position before an object's first call starts no zone.
    zones[count:] = NEVER
    np.minimum.at(zones[count:], effects.owner, calls)
    # A read follows its source, and precedes the cas that replaces the value.
    within = (2 * depths[:count] - is_read)[order]
    order = order[sorted_places(zones[blocks] * (within.max(initial=0) + 1) + within)]
    calls, ends = calls[order], ends[order]
    is_wrong[order] |= np.maximum.accumulate(calls) > ends
    is_wrong &= is_needed
    if not is_wrong.any():
        return order, order[:0]
    is_wrong[order] |= np.minimum.accumulate(ends[::-1])[::-1] < calls
    return order, np.flatnonzero(np.isin(roots[:count], roots[:count][is_wrong]))


def _parents(effects: Effects) -> tuple[Numbers, Flags]:
    """The source of the state that each operation observes, and which operations have none.

    The initial states follow the operations. Whatever has no source is its own parent.
    """
    count, kind = len(effects), effects.kind
    parents = np.arange(count + len(effects.initial))
    states = max(effects.at.max(), effects.to.max(), effects.initial.max()) + 1
    sources, changes = np.full(states, NONE), np.flatnonzero(kind != READ)
    sources[effects.to[changes]] = changes
    sources[effects.initial] = parents[count:]
    found = sources[effects.at]
    has_source = (kind != WRITE) & (found != NONE) & (found != parents[:count])
    parents[:count][has_source] = found[has_source]
    return parents, (kind != WRITE) & ~has_source


def _roots(parents: Numbers, is_marked: Flags) -> tuple[Numbers, Numbers, Flags]:
    """The root and the depth of each node of a forest, and whether it or a descendant is marked.

    Each round doubles the distance that a pointer covers.
    """
    roots, depths = parents.copy(), (parents != np.arange(len(parents))).astype(np.int64)
    for _ in range(len(parents).bit_length() + 1):
        is_marked[roots[is_marked]] = True
        if not (further := depths[roots]).any():
            break
        roots, depths = roots[roots], depths + further
    return roots, depths, is_marked


def _culprits(effects: Effects, budget: Budget) -> Numbers:
    """The first operation of each object whose return no legal order passes. Each has one."""
    answered = np.flatnonzero(effects.ends != NEVER)
    returns = answered[np.argsort(effects.ends[answered])]
    owners, low, counts = np.unique(effects.owner[returns], return_index=True, return_counts=True)
    high, last = low + counts - 1, np.zeros(len(effects.initial), np.int64)
    while (low < high).any():
        budget.check()
        middle = (low + high) // 2
        last[owners] = effects.ends[returns[middle]] + 1
        beginning, _ = effects.before(last[effects.owner])
        fails = np.isin(owners, beginning.owner[_sorted(beginning)[1]])
        low, high = np.where(fails, low, middle + 1), np.where(fails, middle, high)
    return returns[low]
