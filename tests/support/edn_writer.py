"""Writes histories in the format of Jepsen, as input for tests."""

from __future__ import annotations

from collections.abc import Iterator

from harness.core.operations import History, Operation
from harness.core.values import Record, Value
from harness.histories.names import WITHOUT_RESULT


def to_edn(history: History) -> str:
    """Returns a history in EDN for Knossos and Jepsen: a vector with a map for each event.

    If the history has keys, each value is written as ``[key value]``. The events are in the order
    of their times. At equal times, calls come before returns.
    """
    keyed = any(operation.call.key is not None for operation in history.operations)
    events: list[tuple[int, int, int, str]] = []
    for operation in history.operations:
        call = operation.call
        argument = _keyed(call.key, call.value) if keyed else call.value
        events.append((operation.start, 0, operation.index, _map(operation, "invoke", argument)))
        if operation.end is not None:
            result = operation.result if call.f not in WITHOUT_RESULT else call.value
            result = _keyed(call.key, result) if keyed else result
            kind = operation.outcome.value
            events.append((operation.end, 1, operation.index, _map(operation, kind, result)))
    lines = [line for _, _, _, line in sorted(events)]
    return "[" + "\n ".join(lines) + "]\n"


def _keyed(key: Value, value: Value) -> Value:
    return (key, value)


def _map(operation: Operation, kind: str, value: Value) -> str:
    time = operation.start if kind == "invoke" else operation.end
    error = ""
    if kind == "fail" and operation.error is not None:
        error = f", :error {write(operation.error)}"
    return (
        f"{{:process {operation.process}, :type :{kind}, :f :{operation.call.f}, "
        f":value {write(value)}, :time {time}{error}}}"
    )


def write(value: Value) -> str:
    """Returns a value in EDN."""
    match value:
        case None:
            return "nil"
        case bool():
            return "true" if value else "false"
        case str():
            return '"' + "".join(_escaped(value)) + '"'
        case tuple():
            return "[" + " ".join(write(item) for item in value) + "]"
        case Record(items):
            return "{" + ", ".join(f"{write(key)} {write(item)}" for key, item in items) + "}"
        case _:
            return repr(value)


def _escaped(text: str) -> Iterator[str]:
    known = {'"': '\\"', "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t"}
    for letter in text:
        yield known.get(letter) or (letter if letter >= " " else f"\\u{ord(letter):04x}")
