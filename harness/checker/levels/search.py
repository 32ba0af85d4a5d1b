"""Searches for a legal order that keeps the precedences of a level.

The search is needed for histories in which a value was written twice, for histories with refused
compare-and-sets, and for objects other than registers. It is depth first and tries the operations
in order of call. If two partial orders contain the same operations and lead to the same state, only
the first one is continued. Two rules make the search shorter.

- An operation that only observes the state is added to the order as soon as the state allows it.
  This is as good as adding it later, because the operation changes nothing.
- For objects with only reads, writes and compare-and-set, useless writes are not tried. A write is
  useless if it replaces a value that another operation still has to observe and that cannot be
  written again. An unanswered write is also useless if no remaining operation observes its value
  and no refused compare-and-set remains.
"""

from __future__ import annotations

from harness.checker.levels.precedences import precedences
from harness.checker.levels.version_graph import VersionGraph
from harness.checker.model import REGISTER, Kind
from harness.checker.search.limits import Budget
from harness.checker.search.problem import Problem


def has_order(problem: Problem, level: str, graph: VersionGraph | None, budget: Budget) -> bool:  # noqa: C901
    """Whether there is a legal order that satisfies a level.

    The legal order must contain all operations that returned. It may also contain unanswered ones.
    The edges of ``graph``, the version graph of the level, make the search shorter.
    """
    classes, kinds, at, to = problem.classes, problem.kinds, problem.at, problem.to
    count = len(classes)
    pairs = [pair[:2] for pair in precedences(problem, level, range(count))]
    if graph is not None:
        pairs += [
            (place, other)
            for one, others in graph.after.items()
            for other in others
            for place in graph.places[one]
            if other >= 0
        ]
    earlier = [0] * count
    later: list[set[int]] = [set() for _ in range(count)]
    for one, other in pairs:
        earlier[other] |= 1 << one
        later[one].add(other)
    required = sum(1 << place for place, returned in enumerate(problem.returned) if returned)
    observers: dict[int, int] = {}
    writers: dict[int, int] = {}
    mismatches = 0
    register = {*kinds} <= REGISTER
    for place, cls in enumerate(classes if register else ()):
        if kinds[cls] in (Kind.READ, Kind.CAS):
            observers[at[cls]] = observers.get(at[cls], 0) | 1 << place
        if kinds[cls] in (Kind.WRITE, Kind.CAS):
            writers[to[cls]] = writers.get(to[cls], 0) | 1 << place
        if kinds[cls] == Kind.READ_OTHER:
            mismatches |= 1 << place

    def useful(place: int, done: int, state: int) -> bool:
        """Whether to try ``place``, an operation that changes the state, as the next one.

        False for useless writes, which the docstring of this module defines.
        """
        if not register:
            return True
        left, after = ~(done | 1 << place), to[classes[place]]
        if observers.get(state, 0) & required & left and not writers.get(state, 0) & left:
            return state == after
        return bool(required >> place & 1 or observers.get(after, 0) & left or mismatches & left)

    ready = tuple(place for place in range(count) if not earlier[place])
    stack = [(0, problem.initial, ready)]
    visited: set[tuple[int, int]] = set()
    while stack:
        budget.check()
        done, state, ready = stack.pop()
        while observing := [
            place
            for place in ready
            if kinds[classes[place]] <= Kind.QUERY and problem.next(state, classes[place])
        ]:
            for place in observing:
                done, ready = _add(place, done, ready, earlier, later)
        if not required & ~done:
            return True
        if (done, state) in visited:
            continue
        visited.add((done, state))
        choices = sorted(ready, key=lambda place: (problem.returned[place], -place))
        for place in choices:
            if kinds[classes[place]] > Kind.QUERY and useful(place, done, state):
                now, next_ = _add(place, done, ready, earlier, later)
                stack += [(now, after, next_) for after in problem.next(state, classes[place])]
    return False


def _add(
    place: int, done: int, ready: tuple[int, ...], earlier: list[int], later: list[set[int]]
) -> tuple[int, tuple[int, ...]]:
    """Adds an operation to an order. Returns the operations in it, and those that can be next."""
    done |= 1 << place
    enabled = [other for other in later[place] if not earlier[other] & ~done]
    return done, (*(other for other in ready if other != place), *enabled)
