"""What a model is: the sequential object that a history is compared with.

A model is a small frozen dataclass of pure functions. Only ``step`` is needed for a verdict. The
other functions make the search faster (:class:`Shape`, ``project``) or the explanations better.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence, Set
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Any, NamedTuple, TypeAlias, TypeVar, cast

from harness.core.operations import BUILT_IN, MISMATCH, Call, Operation, Outcome
from harness.core.values import Value, show

State: TypeAlias = Hashable
"""The state of an object at one moment. Equal states must behave equally."""


class Action(NamedTuple):
    """What is known about one operation: the call, and its result.

    The class is a named tuple.

    Attributes:
        f: the name of the function.
        value: the argument.
        outcome: OK if the operation took effect and returned ``result``. INFO if it may have taken
            effect with an unknown result. FAIL if it was refused because of the state, like a
            compare-and-set that found another value.
        result: what the operation returned.
        process: the caller, only for models that distinguish callers.
    """

    f: str
    value: Value
    outcome: Outcome
    result: Value = None
    process: int | None = None


@dataclass(frozen=True, slots=True)
class Refused:
    """A step that the object does not allow, with the reason."""

    because: str  # For speed, it is formatted only if a report shows it.
    held: State = ""

    def reason(self, describe: Callable[[State], str]) -> str:
        """The reason in words: ``it held 3``."""
        return f"{self.because} {describe(self.held)}".strip()


@dataclass(frozen=True, slots=True)
class Choice:
    """The possible states after a step that can end in several states. Never empty.

    An example is an unanswered dequeue, which may have removed any element.
    """

    states: tuple[State, ...]


class Kind(IntEnum):
    """How an action changes the state, and in which states it is allowed.

    The members ``IDLE``, ``READ``, ``READ_OTHER`` and ``QUERY`` leave the state unchanged.
    ``WRITE``, ``UPDATE``, ``CAS`` and ``OTHER`` may change it. In a ``Shape``, ``at`` is the state
    that ``READ`` and ``CAS`` require and ``READ_OTHER`` forbids, and ``to`` is the state after
    ``WRITE`` or ``CAS``.
    """

    IDLE = 0
    """Allowed in every state, changes nothing. It does not restrict the order of other actions."""
    READ = 1
    """Allowed only in the state ``at``."""
    READ_OTHER = 2
    """Allowed in every state except ``at``."""
    QUERY = 3
    """Changes nothing. ``step`` decides in which states it is allowed."""
    WRITE = 4
    """Allowed in every state. The new state is ``to``."""
    UPDATE = 5
    """Allowed in every state. ``step`` computes the new state."""
    CAS = 6
    """Allowed only in the state ``at``. The new state is ``to``."""
    OTHER = 7
    """Anything else: ``step`` decides whether it is allowed and what the new state is."""


REGISTER = frozenset({Kind.IDLE, Kind.READ, Kind.READ_OTHER, Kind.WRITE, Kind.CAS})
"""The kinds of actions that a register has."""


class Shape(NamedTuple):
    """A hint about how an action changes the state, which speeds up the search.

    It must agree with what ``step`` does.
    """

    kind: Kind
    at: State = None
    to: State = None


@dataclass(frozen=True, slots=True)
class Traffic:
    """The values that one action writes, and those that it reads from other actions.

    They are used to make a counterexample smaller. A read stays in it only together with a write of
    the value that it returned. Otherwise a stale read would become a read of a value that was never
    written.

    Attributes:
        brings: the values that the action writes.
        needs: the values that it reads from other actions. The initial value is not among them.
        delta: for counters, what the action adds.
        reaches: for counters, the sum of the additions that a read observed.
    """

    brings: tuple[Value, ...] = ()
    needs: tuple[Value, ...] = ()
    delta: int = 0
    reaches: int | None = None


def action_of(
    operation: Operation,
    mismatches: Set[str | None] = frozenset({MISMATCH}),
    *,
    any_function: bool = False,
) -> Action | None:
    """Converts an operation to an action, in the way that fits most models.

    An unanswered operation also becomes an action. It may take effect at any time after its call,
    or never. An unanswered read that a workload defines is left out, so ``step`` never sees it.

    A failed operation had no effect, so the result is None. There is one exception: a
    compare-and-set that failed *because of the current value* observed the state, so it becomes an
    action. It is recognized by its error, which is one of ``mismatches``. With ``any_function``,
    the exception applies to all functions, not only to compare-and-set.
    """
    call = operation.call
    match operation.outcome:
        case Outcome.OK:
            return Action(call.f, call.value, Outcome.OK, operation.result)
        case Outcome.INFO if call.f in BUILT_IN or call.function.changes:
            return Action(call.f, call.value, Outcome.INFO)
        case Outcome.FAIL if (any_function or call.f == "cas") and operation.error in mismatches:
            return Action(call.f, call.value, Outcome.FAIL)
        case _:
            return None


def by_key(call: Call) -> Hashable:
    """The default of ``Model.partition``: each key is an independent object."""
    return call.key


def whole(_call: Call) -> Hashable:
    """A function for ``Model.partition``: all operations belong to one object."""
    return None


def no_shape(_action: Action) -> Shape | None:
    """The default of ``Model.shape``: no action has a declared kind."""
    return None


def no_traffic(_action: Action) -> Traffic:
    """The default of ``Model.traffic``: no action declares which values it writes and reads."""
    return Traffic()


def any_state(_actions: Sequence[Action]) -> Callable[[State], State]:
    """The default of ``Model.project``: no states are merged."""
    return lambda state: state


def show_state(state: State) -> str:
    """A state in words, for models whose states are plain values."""
    return "something else" if state is UNSEEN else show(cast("Value", state))


class _MaybeBuiltIn:
    __slots__ = ("_builtin",)

    @property
    def builtin(self) -> str | None:
        """The family of a built-in model (:func:`built_in`). A copy has none, as it may differ."""
        return getattr(self, "_builtin", None)


@dataclass(frozen=True, slots=True)
class Model(_MaybeBuiltIn):
    """Describes how an object, such as a register, behaves with one operation at a time.

    Attributes:
        name: the model's name and options, as reports show them.
        init: the initial state.
        initial_states: if the initial state is unknown, returns a copy of the model for each
            possible initial state besides ``init``. See
            :mod:`harness.checker.models.initial_states`.
        step: returns the state after an action, or :class:`Refused`, or a :class:`Choice`. A state
            may be None (an empty register). The function must have no side effects.
        functions: the names of the object's operations. Any other name is a usage error.
        action: converts an operation to the ``Action`` that ``step`` gets. It returns None for a
            failed operation that says nothing about the state.
        shape: returns the ``Shape`` of an action, which speeds up the search, or None.
        partition: returns the independent object that a call belongs to. Each object is checked
            separately, which is enough for linearizability (Herlihy & Wing 1990, section 3.3).
        project: speeds up the search by merging equivalent states, such as values that are never
            read. It gets all actions, and returns a function from a state to its merged state. See
            :data:`UNSEEN`.
        commutes: whether actions of ``Kind.UPDATE``, such as increments, give the same state in any
            order. It must be false if the model has actions of ``Kind.WRITE``.
        describe: returns a state as text for reports.
        by_process: whether actions depend on the calling process.
        traffic: returns the values that an action writes, and those that it reads.
        restrict: takes an operation and a set of values, and returns the operation with only these
            values in its result. Define it only for collections in which each operation is a read
            or adds one value. A legal order must stay legal if a value is removed from the whole
            history.
        answer: describes the answers that are legal in a state, for reports. By default, reports
            describe the state itself.
        monitor: for a built-in model, a fast algorithm for histories in which every value is
            unique. See :mod:`harness.checker.search.monitors`.
    """

    name: str
    init: State
    step: Callable[[State, Action], State | Refused | Choice]
    functions: frozenset[str]
    action: Callable[[Operation], Action | None] = action_of
    shape: Callable[[Action], Shape | None] = no_shape
    partition: Callable[[Call], Hashable] = by_key
    project: Callable[[Sequence[Action]], Callable[[State], State]] = any_state
    commutes: bool = False
    by_process: bool = False
    describe: Callable[[State], str] = show_state
    traffic: Callable[[Action], Traffic] = no_traffic
    restrict: Callable[[Operation, Set[Value]], Operation] | None = None
    answer: Callable[[State], Sequence[str]] | None = None
    monitor: Callable[[Any], Callable[[int], Any] | None] | None = None
    initial_states: Callable[[Sequence[Operation]], Iterator[Model]] | None = None


def built_in(model: Model, family: str) -> Model:
    """Declares that the checker may use what it knows about a family, instead of asking the model.

    The families are ``register``, ``kv``, ``list``, ``set``, ``counter``, ``mutex``,
    ``owned-mutex``, ``fenced-lock``, ``fifo-queue`` and ``unordered-queue``.
    """
    object.__setattr__(model, "_builtin", family)
    return model


T = TypeVar("T")


def only_values(operation: Operation, values: Set[Value]) -> Operation:
    """A copy of an operation that has only the given values in its result."""
    if not isinstance(operation.result, tuple):
        return operation
    return replace(operation, result=tuple(filter(values.__contains__, operation.result)))


def enumerated(items: Sequence[T], brackets: str, words: Callable[[T], str] = str) -> str:
    """Elements in words. Of many elements, only the first and the last are shown."""
    if len(items) > _MANY:
        shown = " ".join([*map(words, items[:3]), "…", *map(words, items[-2:])])
    else:
        shown = " ".join(map(words, items))
    return f"{brackets[0]}{shown}{brackets[1]}"


_MANY = 12


class _Unseen:
    """The type of :data:`UNSEEN`."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "UNSEEN"


UNSEEN = _Unseen()
"""The state that stands for all states that no operation observes, such as a value that is never
read.

A model may merge states into it only if exactly the same continuations of the history are possible
from each of them.
"""


Text = TypeVar("Text", str, tuple[Value, ...])


def maximal(sequences: Sequence[Text]) -> list[Text]:
    """Leaves out each sequence that is a prefix of another one.

    Every prefix of a sequence that was left out is also a prefix of one that remains.
    """
    kept: list[Text] = []
    for sequence in sorted(sequences, key=len, reverse=True):
        length = len(sequence)
        if not any(other[:length] == sequence for other in kept):
            kept.append(sequence)
    return kept


def common_length(one: Sequence[Value], other: Sequence[Value]) -> int:
    """The length of the longest common prefix of two lists."""
    pairs = enumerate(zip(one, other, strict=False))
    return next((at for at, (a, b) in pairs if a != b), min(len(one), len(other)))


def replayed(
    model: Model, state: State, operations: Sequence[Operation]
) -> State | Refused | Choice:
    """The state after operations in this order, or the first result of a step that is no state."""
    for operation in operations:
        if isinstance(state, (Refused, Choice)):
            break
        action = model.action(operation)
        state = state if action is None else model.step(state, action)
    return state
