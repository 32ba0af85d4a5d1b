"""Compares numbers with their texts, for systems that store every value as text.

A client writes 475 to such a system and reads ``"475"``. Redis and memcached are examples. The two
values count as equal if the whole history differs only in this way: all arguments are numbers, and
all results are texts of numbers, or the reverse. If only some results are texts, they stay
different from numbers, because then the system changed the type of a value.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Literal, TypeAlias

from harness.core.operations import ANSWERED, Call, Operation
from harness.core.values import Value, freeze

Notation: TypeAlias = Literal["number", "text"]
"""How the numbers in a value are written."""

_NUMBER = re.compile(r"-?(?:0|[1-9]\d{0,38})(?:\.\d{1,15})?")


def notation(value: Value) -> Notation | None:
    """The notation of the first number in a value. None if there is no number."""
    match value:
        case None | bool():
            return None
        case int() | float():
            return "number"
        case str():
            return "text" if _NUMBER.fullmatch(value) else None
        case tuple():
            return next(filter(None, map(notation, value)), None)
        case _:
            return None


def converted(value: Value, wanted: Notation) -> Value:
    """The value with all its numbers in the wanted notation."""
    match value:
        case tuple():
            return tuple(converted(item, wanted) for item in value)
        case str() if wanted == "number" and _NUMBER.fullmatch(value):
            return freeze(float(value) if "." in value else int(value))
        case int() | float() if wanted == "text" and not isinstance(value, bool):
            return str(value)
        case _:
            return value


@dataclass(slots=True)
class EqualNumbers:
    """Gives results the notation of the arguments while a history is being recorded.

    The first result decides whether results are converted. If later results have another notation,
    they still count as equal to the arguments. So this may hide a violation, but never causes one.
    """

    _wanted: Notation | None = None
    _differs: bool | None = None
    _appends: bool = False

    def add_call(self, call: Call) -> None:
        """Looks at the argument of a call."""
        self._appends = self._appends or call.f == "append"
        if self._wanted is None:
            self._wanted = notation(call.value)

    def converted(self, operation: Operation) -> Operation:
        """The completed operation, with its result in the notation of the arguments."""
        wanted = self._wanted
        if wanted is None or self._differs is False or operation.call.f not in ANSWERED:
            return operation
        if self._differs is None and (found := notation(operation.result)) is not None:
            self._differs = found != wanted
        if not self._differs or (self._appends and isinstance(operation.result, str)):
            return operation
        return replace(operation, result=converted(operation.result, wanted))
