"""The steps of the transactions in a history, after a check of their form."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, cast

from harness.columns.selections import samples
from harness.core.errors import UsageError
from harness.core.history.steps import as_steps, changed_keys, has_answers_in_calls
from harness.core.operations import Call, Operation, Outcome
from harness.core.transactions import (
    APPEND,
    CLOSED_PREDICATE,
    DELETE,
    INIT,
    INSERT,
    LIST_APPEND,
    READ,
    RW_REGISTER,
    SELECT,
    TXN,
    WRITE,
    Step,
)
from harness.core.units import FOREVER
from harness.core.values import Value, show

WRITES = frozenset({APPEND, WRITE, INSERT, DELETE})
_NAMES = WRITES | {READ, SELECT}


def steps_of(operation: Operation) -> tuple[Step, ...]:
    """The steps of a transaction. Reads have their answers only if it committed."""
    steps = operation.result if operation.outcome is Outcome.OK else None
    return steps or operation.call.value or ()  # type: ignore[return-value]  # A cast is slow.


def with_steps(operation: Operation, steps: Iterable[Step]) -> Operation:
    """A copy of a transaction with other steps."""
    steps = tuple(steps)
    result = steps if operation.outcome is Outcome.OK else None
    return replace(operation, call=Call(operation.call.f, None, steps), result=result)


def without_reads(operation: Operation, answers: Container[tuple[Value, Value]]) -> Operation:
    """A transaction without the reads that returned one of these pairs of key and value."""
    steps = [it for it in steps_of(operation) if it[0] != READ or it[1:] not in answers]
    return operation if len(steps) == len(steps_of(operation)) else with_steps(operation, steps)


def rows_of(answer: Value) -> tuple[tuple[Value, Value], ...]:
    """The keys and values that a read by predicate returned."""
    return cast("tuple[tuple[Value, Value], ...]", answer or ())


def list_of(answer: Value) -> tuple[Value, ...]:
    """The list that a read returned. Any other answer counts as a list with one element."""
    return () if answer is None else answer if isinstance(answer, tuple) else (answer,)


def matches(predicate: Value, value: Value) -> bool:
    """Whether a register with this value satisfies a predicate. None stands for no register.

    Raises:
        UsageError: the predicate is unknown.
    """
    match predicate:
        case ("=", wanted):
            return value is not None and value == wanted
        case ("true",):
            return value is not None
        case ("mod", int(divisor), int(rest)) if divisor:
            return isinstance(value, int) and value % divisor == rest
    raise UsageError(f"the predicate {show(predicate)} is unknown (there are: true, =, mod)")


def model_of(operations: Iterable[Operation], given: str | None = None) -> str:
    """The model that fits the steps of these transactions. If all only read, it is ``given``.

    Raises:
        UsageError: they use both lists and registers.
    """
    names = {name for it in operations for name, _, _ in as_steps(steps_of(it))} & _NAMES - {READ}
    if APPEND in names and len(names) > 1:
        raise UsageError("the transactions use both lists and registers. Record them separately")
    if APPEND in names or (not names and given == LIST_APPEND):
        return LIST_APPEND
    return RW_REGISTER if names <= {WRITE} else CLOSED_PREDICATE


def require_lists(operations: Iterable[Operation]) -> None:
    """Raises UsageError if no read returned a list, but some returned joined elements."""
    texts, elements = set[Value](), set[Value]()
    for name, _, value in (step for it in operations for step in as_steps(steps_of(it))):
        if name != READ:
            elements.update((value, str(value)))
        elif isinstance(value, tuple) and value:
            return
        elif isinstance(value, str):
            texts.add(value)
    if joined := sorted(map(show, texts - elements)):
        raise UsageError(f"the reads return texts like {joined[-1]:.40}. Record them as lists")


def with_empty_reads(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Gives commits without a result their calls as results, if nil there means an empty key.

    It does if other calls have answers, or if no write to the key had begun.
    """

    def lacks_result(op: Operation) -> bool:
        is_bare = op.outcome is Outcome.OK and op.result is None
        return is_bare and any(f == READ and got is None for f, _, got in as_steps(op.call.value))

    if not any(map(lacks_result, samples(operations))):
        return operations
    began: dict[Value, int] = {}
    if not has_answers_in_calls(operations):
        began = {key: op.start for op in reversed(operations) for key in changed_keys(op.call)}

    def found_nothing(op: Operation) -> bool:
        keys = (key for f, key, _ in as_steps(op.call.value) if f == READ)
        return lacks_result(op) and all(began.get(key, FOREVER) > (op.end or 0) for key in keys)

    return [replace(op, result=op.call.value) if found_nothing(op) else op for op in operations]


def checked(operations: Iterable[Operation]) -> Iterator[Operation]:
    """The transactions of a history. The key of an operation becomes part of its steps' keys.

    Raises:
        UsageError: an operation is not a transaction, or its answer does not fit its call.
    """
    for it in operations:
        if problem := _problem(it):
            raise UsageError(f"event {it.index} {problem}")
        scope = it.call.key
        if scope is not None:
            it = with_steps(it, ((name, (scope, key), value) for name, key, value in steps_of(it)))
        yield it


def _problem(operation: Operation) -> str | None:
    called: Any = operation.call.value or ()
    answered: Any = steps_of(operation)
    if operation.call.f not in (TXN, INIT):
        return f"is a {operation.call.f!r}, but isolation levels are checked for transactions"
    for steps in (called, answered):
        if not _are_steps(steps):
            return f"has {show(steps)[:60]} instead of a list of steps, such as [r 1 nil]"
    is_bare = operation.result is None and operation.outcome is Outcome.OK
    if is_bare and any(name not in WRITES and value is None for name, _, value in called):
        return "committed, but the answers of its reads are missing"
    if called is not answered and not _answers(called, answered):
        return f"has other steps in its answer than in its call: {show(answered)[:60]}"
    return None


def _answers(called: Sequence[Step], answered: Sequence[Step]) -> bool:
    """Whether two lists of steps differ only in the answers of reads."""
    for asked, got in zip(called, answered, strict=False):
        if asked != got and (asked[0] in WRITES or asked[0] != got[0] or asked[1] != got[1]):
            return False
    return len(called) == len(answered)


def _are_steps(steps: Value) -> bool:
    if not isinstance(steps, tuple):
        return False
    for step in steps:
        if not isinstance(step, tuple) or len(step) != 3 or step[0] not in _NAMES:
            return False
        if step[0] == SELECT and step[2] is not None and not _are_rows(step[2]):
            return False
    return True


def _are_rows(rows: Value) -> bool:
    return isinstance(rows, tuple) and all(isinstance(it, tuple) and len(it) == 2 for it in rows)
