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
    transactions = of_form(record.history.operations, lambda it: it.call.f == TXN)
    writers = of_form(transactions, lambda it: bool(changed_keys(it.call)))
    others = of_form(writers, lambda it: it.outcome is not Outcome.OK)
    committed = len(writers) - len(others)
    if committed < MIN_COMMITTED_SHARE * len(writers):
        errors = Counter(it.error for it in others)
        ((error, count),) = errors.most_common(1)
        return (
            f"only {committed:,} of {len(writers):,} transactions that write committed "
            f"({count:,} × {error})"
        )
    readers = of_form(transactions, lambda it: any(f in READING for f, _, _ in steps_of(it.call)))
    # Final reads see no concurrent transactions. They suffice only if no other reads were planned.
    load = [] if record.plan and record.plan.script else of_form(readers, lambda it: not it.final)
    if writers and not any(map(_saw_another, load or readers)):
        return f"no read {'of the load ' if load else ''}saw a write of another transaction"
    done = len(of_form(transactions, lambda it: it.outcome is Outcome.OK and not it.final))
    if transactions and done < MIN_COMMITTED and (record.plan is None or record.plan.follows):
        return f"only {done} transactions of the load committed, fewer than {MIN_COMMITTED}"
    return ""


def _saw_another(transaction: Operation) -> bool:
    """Whether a transaction committed, and read a value that it had not written itself."""
    own: set[tuple[Value, Value]] = set()
    for f, key, value in as_steps(transaction.result) if transaction.outcome is Outcome.OK else ():
        if f not in READING:
            own.add((key, value))
        elif value is not None:
            items = value if isinstance(value, tuple) else (value,)
            if not own.issuperset(items if f == SELECT else ((key, it) for it in items)):
                return True
    return False
