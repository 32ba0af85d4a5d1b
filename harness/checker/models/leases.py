"""Leases: locks with fencing tokens that may expire at any time."""

from __future__ import annotations

from harness.checker.model import Action, Model, Refused, State
from harness.checker.models.services import NEVER, fenced_lock
from harness.core.operations import Operation, Outcome


def lease(name: str) -> Model:
    """A lease for each key. Each acquire returns a token that is higher than all earlier ones.

    The state is the highest token. Other operations prove nothing, because a history does not show
    when a lease expired.
    """
    lock = fenced_lock(name)

    def action(operation: Operation) -> Action | None:
        granted = operation.call.f == "acquire" and operation.outcome is Outcome.OK
        return lock.action(operation) if granted else None

    def step(state: State, acquire: Action) -> State | Refused:
        assert isinstance(state, int)
        assert isinstance(acquire.result, int)
        return acquire.result if acquire.result > state else Refused("the last token was", state)

    return Model(name=name, init=NEVER, step=step, functions=lock.functions, action=action)
