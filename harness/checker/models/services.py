"""Locks with fencing tokens, and banks: objects that refuse operations depending on their state."""

from __future__ import annotations

from dataclasses import dataclass, replace

from harness.checker.model import (
    Action,
    Kind,
    Model,
    Refused,
    Shape,
    State,
    Traffic,
    action_of,
    built_in,
)
from harness.checker.search.monitors.locks import fenced
from harness.core.operations import Operation, Outcome
from harness.core.values import Value, show

NEVER = -(2**63)
"""A number that is lower than every token."""


@dataclass(frozen=True, slots=True)
class LockState:
    """The state of a lock.

    ``token`` is the highest token so far. ``known`` is false if the last acquire is unanswered,
    because its token is unknown. Then ``token`` is the lowest one that it can have received.
    """

    held: bool = False
    token: int = NEVER
    known: bool = True


def fenced_lock(name: str) -> Model:
    """A lock for each key.

    ``acquire`` returns a token that is higher than all earlier ones. The holder passes it to
    ``release``. A release without a token is one of the holder.
    """
    model = Model(
        name=name,
        init=LockState(),
        step=_lock_step,
        functions=frozenset({"acquire", "release"}),
        action=_lock_action,
        shape=_lock_shape,
        describe=_describe_lock,
        traffic=_lock_traffic,
        monitor=fenced,
    )
    return built_in(model, "fenced-lock")


def _lock_action(operation: Operation) -> Action | None:
    """Converts an operation on a lock to an action.

    The argument of ``acquire`` is left out, because it only names the client.
    """
    known = action_of(operation, any_function=True)
    if known is None:
        return None
    if known.f == "release":
        if known.value is not None or known.outcome is Outcome.FAIL:
            _held_with(known.value)
        return known
    if known.outcome is Outcome.OK:
        _held_with(known.result)
    return known._replace(value=None)


def _held_with(token: Value) -> LockState:
    if isinstance(token, bool) or not isinstance(token, int):
        raise ValueError(f"a token is a whole number, not {show(token)}")
    return LockState(True, token)


def _lock_step(state: State, action: Action) -> State | Refused:
    assert isinstance(state, LockState)
    match action.f, action.outcome:
        case "acquire", Outcome.FAIL:
            return state if state.held else Refused("the lock was", state)
        case "acquire", _ if state.held:
            return Refused("the lock was", state)
        case "acquire", Outcome.INFO:
            return LockState(True, state.token + 1, known=False)
        case "acquire", _:
            match action.result:
                case int(token) if token > state.token:
                    return LockState(True, token)
            return Refused("the lock was", state)
        case _, Outcome.FAIL:
            return Refused("the lock was", state) if state == _held_with(action.value) else state
    if action.value is None:
        return (
            replace(state, held=False, known=True) if state.held else Refused("the lock was", state)
        )
    token = _held_with(action.value).token
    if not state.held or (token != state.token if state.known else token < state.token):
        return Refused("the lock was", state)
    return LockState(False, token)


def _lock_shape(action: Action) -> Shape:
    match action.f, action.outcome:
        case "acquire", Outcome.FAIL:
            return Shape(Kind.QUERY)
        case "release", Outcome.FAIL:
            return Shape(Kind.READ_OTHER, at=_held_with(action.value))
        case _:
            return Shape(Kind.OTHER)


def _describe_lock(state: State) -> str:
    assert isinstance(state, LockState)
    match state:
        case LockState(held=False, token=token) if token == NEVER:
            return "free and never held"
        case LockState(held=False):
            return f"free, last token {state.token}"
        case LockState(known=True):
            return f"held with token {state.token}"
        case _:
            return "held by a client that got no answer"


def _lock_traffic(action: Action) -> Traffic:
    if action.f == "acquire":
        return Traffic(brings=(action.result,) if action.outcome is Outcome.OK else ())
    known = action.outcome is Outcome.OK and action.value is not None
    return Traffic(needs=(action.value,) if known else ())


def bank(name: str) -> Model:
    """A bank for each key, with the functions ``open``, ``transfer`` and ``snapshot``.

    ``open`` creates all accounts with the same balance. Before this, a snapshot returns nil for
    each account.
    """
    return Model(
        name=name,
        init=(),
        step=_bank_step,
        functions=frozenset({"open", "transfer", "snapshot"}),
        action=_bank_action,
        shape=_bank_shape,
        describe=_describe_bank,
    )


def _bank_action(operation: Operation) -> Action | None:
    known = action_of(operation, any_function=True)
    if known is None or (known.outcome is Outcome.FAIL and known.f != "transfer"):
        return None
    match known.f, known.value:
        case ("open", (*_, int())) | ("transfer", (_, _, int())) | ("snapshot", tuple()):
            return known
        case f, value:
            raise ValueError(f"a bank has no {f} {show(value)}")


def _bank_step(state: State, action: Action) -> State | Refused:
    assert isinstance(state, tuple)
    held: dict[Value, int] = dict(state)
    match action.f, action.value:
        case "open", (*names, int(balance)):
            return (
                Refused("it was open with", state)
                if held
                else _accounts(dict.fromkeys(names, balance))
            )
        case "transfer", (source, to, int(amount)):
            enough = held.get(source, 0) >= amount
            if action.outcome is Outcome.FAIL:
                return Refused("there was enough with", state) if enough else state
            if not enough:
                return Refused("there was too little with", state)
            held[source] = held.get(source, 0) - amount
            held[to] = held.get(to, 0) + amount  # this may be the same account
            return _accounts(held)
        case _, names:
            assert isinstance(names, tuple)
            if action.outcome is Outcome.INFO or action.result == tuple(map(held.get, names)):
                return state
            return Refused("it held", state)


def _accounts(held: dict[Value, int]) -> State:
    return tuple(sorted(held.items(), key=repr))


def _bank_shape(action: Action) -> Shape:
    if action.f == "snapshot":
        return Shape(Kind.IDLE if action.outcome is Outcome.INFO else Kind.QUERY)
    return Shape(Kind.QUERY if action.outcome is Outcome.FAIL else Kind.OTHER)


def _describe_bank(state: State) -> str:
    assert isinstance(state, tuple)
    return ", ".join(f"{show(name)} = {show(balance)}" for name, balance in state) or "no accounts"
