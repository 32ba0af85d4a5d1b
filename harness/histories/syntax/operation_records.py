"""Reads histories that have one record for each operation, with its start, its end and its result.

Each record becomes a call and a completion, which are interpreted like those of other histories.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeAlias

from harness.core.operations import History
from harness.core.values import freeze
from harness.histories.assemble import WITHOUT_ARGUMENT, assemble
from harness.histories.entry import Entry, process_of
from harness.histories.guesses.answers import completions
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.ties import with_order_of_clients
from harness.histories.syntax.edn import Text
from harness.histories.syntax.field_names import Fields
from harness.histories.times import with_nanoseconds

_CODES = {0: "get", 1: "put", 2: "append"}
"""The functions that Porcupine's examples represent by numbers."""
_NUMBERED = "functions that are numbers are read as 0 get, 1 put, 2 append (or cas)"

_Pair: TypeAlias = tuple[Entry, Entry]
"""The call of an operation and its completion."""


def is_operation(data: Mapping[str, Any]) -> bool:
    """Whether an object is an operation with its start, and not an event."""
    fields = Fields(data)
    return (
        "start" in fields and "f" in fields.request() and ("process" in fields or "end" in fields)
    )


def read_operations(
    text: Text,
    objects: Iterable[tuple[int, Mapping[str, Any]]],
    warnings: Sequence[str] = (),
    keyed: bool | None = None,
) -> History:
    """Reads one operation from each object.

    Raises:
        FormatError: an object is not an operation, or ends before it starts. The message has path,
            line and column.
    """
    known = len(warnings)
    warned = [*warnings, "each record is one operation, and counts as an invoke and a completion"]
    calls: list[Entry] = []
    records: list[Fields] = []
    for at, data in objects:
        records.append(Fields(data))
        calls.append(_call(text, at, records[-1], len(calls), warned))
    if len(warnings) > known:
        # Clients often record an operation when it ends. So a write may be missing that was read.
        words = "the file is cut off. A missing write may explain a read, so pass the whole file"
        raise text.error(len(text.content), words)
    if calls and not any("end" in it for it in records):
        raise text.error(calls[0].at, "the operations have no end. Add the time as the field `end`")
    if _NUMBERED in warned:
        _check_numbers(text, calls)
    calls = _with_keys(
        calls, [it.get("value") if "result" in it else None for it in records], warned
    )
    calls = _with_expected_values(calls, records, warned)
    answers = [
        replace(answer, type="info") if answer.type == "ok" and it.get("end") is None else answer
        for answer, it in zip(completions(text, calls, records, warned), records, strict=True)
    ]
    events = calls + [it.numbered(len(calls) + at, None) for at, it in enumerate(answers)]
    if all(call.condition is None for call in calls) and any(
        call.f not in WITHOUT_ARGUMENT and it.versions()[0] is not None
        for call, it in zip(calls, records, strict=True)
    ):
        events = [replace(it, version=None) for it in events]
        warned.append(
            "versions are not judged, because a record does not show whether a write sent or "
            "received its version"
        )
    # The end of an unanswered operation does not matter, but it must not delay the next one.
    ends = [
        it.get("start" if answer.type == "info" or it.get("end") is None else "end")
        for answer, it in zip(answers, records, strict=True)
    ]
    entries, assumed = with_nanoseconds(text, events, [it.get("start") for it in records] + ends)
    instants = {entry.time for entry in entries}
    if len(instants) < len(entries) and not any((time or 0) % 10**9 for time in instants):
        warned.append("times are whole seconds: operations in the same second count as concurrent")
    pairs = list(zip(entries[: len(calls)], entries[len(calls) :], strict=True))
    brief = [(call.process, call.key, call.time) for call, end in pairs if call.time == end.time]
    if len({*brief}) < len(brief):
        warned.append("the order of a client's operations with equal times is not judged")
    events = _in_order(text, pairs, warned)
    history = assemble(text, events, [*warned, *assumed], keyed, untied=True)
    if len(instants) == len(entries) or {it.process for it in events} != {
        it.process for it in calls
    } - {""}:
        return history  # There are no equal times, or a process may be several clients.
    return replace(history, operations=with_order_of_clients(history.operations))


