"""Reads histories in EDN: those of Jepsen and Knossos, and Porcupine's key-value logs."""

from __future__ import annotations

from functools import lru_cache
from typing import TypeAlias

from harness.core.operations import History
from harness.core.values import Value, show
from harness.histories.assemble import TYPES, assemble
from harness.histories.entry import Entry
from harness.histories.guesses.transaction_steps import Omissions
from harness.histories.guesses.versions import version_fields
from harness.histories.syntax.edn import Form, Forms, Text, record
from harness.histories.syntax.field_names import event_fields
from harness.histories.times import with_nanoseconds

_Event: TypeAlias = dict[Value, Value]
_FIELDS = (":process", ":type", ":f", ":value", ":error")
"""The names of the fields in an event that is a vector, as in old histories of Knossos."""


def read_edn(text: Text, *, porcupine: bool = False, keyed: bool | None = None) -> History:
    """Reads a history in EDN. Its events are maps or vectors.

    The events may be in one vector or list, or follow each other without brackets around them. With
    ``porcupine``, every event must have a key and one of Porcupine's functions. ``keyed`` says
    whether values are ``[key value]``. None means that this is decided by looking at the events.

    Raises:
        FormatError: this is not a history, or it is damaged. The message has path, line and column.
    """
    entries: list[Entry] = []
    odd_times: dict[int, Value] = {}
    forms, omissions = Forms(text), Omissions()
    for at, form in forms:
        match form:
            case dict():
                event = form
            case (_, _, _, *_):
                event = dict(zip(_FIELDS, form, strict=False))
            case _:
                raise text.error(at, f"expected the map of an event, found {_brief(form)}")
        try:
            entry = _entry(at, event, omissions)
        except ValueError as error:
            raise text.error(at, _other_map(event) or str(error)) from None
        if porcupine and (entry.key is None or entry.f not in ("get", "put", "append")):
            raise text.error(at, "expected a get, put or append with its :key")
        entries.append(entry)
        if entry.time is None and (time := event.get(":time")) is not None:
            odd_times[at] = time
    warnings: list[str] = []
    if odd_times:
        # The times of Jepsen are whole numbers of nanoseconds. These are not.
        times = [odd_times.get(entry.at, entry.time) for entry in entries]
        entries, warnings = with_nanoseconds(text, entries, times)
    if forms.cut is not None:
        warnings.append(
            f"the file is cut off in line {text.line(forms.cut)}: the events before it were read"
        )
    return assemble(text, entries, warnings, keyed)


def _entry(at: int, event: dict[Value, Value], omissions: Omissions) -> Entry:
    """Converts the map of an event to an entry.

    Raises:
        ValueError: a field is missing or wrong.
    """
    if ":process" not in event or ":f" not in event:
        names = event_fields([name for name in event if isinstance(name, str)])
        event = event | {f":{usual}": event[name] for usual, name in names.items()}
    get = event.get
    process, kind, f = get(":process"), _name(get(":type")), _name(get(":f"))
    if type(process) is not int:
        process = _name(process)
    if get(":process") is None or (f is None and process is not None):
        process, f = omissions.filled(process, f, get(":value"))
    if process is None:
        found = _brief(get(":process"))
        raise ValueError(f"expected :process with a number or a name, found {found}")
    if kind not in TYPES:
        found = _brief(get(":type"))
        raise ValueError(f"expected :type with :invoke, :ok, :fail or :info, found {found}")
    if f is None:
        raise ValueError(f"expected :f with the name of a function, found {_brief(get(':f'))}")
    index, time = get(":index"), get(":time")
    return Entry(
        at,
        process,
        kind,
        f,
        get(":value"),
        get(":key"),
        time if type(time) is int else None,
        index if type(index) is int else None,
        get(":error"),
        _name(get(":node")),
        *version_fields(event),
    )


@lru_cache(maxsize=1000)
def _name(value: Value) -> str | None:
    """A name, without the colon of a keyword."""
    return value.removeprefix(":") if isinstance(value, str) else None


def _other_map(event: dict[Value, Value]) -> str | None:
    """An error message if a map is not an event but comes from another file of Jepsen.

    None if it may be an event.
    """
    if ":type" in event or ":f" in event:
        return None
    if ":valid?" in event:
        return "this is the result of a check, not a history. Pass the history.edn beside it"
    if ":history" in event or ":generator" in event or ":nodes" in event:
        return "this is the map of a test, not a history. Pass the history.edn beside it"
    return None


def _brief(form: Form) -> str:
    found = record(form) if isinstance(form, dict) else form
    return "nothing" if found is None else show(found)[:40]
