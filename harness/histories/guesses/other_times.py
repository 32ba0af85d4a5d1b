"""Finds the times of events that have no field ``time``.

Clients often write their lines late, so the order of the lines alone gives wrong verdicts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import gt
from typing import Any

from harness.histories.entry import Entry
from harness.histories.field_names import names_time, operation_fields
from harness.histories.guesses.questions import may_be
from harness.histories.guesses.times import as_number
from harness.histories.reading import Assumption, Reading


def times_in_other_fields(reading: Reading) -> Iterator[Assumption]:
    """Uses a field with a name like ``t_ns``. Other clocks must not change the verdict."""
    events = [] if reading.records else [it for it in reading.events if it.process != "nemesis"]
    first = next((event for event in events if event.type == "invoke"), None)
    if first is None or not first.others or any(event.time is not None for event in events):
        return
    called = {event.f for event in events if event.type == "invoke"}
    events = [event for event in events if event.f in called]
    named = [(name, name) for name, _ in first.others if names_time(name)]
    usual = operation_fields([*{name: None for event in events for name, _ in event.others}])
    if "start" in usual and "end" in usual:
        named.append((usual["start"], usual["end"]))
    if clocks := [names for names in named if _grows_in_calls(events, names)]:
        finest = max(clocks, key=lambda names: len({_time(event, names) for event in events}))
        for event in events:
            event.time = _time(event, finest)
            event.others = tuple(field for field in event.others if field[0] not in finest)
        words = f"the times are taken from {' and '.join(dict.fromkeys(finest))}"
        yield Assumption("field-as-time", words)
        return
    for name, _ in first.others:
        if _may_reorder(events, name):
            yield may_be(reading, name, "time")


def _time(event: Entry, names: tuple[str, str]) -> Any:
    """``names`` are those of the fields of calls and of completions."""
    return dict(event.others).get(names[event.type != "invoke"])


def _grows_in_calls(events: Sequence[Entry], names: tuple[str, str]) -> bool:
    """Whether a field grows from some calls to their completions, and never shrinks."""
    calls: dict[int | str, float] = {}
    durations = []
    for event in events:
        if (time := as_number(_time(event, names))) is None:
            continue
        if event.type == "invoke":
            calls[event.process] = time
        elif event.process in calls:
            durations.append(time - calls.pop(event.process))
    return 4 * len(durations) > len(events) and min(durations) >= 0 and max(durations) > 0


def _may_reorder(events: Sequence[Entry], name: str) -> bool:
    """Whether a field may be a clock that orders the events differently than their lines."""
    times: list[float] = []
    firsts: dict[int | str, float] = {}
    for event in events:
        if (time := as_number(_time(event, (name, name)))) is None:
            return False
        times.append(time)
        firsts.setdefault(event.process, time)
    # The id of an operation does not grow. Counters of lines begin with the same number.
    is_clock = names_time(name) or _grows_in_calls(events, (name, name))
    return is_clock and len({*firsts.values()}) > 1 and any(map(gt, times, times[1:]))
