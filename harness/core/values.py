"""Values of operations: JSON data that is hashable.

Checkers use values as keys of tables, so they must be hashable. Histories are stored as JSON, so
values must survive a round trip. A list is a tuple here and an array in the file. An object is a
:class:`Record` with its items sorted by key.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeAlias

if TYPE_CHECKING:
    Value: TypeAlias = "bool | int | float | str | tuple[Value, ...] | Record | None"
else:

    class _Any(type):
        def __instancecheck__(cls, thing: object) -> bool:
            return True

    class Value(metaclass=_Any):
        """The type of the values in operations: hashable JSON data.

        For type checkers it is a recursive alias. At run time it is a class, because libraries that
        read annotations cannot use such an alias.
        """


@dataclass(frozen=True, slots=True)
class Record:
    """A JSON object as a hashable value: its items sorted by key."""

    items: tuple[tuple[str, Value], ...]

    def get(self, key: str) -> Value:
        """The value under ``key``, or None."""
        return dict(self.items).get(key)


EXACT = 2**53
"""The limit below which floats represent all whole numbers exactly."""

_FROZEN = frozenset({int, str, type(None), bool})


def freeze(data: object) -> Value:
    """Converts JSON data (lists, dicts, scalars) to a hashable :data:`Value`.

    1.0 becomes 1, because JSON does not distinguish them.

    Raises:
        TypeError: the data is not JSON.
    """
    if type(data) is list:
        if _FROZEN.issuperset(map(type, data)):
            return tuple(data)
        return tuple([element if type(element) in _FROZEN else freeze(element) for element in data])
    match data:
        case float() if data.is_integer() and abs(data) < EXACT:
            return int(data)
        case None | bool() | int() | float() | str():
            return data
        case list() | tuple():
            return freeze([*data])
        case Record():
            return data
        case dict():
            return Record(tuple(sorted((str(key), freeze(item)) for key, item in data.items())))
        case _:
            raise TypeError(f"no JSON value: {data!r}")


def thaw(value: Value) -> object:
    """The inverse of :func:`freeze`: lists and dicts, ready for a JSON encoder."""
    match value:
        case tuple():
            return [thaw(item) for item in value]
        case Record(items):
            return {key: thaw(item) for key, item in items}
        case _:
            return value


_LIKE_ANOTHER = re.compile(r"[-+.]*(?:\d|(?:nil|null|true|false|inf|nan)\Z)")
"""Matches texts that need quotes, because they look like a number or a special value."""


def brief(value: Value, longest: int = 160) -> str:
    """A value for a sentence."""
    words = show(value)
    return words if len(words) <= longest else f"{words[:longest]}…"


def show(value: Value) -> str:
    """The value as text for a sentence: ``nil``, ``3``, ``"3"``, ``"a b"``, ``[1 2]``."""
    match value:
        case None:
            return "nil"
        case bool():
            return "true" if value else "false"
        case str():
            plain = value and all(letter.isalnum() or letter in "_-.:/" for letter in value)
            if plain and not _LIKE_ANOTHER.match(value):
                return value
            return json.dumps(value, ensure_ascii=not value.isprintable())
        case tuple():
            return "[" + " ".join(show(item) for item in value) + "]"
        case Record(items):
            return "{" + ", ".join(f"{key} {show(item)}" for key, item in items) + "}"
        case _:
            return str(value)


def natural_order(text: str) -> list[tuple[int, str]]:
    """A sort key for shown values, with which ``2`` comes before ``10``."""
    parts = re.split("([0-9]+)", text)  # The numbers are at the odd places.
    return [(len(part) if place % 2 else 0, part) for place, part in enumerate(parts)]