def _call(text: Text, at: int, fields: Fields, index: int, warnings: list[str]) -> Entry:
    request, node = fields.request(), fields.get("node")
    given = fields.get("process")
    process = process_of(given) if isinstance(given, int | float | str) else None
    f = request.get("f")
    if isinstance(f, int):
        # Porcupine's register has True for a read and False for a write.
        f = _CODES.get(1 - f if isinstance(f, bool) else f)
        f = "cas" if f == "append" and "new" in request else f
        if _NUMBERED not in warnings:
            warnings.append(_NUMBERED)
    if not isinstance(f, str) or not f or fields.get("start") is None:
        raise text.error(at, "expected an operation with its function and its start")
    f = f.removeprefix(":")
    f = f.lower() if f.isupper() or f.istitle() else f
    value = request.get("value")
    if re.sub(r"[-_ ]", "", f).lower() in ("cas", "compareandset", "compareandswap"):
        if "expected" in request:
            value = [request.get("expected"), request.get("new", value)]
        elif "new" in request:
            value = [value, request.get("new")]
    elif value is None:
        # In tables, a write may have its value in the same column as a compare-and-set.
        value = request.get("new")
    return Entry(
        at,
        "" if process is None else process,
        "invoke",
        f,
        None if usual_name(f) in WITHOUT_ARGUMENT else freeze(value),
        freeze(request.get("key", fields.get("key"))),
        index=index,
        node=node if isinstance(node, str) else None,
        version=None if request is fields else freeze(request.versions()[0]),
        condition=freeze(request.versions()[1]),
        others=fields.others() if request is fields else fields.others() + request.others(),
    )


def _check_numbers(text: Text, calls: Sequence[Entry]) -> None:
    """Raises FormatError if the numbers of the functions are not those of Porcupine's examples."""
    for number, f in _CODES.items():
        some = [it for it in calls if it.f == f != "get"]
        if some and all(it.value in (None, "") for it in some):
            words = f"function {number} has no value, so it is no {f}. Record the functions' names"
            raise text.error(some[0].at, words)


def _with_expected_values(
    calls: list[Entry], records: Sequence[Fields], warnings: list[str]
) -> list[Entry]:
    """Replaces each write that names the old value by a compare-and-set."""
    expected = {
        place: freeze(old)
        for place, (call, it) in enumerate(zip(calls, records, strict=True))
        if usual_name(call.f) in ("write", "delete") and (old := it.request().get("expected"))
    }
    if not expected:
        return calls
    deletes = any(usual_name(calls[at].f) == "delete" for at in expected)
    if deletes or not {it.value for it in calls}.issuperset(expected.values()):
        warnings.append("the expected values of writes and deletes are not judged")
        return calls
    warnings.append("a write with an expected value counts as a cas")
    return [
        replace(it, f="cas", value=(expected[at], it.value)) if at in expected else it
        for at, it in enumerate(calls)
    ]


def _with_keys(calls: list[Entry], arguments: Sequence[Any], warnings: list[str]) -> list[Entry]:
    """Takes the keys out of lists of arguments, as in ``get ["x"]`` and ``set ["x", 5]``.

    ``arguments`` has the argument of each call that has a separate result.
    """
    asked = [
        argument
        for call, argument in zip(calls, arguments, strict=True)
        if call.f in WITHOUT_ARGUMENT and not isinstance(argument, dict)
    ]
    if not any(asked) or any(call.key is not None for call in calls):
        return calls
    if not all(isinstance(argument, list) and len(argument) == 1 for argument in asked):
        warnings.append(
            "the arguments of reads are ignored. If they are keys, name the field `key`"
        )
        return calls
    warnings.append("the first argument of each operation is its key")
    found = []
    for call, argument in zip(calls, arguments, strict=True):
        given = freeze(argument) if isinstance(argument, list) else call.value
        key, *others = given if isinstance(given, tuple) and given else (None,)
        value = others[0] if len(others) == 1 else tuple(others) or None
        found.append(replace(call, key=key, value=value))
    return found


def _in_order(text: Text, pairs: Sequence[_Pair], warnings: list[str]) -> list[Entry]:
    """All events in order of time.

    If operations of one process overlap, each of them gets a process that is free.
    """
    free: dict[int | str, list[int]] = {}
    """Process → when each of the processes that stand for it ended its last operation."""
    events: list[tuple[int, Entry]] = []
    for call, completion in sorted(pairs, key=lambda pair: (pair[0].time or 0, pair[1].time or 0)):
        start, end = call.time or 0, completion.time or 0
        if end < start:
            raise text.error(call.at, "this operation ends before it starts")
        ends = free.setdefault(call.process, [])
        lane = next((place for place, until in enumerate(ends) if until <= start), len(ends))
        ends[lane : lane + 1] = [end]
        process = f"{call.process}/{lane + 1}" if lane else call.process
        events.append((start, replace(call, process=process)))
        events.append((end, replace(completion, process=process)))
    several = [str(process) for process, ends in free.items() if len(ends) > 1 and process != ""]
    if several:
        names = ", ".join(several[:5])
        warnings.append(f"operations of a process overlap, so it counts as several: {names}")
    return [event for _, event in sorted(events, key=lambda event: event[0])]
