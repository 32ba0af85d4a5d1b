"""Compares numbers with their texts, for systems that store every value as text.

A client writes 475 to such a system and reads ``"475"``. Redis and memcached are examples. The two
values count as equal if the whole history differs only in this way: all arguments are numbers, and
all results are texts of numbers, or the reverse. If only some results are texts, they stay
different from numbers, because then the system changed the type of a value.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Literal, TypeAlias

from harness.core.columns import samples
from harness.core.operations import ANSWERED, Call, History, Operation
from harness.core.steps import READING, as_steps
from harness.core.transactions import READ, SELECT
from harness.core.values import Value, freeze

Notation: TypeAlias = Literal["number", "text"]
"""How the numbers in a value are written."""

WARNING = 'numbers were written and read in different types (5 and "5"): they count as equal'
_NEED_NUMBERS = frozenset({"increment", "inc", "acquire"})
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


def with_equal_numbers(history: History, least: int = 1) -> History:
    """Gives the results of a history the notation of its arguments, if all results differ from it.

    The history stays as it is if only some results differ, or if fewer than ``least`` different
    numbers do. It also stays if values are appended to a text, because the text ``"12"`` can be two
    elements. Counters and fencing tokens are always numbers.
    """
    if not _NEED_NUMBERS.isdisjoint(history.called()):
        return with_numbers(history)
    forms = samples(history.operations)
    arguments = _notations(_argument(item.call) for item in forms)
    results = _notations(item.result for item in forms if item.call.f in ANSWERED)
    wanted, found = next(arguments, None), next(results, None)
    if wanted is None or found is None or wanted == found:
        return history
    if any(other != wanted for other in arguments) or any(other != found for other in results):
        return history
    if any(item.call.f == "append" for item in forms) and any(
        isinstance(item.result, str) for item in forms if item.call.f in ANSWERED
    ):
        return history
    operations = [_with_notation(item, wanted) for item in history.operations]
    changed = {
        old.result
        for old, new in zip(history.operations, operations, strict=True)
        if old.result != new.result
    }
    if not changed or _count_numbers(changed) < least:
        return history
    warnings = (*history.warnings, WARNING)
    return replace(history, operations=operations, warnings=warnings)


def with_equal_steps(history: History, least: int = 1) -> History:
    """Does the work of :func:`with_equal_numbers` for the steps of transactions."""
    forms = samples(history.operations)
    changes = (it for call in forms for f, _, it in as_steps(call.call.value) if f not in READING)
    arguments, results = _notations(changes), _notations(_answers(forms))
    wanted, found = next(arguments, None), next(results, None)
    if wanted is None or found in (None, wanted) or found in arguments or wanted in results:
        return history
    if _count_numbers(_answers(history.operations)) < least:
        return history

    def step(item: Value) -> Value:
        match item:
            case ("rp", predicate, tuple(rows)):
                return SELECT, predicate, tuple(map(step, rows))
            case (*start, value):
                return *start, _converted(value, wanted)
        return item

    operations = [
        replace(it, result=tuple(map(step, it.result))) if isinstance(it.result, tuple) else it
        for it in history.operations
    ]
    return replace(history, operations=operations, warnings=(*history.warnings, WARNING))


def _count_numbers(results: Iterable[Value]) -> int:
    """The number of different results with numbers, or of their elements if these are more."""
    different = {*filter(notation, results)}
    elements = {it for one in different if isinstance(one, tuple) for it in filter(notation, one)}
    return max(len(different), len(elements))


def _answers(transactions: Iterable[Operation]) -> Iterator[Value]:
    """The lists and the values of registers that transactions have read."""
    for f, _, answer in (step for it in transactions for step in as_steps(it.result)):
        if f == READ:
            yield answer
        elif f == SELECT and isinstance(answer, tuple):
            yield from (row[1:] for row in answer if isinstance(row, tuple))


def with_numbers(history: History) -> History:
    """Replaces all texts of numbers by the numbers."""
    values = (value for it in samples(history.operations) for value in (it.call.value, it.result))
    if "text" not in _notations(values):
        return history
    operations = [
        replace(
            it,
            call=replace(it.call, value=_converted(it.call.value, "number")),
            result=_converted(it.result, "number"),
        )
        for it in history.operations
    ]
    return replace(history, operations=operations, warnings=(*history.warnings, WARNING))


def _argument(call: Call) -> Value:
    """The value that a call writes. A compare-and-set may expect a value as it was read."""
    return call.value[1:] if call.f == "cas" and isinstance(call.value, tuple) else call.value


def _notations(values: Iterable[Value]) -> Iterator[Notation]:
    """The notation of each number in the values."""
    for value in values:
        if value.__class__ is tuple:
            yield from _notations(value)
        elif (found := notation(value)) is not None:
            yield found


def _with_notation(operation: Operation, wanted: Notation) -> Operation:
    """The operation with all numbers that were read in the wanted notation."""
    call = operation.call
    if call.f == "cas":
        return replace(operation, call=replace(call, value=_converted(call.value, wanted)))
    if operation.call.f not in ANSWERED or notation(operation.result) in (None, wanted):
        return operation
    return replace(operation, result=_converted(operation.result, wanted))


def _converted(value: Value, wanted: Notation) -> Value:
    match value:
        case tuple():
            return tuple(_converted(item, wanted) for item in value)
        case str() if wanted == "number" and _NUMBER.fullmatch(value):
            return freeze(float(value) if "." in value else int(value))
        case int() | float() if wanted == "text" and not isinstance(value, bool):
            return str(value)
        case _:
            return value


@dataclass(slots=True)
class EqualNumbers:
    """Does the work of :func:`with_equal_numbers` while a history is being recorded.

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
        return _with_notation(operation, wanted)
