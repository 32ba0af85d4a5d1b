"""Writes whose value is only in their answer, because the client chose it during the call."""

from __future__ import annotations

from collections.abc import Iterator, Set
from dataclasses import replace
from functools import partial

from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.operations import History, Operation, Outcome, written
from harness.core.values import Value
from harness.histories.meaning.calls import OK, Calls
from harness.histories.names import is_pair, usual_name
from harness.histories.reading import Assumption, Doubt, unanswered, with_operations
from harness.histories.statuses import Status, is_word, status_of
from harness.histories.syntax.tree import LIST, SET

_STORING = frozenset({"write", "cas", "add", "append", "enqueue"})
_ADVICE = "Record the value of each write in its call, as the field `value`."


def take_late_values(calls: Calls) -> None:
    """Gives calls without a value that of their answer, unless answers have another meaning."""
    tree = calls.tree
    is_answered = (calls.outcome == OK) & (calls.result != NIL)
    lacking = map(str, tree.distinct(calls.f[is_answered & (calls.argument == NIL)]))
    for f in sorted(f for f in lacking if usual_name(f) in _STORING):
        rows = np.flatnonzero(is_answered & (calls.f == calls.code(f)))
        rows = rows[tree.where(calls.result[rows], partial(_is_data, f))]
        arguments = tree.frozen(calls.argument[rows])
        late = rows[arguments == NIL]
        read = calls.result[calls.of(lambda name: usual_name(name) == "read")]
        is_total = usual_name(f) == "add" and not np.isin(tree.kinds(read), (LIST, SET)).any()
        differs = (arguments != NIL) & (arguments != tree.frozen(calls.result[rows]))
        if len(late) and not is_total and not differs.any():
            calls.argument = calls.argument.copy()
            calls.argument[late] = calls.result[late]
            doubts = partial(_other_values, f, {*calls.index[late].tolist()})
            words = f"a {f} without a value has that of its answer"
            calls.assumptions.append(Assumption("value-in-answer", words, doubts))


def _is_data(f: str, answer: Value) -> bool:
    if usual_name(f) == "cas":
        return is_pair(answer)
    is_status = is_word(answer) and status_of(answer) is not Status.OTHER
    return not (answer is None or isinstance(answer, bool) or is_status)


def _other_values(f: str, late: Set[int], history: History) -> Iterator[Doubt]:
    """The answers may be versions, and a call without an answer may have written anything."""
    operations = history.operations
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
        yield Doubt(assumption, _ADVICE, with_operations(history, as_called), unlikely=True)
    if any(op.call.value is None and op.outcome is not Outcome.FAIL for op in rest):
        values = [written(op) for op in operations if op.index in late]
        explained = [op if seen(op) <= known else unanswered(op) for op in operations]
        # If values repeat, such a call may also have written an old one again.
        other = with_operations(history, explained) if len({*values}) == len(values) else None
        yield Doubt(f"each {f} without any value wrote nothing", _ADVICE, other)
