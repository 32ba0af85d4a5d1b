"""Guesses for files that have one record for each operation."""

from __future__ import annotations

from collections.abc import Iterator
from operator import attrgetter
from typing import Any

from harness.core.values import freeze
from harness.histories.assemble import EventError
from harness.histories.entry import Entry
from harness.histories.field_names import Fields
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.outcomes import WITHOUT_ARGUMENT
from harness.histories.guesses.versions import not_judged
from harness.histories.reading import Assumption, Reading
from harness.histories.syntax.operation_records import CODES

OVERLAP = "overlap"


def numbered_functions(reading: Reading) -> Iterator[Assumption]:
    """Raises EventError if the numbers of the functions are not those of Porcupine's examples."""
    functions = (it.fields.request().get("f") for it in reading.records)
    if not any(isinstance(f, int) and not reading.meanings.function_of(f) for f in functions):
        return
    for number, f in CODES.items():
        some = [it.call for it in reading.records if it.call.f == f != "get"]
        if some and all(it.value in (None, "") for it in some):
            words = f"function {number} has no value, so it is no {f}. Record the functions' names"
            raise EventError(some[0], words)
    words = "functions that are numbers are read as 0 get, 1 put, 2 append (or cas)"
    yield Assumption("numbered-functions", words)


def arguments_of_reads(reading: Reading) -> Iterator[Assumption]:
    """Ignores them, unless they show that keys come first: ``get ["x"]`` and ``set ["x", 5]``."""
    asked = []
    for call, _, fields in reading.records:
        if usual_name(call.f) in WITHOUT_ARGUMENT:
            call.value = None
        if call.f in WITHOUT_ARGUMENT and not isinstance(argument := _argument(fields), dict):
            asked.append(argument)
    if not any(asked) or any(it.call.key is not None for it in reading.records):
        return
    if not all(isinstance(it, list) and len(it) == 1 for it in asked):
        words = "the arguments of reads are ignored. If they are keys, pass --map FIELD=key"
        yield Assumption("read-arguments", words)
        return
    for call, _, fields in reading.records:
        given = freeze(argument) if isinstance(argument := _argument(fields), list) else call.value
        call.key, *others = given if isinstance(given, tuple) and given else (None,)
        call.value = others[0] if len(others) == 1 else tuple(others) or None
    yield Assumption("key-first", "the first argument of each operation is its key")


def _argument(fields: Fields) -> Any:
    """The value of a record, unless it may be the result."""
    return fields.get("value") if "result" in fields else None


def expected_values(reading: Reading) -> Iterator[Assumption]:
    """Replaces each write that names the old value by a compare-and-set."""
    expecting = [
        (call, end, freeze(old))
        for call, end, fields in reading.records
        if usual_name(call.f) in ("write", "delete") and (old := fields.request().get("expected"))
    ]
    written = {it.call.value for it in reading.records}
    if any(usual_name(call.f) == "delete" or old not in written for call, _, old in expecting):
        yield Assumption("expectations", "the expected values of writes and deletes are not judged")
    elif expecting:
        for call, end, old in expecting:
            call.f, end.f, call.value = "cas", "cas", (old, call.value)
        yield Assumption("write-as-cas", "a write with an expected value counts as a cas")


def missing_ends(reading: Reading) -> None:
    """A record without an end is no success. An unanswered one must not delay the next one."""
    for call, end, _ in reading.records:
        if end.time is None or end.type == "info":
            end.type, end.time = "fail" if end.type == "fail" else "info", call.time


def unclear_versions(reading: Reading) -> Iterator[Assumption]:
    """Removes the versions if writes have some, but no field is named as a condition."""
    writes = (it.fields for it in reading.records if it.call.f not in WITHOUT_ARGUMENT)
    named = any(it.call.condition is not None for it in reading.records)
    if not named and any(it.versions()[0] is not None for it in writes):
        for event in reading.events:
            event.version = None
        yield not_judged("a record does not show whether a write sent or received its version")


def coarse_times(reading: Reading) -> Iterator[Assumption]:
    """Records with equal times are concurrent."""
    times = [it.time for it in reading.events] if reading.records and reading.history.timed else []
    if len({*times}) < len(times) and not any(it % 10**9 for it in times):
        words = "times are whole seconds: operations in the same second count as concurrent"
        yield Assumption("whole-seconds", words)
    brief = [(it.process, it.key, it.time) for it, end, _ in reading.records if it.time == end.time]
    if len({*brief}) < len(brief):
        words = "the order of a client's operations with equal times is not judged"
        yield Assumption("no-duration", words)


def overlaps(reading: Reading) -> Iterator[Assumption]:
    """Sorts the events. If records of one process overlap, each gets a process that is free."""
    free: dict[int | str, list[int]] = {}
    """Process → when each of the processes that stand for it ended its last operation."""
    events: list[Entry] = []
    for call, end, _ in sorted(reading.records, key=attrgetter("call.time", "completion.time")):
        if end.time < call.time:
            raise EventError(call, "this operation ends before it starts")
        ends = free.setdefault(call.process, [])
        lane = next((place for place, until in enumerate(ends) if until <= call.time), len(ends))
        ends[lane : lane + 1] = [end.time]
        call.process = end.process = f"{call.process}/{lane + 1}" if lane else call.process
        events += call, end
    if events:
        reading.events = sorted(events, key=attrgetter("time"))
    if several := [str(it) for it, ends in free.items() if len(ends) > 1 and it != ""]:
        words = "operations of a process overlap, so it counts as several"
        yield Assumption(OVERLAP, f"{words}: {', '.join(several[:5])}")
