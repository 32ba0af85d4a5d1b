"""Reads histories that have one record for each operation, with its start, its end and its result.

Each record becomes a call and a completion, which are interpreted like those of other histories.

Porcupine's operations can be printed with Go's ``json.Marshal``. ``Input`` and ``Output`` are
objects. If the function is a number, 0 is a get, 1 a put, and 2 an append or a ``cas``.

The function, key, value and client may be in an object of their own, such as ``input`` or ``call``.
A result may have a tag, as in ``{"type": "value", "value": 3}``, ``{"ok": {"value": 3}}`` or
``{"err": "timeout"}``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from harness.core.values import freeze
from harness.histories.entry import Answer, Entry, Stray, name_of, process_of
from harness.histories.field_names import Fields
from harness.histories.meanings import Meanings
from harness.histories.reading import Reading

CODES = {0: "get", 1: "put", 2: "append"}
"""The functions that Porcupine's examples represent by numbers."""


def is_operation(data: Mapping[str, Any]) -> bool:
    """Whether an object is an operation with its start, and not an event."""
    fields = Fields(data)
    return (
        "start" in fields and "f" in fields.request() and ("process" in fields or "end" in fields)
    )


def read_operations(reading: Reading, objects: Iterable[tuple[int, Mapping[str, Any]]]) -> None:
    """Reads a call and its completion from each object.

    Raises:
        FormatError: an object is not an operation.
    """
    records: list[Answer] = []
    for at, data in objects:
        fields = Fields(data)
        call = _call(at, fields, reading.meanings)
        if isinstance(call, Stray):
            reading.strays.append(call)
            continue
        end = Entry(at, call.process, "ok", call.f, time=fields.get("end"))
        records.append(Answer(call, end, fields))
    reading.answers = reading.records = records
    reading.events = [it.call for it in records] + [it.completion for it in records]
    if records and not any("end" in it.fields for it in records):
        words = "the operations have no end. Add the field `end`, or pass --map FIELD=end"
        raise reading.text.error(records[0].call.at, words)
    for index, event in enumerate(reading.events):
        event.index = index
    words = "each record is one operation, and counts as an invoke and a completion"
    reading.assume("records", words)


def _call(at: int, fields: Fields, meanings: Meanings) -> Entry | Stray:
    request = fields.request()
    node = fields.get("node", request.get("node"))
    given = fields.get("process", request.get("process"))
    process = process_of(given) if isinstance(given, int | float | str) else None
    f = meanings.function_of(request.get("f")) or request.get("f")
    if isinstance(f, int):
        # Porcupine's register has True for a read and False for a write.
        f = CODES.get(1 - f if isinstance(f, bool) else f)
        f = "cas" if f == "append" and "new" in request else f
    if not isinstance(f, str) or not (f := name_of(f)) or fields.get("start") is None:
        has_data = request.get("key") is not None or request.get("value") is not None
        # A record with a start and data is a call, although its function is missing.
        kind = "invoke" if fields.get("start") is not None and has_data else None
        error = "expected an operation with its function and its start"
        return Stray(at, process, kind, name_of(freeze(f)), has_data, error)
    return Entry(
        at,
        "" if process is None else process,
        "invoke",
        f,
        freeze(_argument(f, request)),
        freeze(request.get("key", fields.get("key"))),
        fields.get("start"),
        node=node if isinstance(node, str) else None,
        version=None if request is fields else freeze(request.versions()[0]),
        condition=freeze(request.versions()[1]),
        others=fields.others() if request is fields else fields.others() + request.others(),
    )


def _argument(f: str, request: Fields) -> Any:
    value = request.get("value")
    if re.sub(r"[-_ ]", "", f).lower() not in ("cas", "compareandset", "compareandswap"):
        # In tables, a write may have its value in the same column as a compare-and-set.
        return request.get("new") if value is None else value
    if "expected" in request:
        return request.get("expected"), request.get("new", value)
    return (value, request.get("new")) if "new" in request else value
