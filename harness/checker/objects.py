"""The verdict for each independent object of a history, without an explanation."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from typing import NamedTuple

from harness.checker.model import Kind, Model, Shape, any_state
from harness.checker.models.initial_states import own_work
from harness.checker.search.antichain import fails_from_any_state
from harness.checker.search.built_in import Actions, actions_of, kinds_of, pose
from harness.checker.search.engines import ENGINES, Engine, solve
from harness.checker.search.first_try import FirstTry, is_promising
from harness.checker.search.limits import Budget, LimitReached, in_turns
from harness.checker.search.monitors import monitored
from harness.checker.search.monitors.lists import growing_list, legal_lists
from harness.checker.search.orders import with_idle
from harness.checker.search.problem import Problem, partition, to_problem
from harness.checker.search.timeline import Solution, timeline
from harness.checker.search.wgl import wgl
from harness.columns.arrays import Flags, Numbers, numbers, ranked
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import Columns, as_columns, between, by_key, having
from harness.core.operations import History, Operation
from harness.core.protocols import Limits
from harness.core.util.gc_control import gc_disabled
from harness.core.util.record import record
from harness.core.verdict import Verdict

FEW = 40
"""Up to this number of Python objects, making columns of them takes longer than it saves."""


@record
class Judged:
    """The verdict for one object.

    Attributes:
        witness: a legal order. None if there is none or if it is unknown.
        culprit: the operation that cannot be linearized. None if there is a legal order or if it is
            unknown.
        limit: the limit that stopped the search. None if the search was completed.
        assumed: the model with the assumed initial state, if one was assumed.
        for_any_initial: whether it is known that no initial state gets past the culprit.
        doubtful: whether the assumed state may be the work of the operations themselves.
    """

    key: Hashable
    operations: Sequence[Operation]
    witness: Sequence[int] | None = None
    culprit: Operation | None = None
    limit: str | None = None
    assumed: Model | None = None
    doubtful: bool = False
    for_any_initial: bool = False


class Decision(NamedTuple):
    """The verdict for a history, and a function that makes the verdict for each of its objects.

    The function takes little time. If the history has a violation, it may leave out objects.
    """

    verdict: Verdict
    judged: Callable[[], list[Judged]]


def judge_all(
    history: History, model: Model, budget: Budget, engine: str, *, complete: bool = True
) -> list[Judged]:
    """The verdict for each object of the history. See :func:`decide`."""
    return decide(history.operations, model, budget, engine, complete=complete).judged()


def decide(
    operations: Sequence[Operation],
    model: Model,
    budget: Budget,
    engine: str,
    *,
    complete: bool = True,
) -> Decision:
    """Decides whether the operations of a history are linearizable.

    Unless ``complete``, the other objects may be left out as soon as one has a violation.

    Raises:
        UsageError: the model does not have one of the operations.
    """
    chosen = ENGINES[engine]
    with gc_disabled():
        # Another initial state may still explain a violation.
        stops = not complete and model.initial_states is None
        columns = _columns(operations, model, chosen)
        decision = columns and _of_columns(columns, model, budget, chosen, stops=stops)
        if not decision:
            parts = [*partition(History(operations), model).items()]
            decision = _decided(_in_turns(parts, model, budget, chosen, stops=stops))
        if model.initial_states is None or decision.verdict is not Verdict.INVALID:
            return decision
        return _decided(
            [_with_other_initial(it, model, budget, chosen) for it in decision.judged()]
        )


def judge(
    key: Hashable,
    operations: Sequence[Operation],
    model: Model,
    budget: Budget,
    engine: Engine = Engine.FASTEST,
) -> Judged:
    """The verdict for one object."""
    columns = _columns(operations, model, engine)
    actions = actions_of(columns, model) if columns else None
    # Most callers expect a violation, so a first try would only cost time.
    found = columns and actions and _together(columns, actions, model, budget, engine, stops=False)
    if found and len(found) == 1:
        return replace(found[0], key=key, operations=operations)
    return _in_turns([(key, operations)], model, budget, engine, stops=False)[0]


def _decided(judged: list[Judged]) -> Decision:
    verdict = Verdict.UNKNOWN if any(it.limit for it in judged) else Verdict.VALID
    return Decision(
        Verdict.INVALID if any(it.culprit for it in judged) else verdict, lambda: judged
    )


def _joined(
    columns: Columns, ordered: Callable[[], Rows], idle: Callable[[], Rows], others: list[Judged]
) -> Decision:
    """The decision if all keys except the ``others`` have legal orders, which ``ordered`` makes."""

    def judged() -> list[Judged]:
        with gc_disabled():
            known, orders, idle_rows = {it.key: it for it in others}, ordered().by_key(), idle()
            idle_of, nothing = idle_rows.by_key(), idle_rows[:0]
            return [
                known.get(key)
                or Judged(key, some, _witness(orders.get(key, nothing), idle_of.get(key, nothing)))
                for key, some in by_key(columns).items()
            ]

    return Decision(_decided(others).verdict, judged)


def _of_columns(
    columns: Columns, model: Model, budget: Budget, engine: Engine, *, stops: bool
) -> Decision | None:
    """The decision for a built-in model. None if it needs the Python objects."""
    if actions := actions_of(columns, model):
        return _of_actions(columns, actions, model, budget, engine, stops=stops)
    kinds = kinds_of(columns, model)
    if kinds is None:
        return None
    if model.monitor is growing_list and engine is Engine.FASTEST:
        return _of_lists(columns, kinds, model, budget, stops=stops)
    return _decided(_in_turns([*by_key(columns).items()], model, budget, engine, stops=stops))


def _of_actions(
    columns: Columns, actions: Actions, model: Model, budget: Budget, engine: Engine, *, stops: bool
) -> Decision | None:
    """The decision for registers or counters. None if they have no effects."""
    try:
        if engine is not Engine.FASTEST or model.builtin == "counter" or not is_promising(actions):
            found = _together(columns, actions, model, budget, engine, stops=stops)
            return None if found is None else _decided(found)
        tried = FirstTry(actions, budget, stops=stops)
    except LimitReached as limit:
        return _decided([Judged(key, it, limit=limit.words) for key, it in by_key(columns).items()])
    if refuted := tried.refuted:
        return Decision(Verdict.INVALID, lambda: [_violated(columns, *columns.make(refuted))])
    others: list[Judged] = []
    if tried.open_keys:
        left = actions.part(np.isin(columns.rows.column("key"), tried.open_keys))
        others = _together(columns.view(left.rows), left, model, budget, engine, stops=stops) or []
    if stops and any(it.culprit for it in others):
        return _decided(others)
    return _joined(columns, tried.order, actions.idle, others)


def _violated(columns: Columns, culprit: Operation) -> Judged:
    return Judged(culprit.call.key, having(columns, "key", [culprit.call.key]), culprit=culprit)


def _columns(operations: Sequence[Operation], model: Model, engine: Engine) -> Columns | None:
    """The operations as columns, if that is possible and helps."""
    is_short = len(operations) <= FEW and not isinstance(operations, Columns)
    if engine is Engine.WGL or not model.builtin or (is_short and model.monitor is None):
        return None
    with suppress(TypeError, OverflowError):
        return as_columns(operations)
    return None


def _together(
    columns: Columns, actions: Actions, model: Model, budget: Budget, engine: Engine, *, stops: bool
) -> list[Judged] | None:
    """The verdicts for all keys of registers or counters. None if they have no effects."""
    if (posed := pose(actions, model)) is None:
        return None
    try:
        budget.check()
        solved = solve(posed.effects, budget, engine, stops=stops)
    except LimitReached as limit:
        return [Judged(key, it, limit=limit.words) for key, it in by_key(columns).items()]

    def violated(key: Hashable, operations: Sequence[Operation], place: int) -> Judged:
        (culprit,) = columns.make(posed.rows[place : place + 1])
        found = Judged(key, operations, culprit=culprit)
        with suppress(LimitReached):
            if model.initial_states and fails_from_any_state(posed.effects, place, budget):
                return replace(found, for_any_initial=True)
        return found

    if stops and solved.culprits:
        place = solved.culprits[min(solved.culprits)]
        return [_violated(columns, *columns.make(posed.rows[place : place + 1]))]
    parts, ordered, idle = by_key(columns), posed.rows[solved.order], actions.idle().by_key()
    bounds = np.searchsorted(posed.effects.owner[solved.order], np.arange(len(parts) + 1)).tolist()
    found = []
    for owner, (key, operations) in enumerate(parts.items()):
        if owner in solved.culprits:
            found.append(violated(key, operations, solved.culprits[owner]))
        elif owner in solved.limits:
            found.append(Judged(key, operations, limit=solved.limits[owner].words))
        else:
            own = ordered[bounds[owner] : bounds[owner + 1]]
            found.append(Judged(key, operations, _witness(own, idle.get(key, own[:0]))))
    return found


def _of_lists(
    columns: Columns, kinds: Numbers, model: Model, budget: Budget, *, stops: bool
) -> Decision:
    """The decision for lists. Their monitor first checks all keys at once."""
    is_kept = kinds > Kind.IDLE
    keys, count = ranked(columns.rows.column("key"))
    rows, owner = columns.rows[is_kept], keys[is_kept]
    is_wrong, is_unclear, order = legal_lists(rows, owner, count, model.init)

    def judged(is_wanted: Flags, budget: Budget) -> list[Judged]:
        parts = by_key(columns.view(columns.rows[is_wanted[keys]]))
        return _in_turns([*parts.items()], model, budget, Engine.FASTEST, stops=stops)

    if stops and is_wrong.any():  # The monitor finds the culprit in polynomial time.
        return Decision(Verdict.INVALID, lambda: judged(is_wrong, Budget(Limits(time_s=inf))))
    is_open = is_wrong | is_unclear
    others = judged(is_open, budget) if is_open.any() else []
    if stops and any(it.culprit for it in others):
        return _decided(others)
    return _joined(columns, lambda: rows[order], lambda: columns.rows[kinds == Kind.IDLE], others)


def _in_turns(
    parts: Sequence[tuple[Hashable, Sequence[Operation]]],
    model: Model,
    budget: Budget,
    engine: Engine,
    *,
    stops: bool,
) -> list[Judged]:
    """The verdicts for the objects of any model."""
    objects = dict(enumerate(parts))
    searches = {at: partial(_one, *it, model, engine) for at, it in objects.items()}
    found = {}
    for at, it in in_turns(searches, [len(it) for _, it in parts], budget):
        found[at] = Judged(*objects[at], limit=it.words) if isinstance(it, LimitReached) else it
        if stops and found[at].culprit:
            return [found[at]]
    return [found[at] for at in objects]


def _one(
    key: Hashable,
    operations: Sequence[Operation],
    model: Model,
    engine: Engine,
    budget: Budget,
    until: Operation | None = None,
) -> Judged:
    """The verdict for one object, by its monitor or by a search.

    With ``until``, the history ends just before the return of this operation.

    Raises:
        LimitReached: the budget is used up.
    """
    columns = (
        _columns(operations, model, engine) if engine is Engine.FASTEST and model.monitor else None
    )
    kinds = None if columns is None else kinds_of(columns, model)
    if columns is not None and kinds is not None:
        rows = columns.rows[kinds > Kind.IDLE]
        events = timeline(columns.view(rows), model, rows.column("start"), rows.column("end"))
        last = None if until is None else int(events.ends[rows.column("index") == until.index][0])
        if found := monitored(events, budget, last):
            if found.dead is not None:
                return Judged(key, operations, culprit=events.returning_at(found.dead))
            idle = columns.rows[kinds == Kind.IDLE]
            return Judged(key, operations, _witness(rows[np.asarray(found.order, int)], idle))
    if engine is Engine.WGL:  # A wrong declaration must not mislead the second opinion.
        model = replace(model, shape=lambda _: Shape(Kind.OTHER), project=any_state, commutes=False)
    problem = to_problem(operations, model)
    found = wgl(problem, budget) if engine is Engine.WGL else _solve(problem, budget, engine, until)
    if found.dead is not None:
        return Judged(key, operations, culprit=problem.returning_at(found.dead))
    order = [problem.operations[place] for place in np.asarray(found.order, int).tolist()]
    if left_out := _idle(operations, problem):
        merged = with_idle(
            numbers([it.start for it in order]), numbers([it.start for it in left_out])
        )
        order = [*map([*order, *left_out].__getitem__, merged.tolist())]
    return Judged(key, operations, tuple(it.index for it in order))


def _solve(problem: Problem, budget: Budget, engine: Engine, until: Operation | None) -> Solution:
    effects, places = problem.effects(), np.arange(len(problem.classes))
    if until is not None:
        place = [it.index for it in problem.operations].index(until.index)
        effects, places = effects.before(int(problem.ends[place]))
    solved = solve(effects, budget, engine)
    if solved.limits:
        raise solved.limits[0]
    if solved.culprits:
        return Solution(None, int(effects.ends[solved.culprits[0]]))
    return Solution(places[solved.order], None)


def _idle(operations: Sequence[Operation], problem: Problem) -> list[Operation]:
    """The operations that a witness must have, although they do not restrict the order."""
    if len(operations) == len(problem.operations):
        return []
    known = {it.index for it in problem.operations}
    others = (it for it in operations if it.index not in known and it.end is not None)
    return [it for it in others if problem.model.action(it) is not None]


def _witness(order: Rows, idle: Rows) -> Sequence[int]:
    """The indexes of a legal order, with the operations that are legal at any place."""
    indexes: Numbers = order.column("index")
    if len(idle):
        merged = with_idle(order.column("start"), idle.column("start"))
        indexes = np.append(indexes, idle.column("index"))[merged]
    return array("q", indexes.tobytes())


def order_before(
    operations: Sequence[Operation], culprit: Operation, model: Model, budget: Budget
) -> Sequence[int] | None:
    """A legal order of the operations that returned before the culprit. None if there is none.

    Raises:
        LimitReached: the budget is used up.
    """
    assert culprit.end is not None
    called = between(operations, "start", high=culprit.end)
    return _one(None, called, model, Engine.FASTEST, budget, culprit).witness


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
