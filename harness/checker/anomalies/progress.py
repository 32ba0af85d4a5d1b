"""Tells a loss from a backlog. Data is not lost while the system is still applying writes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.analysis.replicas import SETTLED_NS, answers
from harness.checker.anomalies.losses import successful
from harness.checker.anomalies.writes import WRITES, written_value
from harness.columns.selections import between, latest, of_form
from harness.core import findings
from harness.core.history.steps import READING, only_reads, steps_of
from harness.core.operations import History, Operation, Outcome
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult, Verdict


def unless_catching_up(result: CheckResult, history: History) -> CheckResult:
    """Makes a result undecided if data is only missing, and the last reads were still gaining data.

    This is only for promises that allow old data. All keys count, because a run repeats the final
    reads of all keys until the nodes have applied their logs.
    """
    if only_lack_data(result.anomalies) and history.timed and is_catching_up(history.operations):
        return as_catching_up(result)
    return result


def as_catching_up(result: CheckResult) -> CheckResult:
    """The result if the data that it lacks may still arrive."""
    words = (
        "the last reads lack acknowledged data, but the system was still catching up. Wait longer "
        "after the last write, in a run with a higher --recovery-timeout"
    )
    return replace(
        result, verdict=Verdict.UNKNOWN, reason=words, anomalies=(), figures={}, strength=None
    )


def only_lack_data(anomalies: Sequence[Anomaly]) -> bool:
    """Whether there are anomalies, and replicas that are behind could explain all of them."""
    severities = {findings.kind_of(anomaly.kind).severity for anomaly in anomalies}
    return bool(severities) and max(severities) <= findings.Severity.DIFFERENT


def is_catching_up(operations: Sequence[Operation]) -> bool:
    """Whether a replica returned newer data than ever before at the end, after all writes."""
    changes = of_form(operations, lambda op: op.outcome is not Outcome.FAIL and not _reads(op))
    reads = of_form(successful(operations), _reads)
    quiet_ns = max((change.end or change.start for change in latest(changes, "start")), default=0)
    reads = of_form(reads, lambda read: read.final) or between(reads, "start", low=quiet_ns + 1)
    written = _write_times(changes)
    seen: dict[tuple[Value, str], tuple[int, int]] = {}
    for read in reads:
        for key, value in answers(read):
            # Sets, lists and counters grow. A register gets the value of a later write.
            size = len(value) if isinstance(value, tuple) else value if type(value) is int else 0
            newness = written.get((key, value), size)
            newest, previous_ns = seen.get((key, read.node or read.who), (newness, 0))
            seen[key, read.node or read.who] = max(newest, newness), read.start
            # A run repeats its final reads after growing pauses, and its last round always counts.
            # In other histories, the data must have arrived shortly before the end.
            pause_ns = read.start - previous_ns
            recent_ns = max(SETTLED_NS, pause_ns) if read.final else SETTLED_NS - pause_ns
            if newness > newest and reads[-1].start - read.start < recent_ns:
                return True
    return False


def _reads(operation: Operation) -> bool:
    return only_reads(operation.call)


def _write_times(changes: Sequence[Operation]) -> dict[tuple[Value, Value], int]:
    """When each value was last written to its key."""
    times = {}
    for change in changes:
        if change.call.f in WRITES:
            times[change.call.key, written_value(change)] = change.start
        for f, key, value in steps_of(change.call):
            if f not in READING:
                times[key, value] = change.start
    return times
