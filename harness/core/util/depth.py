"""The limit for the nesting of values in input files.

Without a limit, the functions that go through values recursively could fail long after reading.
"""

from __future__ import annotations

from typing import Any, TypeVar

T = TypeVar("T")

MAX_DEPTH = 100
TOO_DEEP = f"values are nested deeper than {MAX_DEPTH}"
_NESTING = frozenset({list, tuple, dict})


def is_too_deep(data: object) -> bool:
    """Whether the lists and maps in parsed data have more than :data:`MAX_DEPTH` levels."""
    level: list[Any] = [data] if data.__class__ in _NESTING else []
    for _ in range(MAX_DEPTH):
        if not level:
            return False
        level = [
            item
            for container in level
            for item in (container.values() if container.__class__ is dict else container)
            if item.__class__ in _NESTING
        ]
    return bool(level)


def not_too_deep(data: T) -> T:
    """Returns the data. Raises RecursionError if it is too deep, as parsers do for deeper data."""
    if is_too_deep(data):
        raise RecursionError(TOO_DEEP)
    return data
