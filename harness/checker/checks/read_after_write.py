"""The promise of quorum stores: a read reflects each write that was acknowledged before it.

Each read is judged alone. It may or may not reflect a write that overlaps it or has no answer,
whatever other reads have returned. It never reflects a refused write, or one that began after it.

A register may return the value of any such write, unless another one has replaced it. That one
began after its acknowledgement, and was acknowledged before the read began. A ``cas`` counts as a
write, because its comparison needs consensus.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import accumulate
from math import inf

from harness.checker.anomalies import writes
from harness.checker.anomalies.losses import successful
from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.checker.checks.counters import CounterCheck, initial_count
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.checks.linearizability import DOUBTFUL
from harness.checker.checks.sets import SetCheck
from harness.checker.models.registry import parse_model
from harness.checker.search.limits import Budget
from harness.columns.selections import by_key
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.isolation import describe_level
from harness.core.operations import PLAIN_READS, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value, freeze, show
from harness.core.verdict import READ_AFTER_WRITE, Anomaly, CheckResult, Verdict


class ReadAfterWriteCheck:
    """Finds reads that lack an acknowledged write, or have one that cannot have happened."""

    name = READ_AFTER_WRITE
    description = describe_level(READ_AFTER_WRITE)

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check.

        Raises:
            UsageError: the objects are no registers, sets or counters.
        """
        model = parse_model(evidence.model or "register")
        result = _checked(evidence, limits, model.init, has_old_data=False)
        if result.verdict is Verdict.INVALID and model.initial_states is not None:
            result = _checked(evidence, limits, model.init, has_old_data=True)
            if result.verdict is Verdict.VALID:
                figures = {**result.figures, DOUBTFUL: "there was data at first"}
                result = replace(result, figures=figures)
        return replace(result, checker=self.name)


def _checked(
    evidence: Evidence, limits: Limits, initial: object, *, has_old_data: bool
) -> CheckResult:
    history = evidence.history
    called = history.called().keys()
    if called <= writes.FUNCTIONS:
        return _Registers(freeze(initial), has_old_data=has_old_data).check(evidence, limits)
    if initial or not called <= {*PLAIN_READS, "add", "increment", "inc"}:
        raise UsageError(
            f"--promise {READ_AFTER_WRITE} is for registers, and for sets and counters without an "
            f"initial value. This history calls {', '.join(sorted(called))}."
        )
    answers = (read.result for read in writes.answered_reads(history.operations))
    counts = "add" not in called or any(isinstance(answer, int) for answer in answers)
    operations = [*map(_as_read_or_add, history.operations)]
    if has_old_data:
        without = _without_old_count if counts else _without_old_elements
        operations = [op for some in by_key(operations).values() for op in without(some)]
        operations.sort(key=lambda op: (op.start, op.index))
    plain = replace(evidence, history=replace(history, operations=operations))
    return (_Counters() if counts else _Sets()).check(plain, limits)


def _as_read_or_add(operation: Operation) -> Operation:
    call = operation.call
    if call.f in ("read", "add"):
        return operation
    if call.f in PLAIN_READS:
        return replace(operation, call=replace(call, f="read"))
    amount = 1 if call.value is None else call.value
    return replace(operation, call=replace(call, f="add", value=amount))


def _without_old_count(operations: Sequence[Operation]) -> Iterator[Operation]:
    old = initial_count(operations)
    for op in operations:
        yield replace(op, result=op.result - old) if isinstance(op.result, int) else op


def _without_old_elements(operations: Sequence[Operation]) -> Iterator[Operation]:
    """Removes the elements that all reads have, although no call can have added them in time."""
    reads = writes.answered_reads(operations)
    sets = [{*read.result} if isinstance(read.result, tuple) else set() for read in reads]
    first_ns = min((read.end or 0 for read in reads), default=0)
    early = (op for op in operations if op.outcome is not Outcome.FAIL and op.start <= first_ns)
    old = set.intersection(*sets or [set()]) - {op.call.value for op in early}
    for op in operations:
        if isinstance(op.result, tuple):
            yield replace(op, result=tuple(item for item in op.result if item not in old))
        elif op.call.value not in old:
            yield op


