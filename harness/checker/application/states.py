"""Turns an application's model, which is an ordinary class, into a model for the search."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from copy import deepcopy
from dataclasses import dataclass, field
from functools import lru_cache
from inspect import isroutine
from typing import Any, NamedTuple, cast

from harness.checker.application.invariants import broken
from harness.checker.model import Action, Kind, Model, Refused, Shape, State
from harness.core.application import Application, arguments_of, raised, recorded
from harness.core.errors import Failed, UsageError
from harness.core.operations import Call, Outcome
from harness.core.values import Value, show

_REFUSED = Refused("the model answers differently in the state")
_SCALARS = frozenset({type(None), bool, int, float, str, bytes})


@dataclass(frozen=True, slots=True)
class Snapshot:
    """An object of the model that no longer changes. Objects with the same content are equal."""

    content: Hashable
    held: Any = field(compare=False)

    @classmethod
    def of(cls, held: object) -> Snapshot:
        """Takes over an object."""
        return cls(_content(held, {}), held)

    def __str__(self) -> str:
        try:
            values = vars(self.held)
            return show(recorded(next(iter(values.values())) if len(values) == 1 else values))
        except (TypeError, RecursionError):
            return "?"


def _content(it: Any, seen: dict[int, tuple[int, object]]) -> Hashable:
    """What decides an object's behaviour. This includes the order of dicts, and shared parts."""
    kind: Any = type(it)
    if kind in _SCALARS or isinstance(it, type) or isroutine(it):
        return kind, it
    if kind is tuple or isinstance(it, Iterator):
        return kind, *[_content(item, seen) for item in it]
    if id(it) in seen:
        return seen[id(it)][0]
    seen[id(it)] = len(seen), it  # The reference keeps the id from being used again.
    if kind is set:
        return kind, frozenset(_content(item, seen) for item in it)
    parts = it if kind is list else it.items() if kind is dict else it.__reduce_ex__(4)
    return kind, *[_content(item, seen) for item in parts]


class Answer(NamedTuple):
    """What the model does for a call. ``refused`` means that it raises :class:`Failed`."""

    after: Snapshot
    result: Value = None
    refused: bool = False

    def __str__(self) -> str:
        return "a refusal" if self.refused else show(self.result)


class States:
    """Calls the model. Each method raises UsageError if the model raises an exception.

    Attributes:
        functions: those that the model has.
        changing: the actions that have changed a state so far.
    """

    def __init__(self, app: Application) -> None:
        self._app, self._kind = app, app.model or object
        drawn = (*app.operations, *app.queries)
        self.functions = {it.f for it in drawn if hasattr(self._kind, it.name)}
        self.changing: set[Action] = set()
        self.answer = lru_cache(1 << 15)(self._answer)
        try:
            self.initial = Snapshot.of(self._kind())
        except Exception as error:
            raise self._mistake(error, "__init__", "when it was created") from None

    def _answer(self, state: Snapshot, f: str, value: Value) -> Answer:
        method = self._app.methods[f]
        try:
            held = deepcopy(state.held)
            result = recorded(getattr(held, method.name)(**arguments_of(value)))
            return Answer(Snapshot.of(held) if method.changes else state, result)
        except Failed:
            return Answer(state, refused=True)
        except (Exception, SystemExit) as error:
            when = f"for {Call(f, None, value).as_method(named=True)} in the state {state!s:.160}"
            raise self._mistake(error, method.name, when) from None

    def _mistake(self, error: BaseException, method: str, when: str) -> UsageError:
        words = raised(error, getattr(self._kind, method))
        return UsageError(f"The model {self._kind.__name__} raised {words} {when}. Correct it.")

    def step(self, state: State, action: Action) -> State | Refused:
        """See :attr:`Model.step`. An unanswered call may have had any result."""
        if action.f not in self.functions:
            return state
        answer = self.answer(cast("Snapshot", state), action.f, action.value)
        if answer.refused or (action.outcome is Outcome.OK and answer.result != action.result):
            return _REFUSED
        if answer.after != state:
            self.changing.add(action)
        return answer.after

    def _guarded_step(self, state: State, action: Action) -> State | Refused:
        method, is_answered = self._app.methods[action.f], action.outcome is Outcome.OK
        is_wrong = is_answered and broken(method, action.value, action.result)
        if any(operation.retry for operation in self._app.operations):
            return _REFUSED if is_wrong else state  # Only the final check joins the attempts.
        return _REFUSED if is_wrong else self.step(state, action)

    def _shape(self, action: Action) -> Shape:
        changes = action.f in self.functions and self._app.methods[action.f].changes
        return Shape(Kind.OTHER if changes else Kind.QUERY)

    def model(self, *, invariants: bool = False) -> Model:
        """The model for a search. With ``invariants``, it also refuses answers that break one."""
        step, app = self._guarded_step if invariants else self.step, self._app
        functions = frozenset(app.methods)
        return Model(app.name, self.initial, step, functions, shape=self._shape, describe=str)
