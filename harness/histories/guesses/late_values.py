"""Writes whose value is only in their answer, because the client chose it during the call."""

from __future__ import annotations

from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from functools import partial

from harness.core.operations import Operation, Outcome, written
from harness.core.values import Value
from harness.histories.assemble import Event
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.outcomes import unanswered
from harness.histories.guesses.versions import is_pair
from harness.histories.reading import Assumption, Doubt, Doubted, Reading
from harness.histories.statuses import Status, is_word, status_of

_STORING = frozenset({"write", "cas", "add", "append", "enqueue"})
_ADVICE = "Record the value of each write in its call, as the field `value`."


def values_in_answers(reading: Reading) -> Iterator[Assumption]:
    """The guess for the formats of other tools."""
    return take_values(reading.pairs)


def take_values(pairs: Sequence[tuple[Event, Event]]) -> Iterator[Assumption]:
    """Gives calls without a value that of their answer, unless answers have another meaning."""
    lacking = {call.f or "" for call, _ in pairs if call.value is None}
    for f in sorted(f for f in lacking if usual_name(f) in _STORING):
        own = [(call, end) for call, end in pairs if call.f == f]
        answered = [(call, end) for call, end in own if end.type == "ok" and _is_data(f, end.value)]
        if not (late := [(call, end) for call, end in answered if call.value is None]):
            # A text may be a status in the fast reader's sample, and data in another answer.
            if any(call.value is None and isinstance(end.value, str) for call, end in own):
                yield Assumption("no-value-in-answer")
            continue
        reads = [end.value for call, end in pairs if usual_name(call.f or "") == "read"]
        is_total = usual_name(f) == "add" and not any(isinstance(one, tuple) for one in reads)
        if is_total or any(call.value not in (None, end.value) for call, end in answered):
            yield Assumption("no-value-in-answer")
            continue
        for call, end in late:
            call.value = end.value
        doubts = partial(_other_values, f, {call.index or 0 for call, _ in late})
        yield Assumption("value-in-answer", f"a {f} without a value has that of its answer", doubts)


def _is_data(f: str, answer: Value) -> bool:
    if usual_name(f) == "cas":
        return is_pair(answer)
    is_status = is_word(answer) and status_of(answer) is not Status.OTHER
    return not (answer is None or isinstance(answer, bool) or is_status)


def _other_values(f: str, late: Set[int], file: Doubted) -> Iterator[Doubt]:
    """The answers may be versions, and a call without an answer may have written anything."""
    operations = file.history.operations
    known = {None, *map(written, operations)}

    def seen(operation: Operation) -> set[Value]:
        result, argument = operation.result, operation.call.value
        if operation.outcome is not Outcome.OK:
            return set()
        if usual_name(operation.call.f) == "cas" and is_pair(argument):
            return {argument[0]}
        return {*result} if isinstance(result, tuple) and result not in known else {result}

    others = [op for op in operations if op.call.f != f or usual_name(f) == "cas"]
    returned = {value for op in others for value in seen(op)} - {None}
    assumption = f"the answer to a {f} is its value"
    if returned and returned.isdisjoint(known):
        yield Doubt(assumption, _ADVICE, None)
    rest = [op for op in operations if op.call.f == f and op.index not in late]
    if any(op.call.value is not None for op in rest):
        as_called = [
            replace(op, call=replace(op.call, value=None)) if op.index in late else op
            for op in operations
        ]
        yield Doubt(assumption, _ADVICE, file.having(as_called), unlikely=True)
    if any(op.call.value is None and op.outcome is not Outcome.FAIL for op in rest):
        values = [written(op) for op in operations if op.index in late]
        explained = [op if seen(op) <= known else unanswered(op) for op in operations]
        # If values repeat, such a call may also have written an old one again.
        other = file.having(explained) if len({*values}) == len(values) else None
        yield Doubt(f"each {f} without any value wrote nothing", _ADVICE, other)
