"""Defines the consistency levels of one object by the operations that must keep their order.

An operation *precedes* another one if it returned before the other was called. Each level requires
that some of these pairs keep their order: for example only pairs of operations by the same client,
or all pairs. The level is satisfied if there is a legal order of the operations that keeps the
order of all required pairs. (See Ahamad et al. 1995, and Terry et al. 1994 for the session
guarantees. Ordered sequential is what ZooKeeper promises.)
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from typing import NamedTuple

from harness.checker.model import Kind
from harness.checker.search.problem import Problem
from harness.core.operations import Operation, Outcome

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


def renumbered_clients(operations: Sequence[Operation]) -> Mapping[int, int]:
    """Gives a process a new number after each unanswered call, as if it were a new client.

    The reason is that a process reconnects before it continues after such a call.

    Returns:
        Operation index → the new process number, for the operations that get one.
    """
    next_number = 1 + max((it.process for it in operations), default=0)
    renumbered: dict[int, int] = {}
    numbers: dict[int, int] = {}
    unanswered: set[int] = set()
    for operation in operations:  # in order of call
        process = operation.process
        if process in unanswered:
            unanswered.remove(process)
            renumbered[process], next_number = next_number, next_number + 1
        if process in renumbered:
            numbers[operation.index] = renumbered[process]
        if operation.outcome is Outcome.INFO:
            unanswered.add(process)
    return numbers


def precedes(problem: Problem, level: str, one: int, other: int) -> bool:
    """Whether a level requires that one operation comes before another.

    Both are given by their position in ``problem.operations``. An unanswered operation precedes no
    other one.
    """
    first, then = problem.operations[one], problem.operations[other]
    kinds = [problem.kinds[problem.classes[place]] for place in (one, other)]
    return (
        problem.returned[one]
        and (first.end or 0) < then.start
        and any(
            kinds[0] in rule.first
            and kinds[1] in rule.then
            and (rule.scope == REAL_TIME or first.process == then.process)
            for rule in RULES[level]
        )
    )


def precedences(
    problem: Problem, level: str, places: Sequence[int]
) -> Iterator[tuple[int, int, str]]:
    """The pairs of operations that must keep their order, each with the scope of its rule.

    Pairs that follow from others are left out.
    """
    operations, returned = problem.operations, problem.returned
    for rule in RULES[level]:
        groups: dict[int, list[int]] = {}
        for place in places:
            session = operations[place].process if rule.scope == SESSION else 0
            groups.setdefault(session, []).append(place)
        for group in groups.values():
            kinds = {place: problem.kinds[problem.classes[place]] for place in group}
            ended = [place for place in group if returned[place]]
            ended.sort(key=lambda place: operations[place].end or 0)
            firsts = [place for place in ended if kinds[place] in rule.first]
            between = [place for place in ended if kinds[place] in rule.between]
            ends, passed = ([operations[it].end or 0 for it in them] for them in (firsts, between))
            # Operations that returned before the latest of these began precede it, so their pairs
            # follow from others.
            latest = [-1, *accumulate((operations[it].start for it in between), max)]
            for then in group:
                if kinds[then] in rule.then:
                    start = operations[then].start
                    since = bisect_left(ends, latest[bisect_left(passed, start)])
                    for place in firsts[since : bisect_left(ends, start)]:
                        yield place, then, rule.scope
