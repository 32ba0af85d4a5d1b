"""The verdict for each independent object of a history, without an explanation."""

from __future__ import annotations

import time
from collections.abc import Hashable, Sequence
from dataclasses import replace

from harness.checker.model import Model
from harness.checker.models.initial_states import own_work
from harness.checker.search.engines import ENGINES, Engine, by_native, model_for, solve
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.problem import partition, to_problem
from harness.checker.search.witness import insert_by_time, unconstrained
from harness.columns.rows import as_columns
from harness.core.history.columns import between
from harness.core.operations import History, Operation
from harness.core.util.gc_control import gc_disabled
from harness.core.util.native import COMPILED
from harness.core.util.record import record


@record
class Judged:
    """The verdict for one object.

    Attributes:
        witness: a legal order. None if there is none or if it is unknown.
        culprit: the operation that cannot be linearized. None if there is a legal order or if it is
            unknown.
        limit: the limit that stopped the search. None if the search was completed.
        visited: how many configurations (intermediate states of the search) were visited.
        widest: the highest number of configurations that the search kept at once.
        search_ns: the time of the search, in nanoseconds.
        assumed: the model with the assumed initial state, if one was assumed.
        doubtful: whether the assumed state may be the work of the operations themselves.
        for_any_initial: whether it is known that no initial state gets past the culprit.
    """

    key: Hashable
    operations: Sequence[Operation]
    witness: Sequence[int] | None = None
    culprit: Operation | None = None
    limit: str | None = None
    visited: int = 0
    widest: int = 0
    search_ns: int = 0
    assumed: Model | None = None
    doubtful: bool = False
    for_any_initial: bool = False


def judge_all(
    history: History, model: Model, budget: Budget, engine: str, *, complete: bool = True
) -> list[Judged]:
    """The verdict for each object of the history.

    Unless ``complete``, the other objects may be left out as soon as one has a violation.

    Raises:
        UsageError: the model does not have one of the operations, or the native engine is missing.
    """
    search = ENGINES[engine]
    with gc_disabled():
        # Another initial state may still explain a violation.
        stops = not complete and model.initial_states is None
        found = _in_core(history.operations, model, budget, search, stops=stops)
        if found is None:
            parts = partition(history, model).items()
            found = [judge(key, operations, model, budget, search) for key, operations in parts]
        if model.initial_states is None:
            return found
        return [_with_other_initial(it, model, budget, search) for it in found]


def judge(
    key: Hashable,
    operations: Sequence[Operation],
    model: Model,
    budget: Budget,
    engine: Engine = solve,
) -> Judged:
    """The verdict for one object."""
    try:
        budget.check()
    except LimitReached as limit:
        return Judged(key, operations, limit=limit.words)
    found = _in_core(operations, model, budget, engine)
    if found is not None and len(found) == 1:
        return replace(found[0], key=key, operations=operations)
    return _in_python(key, operations, model, budget, engine)


def _in_core(
    operations: Sequence[Operation],
    model: Model,
    budget: Budget,
    engine: Engine,
    *,
    stops: bool = False,
) -> list[Judged] | None:
    """The verdict for each key, or only for the first violated one if the check ``stops`` there.

    None if the compiled core lacks the model or the values.
    """
    columns = as_columns(operations) if model.builtin and engine is by_native else None
    if columns is None:
        return None
    result = COMPILED.judge(columns.rows, model.builtin, budget.check, stops)
    if result is None:
        return None
    parts, error = result
    if error is not None and not isinstance(error, LimitReached):
        raise error
    found = []
    for key, rows, verdict in parts:
        some = columns.view(rows)
        if verdict is not None:
            order, dead, for_any, visited, widest, ns = verdict
            culprit = dead and columns.make(dead)[0]
            found.append(
                Judged(key, some, order, culprit, None, visited, widest, ns, None, False, for_any)
            )
        elif error is not None:
            found.append(Judged(key, some, limit=error.words))
        else:
            found.append(_in_python(key, some, model, budget, engine))
    return found


def _in_python(
    key: Hashable, operations: Sequence[Operation], model: Model, budget: Budget, engine: Engine
) -> Judged:
    """The verdict for one object. Python converts the operations for the engine."""
    try:
        budget.check()
        problem = to_problem(operations, model_for(engine, model))
        began = time.thread_time_ns()
        found = engine(problem, budget)
    except LimitReached as limit:
        return Judged(key, operations, limit=limit.words)
    seen = (found.visited, found.widest, time.thread_time_ns() - began)
    if found.order is None:
        assert found.dead is not None
        return Judged(key, operations, None, problem.of_event(found.dead), None, *seen)
    order = [problem.operations[place] for place in found.order]
    witness = tuple(insert_by_time(order, unconstrained(operations, problem.operations, model)))
    return Judged(key, operations, witness, None, None, *seen)


def _with_other_initial(best: Judged, model: Model, budget: Budget, engine: Engine) -> Judged:
    """Tries the possible initial states, if the usual one allows no legal order.

    If none does, the verdict is for the state with which the search gets furthest. A state that may
    be the work of the first operations is not used for this, because it would mislead.
    """
    culprit, operations = best.culprit, best.operations
    if culprit is None or model.initial_states is None or best.for_any_initial:
        return best
    before = between(operations, "start", high=culprit.end or 0)
    is_own, is_cause = own_work(operations, model), own_work(before, model)
    for other in model.initial_states(operations):
        found = judge(best.key, operations, other, budget, engine)
        further = found.culprit is None or returned(found.culprit) > returned(culprit)
        if found.culprit is None or (further and not is_cause(other.init)):
            best = replace(found, assumed=other, doubtful=is_own(other.init))
            if found.culprit is None:
                break
            culprit = found.culprit
    return best


def returned(operation: Operation) -> tuple[int, int]:
    """Sorts operations by their return."""
    return operation.end or 0, operation.index
