"""Converts dataclasses to JSON and back.

The reader checks every known field and ignores unknown ones, which newer versions may have added.

An error names the file, what was expected and the field:
``plan.json: Expected `int`, got `str` - at `$.spec.seed```.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Any, TypeVar

import msgspec

from harness.core.errors import FormatError
from harness.core.results.stored_formats import STORED
from harness.core.values import Record, freeze, thaw
from harness.histories.jsonl import SCALARS

T = TypeVar("T")


def encode(thing: object) -> object:
    """Converts dataclasses, enums, mappings, tuples and values to plain JSON data."""
    if thing.__class__ in SCALARS:
        return thing
    match thing:
        case Record():
            return thaw(thing)
        case _ if dataclasses.is_dataclass(thing):
            return {name: encode(getattr(thing, name)) for name in thing.__dataclass_fields__}
        case tuple() | list():
            return [encode(item) for item in thing]
        case Enum():
            return thing.value
        case Mapping():
            return {str(key): encode(item) for key, item in thing.items()}
        case int() | float() | str():
            return thing
        case _:
            raise TypeError(f"no codec for {type(thing).__name__}")


def to_json(thing: object, *, format: str = "", indent: bool = False) -> bytes:
    """Converts an object to JSON that ends with a newline: one line, or indented for people.

    ``format`` is the name of a stored format (:data:`~.results.stored_formats.STORED`). Its
    version is stored, unless it is 1.
    """
    data = encode(thing)
    if format and isinstance(data, dict) and (stored := STORED[format]).version > 1:
        data |= {"version": stored.version}
    raw = msgspec.json.encode(data)
    return (msgspec.json.format(raw, indent=2) if indent else raw) + b"\n"


def parse(
    raw: bytes,
    kind: type[T],
    where: str,
    *,
    format: str = "",
    upgrade: Callable[[Any], Any] | None = None,
) -> T:
    """Reads an object of the dataclass ``kind`` from JSON.

    ``where`` is the path that errors begin with. If ``format`` names a stored format, data of an
    older version is converted. ``upgrade`` then gives a JSON object today's fields.

    Raises:
        FormatError: this is not JSON, not a ``kind``, or of a newer version.
    """
    try:
        data = msgspec.json.decode(raw)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise FormatError(f"{where}: expected JSON: {error}") from error
    if format and isinstance(data, dict):
        data = STORED[format].convert(data, data.get("version", 1), where)
    if upgrade and isinstance(data, dict):
        data = upgrade(data)
    return decode(kind, data, where)


def decode(kind: type[T], data: Any, where: str) -> T:
    """Converts JSON data to an object of the dataclass ``kind``.

    Raises:
        FormatError: the data is not a ``kind``.
    """
    try:
        return msgspec.convert(data, kind, dec_hook=lambda _, value: freeze(value))
    except (msgspec.ValidationError, RecursionError) as error:
        raise FormatError(f"{where}: {error}") from error
