"""Writes whose value is only in their answer, because the client chose it during the call."""

from __future__ import annotations

from collections.abc import Iterator, Set
from functools import partial

from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.operations import History, Outcome, written
from harness.core.values import Value
from harness.histories.meaning.calls import OK, Calls
from harness.histories.names import is_pair, usual_name
from harness.histories.reading import Assumption, Doubt
from harness.histories.statuses import is_status
from harness.histories.syntax.tree import LIST, SET

_STORING = frozenset({"write", "cas", "add", "append", "enqueue"})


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
    return not (answer is None or isinstance(answer, bool) or is_status(answer))


def _other_values(f: str, late: Set[int], history: History) -> Iterator[Doubt]:
    """The answers may be versions, and a call without an answer may have written anything."""
    operations = history.operations
    others = (op for op in operations if op.call.f == f and op.index not in late)
    results = (op.result for op in operations if op.call.f != f)
    returned = {item for one in results for item in (one if isinstance(one, tuple) else (one,))}
    is_unwritten = not returned <= {None, *map(written, operations)}
    if is_unwritten or any(op.outcome is not Outcome.FAIL for op in others):
        advice = "Record the value of each write in its call, as the field `value`."
        yield Doubt(f"a {f} without a value wrote its answer, or nothing", advice, None)