class _Sets(SetCheck):
    compares_reads = False


class _Counters(CounterCheck):
    compares_reads = False


class _Registers(KeyCheck):
    name = READ_AFTER_WRITE
    functions = writes.FUNCTIONS

    def __init__(self, initial: Value, *, has_old_data: bool) -> None:
        self._initial, self._has_old_data = writes.absent_if_empty(initial), has_old_data

    def judge(self, keys: Keys, history: History, budget: Budget) -> CheckResult:
        """Runs the check, in O(n log n) for n operations."""
        reads = len(writes.answered_reads(history.operations))
        delays: dict[int, int] = {}
        return result_of(
            self.name,
            (found for some in keys.values() for found in self._wrong(some, budget, delays)),
            f"{counted(reads, 'read')} of {counted(len(keys), 'key')}",
            None if reads else "nothing to check: no read succeeded",
            {"reads": reads, "keys": len(keys)},
            writes.losses(writes.endings(history.operations)),
            delays if history.timed else {},
        )

    def _wrong(
        self, operations: Sequence[Operation], budget: Budget, delays: dict[int, int]
    ) -> Iterator[Anomaly]:
        register = _Register([op for op in operations if op.call.f in writes.WRITES])
        initial = [] if self._has_old_data else [self._initial]
        for read in writes.answered_reads(operations):
            budget.check()
            value, source, last = (
                writes.read_value(read),
                register.source(read),
                register.last(read),
            )
            if source and (last is None or _end(source) >= last.start):
                continue
            if last is None and (not initial or value in initial):
                initial = [value]
                continue
            words = f"{read.who.capitalize()} read {show(read.result)}{in_key(read.call.key)}"
            if last and (source or value is None or value in initial):
                delays[read.index] = read.start - (last.end or 0)
                words += f", although the later {last.words()} had been acknowledged before."
                yield anomaly(findings.STALE_READ, words, [*filter(None, [source]), last, read])
            else:
                yield _unwritten(read, words, register.writers.get(value))


def _unwritten(read: Operation, words: str, write: Operation | None) -> Anomaly:
    if write is None:
        return anomaly(findings.READ_UNWRITTEN, f"{words}, which was never written.", [read])
    if write.outcome is Outcome.FAIL:
        words += ", although its write had been refused."
        return anomaly(findings.READ_FAILED_WRITE, words, [write, read])
    return anomaly(findings.READ_FROM_THE_FUTURE, f"{words} before its write began.", [write, read])


class _Register:
    """The writes of one key. ``writers`` has the first one of each value."""

    def __init__(self, changes: Sequence[Operation]) -> None:
        changes = sorted(changes, key=_start)
        self.writers: Mapping[Value, Operation] = {
            writes.written_value(write): write for write in reversed(changes)
        }
        self._done = sorted(successful(changes), key=_end)
        self._last = [*accumulate(self._done, _later)]
        self._sources: dict[Value, list[Operation]] = {}
        for write in (write for write in changes if write.outcome is not Outcome.FAIL):
            same = self._sources.setdefault(writes.written_value(write), [])
            if not same or _end(write) > _end(same[-1]):
                same.append(write)

    def last(self, read: Operation) -> Operation | None:
        """Of the writes that were acknowledged before a read, the one that began last."""
        count = bisect_left(self._done, read.start, key=lambda write: write.end or 0)
        return self._last[count - 1] if count else None

    def source(self, read: Operation) -> Operation | None:
        """Of the writes that can have given a read its value, the one that ended last."""
        same = self._sources.get(writes.read_value(read), [])
        count = bisect_right(same, _end(read), key=_start)
        return same[count - 1] if count else None


def _later(one: Operation, other: Operation) -> Operation:
    return max(one, other, key=_start)


def _start(operation: Operation) -> int:
    return operation.start


def _end(operation: Operation) -> float:
    return inf if operation.end is None else operation.end
