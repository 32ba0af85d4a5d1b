"""Answers that a completion has beside its ``value``, which often only repeats the call."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TypeAlias

from harness.core.operations import MISMATCH
from harness.core.values import Value
from harness.histories.entry import Entry
from harness.histories.field_names import operation_fields, plain_name
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.outcomes import COUNTING
from harness.histories.guesses.versions import is_pair
from harness.histories.reading import Assumption, Reading
from harness.histories.reasons import Reason, reason_of

_FOUND = frozenset({"current", "currentvalue", "actual", "actualvalue", "observed", "found", "got"})
"""Names of fields with the value that an operation has found."""
_TOTALS = _FOUND | {"total", "sum", "new", "newvalue"}

_Taker: TypeAlias = Callable[[Entry, Entry, Value], bool]
"""Changes the completion of a call if the value of a field fits. Returns whether it does."""


def results_in_other_fields(reading: Reading) -> Iterator[Assumption]:
    """Takes the total after an addition, and the outcome of a ``cas``, from other fields."""
    meanings: dict[str, str] = {}
    depends_on_values = False
    for call, end in reading.pairs:
        for name, meaning, take in _candidates(call, end) if end.others else ():
            depends_on_values = True
            if take(call, end, dict(end.others).get(name)):
                meanings[name] = meaning
                end.others = tuple(field for field in end.others if field[0] != name)
    for name, meaning in meanings.items():
        yield Assumption("field-as-answer", f"the field {name} counts as {meaning}")
    if depends_on_values and not meanings:
        yield Assumption("no-field-as-answer")


def _candidates(call: Entry, end: Entry) -> Iterator[tuple[str, str, _Taker]]:
    """The fields of a completion that may have a meaning for it, each with this meaning."""
    names = [name for name, _ in end.others]
    usual = {name: field for field, name in operation_fields(names).items()}
    is_cas = usual_name(call.f) == "cas"
    for name in names if end.type == "ok" else ():
        is_result = usual.get(name) == "result"
        if COUNTING.fullmatch(call.f) and (is_result or plain_name(name) in _TOTALS):
            yield name, "the total", partial(_take_result, int)
        elif is_cas and (is_result or usual.get(name) == "changed"):
            yield name, "the outcome", partial(_take_result, bool)
    if not is_cas or end.type != "fail":
        return
    found = [name for name in names if plain_name(name) in _FOUND]
    # The fast reader can read the file only if there are no candidates.
    is_unclear = reason_of(end.error) is Reason.UNCLEAR
    for name in (name for name in names if name not in found):
        named = usual.get(name) in ("error", "status", "code", "result")
        if named or (is_unclear and dict(call.others).get(name) is None):
            yield name, "the error", partial(_take_error, named)
    for name in found if is_unclear else ():
        yield name, "the value that a cas found", _take_found


def _take_result(kind: type, call: Entry, end: Entry, value: Value) -> bool:
    if type(value) is not kind or end.error is not None or end.value not in (None, call.value):
        return False
    end.value = value
    return True


def _take_error(named: bool, _call: Entry, end: Entry, value: Value) -> bool:
    """A field with any name can report a failed comparison, but not with a bare number."""
    known, reason = reason_of(end.error), reason_of(value)
    if known is Reason.OTHER or reason in (Reason.UNCLEAR, known):
        return False
    if not named and (isinstance(value, int) or reason is Reason.OTHER):
        return False
    end.error = value if end.error is None else (end.error, value)
    return True


def _take_found(call: Entry, end: Entry, value: Value) -> bool:
    expected = call.value[0] if is_pair(call.value) else None
    differs = type(value) is type(expected) and value != expected
    # Clients fill the fields of an answer that never came with 0 or an empty text.
    if not value or not differs or reason_of(end.error) is not Reason.UNCLEAR:
        return False
    end.error = MISMATCH
    return True
