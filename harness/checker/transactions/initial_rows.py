"""Finds the data that a database may have had before the first recorded transaction.

For lists, or if other keys began empty, a history with such rows is at best undecided.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice, takewhile
from math import inf
from typing import NamedTuple

from harness.checker.anomalies.losses import successful
from harness.checker.transactions.joins import Index, padded
from harness.checker.transactions.projection import written
from harness.checker.transactions.steps import checked, list_of, rows_of, steps_of, with_steps
from harness.checker.transactions.table import transactions_of
from harness.columns.codes import NIL
from harness.columns.selections import between, samples
from harness.core.findings import GARBAGE_READ
from harness.core.history.steps import changed_keys
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.transactions import INIT, LIST_APPEND, READ, SELECT, WRITE
from harness.core.units import FOREVER
from harness.core.values import Value, show
from harness.core.verdict import CheckResult

_NAMED = 3


class Assumed(NamedTuple):
    """The transactions if there was initial data, and this data in words.

    ``likely`` means that the history may pass with this assumption. ``is_blank`` means that all
    values are 0 or empty.
    """

    operations: Sequence[Operation]
    words: str
    likely: bool
    is_blank: bool = False


def initial_rows(history: History, result: CheckResult, *, lists: bool) -> Assumed | None:
    """The initial data that may explain the violations in ``result``. None if there is none."""
    if INIT in history.called() or history.sessions_only:
        return None
    nothing = (None, ()) if lists else (None,)
    empty = any(answer in nothing for _, answer in _reads(samples(history.operations)))
    if empty and not _may_be_initial(history, result, lists=lists):
        return None
    if not (GARBAGE_READ in result.figures if lists else reads_too_early(history)):
        return None
    transactions = [*checked(history.operations)]
    rows = _beginnings(transactions) if lists else _values(transactions, empty=empty)
    if not rows:
        return None
    words = ", ".join(f"key {show(it)} held {show(rows[it]):.40}" for it in islice(rows, _NAMED))
    words += " at first" + (f" ({len(rows):,} keys in all)" if len(rows) > _NAMED else "")
    if lists:
        return Assumed([_without(rows, it) for it in transactions], words, likely=False)
    steps = tuple((WRITE, *it) for it in rows.items())
    first, index = transactions[0], max(it.index for it in transactions) + 1
    call = Call(INIT, None, steps)
    init = Operation(index, first.process, call, Outcome.OK, first.start, first.start, steps)
    unwritten = rows.items() - written(step for it in transactions for step in steps_of(it))
    likely = not empty and {*rows.values()} == {value for _, value in unwritten}
    return Assumed([init, *transactions], words, likely, not any(rows.values()))


def _reads(transactions: Sequence[Operation]) -> Iterator[tuple[Value, Value]]:
    """The key and the answer of each read."""
    for name, key, value in (step for it in successful(transactions) for step in steps_of(it)):
        yield from rows_of(value) if name == SELECT else [(key, value)] * (name == READ)


def reads_too_early(history: History) -> bool:
    """Whether a read returned a value other than nil before any write of it had begun.

    Raises:
        UsageError: an operation is not a transaction.
    """
    table = transactions_of(history.operations)
    writes, reads = table.is_write, ~table.is_write & (table.value != NIL)
    first = Index(table.key[writes], table.value[writes]).find(table.key[reads], table.value[reads])
    began = padded(table.calls.start[table.owner[writes]], FOREVER)[first]
    return bool((table.calls.end[table.owner[reads]] < began).any())


def _may_be_initial(history: History, result: CheckResult, *, lists: bool) -> bool:
    """Whether a value was read but never written, and its key was not empty before."""
    for anomaly in result.anomalies:
        if anomaly.kind == GARBAGE_READ:
            before = between(history.operations, "start", high=anomaly.at_ns or 0)
            table = transactions_of(before, LIST_APPEND if lists else None)
            is_empty = table.value == NIL if table.lists is None else table.lists.length == 0
            is_own = table.key == table.key_numbers.get(anomaly.key, -1)
            return not (is_own & is_empty & ~table.is_write).any()
    return GARBAGE_READ in result.figures


def _first_commits(transactions: Sequence[Operation]) -> Mapping[Value, float]:
    """When the first commit to each key ended. Infinite for all other keys."""
    changed: dict[Value, float] = defaultdict(lambda: inf)
    for it in successful(transactions):
        for key, _ in written(steps_of(it)):
            changed[key] = min(changed[key], it.end or 0)
    return changed


def _values(transactions: Sequence[Operation], *, empty: bool) -> Mapping[Value, Value]:
    """The first value of each register that had one. ``empty``: whether some registers had none.

    A value counts if it was read before the first commit to its key. If it was written later, its
    reader or an earlier commit must have replaced it, as when a balance returns to its first value.
    If no register was empty, these values and an unexplained 0 count for the other registers too.
    """
    began: dict[tuple[Value, Value], int] = {}
    changed = _first_commits(transactions)
    for it in transactions:
        for row in written(steps_of(it)):
            began.setdefault(row, it.start)
    early: set[tuple[Value, Value]] = set()
    unexplained: dict[Value, list[Value]] = defaultdict(list)
    for it in transactions:
        for key, value in _reads([it]):
            if (it.end or 0) < began.get((key, value), inf):
                unexplained[key].append(value)
                replaced = changed[key] <= began.get((key, value), inf)
                if (replaced or key in changed_keys(it.call)) and it.start <= changed[key]:
                    early.add((key, value))
    zero = [0] if any(0 in it for it in unexplained.values()) else []
    usual = set() if empty else {*zero, *(value for _, value in early)}
    possible = (it for it in _reads(transactions) if it in early or it[1] in usual)
    rows: dict[Value, Value] = {}
    for key, value in sorted(possible, key=lambda it: (it in began, it not in early)):
        rows.setdefault(key, value)
    return {key: it for key, it in rows.items() if None not in unexplained[key]}


def _beginnings(transactions: Sequence[Operation]) -> Mapping[Value, Value]:
    """The elements that were never appended, if all reads of each list begin with the same ones.

    If only some lists have such elements, one of them must have been read before its first commit.
    """
    appended = written(step for it in transactions for step in steps_of(it))

    def unwritten(key: Value, elements: Iterable[Value]) -> tuple[Value, ...]:
        return tuple(takewhile(lambda it: (key, it) not in appended, elements))

    found = [(key, unwritten(key, list_of(answer))) for key, answer in _reads(transactions)]
    rows, changed = dict(found), _first_commits(transactions)
    if len(found) < 2 or any(it != rows[key] for key, it in found):
        return {}
    early = (rows[key] for it in transactions for key, _ in _reads([it]) if it.start < changed[key])
    return {key: it for key, it in rows.items() if it} if all(rows.values()) or any(early) else {}


def _without(beginnings: Mapping[Value, Value], transaction: Operation) -> Operation:
    steps = (
        (name, key, list_of(value)[len(list_of(beginnings.get(key))) :] if name == READ else value)
        for name, key, value in steps_of(transaction)
    )
    return with_steps(transaction, steps)
