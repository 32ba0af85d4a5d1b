"""Finds the times of events in a field with any name, by how its values behave.

Clients often write their lines late, so the order of the lines alone gives wrong verdicts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from operator import attrgetter, gt
from typing import Any, NamedTuple

from harness.histories.entry import Entry
from harness.histories.field_names import names_time, operation_fields
from harness.histories.guesses.times import as_number, is_date
from harness.histories.reading import Assumption, Doubt, Doubted, Reading


class _Clock(NamedTuple):
    """The field that may have the times of calls, and that for completions.

    ``certain`` means that its name or its dates show that it is no counter.
    """

    certain: bool
    resolution: int
    names: tuple[str, str]


def times_in_other_fields(reading: Reading) -> Iterator[Assumption]:
    """If events have no times, uses a field that grows from each call to its completion."""
    if reading.records:
        return
    events = [event for event in reading.events if event.process != "nemesis"]
    first = next((event for event in events if event.type == "invoke"), None)
    if first is None or not first.others or any(event.time is not None for event in events):
        return
    called = {event.f for event in events if event.type == "invoke"}
    events = [event for event in events if event.f in called]
    candidates = [(name, name) for name, _ in first.others]
    usual = operation_fields([*{name: None for event in events for name, _ in event.others}])
    if "start" in usual and "end" in usual:
        candidates.append((usual["start"], usual["end"]))
    clocks = filter(None, (_clock(events, names) for names in candidates))
    if (clock := max(clocks, default=None)) is None:
        return
    for event in events:
        event.time = _time(event, clock.names)
        event.others = tuple(field for field in event.others if field[0] not in clock.names)
    name = " and ".join(dict.fromkeys(clock.names))
    words = f"the times are taken from {name}"
    if clock.certain:
        yield Assumption("field-as-time", words)
    else:
        yield Assumption(
            "field-as-time", words, partial(_by_lines, name, reading), may_hide_violation=True
        )


def _time(event: Entry, names: tuple[str, str]) -> Any:
    return dict(event.others).get(names[event.type != "invoke"])


def _clock(events: Sequence[Entry], names: tuple[str, str]) -> _Clock | None:
    """None if the values of a field cannot be times, or if they would not matter."""
    timed = [
        (event, time) for event in events if (time := as_number(_time(event, names))) is not None
    ]
    durations = [*_durations(timed)]
    if 2 * len(timed) <= len(events) or not durations or min(durations) < 0:
        return None
    times = [time for _, time in timed]
    of_clients: dict[int | str, list[float]] = {}
    for event, time in timed:
        of_clients.setdefault(event.process, []).append(time)
    steady = not any(map(_go_back, of_clients.values()))
    named = names_time(names[0]) or names[0] != names[1]
    dated = all(map(is_date, times)) or ":" in str(_time(timed[0][0], names))
    if max(durations) > 0 and (named or (steady and dated)):
        return _Clock(True, len({*times}), names)
    if max(durations) > 0:
        # If each client counts its own lines, all begin with the same number.
        matters = len({some[0] for some in of_clients.values()}) > 1 and _go_back(times)
    else:
        # The id of an operation is the same in both events too, but so is the time of a slow clock.
        matters = named and _go_back([time for event, time in timed if event.type == "invoke"])
    is_possible = matters and steady and len(timed) == len(events)
    return _Clock(False, len({*times}), names) if is_possible else None


def _durations(timed: Sequence[tuple[Entry, float]]) -> Iterator[float]:
    calls: dict[int | str, float] = {}
    for event, time in timed:
        if event.type == "invoke":
            calls[event.process] = time
        elif event.process in calls:
            yield time - calls.pop(event.process)


def _go_back(times: Sequence[float]) -> bool:
    return any(map(gt, times, times[1:]))


def _by_lines(name: str, reading: Reading, file: Doubted) -> Iterator[Doubt]:
    """The history in which the offsets of the events stand for their times."""
    offsets = {call.index: (call.at, end.at) for call, end in reading.pairs}
    operations = []
    for operation in file.history.operations:
        # The dequeues of a drain have no events of their own.
        if operation.index not in offsets:
            return
        start, end = offsets[operation.index]
        until = None if operation.end is None else end
        operations.append(replace(operation, start=start, end=until))
    history = replace(file.having(sorted(operations, key=attrgetter("start"))), timed=False)
    advice = "If it does, name it `time`. Otherwise, remove it."
    yield Doubt(f"the field {name} orders the events", advice, history)
