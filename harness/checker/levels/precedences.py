"""Defines the consistency levels by the operations that must keep their order.

An operation *precedes* another one if it returned before the other was called. Each level requires
that some of these pairs keep their order: for example only pairs of operations by the same client,
or all pairs. The level is satisfied if there is a legal order of the operations that keeps the
order of all required pairs. (See Ahamad et al. 1995, and Terry et al. 1994 for the session
guarantees. Ordered sequential is what ZooKeeper promises.)
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import NamedTuple

from harness.checker.levels.store import Store
from harness.checker.model import Kind
from harness.core.units import FOREVER

SESSION, REAL_TIME = "session", "real time"

ALL = frozenset(Kind)
READS = frozenset({Kind.IDLE, Kind.READ, Kind.READ_OTHER, Kind.QUERY, Kind.CAS, Kind.OTHER})
WRITES = frozenset({Kind.WRITE, Kind.UPDATE, Kind.CAS, Kind.OTHER})
"""The kinds of actions that change the state (``WRITES``) and that observe it (``READS``).

A successful compare-and-set does both.
"""


class Rule(NamedTuple):
    """A part of a consistency level: it says which pairs of operations must keep their order.

    Attributes:
        scope: whether the rule is only for operations of the same session, or for all operations.
        first: the kinds of the earlier operation.
        then: the kinds of the later operation.
        between: the kinds of operations that make a pair unnecessary. If such an operation lies
            between the two, their order follows from other pairs.
    """

    scope: str
    first: frozenset[Kind] = ALL
    then: frozenset[Kind] = ALL
    between: frozenset[Kind] = ALL


MONOTONIC_WRITES = Rule(SESSION, WRITES, WRITES, WRITES)

RULES: Mapping[str, tuple[Rule, ...]] = {
    "linearizable": (Rule(REAL_TIME),),
    "ordered-sequential": (Rule(SESSION), Rule(REAL_TIME, WRITES, WRITES, WRITES)),
    "sequential": (Rule(SESSION),),
    "read-your-writes": (Rule(SESSION, WRITES, READS, WRITES), MONOTONIC_WRITES),
    "monotonic-reads": (Rule(SESSION, READS, READS, READS), MONOTONIC_WRITES),
    "writes-follow-reads": (Rule(SESSION, READS, WRITES, WRITES), MONOTONIC_WRITES),
    "monotonic-writes": (MONOTONIC_WRITES,),
}


ACROSS_KEYS = ("ordered-sequential", "sequential")
"""The levels that require one order of the operations of all keys.

A history can violate them although each key satisfies them. The session guarantees are promises
about each key.
"""


def precedes(store: Store, level: str, one: int, other: int) -> bool:
    """Whether a level requires that one operation comes before another."""
    return store.ends[one] < store.starts[other] and any(
        store.kinds[one] in rule.first
        and store.kinds[other] in rule.then
        and (rule.scope == REAL_TIME or store.sessions[one] == store.sessions[other])
        for rule in RULES[level]
    )


def precedences(store: Store, level: str, places: Sequence[int]) -> Iterator[tuple[int, int, str]]:
    """The pairs among some ascending places that must keep their order, each with its scope.

    Pairs that follow from others are left out. An unanswered operation precedes no other one.
    """
    sessions: dict[Hashable, list[int]] = {}
    for place in places:
        sessions.setdefault(store.sessions[place], []).append(place)
    kinds, starts, ends = store.kinds, store.starts, store.ends
    for scope, *chosen in RULES[level]:
        for group in sessions.values() if scope == SESSION else (places,):
            firsts, thens, between = ([it for it in group if kinds[it] in some] for some in chosen)
            returns, passed = [ends[it] for it in firsts], [ends[it] for it in between]
            # Operations that returned before the latest of these began precede it, so their pairs
            # follow from others.
            latest = [-FOREVER, *accumulate((starts[it] for it in between), max)]
            for then in thens:
                start = starts[then]
                since = bisect_left(returns, latest[bisect_left(passed, start)])
                for place in firsts[since : bisect_left(returns, start)]:
                    yield place, then, scope
