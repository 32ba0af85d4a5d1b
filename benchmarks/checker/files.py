"""Writes a history in one of three formats.

``edn`` is Jepsen's format, ``json`` has JSON lines without a header, and ``own`` is what
``harness run`` writes.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.core.operations import Complete, Completion, History, Invoke, Operation
from harness.core.values import Value
from harness.histories.jsonl import Header, HistoryWriter

_TIME_OUT_NS = 1_000_000
"""The time between a call without an answer and the line that reports the time-out."""


class _Event(NamedTuple):
    time: int
    returns: bool
    operation: Operation


def _events(history: History) -> list[_Event]:
    events = []
    for operation in history.operations:
        end = operation.start + _TIME_OUT_NS if operation.end is None else operation.end
        events += [_Event(operation.start, False, operation), _Event(end, True, operation)]
    return sorted(events, key=lambda event: (event.time, event.returns))


def _fields(events: Sequence[_Event]) -> Iterator[dict[str, Value]]:
    for index, (time, returns, operation) in enumerate(events):
        call, has_result = operation.call, returns and operation.result is not None
        fields: dict[str, Value] = {
            "index": index,
            "time": time,
            "type": operation.outcome.value if returns else "invoke",
            "process": operation.process,
            "f": call.f,
            "value": operation.result if has_result else call.value,
        }
        if call.key is not None:
            fields["key"] = call.key
        if returns and (operation.error or operation.end is None):
            fields["error"] = operation.error or "timeout"
        yield fields


def _edn(value: Value) -> str:
    if isinstance(value, tuple):
        return f"[{' '.join(map(_edn, value))}]"
    if isinstance(value, str):
        return f":{value}"
    return "nil" if value is None else str(value)


def _write_edn(history: History, path: Path) -> None:
    with path.open("w") as file:
        for fields in _fields(_events(history)):
            if "key" in fields:
                fields["value"] = (fields.pop("key"), fields["value"])
            pairs = ", ".join(f":{name} {_edn(value)}" for name, value in fields.items())
            file.write(f"{{{pairs}}}\n")


def _write_json(history: History, path: Path) -> None:
    with path.open("w") as file:
        file.writelines(f"{json.dumps(fields)}\n" for fields in _fields(_events(history)))


def _write_own(history: History, path: Path) -> None:
    path.unlink(missing_ok=True)
    writer = HistoryWriter(path, Header(origin_monotonic_ns=1), held=True)
    calls: dict[int, int] = {}
    for index, (time, returns, operation) in enumerate(_events(history)):
        if returns:
            completion = Completion(operation.outcome, operation.result, operation.error)
            writer.write(Complete(index, calls.pop(operation.index), time, completion))
        else:
            calls[operation.index] = index
            writer.write(Invoke(index, operation.process, None, time, operation.call))
    writer.close()


WRITERS: Mapping[str, Callable[[History, Path], None]] = {
    "edn": _write_edn,
    "json": _write_json,
    "own": _write_own,
}
SUFFIXES = {"edn": ".edn", "json": ".jsonl", "own": ".own.jsonl"}
