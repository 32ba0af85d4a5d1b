"""Verifies legal orders independently of the searches that found them."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence

from harness.checker.model import Action, Choice, Model, Refused, State
from harness.core.operations import History, Outcome


def verify_witness(
    history: History, model: Model, witness: Mapping[Hashable, Sequence[int]]
) -> str | None:
    """Verifies that the orders in ``witness`` are legal, independently of the search code.

    Returns:
        None if the orders are legal, otherwise a sentence that says what is wrong.
    """
    by_index = {operation.index: operation for operation in history.operations}
    missing = {
        item.index
        for item in history.operations
        if item.outcome is not Outcome.INFO and model.action(item) is not None
    }
    for key, order in witness.items():
        states: set[State] = {model.init}
        latest = None
        for index in order:
            operation = by_index.pop(index, None)
            action = None if operation is None else model.action(operation)
            if operation is None or action is None or model.partition(operation.call) != key:
                return f"operation {index} is not on key {key!r}, had no effect, or occurs twice"
            missing.discard(index)
            if latest is not None and operation.end is not None and operation.end < latest:
                return f"operation {index} comes after one that was called after it had returned"
            latest = operation.start if latest is None else max(latest, operation.start)
            states = {after for state in states for after in _after(model, state, action)}
            if not states:
                return f"the model refuses operation {index} at its place in the order"
    return f"operations {sorted(missing)} are missing" if missing else None


def _after(model: Model, state: State, action: Action) -> Sequence[State]:
    match model.step(state, action):
        case Refused():
            return ()
        case Choice(states):
            return states
        case after:
            return (after,)
