"""The functions with which clients follow the changes of a key (docs/watch.md)."""

from __future__ import annotations

from typing import TypeAlias, cast

from harness.core.operations import Function
from harness.core.values import Record, Value

WATCH = Function("watch", argument=True, result=True, changes=False, numbers=True, local=True)
"""Returns the next events after a revision, or ``{"compacted": N}`` if those up to N are gone."""
LISTEN = Function("listen", argument=False, result=True, changes=False, numbers=True, local=True)
"""Returns the values that the client's listener has received since the last call."""
REQUEST_PROGRESS = Function(
    "request_progress", argument=False, result=False, changes=False, local=True
)
"""Asks for a notice on the open watch. A later ``watch`` may then return ``{"progress": N}``."""
COMPACTED, PROGRESS = "compacted", "progress"

WatchEvent: TypeAlias = tuple[int, Value]
"""A revision, and the value that the key got there. None stands for a delete."""


def events_of(answer: Value) -> tuple[WatchEvent, ...] | None:
    """The events in the answer to a watch. None unless all are pairs of revision and value."""
    if type(answer) is not tuple:
        return None
    for event in answer:
        if type(event) is not tuple or len(event) != 2 or type(event[0]) is not int:
            return None
    return cast("tuple[WatchEvent, ...]", answer)


def compacted_of(answer: Value) -> int | None:
    """The last revision that is gone, if the answer to a watch reports a compaction."""
    return _revision(answer, COMPACTED)


def progress_of(answer: Value) -> int | None:
    """The revision up to which a watch has delivered all events, if its answer is such a notice."""
    return _revision(answer, PROGRESS)


def _revision(answer: Value, name: str) -> int | None:
    revision = answer.get(name) if isinstance(answer, Record) else None
    return revision if type(revision) is int else None
