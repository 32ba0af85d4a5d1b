"""A fast dataclass for types of which a run creates thousands of objects."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(frozen_default=True)
def record(cls: type[T]) -> type[T]:
    """Turns a class into a dataclass that type checkers treat as frozen.

    At run time it is not frozen, because that would make creating an object three times slower.
    """
    return dataclass(slots=True, unsafe_hash=True)(cls)
