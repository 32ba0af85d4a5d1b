"""Converts a history to the numbers that a search works on.

A :class:`Problem` is the history of one independent object of any model. Operations and states are
small integers. Operations with the same meaning form a *class*. Each transition between states is
computed when a search needs it for the first time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from harness.checker.model import (
    UNSEEN,
    Action,
    Choice,
    Kind,
    Model,
    Refused,
    Shape,
    State,
    any_state,
)
from harness.checker.search.effects import NEVER, Effects
from harness.checker.search.timeline import Timeline, timeline
from harness.columns.arrays import numbers, sorted_places
from harness.columns.lazy import np
from harness.core.errors import UsageError
from harness.core.operations import History, Operation, Outcome
from harness.core.units import FOREVER
from harness.core.values import show

ENUMERATE = 1024
"""The highest number of entries of a transition table that is computed completely.

A complete table shows the kind of each action for which the model declares none.
"""


class Table:
    """Numbers the states, and computes the transitions between them.

    The model's ``step`` runs once for each (state, class) that a search visits. ``project`` is
    applied to every state first, so states that this history cannot tell apart are one state.
    """

    __slots__ = ("_ids", "_project", "_rows", "_step", "actions", "model", "states")

    def __init__(self, model: Model, actions: Sequence[Action]) -> None:
        self.model = model
        self.actions = actions
        self._step = model.step
        self._project: Callable[[State], State] = model.project(actions)
        self._ids: dict[State, int] = {}
        self._rows: list[dict[int, tuple[int, ...]]] = []
        self.states: list[State] = []

    def intern(self, state: State) -> int:
        """The number of a state. States that the history cannot tell apart have the same number."""
        return self.exactly(self._project(state))

    def exactly(self, state: State) -> int:
        """The number of exactly this state, without merging it into another one.

        This is used for states that an action expects, such as the value that a read returned.
        """
        known = self._ids.get(state)
        if known is None:
            known = self._ids[state] = len(self.states)
            self.states.append(state)
            self._rows.append({})
        return known

    def next(self, state: int, cls: int) -> tuple[int, ...]:
        """The states after an action of this class. Empty if it is not allowed in the state."""
        row = self._rows[state]
        found = row.get(cls)
        if found is None:
            try:
                after = self._step(self.states[state], self.actions[cls])
            except ValueError as error:
                action = self.actions[cls]
                words = f"{action.f} {show(action.value)} with the result {show(action.result)}"
                raise UsageError(f"model {self.model.name} cannot read {words}: {error}") from error
            if isinstance(after, Refused):
                found = ()
            elif isinstance(after, Choice):
                found = tuple(dict.fromkeys(self.intern(item) for item in after.states))
            else:
                found = (self.intern(after),)
            row[cls] = found
        return found


@dataclass
class Problem(Timeline):
    """The history of one object, in numbers that a search can use.

    Attributes:
        classes: the class of each operation.
        returned: whether each operation returned. A legal order must contain the operations that
            returned. It may contain the others.
        kinds: the :class:`Kind` of each class.
        at, to: for each class, the states that :class:`Kind` calls ``at`` and ``to``. -1 if the
            kind has no such state.
        initial: the initial state.
        mute: see :class:`Effects`.
        table: the transitions.
    """

    classes: list[int]
    returned: list[bool]
    kinds: list[int]
    at: list[int]
    to: list[int]
    initial: int
    mute: int | None
    table: Table

    def next(self, state: int, cls: int) -> tuple[int, ...]:
        """The states after an action of this class. Empty if it is not allowed in the state."""
        if self.kinds[cls] == _READ:
            return (state,) if state == self.at[cls] else ()
        return self.table.next(state, cls)

    @cached_property
    def events(self) -> list[int]:
        """The calls and returns in order: twice the place of an operation, plus 1 for a return."""
        both = np.column_stack((self.calls, self.ends)).ravel()
        events: list[int] = sorted_places(both)[: self.length].tolist()
        return events

    def effects(self) -> Effects:
        """The same history, for the general search and the monitor for registers."""
        classes, to = numbers(self.classes), numbers(self.to)
        return Effects(
            owner=np.zeros_like(classes),
            calls=self.calls,
            ends=np.where(self.ends < self.length, self.ends, NEVER),
            kind=numbers(self.kinds)[classes],
            at=numbers(self.at)[classes],
            to=np.where(to[classes] < 0, classes, to[classes]),
            initial=numbers([self.initial]),
            step=self.table.next,
            mute=self.mute,
            commutes=self.model.commutes,
        )


def partition(history: History, model: Model) -> Mapping[Hashable, Sequence[Operation]]:
    """The operations of each independent object, in order of call.

    Raises:
        UsageError: the model does not have one of the operations.
    """
    parts: dict[Hashable, list[Operation]] = {}
    functions, split = model.functions, model.partition
    for operation in history.operations:
        if operation.call.f not in functions:
            raise UsageError(
                f"model {model.name} has no operation {operation.call.f!r} "
                f"(event {operation.index}); it has: {', '.join(sorted(functions))}"
            )
        parts.setdefault(split(operation.call), []).append(operation)
    return parts


def to_problem(operations: Sequence[Operation], model: Model) -> Problem:
    """Converts one object's history to a problem.

    Operations that do not restrict the order are left out: definite failures, operations of kind
    ``IDLE``, and unanswered operations that change nothing. An operation of kind ``IDLE`` is
    allowed in every state and changes nothing. So it can be added to any legal order of the others,
    anywhere within its interval.

    Raises:
        UsageError: the model cannot read the arguments of an operation.
    """
    try:
        return _pose(operations, model)
    except (ValueError, TypeError) as error:
        raise _unreadable(operations, model, error) from error


def _pose(operations: Sequence[Operation], model: Model) -> Problem:
    kept, classes, actions, declared = _classify(operations, model)
    table = Table(model, actions)
    initial = table.intern(model.init)
    shapes = _complete(declared, table, initial)
    kinds = [int(shape.kind) for shape in shapes]
    at = [table.exactly(shape.at) if shape.kind in _WITH_AT else -1 for shape in shapes]
    to = [table.intern(shape.to) if shape.kind in _WITH_TO else -1 for shape in shapes]
    # Writes of the same value have one class, whether they were answered or not.
    first: dict[tuple[int, int], int] = {}
    effects = [
        first.setdefault((at[cls], to[cls]), cls) if to[cls] >= 0 else cls
        for cls in range(len(kinds))
    ]
    classes = [effects[cls] for cls in classes]
    returned = [operation.outcome is not Outcome.INFO for operation in kept]
    constraining = [
        place
        for place, cls in enumerate(classes)
        if kinds[cls] > Kind.QUERY or (kinds[cls] != Kind.IDLE and returned[place])
    ]
    if len(constraining) < len(kept):
        kept = [kept[place] for place in constraining]
        classes = [classes[place] for place in constraining]
        returned = [returned[place] for place in constraining]
    starts, ends = numbers([it.start for it in kept]), numbers(map(_end, kept))
    return Problem(
        **vars(timeline(kept, model, starts, ends)),
        classes=classes,
        returned=returned,
        kinds=kinds,
        at=at,
        to=to,
        initial=initial,
        mute=_mute(kinds, at, table, model),
        table=table,
    )


def _unreadable(
    operations: Sequence[Operation], model: Model, error: ValueError | TypeError
) -> UsageError:
    """An error that names the first operation that the model cannot read."""

    def fails(count: int) -> bool:
        try:
            _pose(operations[:count], model)
        except (ValueError, TypeError):
            return True
        return False

    first = operations[bisect_left(range(len(operations)), True, key=lambda at: fails(at + 1))]
    return UsageError(
        f"event {first.index} is {first.words()!r}, but {error}. "
        f"Pass --model if {model.name.partition(':')[0]} is the wrong model."
    )


_READ, _UPDATE = int(Kind.READ), int(Kind.UPDATE)
_WITH_AT = (Kind.READ, Kind.READ_OTHER, Kind.CAS)
_WITH_TO = (Kind.WRITE, Kind.CAS)


def _mute(kinds: Sequence[int], at: Sequence[int], table: Table, model: Model) -> int | None:
    """Finds the *mute* state, which no operation observes (see :class:`Effects`).

    Only the state UNSEEN can be mute. Returns the number that stands for this state, or None if it
    is not mute.
    """
    if model.project is any_state:
        return None
    if not {Kind.READ_OTHER, Kind.QUERY, Kind.OTHER}.isdisjoint(kinds):
        return None
    unseen = table.exactly(UNSEEN)
    if unseen in at:
        return None
    for cls, kind in enumerate(kinds):
        if kind == _UPDATE and table.next(unseen, cls) != (unseen,):
            return None
    return unseen


def _classify(
    operations: Sequence[Operation], model: Model
) -> tuple[list[Operation], list[int], list[Action], list[Shape | None]]:
    """Groups operations into classes. Leaves out those without an action, such as failed writes.

    Returns:
        The remaining operations, the class of each operation, and the action and the declared
        shape of each class.
    """
    kept: list[Operation] = []
    classes: list[int] = []
    actions: list[Action] = []
    shapes: list[Shape | None] = []
    # The classes by outcome. The keys contain everything on which an action can depend. This
    # includes types, because Python takes True for 1.
    answered: dict[Hashable, int] = {}
    unanswered: dict[Hashable, int] = {}
    failed: dict[Hashable, int] = {}
    answer: Hashable
    ok, info, by_process = Outcome.OK, Outcome.INFO, model.by_process
    for operation in operations:
        call = operation.call
        process = operation.process if by_process else -1
        if operation.outcome is ok:
            ids, answer = answered, operation.result
        elif operation.outcome is info:
            ids, answer = unanswered, None
        else:
            ids, answer = failed, operation.error
        key: tuple[object, ...] = (
            call.f,
            call.value,
            answer,
            process,
            type(call.value),
            type(answer),
        )
        cls = ids.get(key)
        if cls is None:
            action = model.action(operation)
            if action is None:
                cls = -1
            else:
                cls = len(actions)
                actions.append(action)
                shapes.append(model.shape(action))
            ids[key] = cls
        if cls >= 0:
            kept.append(operation)
            classes.append(cls)
    return kept, classes, actions, shapes


def _end(operation: Operation) -> int:
    """The time of the return. ``FOREVER`` if there is none.

    Raises:
        UsageError: the operation ends before it starts.
    """
    if operation.outcome is Outcome.INFO:
        return FOREVER
    if operation.end is None or operation.end < operation.start:
        raise UsageError(f"operation {operation.index} ends before it starts")
    return operation.end


def _complete(declared: Sequence[Shape | None], table: Table, initial: int) -> list[Shape]:
    """Finds the shapes that the model did not declare, by trying every reachable state.

    A shape that was found in this way may be wrong in unreachable states, but the search never
    visits them. If the table of all reachable states has more than ``ENUMERATE`` entries, the
    missing shapes get the kind OTHER instead. The search assumes nothing about this kind.
    """
    if None not in declared:
        return [shape for shape in declared if shape is not None]
    reached = [initial]
    known = {initial}
    for state in reached:
        if len(reached) * len(declared) > ENUMERATE:
            return [shape or Shape(Kind.OTHER) for shape in declared]
        for cls in range(len(declared)):
            for after in table.next(state, cls):
                if after not in known:
                    known.add(after)
                    reached.append(after)
    return [
        shape or _shape_of({state: table.next(state, cls) for state in reached}, table)
        for cls, shape in enumerate(declared)
    ]


def _shape_of(row: Mapping[int, tuple[int, ...]], table: Table) -> Shape:
    """The most specific shape that describes an action.

    ``row`` maps every reachable state to the possible states after the action.
    """
    allowed = {state: after for state, after in row.items() if after}
    everywhere = len(allowed) == len(row)
    targets = {target for after in allowed.values() for target in after}
    if all(after == (state,) for state, after in allowed.items()):
        if everywhere:
            return Shape(Kind.IDLE)
        if len(allowed) == 1:
            return Shape(Kind.READ, at=table.states[next(iter(allowed))])
        return Shape(Kind.QUERY)
    if everywhere:
        if len(targets) == 1:
            return Shape(Kind.WRITE, to=table.states[targets.pop()])
        return Shape(Kind.UPDATE)
    if len(allowed) == 1 and len(targets) == 1:
        return Shape(Kind.CAS, at=table.states[next(iter(allowed))], to=table.states[targets.pop()])
    return Shape(Kind.OTHER)
