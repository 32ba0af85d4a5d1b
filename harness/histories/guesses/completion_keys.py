"""The key of a completion, where its call has none or another one."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.core.transactions import TXN
from harness.core.values import show
from harness.histories.assemble import Event, EventError
from harness.histories.guesses.outcomes import WITHOUT_ARGUMENT
from harness.histories.meanings import IGNORE, Meanings, option
from harness.histories.reading import Assumption, Reading

_OF_CALLS, _OF_COMPLETIONS = "call.key", "completion.key"


def keys_in_completions(reading: Reading) -> Iterator[Assumption]:
    """The rule for the formats of other tools."""
    return take_keys(reading.pairs, reading.meanings)


def take_keys(pairs: Sequence[tuple[Event, Event]], meanings: Meanings) -> Iterator[Assumption]:
    """Gives each call without a key that of its completion.

    Raises:
        EventError: the two keys differ, or the key of another call is unknown.
    """
    if meanings.fields.get(_OF_COMPLETIONS) == IGNORE:
        return
    differing = [
        (call, end)
        for call, end in pairs
        if end.key is not None and end.key != call.key and call.f != TXN
    ]
    for call, end in differing:
        if call.key is not None and meanings.fields.get(_OF_CALLS) != IGNORE:
            raise EventError(
                end,
                f"this completion has the key {show(end.key):.40}, but its call has "
                f"{show(call.key):.40}. Pass {option(_OF_COMPLETIONS, IGNORE)} or "
                f"{option(_OF_CALLS, IGNORE)}",
            )
        call.key = end.key
    if not differing:
        return
    for call, end in pairs:
        matters = end.type == "ok" or (end.type == "info" and call.f not in WITHOUT_ARGUMENT)
        if call.key is None and matters:
            raise EventError(
                call,
                f"this {call.f} has no key, but other completions have one. Record the key in each "
                f"call, or pass {option(_OF_COMPLETIONS, IGNORE)}",
            )
    yield Assumption(
        "key-in-completion", "keys are taken from the completions", depends_only_on_forms=True
    )
