"""Reads histories in EDN: those of Jepsen and Knossos, and Porcupine's key-value logs."""

from __future__ import annotations

from functools import lru_cache

from harness.core.values import Value, show
from harness.histories.entry import TYPES, Entry, Stray
from harness.histories.field_names import event_fields, version_fields, version_names
from harness.histories.meanings import Meanings, as_word, option
from harness.histories.reading import Reading
from harness.histories.syntax.edn import Form, Forms, record
from harness.histories.syntax.mapped import mapped
from harness.histories.syntax.transaction_steps import Omissions

_FIELDS = (":process", ":type", ":f", ":value", ":error")
"""The names of the fields in an event that is a vector, as in old histories of Knossos."""
_USUAL = frozenset({*_FIELDS, ":key", ":time", ":index", ":node"})


def read_edn(reading: Reading) -> None:
    """Reads events in EDN, which are maps or vectors.

    They may be in one vector or list, or follow each other without brackets around them.

    Raises:
        FormatError: this is not a history, or it is damaged.
    """
    text, porcupine = reading.text, reading.format == "porcupine-kv"
    forms, omissions = Forms(text), Omissions()
    for at, form in forms:
        match form:
            case dict():
                event = form
            case (_, _, _, *_):
                event = dict(zip(_FIELDS, form, strict=False))
                reading.ignored += [f"item {len(form)}"] if len(form) > len(_FIELDS) else []
            case _:
                raise text.error(at, f"expected the map of an event, found {_brief(form)}")
        try:
            event = _mapped(event, reading.meanings) if reading.meanings else event
        except ValueError as error:
            raise text.error(at, str(error)) from None
        try:
            entry = _entry(at, event, omissions)
        except ValueError as error:
            reading.strays.append(_stray(at, event, _other_map(event) or str(error)))
            continue
        if porcupine and (entry.key is None or entry.f not in ("get", "put", "append")):
            raise text.error(at, "expected a get, put or append with its :key")
        reading.events.append(entry)
    if forms.cut is not None:
        reading.cut_off(forms.cut)


def _mapped(event: dict[Value, Value], meanings: Meanings) -> dict[Value, Value]:
    named = {as_word(name): value for name, value in event.items()}
    return {f":{name}": value for name, value in mapped(named, meanings).items()}


def _entry(at: int, event: dict[Value, Value], omissions: Omissions) -> Entry:
    """Converts the map of an event to an entry.

    Raises:
        ValueError: a field is missing or wrong.
    """
    if ":process" not in event or ":f" not in event:
        event = _with_usual_names(event)
    get = event.get
    process, kind, f = get(":process"), _name(get(":type")), _name(get(":f"))
    if type(process) is not int:
        process = _name(process)
    if get(":process") is None or (f is None and process is not None):
        process, f = omissions.filled(process, f, get(":value"))
    if process is None:
        found = _brief(get(":process"))
        names = ", ".join(f":{name}" for name, _ in _others(event))
        advice = f". If it is in one of {names:.100}, pass --map FIELD=process" if names else ""
        raise ValueError(f"expected :process with a number or a name, found {found}{advice}")
    if kind not in TYPES:
        found = _brief(get(":type"))
        advice = f". If it means ok, pass {option(kind[:40], 'ok')}" if kind else ""
        raise ValueError(f"expected :type with :invoke, :ok, :fail or :info, found {found}{advice}")
    if f is None:
        raise ValueError(f"expected :f with the name of a function, found {_brief(get(':f'))}")
    index = get(":index")
    return Entry(
        at,
        process,
        kind,
        f,
        get(":value"),
        get(":key"),
        get(":time"),
        index if type(index) is int else None,
        get(":error"),
        _name(get(":node")),
        *version_fields(event),
        () if event.keys() <= _USUAL else _others(event),
    )


def _with_usual_names(event: dict[Value, Value]) -> dict[Value, Value]:
    names = event_fields([name for name in event if isinstance(name, str)])
    usual: dict[Value, Value] = {name: f":{field}" for field, name in names.items()}
    if "result" in names:  # In EDN, the result is the value of a completion.
        del usual[names["result"]]
    return {usual.get(name, name): value for name, value in event.items()}


def _others(event: dict[Value, Value]) -> tuple[tuple[str, Value], ...]:
    """The fields without a usual name, with their values."""
    versions = filter(None, version_names(tuple(event)))
    known = _USUAL.union(versions)
    return tuple(
        (_name(name) or show(name), value) for name, value in event.items() if name not in known
    )


def _stray(at: int, event: dict[Value, Value], error: str) -> Stray:
    get = _with_usual_names(event).get
    process = get(":process")
    process = process if type(process) is int else _name(process)
    has_data = get(":key") is not None or get(":value") is not None
    return Stray(at, process, _name(get(":type")), _name(get(":f")), has_data, error)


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
