"""Reads and writes the lines of events.jsonl. Each has an event, and its type as ``what``."""

from __future__ import annotations

from typing import Any, cast, get_args

from harness.core.errors import FormatError
from harness.core.service_events import ServiceEvent
from harness.store.codec import decode, encode, to_json
from harness.store.layout import EVENTS

_TYPES = {kind.__name__: kind for kind in get_args(ServiceEvent)}


def event_line(event: ServiceEvent) -> bytes:
    """An event as a line."""
    return to_json({"what": type(event).__name__, **cast(Any, encode(event))}, format=EVENTS)


def event_of(line: dict[str, Any], where: str) -> ServiceEvent:
    """Raises FormatError if the line has no known event, because a verdict may depend on it."""
    if (kind := _TYPES.get(str(line.get("what")))) is None:
        raise FormatError(f"{where}: unknown event {line.get('what')!r:.40}. Update the harness")
    return cast(ServiceEvent, decode(kind, line, where))
