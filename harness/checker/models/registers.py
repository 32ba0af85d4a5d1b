"""Registers, key-value maps and mutexes: objects whose state is one value.

These models declare the shape of every action.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from math import inf

from harness.checker.anomalies.writes import absent_if_empty
from harness.checker.model import (
    UNSEEN,
    Action,
    Kind,
    Model,
    Refused,
    Shape,
    State,
    Traffic,
    action_of,
    built_in,
    maximal,
    no_shape,
    whole,
)
from harness.core.operations import MISMATCH, Operation, Outcome
from harness.core.values import Value, show

_NAMES = {"get": "read", "put": "write"}


def register(
    name: str,
    initial: Value,
    *,
    cas: bool,
    nil_is_a_value: bool = True,
    mismatches: frozenset[str | None] = frozenset({MISMATCH}),
) -> Model:
    """One register for each key, with read, write and (with ``cas``) compare-and-set.

    Args:
        name: the model string.
        initial: the initial value.
        cas: whether compare-and-set is allowed.
        nil_is_a_value: whether a read that returned nil observed an empty register. If not, such a
            read is treated like one without an answer.
        mismatches: the errors of a cas that failed because the register had another value than the
            expected one. None stands for a failure without an error. A cas that failed with any
            other error is ignored.
    """
    functions = {"read", "get", "write", "put"} | ({"cas"} if cas else set())

    def to_action(operation: Operation) -> Action | None:
        action = action_of(operation, mismatches)
        if action is None:
            return None
        f = _NAMES.get(action.f, action.f)
        if f == "read" and action.result is None and not nil_is_a_value:
            return Action(f, action.value, Outcome.INFO)
        return action._replace(f=f)

    model = Model(
        name=name,
        init=initial,
        step=register_step,
        functions=frozenset(functions),
        action=to_action,
        shape=register_shape,
        project=merge_unread,
        traffic=lambda action: register_traffic(action, initial),
    )
    return built_in(model, "register")


def expected_and_new(action: Action) -> tuple[Value, Value]:
    """The two arguments of a compare-and-set."""
    match action.value:
        case (expected, new):
            return expected, new
        case other:
            raise ValueError(f"a cas takes (expected, new), not {show(other)}")


def register_step(state: State, action: Action) -> State | Refused:
    """The state of a register after an action, or the reason why it is not allowed."""
    match action.f:
        case "write":
            return action.value
        case "read":
            if action.outcome is Outcome.INFO or state == action.result:
                return state
            return Refused("it held", state)
        case _:
            expected, new = expected_and_new(action)
            if action.outcome is Outcome.FAIL:
                return state if state != expected else Refused("it held", state)
            return new if state == expected else Refused("it held", state)


def register_shape(action: Action) -> Shape:
    """Declares for the search what :func:`register_step` does."""
    match action.f:
        case "write":
            return Shape(Kind.WRITE, to=action.value)
        case "read":
            if action.outcome is Outcome.INFO:
                return Shape(Kind.IDLE)
            return Shape(Kind.READ, at=action.result)
        case _:
            expected, new = expected_and_new(action)
            if action.outcome is Outcome.FAIL:
                return Shape(Kind.READ_OTHER, at=expected)
            if expected == new:
                return Shape(Kind.READ, at=expected)
            return Shape(Kind.CAS, at=expected, to=new)


def growing_shape(action: Action) -> Shape:
    """Like :func:`register_shape`, but also for the functions ``add`` and ``append``."""
    return Shape(Kind.UPDATE) if action.f in ("add", "append") else register_shape(action)


def merge_unread(actions: Sequence[Action]) -> Callable[[State], State]:
    """Merges into one state all values that no read returned and no cas expected.

    This does not change a verdict, because all these values allow the same operations: every write
    and every refused cas, but no answered read and no successful cas.
    """
    seen = _expected(actions)
    return lambda state: state if state in seen else UNSEEN


def _expected(actions: Sequence[Action]) -> set[State]:
    """The results of reads, and the values that each cas expected."""
    seen: set[State] = set()
    for action in actions:
        if action.f == "read":
            seen.add(action.result)
        elif action.f == "cas":
            seen.add(expected_and_new(action)[0])
    return seen


def register_traffic(action: Action, initial: Value) -> Traffic:
    """A write or an append writes its value, a read reads its result, and a cas does both."""

    def needs(value: Value) -> tuple[Value, ...]:
        return () if value == initial else (value,)

    match action.f:
        case "write" | "append":
            return Traffic(brings=(action.value,))
        case "read":
            return Traffic(needs=() if action.outcome is Outcome.INFO else needs(action.result))
        case _:
            expected, new = expected_and_new(action)
            if action.outcome is Outcome.FAIL:
                return Traffic()
            return Traffic(brings=(new,), needs=needs(expected))


def key_value(name: str, initial: Value, mismatches: frozenset[str | None]) -> Model:
    """A map with get, put, delete, cas and append (of text) on each key.

    A missing key and the empty text are the same state, because clients differ in what they return
    for a missing key.
    """
    model = Model(
        name=name,
        init=absent_if_empty(initial),
        step=_key_value_step,
        functions=frozenset({"get", "read", "put", "write", "delete", "cas", "append"}),
        action=lambda operation: _key_value_action(operation, mismatches),
        shape=growing_shape,
        project=_merge_unread_texts,
        traffic=lambda action: register_traffic(action, absent_if_empty(initial)),
    )
    return built_in(model, "kv")


def _key_value_action(operation: Operation, mismatches: frozenset[str | None]) -> Action | None:
    action = action_of(operation, mismatches)
    match action:
        case None:
            return None
        case Action(f="delete"):
            return Action("write", None, action.outcome)
        case Action(f="cas"):
            expected, new = expected_and_new(action)
            return action._replace(value=(absent_if_empty(expected), absent_if_empty(new)))
        case _:
            return Action(
                _NAMES.get(action.f, action.f),
                absent_if_empty(action.value),
                action.outcome,
                absent_if_empty(action.result),
            )


def _key_value_step(state: State, action: Action) -> State | Refused:
    if action.f != "append":
        return register_step(state, action)
    if state is UNSEEN:
        return UNSEEN
    return _text(state) + _text(action.value) or None


def _text(state: State) -> str:
    return "" if state is None else str(state)


def _merge_unread_texts(actions: Sequence[Action]) -> Callable[[State], State]:
    """Merges into one state all texts that cannot become a text that a read or cas expects.

    Even after more appends, such a text allows no answered read and no successful cas. All other
    operations are allowed. So the merged texts allow the same operations, and the verdict does not
    change.
    """
    if all(action.f != "append" for action in actions):
        return merge_unread(actions)
    seen = _expected(actions)
    texts = maximal([text for text in seen if isinstance(text, str)])

    def project(state: State) -> State:
        if state in seen:
            return state
        text = _text(state)
        return state if any(other.startswith(text) for other in texts) else UNSEEN

    return project


def mutex(name: str, initial: State = "free", *, owned: bool) -> Model:
    """A lock. If ``owned``, only the process that acquired it may release it."""

    def to_action(operation: Operation) -> Action | None:
        action = action_of(operation)
        if action is None or not owned:
            return action
        return action._replace(process=operation.process)

    def shape(action: Action) -> Shape:
        held = f"held by process {action.process}" if owned else "held"
        at, to = ("free", held) if action.f == "acquire" else (held, "free")
        return Shape(Kind.CAS, at, to)

    def step(state: State, action: Action) -> State | Refused:
        _, at, to = shape(action)
        return to if state == at else Refused("the lock was", state)

    model = Model(
        name=name,
        init=initial,
        step=step,
        functions=frozenset({"acquire", "release"}),
        action=to_action,
        shape=shape,
        by_process=owned,
        describe=str,
    )
    return built_in(model, "owned-mutex" if owned else "mutex")


UNKNOWN_REGISTERS = ((UNSEEN, None),)
"""A state of :func:`multi_register` in which the values of all registers are unknown.

