"""Builds operations from a stream of events."""

from __future__ import annotations

from collections.abc import Iterable

from harness.core.operations import Complete, Event, Invoke, Operation, operation


def pair(events: Iterable[Event]) -> tuple[Operation, ...]:
    """The operations of an event stream, in the order of their calls.

    Raises:
        ValueError: a completion has no call, or a call has two completions.
    """
    invokes: dict[int, Invoke] = {}
    done: dict[int, Complete] = {}
    for event in events:
        match event:
            case Invoke():
                invokes[event.index] = event
            case Complete():
                if event.of not in invokes:
                    raise ValueError(f"event {event.index} completes {event.of}: no such call")
                if event.of in done:
                    raise ValueError(f"event {event.index} completes {event.of} a second time")
                done[event.of] = event
    return tuple(operation(invoke, done.get(index)) for index, invoke in invokes.items())
