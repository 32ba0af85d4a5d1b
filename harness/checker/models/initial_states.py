"""Finds candidates for the initial state of an object where it is unknown (``initial=any``).

A history is first compared with the usual initial state, which is empty. Other initial states are
tried only if there is no legal order. It is enough if one of them allows a legal order, because the
object may have had any state before the first recorded call.

Only states that were observed early are candidates. Of all operations that observed the state or
replaced it, let F be the one that returned first. The candidates are the states that were observed
by F and by operations that were called before F returned. If elements may have been added before
such an observation, they are removed from the observed state.

States that were observed only later are not needed. In a legal order, operations that observe the
initial state come before the first operation that replaces it. So either F observes the initial
state itself, or all operations that observe it come before F in the order. In both cases, one of
them was called before F returned.

If no operation observes the initial state, only a refused compare-and-set can distinguish it from
the usual one. Then one more candidate is enough: a value that no operation names.

An unknown initial state can hide a violation. If a refused write of 7 took effect, a read of 7 is
legal for an object that held 7 at first. So the candidates come in two groups. First come the
states that the history itself cannot have produced (:func:`own_work`), such as data of an earlier
run. The other ones follow. If only one of these allows a legal order, the verdict is doubtful.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial, reduce
from math import inf
from typing import NamedTuple, TypeAlias, cast

from harness.checker.model import UNSEEN, Action, Kind, Model, Shape, State
from harness.checker.models.registers import UNKNOWN_REGISTERS
from harness.columns.selections import distinct, having, of_form
from harness.core.operations import Operation, Outcome
from harness.core.values import Value

UndoAdditions: TypeAlias = Callable[[State, Sequence[Action], Sequence[Action]], Iterable[State]]
"""A function that returns the states that an object can have had before some additions.

Its arguments are the state after them, the additions that certainly took effect, and those that may
have.
"""

Candidates: TypeAlias = Callable[[Sequence[Operation], Model], Iterable[State]]
"""A function that returns possible initial states of an object, besides the usual one.

