"""Decides whether one object's history satisfies a consistency level.

This is the case if there is a legal order of its operations that keeps the precedences of the
level. :mod:`harness.checker.levels.growing` decides this for most sets and lists.
:mod:`harness.checker.levels.version_graph` decides
most registers, and :mod:`harness.checker.levels.search` decides the rest.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from harness.checker.levels.growing import contradiction
from harness.checker.levels.search import has_order
from harness.checker.levels.version_graph import shortest_cycle, version_graph
from harness.checker.model import REGISTER, Kind, Model
from harness.checker.models.initial_states import own_work
from harness.checker.models.registers import UNKNOWN_REGISTERS
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.problem import Problem, to_problem
from harness.core.operations import Operation

MOST = 5_000
"""A limited search is made only for objects with at most this many operations.

It keeps a set of operations for each state that it visits.
"""


class Suspects(NamedTuple):
    """A few operations that probably show why a level is violated.

    Attributes:
        operations: in any order. Empty if none are known.
        closed: whether they include the writes that they read from.
    """

    operations: Sequence[Operation]
    closed: bool = False


def violation(
    operations: Sequence[Operation],
    model: Model,
    level: str,
    budget: Budget,
    problem: Problem | None = None,
    *,
    limited: bool = False,
) -> Suspects | None:
    """The suspects if one object's history violates a consistency level, otherwise None.

    If the initial state is unknown, it is enough that one of ``model.initial_states`` allows a
    legal order. These are the states that were observed early. If a read returns another value that
    was never written, no level allows it.

    ``problem`` is the result of ``to_problem``, if the caller has it already. A ``limited`` search
    gives up early (:data:`MOST`).

    Raises:
        LimitReached: the budget is used up, or a limited search gave up. Also raised if the result
            depends on an initial state that the operations themselves may have produced. For
            collections, it is also raised if no state that was tried allows a legal order, because
            another one may allow it.
    """
    budget.check()
    problem = problem or to_problem(operations, model)
    if (places := contradiction(problem, level)) is not None:
        return Suspects([problem.operations[it] for it in places]) if places else None
    found = _decide(problem, level, budget, limited)
    if found is None or model.initial_states is None:
        return found
    is_own = own_work(operations, model)
    # Whether the candidates replace all initial states.
    complete = {*problem.kinds} <= REGISTER
    for other in model.initial_states(operations):
        complete = complete or other.init is UNKNOWN_REGISTERS
        more = _decide(to_problem(operations, other), level, budget, limited)
        if more is None:
            if is_own(other.init):
                break
            return None
        found = Suspects([*found.operations, *more.operations], found.closed and more.closed)
    else:
        if complete:
            return found
    raise LimitReached("the unknown initial state")


def _decide(problem: Problem, level: str, budget: Budget, limited: bool) -> Suspects | None:
    graph = version_graph(problem, level)
    if graph is not None:
        if cycle := shortest_cycle(graph):
            return Suspects([problem.operations[place] for it in cycle for place in it[:2]])
        if Kind.READ_OTHER not in {problem.kinds[cls] for cls in problem.classes}:
            return None
    if limited and len(problem.classes) > MOST:
        raise LimitReached(f"{MOST:,} operations")
    return None if has_order(problem, level, graph, budget) else Suspects(())