The first read of a register shows its value.
"""


def multi_register(name: str, initial: Value, first: State = ()) -> Model:
    """Named registers that are read and written by transactions ``((f, register, value), …)``.

    ``initial`` is the first value of every register, except of those in the state ``first``.
    """
    return Model(
        name=name,
        init=first,
        step=lambda state, action: _transact(state, action, initial),
        functions=frozenset({"txn"}),
        # A read of an unknown register changes what is known about it, and so the state.
        shape=no_shape if first is UNKNOWN_REGISTERS else _transaction_shape,
        partition=whole,
        describe=lambda state: _describe_registers(state, initial),
        traffic=lambda action: _transaction_traffic(action, initial),
    )


def _steps(action: Action) -> tuple[tuple[str, Value, Value], ...]:
    """The steps of a transaction as (read or write, register, value).

    They are taken from its result if it has one, because only the result has the values that were
    read.
    """
    given = action.result if action.outcome is Outcome.OK and action.result else action.value
    if not isinstance(given, tuple):
        raise ValueError(f"a transaction is a list of steps, not {show(given)}")
    steps = []
    for item in given:
        match item:
            case (str() as f, where, value) if f[:1] in ("r", "w"):
                steps.append(("read" if f[0] == "r" else "write", where, value))
            case _:
                raise ValueError(f"a step is (read or write, register, value), not {show(item)}")
    return tuple(steps)


def _transact(state: State, action: Action, initial: Value) -> State | Refused:
    assert isinstance(state, tuple)
    held = dict(state)
    unknown = UNSEEN in held
    for f, where, value in _steps(action):
        if f == "write" or (unknown and where not in held and action.outcome is Outcome.OK):
            held[where] = value
        elif action.outcome is Outcome.OK and held.get(where, initial) != value:
            return Refused("it held", state)
    changed = (item for item in held.items() if unknown or item[1] != initial)
    return tuple(sorted(changed, key=repr))


def _transaction_shape(action: Action) -> Shape | None:
    steps = _steps(action)
    if all(f == "read" for f, _, _ in steps):
        return Shape(Kind.IDLE if action.outcome is Outcome.INFO else Kind.QUERY)
    # The reads of an unanswered transaction observed nothing, so its writes are always allowed.
    if action.outcome is Outcome.INFO or all(f == "write" for f, _, _ in steps):
        return Shape(Kind.UPDATE)
    return Shape(Kind.OTHER)


def _transaction_traffic(action: Action, initial: Value) -> Traffic:
    steps = _steps(action)
    seen = [step[1:] for step in steps if step[0] == "read" and step[2] != initial]
    return Traffic(
        brings=tuple(step[1:] for step in steps if step[0] == "write"),
        needs=tuple(seen) if action.outcome is Outcome.OK else (),
    )


def first_registers(operations: Sequence[Operation], model: Model) -> Iterator[State]:
    """The possible first values of registers that transactions read and write.

    The first candidate has the values that were read before any transaction that writes them was
    called. The second one allows any values.
    """
    written: dict[tuple[Value, Value], int] = {}
    read: dict[tuple[Value, Value], int] = {}
    for item in operations:  # in order of call
        action = model.action(item)
        for f, where, value in () if action is None else _steps(action):
            if f == "write":
                written.setdefault((where, value), item.start)
            elif item.outcome is Outcome.OK and item.end is not None and value is not None:
                read[where, value] = min(item.end, read.get((where, value), item.end))
    first = dict(it for it, end in read.items() if end < written.get(it, inf))
    yield tuple(sorted(first.items(), key=repr))
    yield UNKNOWN_REGISTERS


def _describe_registers(state: State, initial: Value) -> str:
    assert isinstance(state, tuple)
    if state is UNKNOWN_REGISTERS:
        return "other values"
    words = [f"{show(where)} = {show(value)}" for where, value in state]
    return ", ".join(words) or f"all {show(initial)}"
