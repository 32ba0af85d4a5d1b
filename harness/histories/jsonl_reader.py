"""Reads histories in the project's own format (docs/history-format.md).

In a file whose header has ``origin_monotonic_ns``, only the error ``mismatch`` proves that a
refused ``cas`` found another value. In other files, other spellings count too, and only these
files load guesses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice
from math import inf
from operator import attrgetter
from typing import Any

import msgspec

from harness.core.errors import FormatError
from harness.core.operations import MISMATCH, History
from harness.core.results.stored_formats import STORED
from harness.core.transactions import TXN
from harness.core.util.depth import MAX_DEPTH, TOO_DEEP, is_too_deep
from harness.core.util.gc_control import gc_disabled
from harness.histories.assemble import EventError, assemble, pair
from harness.histories.field_names import version_names
from harness.histories.jsonl import FORMAT, VERSION, Header, Line, frozen
from harness.histories.meanings import NO_MEANINGS, Meanings
from harness.histories.processes import process_numbers
from harness.histories.reading import (
    CUT_OFF,
    Assumption,
    Doubt,
    Doubted,
    IgnoredAnswers,
    Recorded,
    ignored_fields,
)
from harness.histories.reasons import is_refusal
from harness.histories.source import Text
from harness.histories.syntax.mapped import mapped
from harness.histories.times import usable_times

_DECODE_ERRORS = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


class _KnownLine(Line, forbid_unknown_fields=True, kw_only=True, gc=False):
    """A line without unknown fields. If all lines are such, they need not be searched for some."""


def read_jsonl(raw: bytes, path: str, meanings: Meanings = NO_MEANINGS) -> Recorded:
    """Reads the header and the history from the content of a file.

    If the last line is cut off (it has no newline and is not JSON), it is left out with a warning.
    A harness that was killed leaves such a file, and all lines before the last one are still valid.

    Raises:
        FormatError: the file is damaged or of a newer version. The message has path, line and
            column.
    """
    first = raw[: raw.find(b"\n") + 1] or raw
    header = _read_header(first, path)
    rest = memoryview(raw)[len(first) :]  # no copy of a long history
    if header.version != (current := STORED["history.jsonl"]).version:
        rest = _converted(rest, path, lambda data, at: current.convert(data, header.version, at))
    if meanings:
        rest = _converted(rest, path, lambda data, _: mapped(data, meanings))
    with gc_disabled():
        lines, assumed = _decode(rest, path)
        fields = [] if isinstance(next(iter(lines), None), _KnownLine) else _other_fields(rest)
        others = [*dict.fromkeys(name for some in fields for name in some)]
        versions = version_names(tuple(others))
        if any(versions):
            words = "versions are not judged: in this format, only `position` is"
            assumed.append(Assumption("versions", words))
        assumed += ignored_fields(name for name in others if name not in versions)
        try:
            for line in lines if _has_many_brackets(raw) else ():
                if is_too_deep([line.key, line.value]):
                    raise EventError(line, TOO_DEEP)
            recorded = _recorded(header, lines, meanings).assuming(*assumed)
            ignored = replace(_ignored(lines, fields), mapped={*meanings.fields})
            return replace(recorded, doubts=partial(_doubts, recorded, ignored))
        except EventError as error:
            place = next(at for at, line in enumerate(lines) if line is error.event)
            raise FormatError(f"{path}:{_line_number(rest, place)}:1: {error}") from None


def _read_header(line: bytes, path: str) -> Header:
    expected = f'expected the header {{"format":"{FORMAT}","version":{VERSION},…}}'
    if FORMAT.encode() not in line:
        raise FormatError(f"{path}:1:1: {expected}")
    try:
        data = msgspec.json.decode(line, type=dict[str, Any])
        data = STORED["history.jsonl"].convert(data, data.get("version", 1), f"{path}:1:1")
        return msgspec.convert(data, Header)
    except _DECODE_ERRORS as error:
        raise FormatError(f"{path}:1:{_column(line, error)}: {expected}: {error}") from error


def _converted(
    raw: memoryview, path: str, convert: Callable[[dict[str, Any], str], object]
) -> memoryview:
    """Converts the lines of events. ``convert`` also gets the place. Damaged lines stay."""
    rows = bytes(raw).split(b"\n")
    for number, row in enumerate(rows):
        place = f"{path}:{number + 2}:1"
        try:
            data = convert(msgspec.json.decode(row, type=dict[str, Any]), place)
        except _DECODE_ERRORS:
            continue
        except ValueError as error:
            raise FormatError(f"{place}: {error}") from None
        rows[number] = msgspec.json.encode(data)
    return memoryview(b"\n".join(rows))


def _decode(raw: memoryview, path: str) -> tuple[list[Line], list[Assumption]]:
    with suppress(*_DECODE_ERRORS):
        return [*msgspec.json.Decoder(_KnownLine).decode_lines(raw)], []
    decoder = msgspec.json.Decoder(Line)
    with suppress(*_DECODE_ERRORS):  # The loop below finds the damaged line.
        return decoder.decode_lines(raw), []
    lines: list[Line] = []
    rows = bytes(raw).split(b"\n")
    for number, row in enumerate(rows, start=2):
        if not row.strip():
            continue
        try:
            lines.append(decoder.decode(row))
        except _DECODE_ERRORS as error:
            if number == len(rows) + 1 and not isinstance(error, msgspec.ValidationError):
                return lines, [Assumption(CUT_OFF, f"line {number} is cut off and was left out")]
            words = TOO_DEEP if isinstance(error, RecursionError) else error
            column = _column(row, error)
            raise FormatError(f"{path}:{number}:{column}: expected an event: {words}") from error
    return lines, []


def _has_many_brackets(raw: bytes) -> bool:
    """Whether a line may be too deep. This is much faster than looking at all values."""
    others = bytes(range(256)).translate(None, b"[{\n")
    return b"[" * MAX_DEPTH in raw.translate(bytes.maketrans(b"{", b"["), others)


def _other_fields(raw: memoryview) -> list[dict[str, Any]]:
    """For each event, the fields that this format does not have. The nemesis has none."""
    found = []
    for row in bytes(raw).split(b"\n"):
        with suppress(*_DECODE_ERRORS):
            event = msgspec.json.decode(row, type=dict[str, Any])
            names = event if event.get("process") != "nemesis" else {}
            found.append(
                {name: event[name] for name in names if name not in Line.__struct_fields__}
            )
    return found


def _ignored(lines: list[Line], fields: list[dict[str, Any]]) -> IgnoredAnswers:
    """The other fields of the completions, except those that their calls already have."""
    found = IgnoredAnswers()
    of_line = {id(line): some for line, some in zip(lines, fields, strict=False) if some}
    for call, end in pair(_of_clients(lines)[0]) if of_line else ():
        for name, value in of_line.get(id(end), {}).items():
            if not is_too_deep([value]) and of_line.get(id(call), {}).get(name) != value:
                found.add(call.index, [(name, frozen(value))])
            if of_line.get(id(call), {}).get(name):
                found.of_calls.add(name)
    return found


def _doubts(recorded: Recorded, ignored: IgnoredAnswers) -> Iterator[Doubt]:
    from harness.histories.guesses.ignored_answers import other_answers

    file = Doubted(recorded.history, Text("", ""), lambda _: recorded.history)
    for assumption in recorded.assumptions:
        yield from assumption.other_reading(file) if assumption.other_reading else ()
    yield from other_answers(recorded.history, ignored)


def _line_number(raw: memoryview, place: int) -> int:
    """The line number of an event in the file. ``place`` is 0 for the first event.

    The header is line 1. Blank lines have no event.
    """
    filled = (number for number, row in enumerate(bytes(raw).split(b"\n"), start=2) if row.strip())
    return next(islice(filled, place, None))


def _column(line: bytes, error: Exception) -> int:
    """The column at which an error is, counted in bytes from 1.

    If the error message names a field, this is the column at which the field begins.
    """
    words = str(error)
    _, found, tail = words.rpartition("(byte ")
    if found:
        return int(tail.rstrip(")")) + 1
    _, found, field = words.rpartition("`$.")
    if found:
        return max(0, line.find(b'"' + field.rstrip("`").encode() + b'"')) + 1
    return len(line) + 1 if "truncated" in words else 1


def _of_clients(lines: list[Line]) -> tuple[list[Line], Sequence[int]]:
    """The events of clients, with their places in the file.

    Events of the nemesis are left out: those of the process ``nemesis``, and ``info`` events of
    other named processes that never call.
    """
    names = {line.process for line in lines if line.process.__class__ is str}
    calling = {line.process for line in lines if line.type == "invoke"}
    others = names - calling | {"nemesis"}
    if names.isdisjoint(others):
        return lines, range(len(lines))
    places = [
        place
        for place, line in enumerate(lines)
        if line.process not in others or (line.process != "nemesis" and line.type != "info")
    ]
    return [lines[place] for place in places], places


def _recorded(header: Header, lines: list[Line], meanings: Meanings) -> Recorded:
    """Combines events to operations. Places in the file stand for missing indexes and times.

    Equal times are used as they are. A call and a return at one instant count as concurrent, so no
    violation can follow from their order.

    Raises:
        EventError: an event contradicts the others.
    """
    given = sum(line.process != "nemesis" for line in lines)
    lines, places = _of_clients(lines)
    timed, ordered = usable_times(lines)
    for place, line in zip(places, lines, strict=True):
        if line.index is None:
            line.index = place
        if not timed:
            line.time = place
    for call, end in (pairs := pair(lines)):
        if call.f is None:
            raise EventError(call, "expected an event: this call has no `f`")
        call.key, call.value, end.value = frozen(call.key), frozen(call.value), frozen(end.value)
        end.f, end.key = call.f, frozen(end.key)
        if meanings:
            from harness.histories.guesses.outcomes import apply_words

            apply_words((call, end), meanings)
        # The harness has judged its own runs by the exact error, and must do so again.
        error = None if header.origin_monotonic_ns else end.error
        if is_refusal(call.f, end.type, end.value, error):
            end.value = None if end.type == "ok" else end.value
            end.type, end.error = "fail", MISMATCH
        elif end.type != "ok" and call.f == TXN:
            end.value = None
    if header.origin_monotonic_ns:  # Only the harness writes it.
        processes, numbered = process_numbers(map(attrgetter("process"), lines), inf)
    else:
        from harness.histories.guesses.clients import numbers_with_final_reads
        from harness.histories.guesses.completion_keys import take_keys
        from harness.histories.guesses.late_values import take_values
        from harness.histories.guesses.outcomes import doubt_failed_reads

        processes, numbered = numbers_with_final_reads([call for call, _ in pairs])
        ordered += take_keys(pairs, meanings)
        ordered += take_values(pairs)
        ordered += doubt_failed_reads(lines, meanings)
    history = History(assemble(pairs, processes), timed=timed)
    if given > len(lines):
        words = f"events of processes that never call are left out: {given - len(lines):,}"
        ordered.append(Assumption("other-lines", words))
    return Recorded("jsonl", header, history).assuming(*numbered, *ordered)
