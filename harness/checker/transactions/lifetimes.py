"""Finds two chains of a key that overlap in real time, as they do after a stale read.

A chain has begun when one of its writers or readers has returned. It lasts at least until the last
of them is called. If each of two chains has begun before the other one ends, then real time allows
neither to come first. These are the zones of Gibbons and Korach (1997).
"""

from __future__ import annotations

from harness.checker.transactions.facts import Chains
from harness.checker.transactions.table import Calls
from harness.columns.arrays import ranked
from harness.columns.lazy import np


def widest_overlap(chains: Chains, calls: Calls) -> tuple[int, int] | None:
    """The chain that overlaps most with a later one, and a chain in the middle of its time.

    Orders that are weaker than real time most likely put this one between both ends of the first.
    """
    numbers = np.arange(len(chains.key))
    chain = np.concatenate((numbers, numbers, chains.chain_read))
    member = np.concatenate((chains.first, chains.last, chains.readers))
    # The offsets put the times of a key after all times of the previous key.
    times, count = ranked(np.concatenate((calls.start, calls.end)))
    offsets = chains.key[chain] * count
    starts, ends = offsets + times[member], offsets + times[len(calls.start) + member]
    begun, lasts = ends[numbers], starts[numbers]
    np.minimum.at(begun, chain, ends)
    np.maximum.at(lasts, chain, starts)

    order = begun.argsort(kind="stable")
    begun, lasts = begun[order], lasts[order]
    earlier = np.minimum(numbers, begun.searchsorted(lasts))
    longest = np.maximum.accumulate(np.concatenate(([-1], lasts)))[earlier]
    overlaps = (longest > begun).nonzero()[0]
    if not len(overlaps):
        return None
    widest = overlaps[(longest - begun)[overlaps].argmax()]
    one = lasts[: earlier[widest]].argmax()
    others = ((begun < lasts[one]) & (lasts > begun[one]) & (numbers > one)).nonzero()[0]
    return int(order[one]), int(order[others[len(others) // 2]])
