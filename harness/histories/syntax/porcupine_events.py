"""Reads the events of Porcupine (``porcupine.Event``), as Go's ``json.Marshal`` prints them.

``Kind`` is false for a call and true for a return. Both have the same ``Id``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from harness.histories.reading import Reading

_FIELDS = ("ClientId", "Kind", "Value", "Id")


def is_porcupine_event(data: Mapping[str, Any]) -> bool:
    """Whether a JSON object is an event of Porcupine."""
    return isinstance(data.get("Kind"), bool) and "Id" in data and "Value" in data


def joined(
    reading: Reading, objects: Iterable[tuple[int, Mapping[str, Any]]]
) -> list[tuple[int, Mapping[str, Any]]]:
    """Combines each call and its return to an operation (``porcupine.Operation``).

    The events have no times, so their positions in the file are used as times.

    Raises:
        FormatError: an object is not such an event, or a return has no call.
    """
    text = reading.text
    operations: dict[object, tuple[int, dict[str, Any]]] = {}
    for place, (at, event) in enumerate(objects):
        if not is_porcupine_event(event):
            raise text.error(at, "expected an event of Porcupine with Kind, Value and Id")
        reading.ignored += [name for name in event if name not in _FIELDS]
        name, value = str(event["Id"]), event["Value"]
        if not event["Kind"]:
            call = {"ClientId": event.get("ClientId"), "Input": value, "Call": place}
            operations[name] = at, call
        elif name in operations:
            operations[name][1].update(Output=value, Return=place)
        else:
            raise text.error(at, f"this return has no call with the Id {name}")
    return list(operations.values())
