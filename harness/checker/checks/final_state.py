"""Adds the losses that the final reads show to the result of a consistency level.

The search for a legal order does not find losses. For each key it stops at the first operation that
has no legal order, and this is usually a stale read. Levels below linearizability even allow every
final read to return old data. But a loss (:mod:`harness.checker.anomalies.losses`) violates every
level.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence, Set
from dataclasses import replace
from itertools import pairwise

from harness.checker.anomalies.losses import CATCH_UP_NS, KINDS, READ_BACK, as_final
from harness.checker.anomalies.progress import unless_catching_up
from harness.checker.anomalies.writes import WRITES, answered_reads
from harness.checker.checks import endings
from harness.checker.checks.linearizability import check, with_violations
from harness.checker.checks.stale_reads import delays
from harness.checker.explain.phrases import tells_state
from harness.checker.models.registry import ANY, loss_checks
from harness.columns.selections import between, by_key
from harness.core import findings
from harness.core.operations import PLAIN_READS, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult, Verdict

COUNTING_S = 5.0
"""The time limit for counting losses if the verdict does not depend on them, in seconds."""

PAUSE = 10
"""A pause is long if it takes this many times as long as all earlier calls on its key."""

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
    If a node that may have it was not asked, the verdict is unknown.
    """
    operations = evidence.history.operations
    if evidence.nodes:
        proven = _asked_everywhere(operations, {*evidence.nodes})
    else:
        operations, proven = _with_final_reads(operations)
        proven -= _usual_delays(operations)
        if evidence.history.timed and not any(it.final for it in evidence.history.operations):
            proven -= _too_early(evidence, operations, proven, limits)
    results = _checked(evidence, operations, proven, limits)
    if anomalies := (*_first(results, _AT_EVERY_LEVEL), *result.anomalies):
        broken = with_violations(result, anomalies)
        return broken if result.anomalies else unless_catching_up(broken, evidence.history)
    if result.verdict is not Verdict.VALID:
        return result
    unproven = {it.call.key for it in operations if it.final} - proven
    for other in results + _checked(evidence, operations, unproven, limits):
        if any(it.kind in _AT_EVERY_LEVEL for it in other.anomalies):
            words = (
                "the last reads lack data that was written before. It is lost, or the node that "
                "answered is behind. At the end, wait and then read each key from every node"
            )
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


def _too_early(
    evidence: Evidence, operations: Sequence[Operation], keys: Set[Value], limits: Limits
) -> set[Value]:
    """The keys whose last read may lack only what a correct replica has not got yet.

    Such a key shows no loss if its recent writes count as unanswered, and no recent read saw them.
    """
    last = {it.call.key: it for it in operations if it.final and it.outcome is Outcome.OK}
    settled: list[Operation] = []
    recent: set[Value] = set()
    for it in operations:
        read = last.get(it.call.key)
        if read is None or it is read or it.end is None or read.start - it.end >= CATCH_UP_NS:
            settled.append(it)
        elif it.outcome is Outcome.OK and not tells_state(it):
            settled.append(replace(it, outcome=Outcome.INFO, end=None))
            recent.add(it.call.key)
        elif it.call.f not in PLAIN_READS:
            settled.append(it)
    results = _checked(evidence, settled, recent & keys, limits) if recent & keys else []
    anomalies = (it for result in results for it in result.anomalies)
    return recent - {it.key for it in anomalies if it.kind in _AT_EVERY_LEVEL}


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


def _with_final_reads(operations: Sequence[Operation]) -> tuple[Sequence[Operation], set[Value]]:
    """Finds the final reads of a history that is not from a run. They began after all changes.

    A single old read of a register is no final read, because the history may simply end with it. If
    the test paused for long, only the reads after the pause are final.

    Returns:
        The operations with the process numbers of final reads, and the keys for which these reads
        can prove a loss.
    """
    changes = [it for it in operations if not _observes(it)]
    last = max((it.end or it.start for it in changes), default=-1)
    since = {key: _after_pauses(some, last) for key, some in by_key(operations).items()}
    late = [it for it in operations if it.start > since[it.call.key]]
    reads = by_key([it for it in late if it.outcome is Outcome.OK])
    final = proven = {key for key, some in reads.items() if len({it.process for it in some}) > 1}
    changed = {it.call.key for it in changes if it.outcome is Outcome.OK}
    registers = all(it.call.f in WRITES for it in changes)
    if changed <= reads.keys() and (len(changed) >= READ_BACK or not registers):
        final = changed | final
        if not any(_observes(it) and it.start <= since[it.call.key] for it in operations):
            # The test reads only to find lost data, as Jepsen's test of sets does.
            proven = final
    operations = [
        as_final(it) if it.start > since[it.call.key] and it.call.key in final else it
        for it in operations
    ]
    if nodes := {it.node for it in operations} - {None}:
        proven = _asked_everywhere(operations, nodes)
    return operations, proven


def _after_pauses(operations: Sequence[Operation], last: int) -> int:
    """The time ``last``, or the last later call of a key that a long pause follows."""
    for one, two in pairwise(between(operations, "start", low=last + 1)):
        if two.start - one.start > PAUSE * (one.start - operations[0].start):
            last = one.start
    return last


def _usual_delays(operations: Sequence[Operation]) -> set[Value]:
    """The registers whose final reads are not further behind than some earlier read was.

    Such a history may have ended before the nodes had the last writes.
    """
    if any(it.call.f not in PLAIN_READS | WRITES for it in operations):
        return set()
    behind: dict[Value, int] = {}
    usual = -1
    for key, some in by_key(operations).items():
        found = delays(some)
        written = max((it.end or it.start for it in some if it.call.f in WRITES), default=0)
        usual = max(usual, *(-1 if it.final else found.get(it.index, -1) for it in some))
        behind[key] = max(found.get(it.index, it.start - written) if it.final else 0 for it in some)
    return {key for key, delay in behind.items() if delay <= usual}


def _observes(operation: Operation) -> bool:
    """Whether an operation changes nothing: a read, or a dequeue that found nothing."""
    empty = operation.outcome is Outcome.OK and operation.result is None
    return operation.call.f in PLAIN_READS or (operation.call.f == "dequeue" and empty)
