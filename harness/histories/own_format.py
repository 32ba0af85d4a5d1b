"""Reads histories in the project's own format (docs/history-format.md).

Only the harness writes ``origin_monotonic_ns`` into the header. Such a file is read exactly as it
is, because the harness has judged its run that way, and must do so again.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from harness.columns.codes import NIL, is_integer
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import of_file
from harness.columns.steps import FUNCTIONS
from harness.columns.table import NO_POSITION
from harness.core.errors import FormatError
from harness.core.operations import History
from harness.core.results.stored_formats import STORED
from harness.core.transactions import TXN
from harness.core.util.gc_control import gc_disabled
from harness.core.values import Value, show
from harness.histories.jsonl import FORMAT, VERSION, Header
from harness.histories.meaning import completions, other_fields, processes
from harness.histories.meaning.calls import OK, Calls
from harness.histories.meaning.fields import OWN, Fields
from harness.histories.meaning.late_values import take_late_values
from harness.histories.meaning.layouts import Layout
from harness.histories.meaning.outcomes import decide_outcomes
from harness.histories.meaning.steps import as_columns
from harness.histories.meaning.times import Timeline
from harness.histories.meanings import NO_MEANINGS, Meanings
from harness.histories.reading import Recorded
from harness.histories.source import Source
from harness.histories.syntax.json_text import read_objects
from harness.histories.syntax.records import Records
from harness.histories.syntax.tree import LARGE

_INTEGERS = ("index", "of", "time", "position")
_TEXTS = ("f", "error", "node")


def read_header(line: bytes, path: str) -> Header:
    """Reads the first line of a file.

    Raises:
        FormatError: it is no header, or that of a newer version.
    """
    expected = f'{path}:1:1: expected the header {{"format":"{FORMAT}","version":{VERSION},…}}'
    if FORMAT.encode() not in line:
        raise FormatError(expected)
    try:
        data = msgspec.json.decode(line, type=dict[str, Any])
        data = STORED["history.jsonl"].convert(data, data.get("version", 1), f"{path}:1:1")
        return msgspec.convert(data, Header)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise FormatError(f"{expected}: {error}") from error


def read_own(source: Source, meanings: Meanings = NO_MEANINGS) -> Recorded:
    """Reads the header and the history.

    If the last line is cut off, it is left out with a warning. A harness that was killed leaves
    such a file, and all lines before the last one are still valid.

    Raises:
        FormatError: the file is damaged or of a newer version.
    """
    content, path = source.text.content, source.text.path
    header = read_header(source.take(content.find(b"\n") + 1 or len(content)).content, path)
    current = STORED["history.jsonl"]

    def convert(event: dict[str, Any]) -> Any:
        return current.convert(event, header.version, path)

    records = Records()
    with gc_disabled():
        read_objects(source, records, None if header.version == current.version else convert)
        records.finish()
        return _recorded(records, header, meanings)


def _recorded(records: Records, header: Header, meanings: Meanings) -> Recorded:
    """Equal times are used as they are, so a call and a return at one instant are concurrent."""

    def again(more: Mapping[str, str]) -> History:
        return _recorded(records, header, meanings | more).history

    is_run = bool(header.origin_monotonic_ns)
    fields = Fields(records, meanings, OWN)
    _require_types(fields)
    layout = Layout(fields, again)
    calls = layout.calls()
    _take_positions(calls, fields)
    timeline = Timeline(calls)
    calls.timed = timeline.take_times()
    if not calls.timed:
        timeline.set(timeline.rows)
    if meanings or not is_run:
        completions.apply_words(calls)
        decide_outcomes(calls, layout.signs(calls))
        calls.error = calls.tree.changed(calls.error, _as_text)
    completions.find_refusals(calls, reads_errors=not is_run)
    is_unanswered = (calls.f == calls.code(TXN)) & (calls.outcome != OK)
    calls.result = np.where(is_unanswered, NIL, calls.result)
    processes.number_processes(calls, keeps_large=is_run or processes.has_final_reads(calls))
    if not is_run:
        completions.take_keys(calls)
        take_late_values(calls)
    completions.add_to_keys(calls, fields)
    other_fields.open_other_fields(calls, fields)
    other_fields.name_unjudged(calls)
    steps = as_columns(calls, {f: f for f in FUNCTIONS}, np.zeros(len(calls), np.bool_))
    history = History(of_file(Rows(calls.table(steps)), list), timed=calls.timed)
    return Recorded("jsonl", header, history).assuming(*records.assumptions, *calls.assumptions)


def _as_text(error: Value) -> str | None:
    """A field that the user has mapped to the error may have any value."""
    return error if isinstance(error, str | None) else show(error)


def _require_types(fields: Fields) -> None:
    tree = fields.tree
    for role in (*_INTEGERS, *_TEXTS, "process"):
        codes = fields[role]
        rows = np.flatnonzero((codes != NIL) & ~(is_integer(codes) & (role not in _TEXTS)))
        rows = rows[tree.kinds(codes[rows]) != LARGE] if role == "time" else rows
        types = (int,) if role in _INTEGERS else (str,) if role in _TEXTS else (int, str)
        for row in rows[tree.where(codes[rows], lambda value: type(value) not in types)][:1]:  # noqa: B023
            kind = " or ".join("a whole number" if one is int else "a text" for one in types)
            found = show(tree.value(codes[row]))
            raise fields.records.error(
                row, f"expected an event with {kind} as {role}, found {found:.40}"
            )


def _take_positions(calls: Calls, fields: Fields) -> None:
    if "position" not in fields:
        return
    codes = calls.in_completions(fields["position"])
    fits = is_integer(codes) | (calls.tree.kinds(codes) == LARGE)
    if (fits | (codes == NIL)).all():
        calls.position = np.where(fits, calls.tree.bits(codes), NO_POSITION)
    else:
        calls.assume("positions", "positions are not judged, because some need more than 63 bits")
