"""Adds the losses that the final reads show to the result of a consistency level.

The search for a legal order does not find losses. For each key it stops at the first operation that
has no legal order, and this is usually a stale read. Levels below linearizability even allow every
final read to return old data. But a loss (:mod:`harness.checker.anomalies.losses`) violates every
level.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence, Set
from dataclasses import replace

from harness.checker.anomalies.losses import (
    KINDS,
    as_final,
    had_time,
    latest_at_each_node,
    question_of_last_reads,
    successful,
)
from harness.checker.anomalies.progress import (
    as_catching_up,
    is_catching_up,
    only_lack_data,
    unless_catching_up,
)
from harness.checker.anomalies.results import of_key
from harness.checker.anomalies.writes import answered_reads
from harness.checker.checks import endings
from harness.checker.checks.linearizability import check, with_violations
from harness.checker.models.registry import ANY, loss_checks
from harness.columns.selections import by_key, samples
from harness.core import findings
from harness.core.operations import PLAIN_READS, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult, Verdict

COUNTING_S = 5.0
"""The time limit for counting losses if the verdict does not depend on them, in seconds."""

_AT_EVERY_LEVEL = KINDS - {findings.MISSING}

_AT_THE_END = {
    findings.STALE_READ: findings.LOST_WRITE,
    findings.CONTRADICTORY_READS: findings.LOST_ADDITION,
}
"""The finding about a read → the finding if all final reads have its answer."""


def lost(evidence: Evidence, keys: Collection[Value], limits: Limits) -> Sequence[Anomaly]:
    """The first loss of each kind. ``keys`` are those that may not be linearizable."""
    return _first([*_counted(evidence, limits.at_most(COUNTING_S), keys)], KINDS)


def with_losses(result: CheckResult, evidence: Evidence, limits: Limits) -> CheckResult:
    """Adds the losses to the result of a level below linearizability.

    At these levels, a node may return old data. So data counts as lost only if no node returns it.
    The verdict is unknown if a node that may have it was not asked, or if it depends on whether the
    last reads are final.
    """
    history = evidence.history
    if evidence.origin != "file" or not any(it.final for it in samples(history.operations)):
        return _with_losses(result, evidence, limits)
    # The marks of one key say nothing about the last reads of another.
    marked = {it.call.key for it in history.operations if it.final}
    results = []
    for is_marked in (True, False):
        if some := [it for it in history.operations if (it.call.key in marked) == is_marked]:
            part = replace(evidence, history=replace(history, operations=some))
            results.append(_with_losses(result, part, limits))
    return max(results, key=lambda it: (len(it.anomalies), it.verdict is Verdict.UNKNOWN))


def _with_losses(result: CheckResult, evidence: Evidence, limits: Limits) -> CheckResult:
    history = evidence.history
    operations = history.operations
    is_run = evidence.origin == "run" and bool(evidence.nodes)
    is_marked = evidence.last_reads != "final" and (
        is_run or any(it.final for it in samples(operations))
    )
    if is_marked:
        proven = _asked_everywhere(operations, {*evidence.nodes} or _named_nodes(operations))
    else:
        operations = _with_last_reads_as_final(operations)
        proven = {
            key
            for key, some in by_key(operations).items()
            if evidence.last_reads == "final"
            or _ends_with_marks(some, history.marked_final)
            or _has_overtaken(some, {*evidence.nodes}, timed=history.timed)
        }
    results = _checked(evidence, operations, proven, limits)
    if anomalies := (*_first(results, _AT_EVERY_LEVEL), *result.anomalies):
        broken = with_violations(result, anomalies)
        if result.anomalies or not is_marked:
            return broken
        if evidence.origin != "file":
            return unless_catching_up(broken, history)
        if not (history.timed and only_lack_data(anomalies)):
            return broken
        keys = by_key(operations)
        settled = {key for key in proven if not is_catching_up(keys[key])}
        if settled == proven:
            return broken
        certain = _first(_checked(evidence, operations, settled, limits), _AT_EVERY_LEVEL)
        return with_violations(result, tuple(certain)) if certain else as_catching_up(broken)
    if result.verdict is not Verdict.VALID:
        return result
    if is_marked or evidence.last_reads is None:
        unproven = {it.call.key for it in operations if it.final} - proven
        results += _checked(evidence, operations, unproven, limits)
    for other in results:
        if losses := _first([other], _AT_EVERY_LEVEL):
            words = _why_unproven(losses[0].key, is_marked=is_marked)
            return replace(result, verdict=Verdict.UNKNOWN, reason=words)
        if other.limit is not None:
            words = f"it was not decided whether data is lost (limit: {other.limit})"
            return replace(result, verdict=Verdict.UNKNOWN, reason=words, limit=other.limit)
    return result


def _checked(
    evidence: Evidence, operations: Sequence[Operation], keys: Set[Value], limits: Limits
) -> list[CheckResult]:
    """Looks for losses in the reads of some keys."""
    some = [it for it in operations if it.call.key in keys or not _observes(it)]
    part = replace(evidence, history=History(some, timed=evidence.history.timed))
    counted = [*_counted(part, limits)]
    found = any(it.kind in _AT_EVERY_LEVEL for other in counted for it in other.anomalies)
    return counted if found else [*counted, _by_model(part, limits)]


def _why_unproven(key: Value, *, is_marked: bool) -> str:
    if is_marked:
        return (
            "the last reads lack data that was written before. It is lost, or the node that "
            "answered is behind. At the end, wait and then read each key from every node"
        )
    return question_of_last_reads(f"the last reads{of_key(key)} lack data that was written before")


def _first(results: Sequence[CheckResult], kinds: Set[str]) -> Sequence[Anomaly]:
    """The first anomaly of each of the ``kinds`` in some results."""
    first: dict[str, Anomaly] = {}
    for anomaly in (it for result in results for it in result.anomalies if it.kind in kinds):
        first.setdefault(anomaly.kind, anomaly)
    return [*first.values()]


def _counted(
    evidence: Evidence, limits: Limits, keys: Collection[Value] | None = None
) -> Iterator[CheckResult]:
    """Runs the loss checks of the model, unless an option may change what a read of nil means."""
    model = (evidence.model or "").removesuffix(f":initial={ANY}")
    return endings.checked(
        () if ":" in model else loss_checks(model), evidence.history, keys, limits
    )


def _by_model(evidence: Evidence, limits: Limits) -> CheckResult:
    """Finds losses with any model: all final reads of a key agree, and their answer is too old."""
    history = evidence.history
    final = by_key([it for it in answered_reads(history.operations) if it.final])
    agreed = {key for key, reads in final.items() if len({it.result for it in reads}) == 1}
    kept = [
        it
        for it in history.operations
        if it.call.key in agreed
        and it.outcome is not Outcome.FAIL
        and (it.final or it.call.f not in PLAIN_READS)
    ]
    assert evidence.model is not None
    found = check(
        replace(history, operations=kept), evidence.model, limits=limits, levels="unless lost"
    )
    anomalies = (replace(it, kind=_AT_THE_END.get(it.kind, it.kind)) for it in found.anomalies)
    return replace(found, anomalies=tuple(anomalies))


def _asked_everywhere(operations: Sequence[Operation], nodes: Set[str | None]) -> set[Value]:
    """The keys that the final reads asked for at every node.

    A node that refused all final reads does not count, because clients get no data from it.
    """
    final = [it for it in operations if it.final]
    refusing = {it.node for it in final} - {it.node for it in final if it.outcome is Outcome.OK}
    asked = by_key(final).items()
    return {key for key, reads in asked if {it.node for it in reads} >= nodes - refusing}


def _named_nodes(operations: Sequence[Operation]) -> set[str | None]:
    return {it.node for it in operations if it.node is not None}


def _with_last_reads_as_final(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Marks the last reads of each key, if they began after its last acknowledged change."""
    last: set[int] = set()
    for done in by_key(successful(operations)).values():
        since = max((it.end or 0 for it in done if not _observes(it)), default=-1)
        reads = [it for it in done if _observes(it) and it.start > since]
        last.update(it.index for it in latest_at_each_node(reads))
    return [as_final(it) if it.index in last else it for it in operations]