It returns every state that can make a difference, and perhaps some more.
"""


def unknown_initial(make: Callable[[State], Model], usual: State, candidates: Candidates) -> Model:
    """Makes a model whose initial state is unknown.

    ``make`` returns the model that starts in a given state.
    """
    model = make(usual)

    def alternatives(operations: Sequence[Operation]) -> Iterator[Model]:
        tried = {model.init}
        is_own = own_work(operations, model)
        own: list[State] = []
        for state in candidates(operations, model):
            if state in tried:
                continue
            tried.add(state)
            if is_own(state):
                own.append(state)
            else:
                yield make(state)
        yield from map(make, own)

    unknown = replace(model, initial_states=alternatives)
    object.__setattr__(unknown, "_builtin", model.builtin)
    return unknown


def own_work(operations: Sequence[Operation], model: Model) -> Callable[[State], bool]:
    """Returns a function that says whether a state can be the work of these operations.

    This is so if an operation writes the state or adds a part of it, even if it was refused. For a
    counter it is so if all changes together are as large. Two kinds of operations cannot have
    produced it, and do not count: those that were called after the state had been observed, and a
    compare-and-set whose expected value was neither there at first nor written by then.

    The only write of a value counts even if it was called later, because data of an earlier run is
    unlikely to have this value. Zero is an exception, because many objects begin with it.
    """
    first = cache(partial(_work, operations[:_FIRST], model))
    whole = first if len(operations) <= _FIRST else cache(partial(_work, operations, model))

    def is_never_written(state: State) -> bool:
        plain = model.builtin == "register"
        return plain and not having(operations, "written", [cast("Value", state)])

    def is_own(state: State) -> bool:
        if model.builtin is not None and (state is UNSEEN or is_never_written(state)):
            return False
        seen, is_work = first()
        early = state in seen and seen[state] < operations[:_FIRST][-1].start
        # More operations cannot show that the state is not their work.
        if is_work(state) or (not early and whole()[1](state)):
            return True
        return _has_only_write(state, operations, model)

    return is_own


def _has_only_write(state: State, operations: Sequence[Operation], model: Model) -> bool:
    """Whether exactly one operation writes a state, or adds one of its parts."""
    parts: set[State] = {state, *state} if isinstance(state, tuple | frozenset) else {state}
    if isinstance(state, str):
        appended = {it.call.value for it in of_form(operations, lambda it: it.call.f == "append")}
        pieces = [it for it in appended if str(it) in state]
        if sum(len(str(it)) for it in pieces) >= len(state):  # Fewer may be in it by chance.
            parts.update(pieces)
    if "txn" in model.functions:  # The parts are pairs of a register and its value.
        parts = {it for it in parts if isinstance(it, tuple) and it and it[-1]}
    else:
        operations = having(operations, "written", cast("set[Value]", {*filter(None, parts)}))
    writes: Counter[State] = Counter()
    for operation, action, shape in _shaped(operations, model):
        if operation.outcome is not Outcome.FAIL:
            made = (shape.to,) if shape.kind in _REPLACES else model.traffic(action).brings
            writes.update(parts.intersection(made))
        if len(writes) == len(parts) and 1 not in writes.values():
            break
    return 1 in writes.values()


_FIRST = 300
"""If a state was observed during this number of first operations, later ones are not needed."""


def _work(  # noqa: C901
    operations: Sequence[Operation], model: Model
) -> tuple[Mapping[State, int], Callable[[State], bool]]:
    """When each state was first observed, and the result of :func:`own_work`."""
    seen: dict[State, int] = {}  # when each state, or part of a state, was first observed
    written: dict[State, int] = {}  # when the first operation that writes a state was called
    added: dict[Value, int] = {}
    deltas: list[tuple[int, int]] = []
    swaps: list[tuple[Shape, int, float]] = []  # each with its start and its end
    for item in operations:  # in order of call
        refused = item.outcome is Outcome.FAIL
        try:
            action = model.action(
                replace(item, outcome=Outcome.INFO, error=None) if refused else item
            )
            if action is None:
                continue
            shape, traffic = model.shape(action), model.traffic(action)
        except ValueError:
            continue  # The call may have been refused because its argument is wrong.
        if item.outcome is Outcome.OK and item.end is not None:
            whole = shape is not None and shape.kind in _OBSERVES
            for value in (shape.at,) if shape is not None and whole else traffic.needs:
                seen[value] = min(item.end, seen.get(value, item.end))
        if shape is not None and shape.kind is Kind.CAS:
            swaps.append((shape, item.start, inf if item.end is None else item.end))
        elif shape is not None and shape.kind is Kind.WRITE:
            written.setdefault(shape.to, item.start)
        elif shape is not None and shape.kind in (Kind.UPDATE, Kind.OTHER):
            for value in traffic.brings:
                added.setdefault(value, item.start)
            deltas.append((item.start, traffic.delta))
    while possible := [
        (shape.to, start)
        for shape, start, end in swaps
        if (shape.at == model.init or (shape.at in written and written[shape.at] <= end))
        and start < written.get(shape.to, inf)
    ]:
        for state, start in possible:
            written[state] = min(start, written.get(state, start))

    def is_own(state: State) -> bool:
        until = seen.get(state, inf)
        match state:
            case _ if state is UNKNOWN_REGISTERS or (state in written and written[state] <= until):
                return True
            case tuple() | frozenset():
                parts = (it for it in state if it in added)
                return any(added[it] <= min(until, seen.get(it, inf)) for it in parts)
            case str():
                return any(str(it) in state for it, at in added.items() if it != "" and at <= until)
            case int() if deltas:
                moved = sum(abs(delta) for at, delta in deltas if at <= until)
                return abs(state) <= moved
            case _:
                return False

    return seen, is_own


class _Shaped(NamedTuple):
    """An operation with its action, and the shape that the model declares for this action."""

    operation: Operation
    action: Action
    shape: Shape


def _shaped(operations: Sequence[Operation], model: Model) -> Iterator[_Shaped]:
    for operation in operations:
        action = model.action(operation)
        shape = None if action is None else model.shape(action)
        if action is not None and shape is not None:
            yield _Shaped(operation, action, shape)


_OBSERVES = (Kind.READ, Kind.CAS)
_REPLACES = (Kind.WRITE, Kind.CAS)


def observed_states(undo: UndoAdditions) -> Candidates:
    """Returns a function that finds candidates, for objects whose reads return the whole state.

    A candidate is an observed state without the additions that came before the observation.
    ``undo`` removes these additions.
    """

    def candidates(operations: Sequence[Operation], model: Model) -> Iterator[State]:
        early, first = _early(operations, model)
        additions = [item for item in early if item.shape.kind is Kind.UPDATE]
        for item in _observers(early, first, additions):
            before, concurrent = list[Action](), list[Action]()
            for addition, action, _ in additions:
                ended = addition.end is not None and addition.end < item.operation.start
                (before if ended else concurrent).append(action)
            yield from undo(item.shape.at, before, concurrent)
        if any(item.shape.kind is Kind.READ_OTHER for item in early):
            yield UNSEEN

    return candidates


def _early(operations: Sequence[Operation], model: Model) -> tuple[list[_Shaped], _Shaped | None]:
    """All operations that were called before F returned, and F itself.

    Of all operations that observed the state or replaced it, F is the one that returned first.
    """
    early: list[_Shaped] = []
    first, until = None, inf
    for item in _shaped(operations, model):  # in order of call
        operation, kind = item.operation, item.shape.kind
        if operation.start > until:
            break
        early.append(item)
        answered = operation.outcome is Outcome.OK and operation.end is not None
        if answered and kind in (*_OBSERVES, *_REPLACES) and (operation.end or 0) < until:
            first, until = item, operation.end or 0
    return [item for item in early if item.operation.start <= until], first


def _observers(
    early: Sequence[_Shaped], first: _Shaped | None, additions: Sequence[_Shaped]
) -> list[_Shaped]:
    """The operations that may have observed the initial state.

    If it is certain that ``first`` observed it, the result is only ``first``.
    """
    others = [item for item in early if item is not first]
    if first is not None and first.shape.kind in _OBSERVES:
        brought = [item.shape.to for item in others if item.shape.kind in _REPLACES]
        if not brought or (not additions and first.shape.at not in brought):
            return [first]
    return [item for item in early if item.shape.kind in _OBSERVES]


def without_appended(
    state: State, before: Sequence[Action], concurrent: Sequence[Action]
) -> Iterator[State]:
    """The states that a text or a list can have had before the given elements were appended."""
    if not isinstance(state, str | tuple):
        # Nothing can have been appended, because this would have made a text of it.
        if not before:
            yield state
        return
    pieces = {
        str(action.value) if isinstance(state, str) else (action.value,)
        for action in (*before, *concurrent)
    }
    states: set[str | tuple[object, ...]] = {state}
    for removed in range(len(before) + len(concurrent) + 1):
        if removed >= len(before):
            yield from sorted(states, key=len)
        states = {
            item[: len(item) - len(piece)]
            for item in states
            for piece in pieces
            if item[len(item) - len(piece) :] == piece
        }


def common_elements(operations: Sequence[Operation], model: Model) -> Iterator[State]:
    """Two candidates for the initial state of a set that only grows.

    The first candidate has the elements that are in every read and that no operation added. The
    second one has all elements that are in every read.

    No other candidate is necessary, because a legal order stays legal if the set contains the
    elements of the second candidate from the start.
    """
    reads = of_form(operations, lambda it: it.call.f != "add" and it.outcome is Outcome.OK)
    shapes = (it.shape for it in _shaped(distinct(reads, "result"), model))
    sets = (it.at for it in shapes if isinstance(it.at, frozenset))
    if reads:
        common = reduce(frozenset.intersection, sets)
        adds = of_form(operations, lambda it: it.call.f == "add" and it.outcome is not Outcome.FAIL)
        added = distinct(having(adds, "written", common), "written")
        if len(added) < len(common):
            yield common - {it.call.value for it in added}
        yield common
