"""Decides whether the transactions of a run tested enough (see :mod:`.adequacy`)."""

from __future__ import annotations

from collections import Counter

from harness.columns.selections import of_form
from harness.core.history.steps import READING, as_steps, changed_keys, steps_of
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.core.transactions import SELECT, TXN
from harness.core.values import Value

MIN_COMMITTED_SHARE = 0.05
"""If a smaller share of the transactions that write commits, the run is inconclusive.

A database that aborts nearly everything keeps every isolation level.
"""

MIN_COMMITTED = 100
"""If fewer transactions of a generated load commit, the run is inconclusive."""


def doubt(record: RunRecord) -> str:
    """A message that too few transactions committed, or that none saw another one. Else empty."""
    transactions = of_form(record.history.operations, lambda op: op.call.f == TXN)
    writers = of_form(transactions, lambda op: bool(changed_keys(op.call)))
    uncommitted = of_form(writers, lambda op: op.outcome is not Outcome.OK)
    committed = len(writers) - len(uncommitted)
    if committed < MIN_COMMITTED_SHARE * len(writers):
        errors = Counter(op.error for op in uncommitted)
        ((error, count),) = errors.most_common(1)
        return (
            f"only {committed:,} of {len(writers):,} transactions that write committed "
            f"({count:,} × {error})"
        )
    readers = of_form(transactions, lambda op: any(f in READING for f, _, _ in steps_of(op.call)))
    # Final reads see no concurrent transactions. They suffice only if no other reads were planned.
    load_readers = (
        [] if record.plan and record.plan.script else of_form(readers, lambda op: not op.final)
    )
    if writers and not any(map(_saw_another, load_readers or readers)):
        return f"no read {'of the load ' if load_readers else ''}saw a write of another transaction"
    done = len(of_form(transactions, lambda op: op.outcome is Outcome.OK and not op.final))
    if transactions and done < MIN_COMMITTED and (record.plan is None or record.plan.follows):
        return f"only {done} transactions of the load committed, fewer than {MIN_COMMITTED}"
    return ""


def _saw_another(transaction: Operation) -> bool:
    """Whether a transaction committed, and read a value that it had not written itself."""
    if transaction.outcome is not Outcome.OK:
        return False
    own_writes: set[tuple[Value, Value]] = set()
    for f, key, value in as_steps(transaction.result):
        if f not in READING:
            own_writes.add((key, value))
        elif value is not None:
            items = value if isinstance(value, tuple) else (value,)
            pairs_read = items if f == SELECT else ((key, item) for item in items)
            if not own_writes.issuperset(pairs_read):
                return True
    return False
