"""Gives the fields of a record the meanings that the user has named (``--map``)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from harness.core.values import Record, freeze
from harness.histories.field_names import event_fields, operation_fields
from harness.histories.meanings import IGNORE, Meanings, as_word, option
from harness.histories.statuses import Status, quoted

_ABSENT = object()


def mapped(data: Mapping[str, Any], meanings: Meanings) -> dict[str, Any]:
    """An event or an operation with the usual names of its fields and of its type.

    Raises:
        ValueError: the status of an event is an unknown word.
    """
    record = {name: value for name, value in data.items() if name not in meanings.fields}
    found: dict[str, list[Any]] = {}
    if own_key := event_fields([*record]).get("key"):
        found["key"] = [record.pop(own_key)]
    for name, meaning in meanings.fields.items():
        if meaning != IGNORE and (value := _find(name, data)) is not _ABSENT:
            found.setdefault(meaning, []).append(value)
    for meaning, values in found.items():
        # Several fields form the key together. For other meanings, each record has one of them.
        given = [value for value in values if value is not None]
        is_composed = meaning == "key" and len(given) > 1
        record[meaning] = freeze(given) if is_composed else next(iter(given), None)
    names = event_fields([*record])
    if "type" in names:
        kind = meanings.type_of(record[names["type"]])
        if kind == "invoke" or "start" not in operation_fields([*record]):
            _as_event(record, names, found.keys(), meanings)
    return record


def _find(name: str, data: Any) -> Any:
    """The value of a field, also within another one. A name like ``reply.code`` is a path."""
    if isinstance(data, Record):
        data = {as_word(field): value for field, value in data.items}
    if not isinstance(data, Mapping):
        return _ABSENT
    return next((value for value in _places(name, data) if value is not _ABSENT), _ABSENT)


def _places(name: str, data: Mapping[str, Any]) -> Iterator[Any]:
    yield data.get(name, _ABSENT)
    outer, _, rest = name.partition(".")
    if rest:
        yield _find(rest, data.get(outer))
    for value in data.values():
        yield _find(name, value)


def _as_event(
    event: dict[str, Any], names: Mapping[str, str], given: Iterable[str], meanings: Meanings
) -> None:
    """An event has its outcome in the field ``type``, and its result in the field ``value``."""
    type_name, error_name = names["type"], names.get("error", "error")
    word = event[type_name]
    kind = meanings.type_of(word)
    if "result" in given and (result := event.pop("result")) is not None:
        event[names.get("value", "value")] = result
    status = event.pop("status") if "status" in given else None
    if (outcome := _stated_type(status, meanings)) != "ok" and (kind or as_word(word)) != "invoke":
        word, kind = status, outcome
    if kind is not None:
        event[type_name] = "fail" if kind == "missing" else kind
    if kind not in (None, "invoke", "ok") and event.get(error_name) is None:
        event[error_name] = as_word(word)


def _stated_type(status: object, meanings: Meanings) -> str:
    require_known(status, meanings)
    outcome = meanings.status_of(status)
    if outcome in (None, Status.SUCCESS):
        return "ok"
    return "fail" if outcome in (Status.REFUSED, Status.MISSING) else "info"


def require_known(status: object, meanings: Meanings) -> None:
    """Raises ValueError if a status is an unknown word."""
    if meanings.status_of(status) is Status.OTHER:
        raise ValueError(unknown_status(status))


def unknown_status(status: object) -> str:
    """The message for a status that the user must explain."""
    word = quoted(status)
    return f"the status {word!r} is unknown. {status_advice(word)}".removesuffix(".")


def status_advice(word: str) -> str:
    """The sentence with the options that say what a status means."""
    return (
        f"Pass {option(word, 'ok')} if such a call took effect, {option(word, 'fail')} if it did "
        f"not, or {option(word, 'info')} if that is unknown."
    )
