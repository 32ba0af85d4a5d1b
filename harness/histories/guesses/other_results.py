"""Answers that a completion has beside its ``value``, which often only repeats the call."""

from __future__ import annotations

from collections.abc import Iterator

from harness.histories.entry import Entry
from harness.histories.field_names import operation_fields, plain_name
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.outcomes import COUNTING
from harness.histories.guesses.questions import may_be
from harness.histories.reading import Assumption, Reading
from harness.histories.reasons import Reason, reason_of

_TOTALS = frozenset({"total", "sum", "current", "currentvalue", "new", "newvalue"})
_MESSAGES = frozenset({"message", "msg", "cause"})


def results_in_other_fields(reading: Reading) -> Iterator[Assumption]:
    """Takes ``result``, and a flag like ``swapped``. Other fields must not change the verdict."""
    possible: dict[tuple[str, str], None] = {}
    is_taken = False
    for call, end in reading.pairs:
        for name, meaning in _possible_meanings(call, end) if end.others else ():
            fields = dict(end.others)
            is_clear = meaning == "result" and (name == "result" or type(fields[name]) is bool)
            if is_clear and end.value in (None, call.value):
                end.value, is_taken = fields.pop(name), True
                end.others = tuple(fields.items())
            else:
                possible[name, meaning] = None
    if is_taken:
        yield Assumption("result-beside-value")
    for name, meaning in possible:
        yield may_be(reading, name, meaning)


def _possible_meanings(call: Entry, end: Entry) -> Iterator[tuple[str, str]]:
    """The fields that may have the total after an addition, or the answer to a ``cas``."""
    is_cas, counts = usual_name(call.f) == "cas", COUNTING.fullmatch(call.f)
    for name, value in end.others:
        usual, plain = next(iter(operation_fields([name])), None), plain_name(name)
        is_total = counts and type(value) is int and (usual == "result" or plain in _TOTALS)
        is_flag = is_cas and type(value) is bool and usual in ("result", "changed")
        is_reason = is_cas and (usual in ("error", "status", "code") or plain in _MESSAGES)
        if end.type == "ok" and (is_total or is_flag):
            yield name, "result"
        elif end.type == "fail" and is_reason and reason_of(end.error) is Reason.UNCLEAR:
            yield name, "error"
