"""Decides whether a recorded history tested anything (for runs, see :mod:`.adequacy`).

A system that takes no writes, or answers no reads, keeps every promise about consistency.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.checker.anomalies.losses import successful
from harness.columns.selections import distinct, of_form, samples
from harness.core.history.steps import READING, as_steps, only_reads, steps_of
from harness.core.operations import History, Operation, Outcome, written
from harness.core.transactions import INIT, TXN
from harness.core.values import Value

_NO_NEW_DATA = frozenset({"dequeue", "release", "delete", "commit", "open", INIT})
"""The success of these changes does not show that the system took the writes of the test."""
_ACCUMULATING = frozenset({"add", "append", "increment", "inc", "transfer"})


def why_untested(history: History) -> str:
    """A message that some calls succeeded, but all writes or all reads did not. Else empty."""
    forms = samples(history.operations)
    if not (done := successful(forms)):
        return ""
    if not history.sums and all(op.call.function.blind for op in done):
        for op in forms:
            if op.call.function.reads or op.call.f == "dequeue":
                return f"no {op.call.f} succeeded"
        return ""
    if any(map(_is_write, done)) or not any(map(_is_write, forms)):
        return ""
    return "" if _shows_unanswered_write(history.operations) else "no write succeeded"


def _is_write(operation: Operation) -> bool:
    return operation.call.f not in _NO_NEW_DATA and not only_reads(operation.call)


def _shows_unanswered_write(operations: Sequence[Operation]) -> bool:
    """Whether an answer may show the effect of a write whose outcome is unknown."""
    writes = of_form(operations, lambda op: _is_write(op) and op.outcome is Outcome.INFO)
    answers = distinct(of_form(successful(operations), lambda op: op.result is not None), "result")
    called = {write.call.f for write in samples(writes)}
    if called & _ACCUMULATING:
        amounts = [1 if write.call.value is None else write.call.value for write in writes]
        different_answers = {(op.call.key, op.result) for op in answers}
        has_key_changed = len(different_answers) > len(distinct(answers, "key"))
        return has_key_changed or any(_may_include(read.result, amounts) for read in answers)
    if TXN in called:
        given = [value for op in writes for f, _, value in steps_of(op.call) if f not in READING]
        got = [value for op in answers for f, _, value in as_steps(op.result) if f in READING]
    else:
        given, got = [*map(written, writes)], [read.result for read in answers]
    return not {*_parts(given)}.isdisjoint(_parts(got))


def _may_include(answer: Value, amounts: Sequence[Value]) -> bool:
    """Whether a number, a text or a list may have resulted from adding some of the amounts."""
    if isinstance(answer, int):
        return 0 < abs(answer) <= sum(abs(amount) for amount in amounts if isinstance(amount, int))
    if isinstance(answer, str):
        return any(str(amount) in answer for amount in amounts)
    return isinstance(answer, tuple) and not {*answer}.isdisjoint(amounts)


def _parts(values: Sequence[Value]) -> Iterator[Value]:
    for value in values:
        if isinstance(value, tuple):
            yield from _parts(value)
        elif value is not None:
            yield value