def _ends_with_marks(operations: Sequence[Operation], marked: Set[int]) -> bool:
    """Whether a key has last reads, and the file marks all of them as final."""
    last = {it.index for it in operations if it.final}
    return bool(last) and last <= marked


def _has_overtaken(operations: Sequence[Operation], nodes: Set[str | None], *, timed: bool) -> bool:
    """Whether the last reads of a set or a list, at all of its nodes, prove a loss."""
    reads = [it for it in answered_reads(operations) if isinstance(it.result, tuple)]
    last = [it for it in reads if it.final]
    if not last or not _asked_everywhere(operations, nodes or _named_nodes(operations)):
        return False
    additions = [it for it in successful(operations) if not _observes(it)]
    at_end = _elements(last)
    ever = _elements(reads)
    newest = max((it.start for it in additions if it.call.value in at_end), default=-1)
    unread = (it for it in additions if it.call.value not in ever)
    return any((it.end or 0) < newest and had_time(it, last[-1], timed=timed) for it in unread)


def _elements(reads: Sequence[Operation]) -> set[Value]:
    return {element for it in reads if isinstance(it.result, tuple) for element in it.result}


def _observes(operation: Operation) -> bool:
    """Whether an operation changes nothing: a read, or a dequeue that found nothing."""
    empty = operation.outcome is Outcome.OK and operation.result is None
    return operation.call.f in PLAIN_READS or (operation.call.f == "dequeue" and empty)
