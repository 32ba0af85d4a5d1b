"""Pairs calls with their completions, and orders them. It guesses nothing."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from operator import attrgetter
from typing import Any, TypeVar

from harness.core.operations import Call, Operation, Outcome
from harness.histories.entry import Entry
from harness.histories.jsonl import Line

Event = TypeVar("Event", Entry, Line)

_OUTCOMES = {it.value: it for it in Outcome}


class EventError(Exception):
    """Raised if an event contradicts the others. The reader adds its position in the file."""

    def __init__(self, event: Any, words: str) -> None:
        super().__init__(words)
        self.event = event


def pair(events: Iterable[Event]) -> list[tuple[Event, Event]]:
    """Each call with its completion. A call without one gets an ``info``.

    A completion ends the call with the index in its field ``of``, or else that of its process.

    Raises:
        EventError: two calls have the same index, a process calls again before its last call has
            ended, or there is no pending call for a completion.
    """
    calls: dict[int | None, Event] = {}
    ends: dict[int | None, Event] = {}
    pending: dict[int | str, Event] = {}
    for event in events:
        process, of = event.process, event.of
        if event.type == "invoke":
            if event.index in calls:
                raise EventError(event, f"two calls have the index {event.index}")
            if before := pending.get(process):
                words = f"{before.f} (event {before.index}) ended"
                raise EventError(event, f"process {process} calls again before its {words}")
            calls[event.index] = pending[process] = event
            continue
        call = pending.get(process) if of is None else calls.get(of)
        if call is None or call.index in ends:
            named = f"call of process {process}" if of is None else f"call {of}"
            raise EventError(event, f"there is no open {named} that this could end")
        # In the project's own format, the function of a completion is only a comment.
        if event.f != call.f and isinstance(event, Entry):
            words = f"{event.f} cannot end the {call.f} that process {process} called"
            raise EventError(event, words)
        ends[call.index] = event
        del pending[call.process]
    for call in pending.values():
        end = ends[call.index] = copy(call)
        end.type, end.value, end.error = "info", None, "no completion recorded"
        end.position = None
    return [(call, ends[index]) for index, call in calls.items()]


def check_order(events: Iterable[Event], what: str) -> None:
    """Checks that events can be sorted by their ``time``. ``what`` is its plural in messages.

    Raises:
        EventError: a time is missing, or those of one process go back.
    """
    latest: dict[int | str, int] = {}
    for event in events:
        if event.time is None:
            words = f"the {what} of events go back, and this event has none, so it has no order"
            raise EventError(event, words)
        if event.time < latest.get(event.process, event.time):
            words = f"the {what} of process {event.process} go back"
            raise EventError(event, f"{words}. If the lines are in order, remove the {what}")
        latest[event.process] = event.time


def assemble(
    pairs: Iterable[tuple[Event, Event]], processes: Mapping[int | str, int]
) -> list[Operation]:
    """The operations in order of call. One with an unknown outcome has no end."""
    operations = []
    for call, end in pairs:
        index, process, start = call.index or 0, processes[call.process], call.time or 0
        asked, outcome = Call(call.f or "", call.key, call.value), _OUTCOMES[end.type]
        until = None if end.type == "info" else end.time
        result, error, node, position = end.value, end.error, end.node or call.node, end.position
        operations.append(
            Operation(index, process, asked, outcome, start, until, result, error, node, position)
        )
    return sorted(operations, key=attrgetter("start"))
