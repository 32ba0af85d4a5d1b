"""Semaphores: locks that a fixed number of clients can hold at the same time."""

from __future__ import annotations

from harness.checker.model import Action, Model, Refused, State


def semaphore(name: str, permits: int) -> Model:
    """A semaphore for each key. An acquire takes one of its permits, and a release returns one.

    The state is the number of permits that are taken. Any client may release.
    """

    def step(state: State, action: Action) -> State | Refused:
        assert isinstance(state, int)
        after = state + (1 if action.f == "acquire" else -1)
        return after if 0 <= after <= permits else Refused("there were", state)

    return Model(
        name=name,
        init=0,
        step=step,
        functions=frozenset({"acquire", "release"}),
        describe=lambda state: f"{state} of {permits} permits taken",
    )
