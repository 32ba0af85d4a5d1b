"""Rules for the likely cause of a violated isolation level."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import count

from harness.checker.transactions.steps import WRITES, steps_of
from harness.core import findings
from harness.core.features import sql_databases
from harness.core.findings import Severity, kind_of
from harness.core.isolation import level_words
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.transactions import APPEND
from harness.core.verdict import Anomaly, Verdict


def weaker_than_promised(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the database kept the level that it was asked for, but the promise is stronger."""
    if kind_of(anomaly.kind).severity is Severity.LOST:  # No level allows that.
        return None
    asked = record.plan.spec.isolation if record.plan else ""
    url = record.plan.spec.sql if record.plan else ""
    documented = sql_databases().dialect(url).promise(asked) if url else asked
    for result in record.results:
        if anomaly not in result.anomalies:
            continue
        if result.strength and result.strength.levels.get(documented) is Verdict.VALID:
            words = (
                f"The database was asked for {level_words(asked)}, which allows this. The promise "
                f"is {level_words(result.checker)}."
            )
            return Cause(evidence=(words,))
    return None


def in_single_steps(record: RunRecord, anomaly: Anomaly) -> tuple[RunRecord, Anomaly]:
    """A run in which each step is an operation, so that the rules for single keys apply to it.

    The anomaly becomes a loss, a duplicate or a stale read. For other kinds, nothing changes.
    """
    kinds = [edge.kind for edge in anomaly.cycle]
    misses = [edge for edge in anomaly.cycle if edge.kind.endswith("rw")]
    is_stale = len(misses) == 1 and ("realtime" in kinds or "process" in kinds)
    is_lost = bool(anomaly.transactions) and kind_of(anomaly.kind).severity is Severity.LOST
    is_twice = bool(anomaly.transactions) and anomaly.kind == findings.DUPLICATE_ELEMENTS
    # Without nodes and faults there are no causes, and a recorded history can be very long.
    if record.plan is None or not (is_stale or is_lost or is_twice):
        return record, anomaly
    indexes = count()
    steps = {call.index: [*_steps(call, indexes)] for call in record.history.operations}
    history = History(tuple(step for own in steps.values() for step in own))
    single = replace(anomaly, operations=(), culprit=None, transactions=(), cycle=())
    named = [step for index in anomaly.operations for step in steps.get(index, ())]
    if is_twice:
        shown = {step for transaction in anomaly.transactions for step in transaction.steps}
        appends = (
            step.index for step in named if (step.call.f, step.call.key, step.call.value) in shown
        )
        single = replace(single, kind=findings.DUPLICATE_ELEMENT, operations=tuple(appends))
    if is_stale:
        reader = misses[0].before
        read = next(step for step in steps[reader] if step.call.f == "read")
        before = tuple(
            step.index for step in named if step.end is not None and step.end < read.start
        )
        single = replace(single, kind=findings.STALE_READ, operations=before, culprit=read.index)
    return replace(record, history=history, model=None), single


def _steps(transaction: Operation, indexes: Iterator[int]) -> Iterator[Operation]:
    """Yields each step of a transaction as an operation with the transaction's times."""
    is_answered = transaction.outcome is Outcome.OK
    for name, key, value in steps_of(transaction):
        call = Call("append" if name == APPEND else "write", key, value)
        result = None
        if name not in WRITES:
            call = Call("read", key)
            result = value if is_answered else None
        yield replace(transaction, index=next(indexes), call=call, result=result)
