"""Rules for requests that took effect twice or despite a refusal, and for expired locks."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from harness.analysis.operation_context import (
    acknowledged_changes,
    end_of,
    named_by,
    role_at,
)
from harness.checker.anomalies.results import counted, listed
from harness.checker.causes.losses import (
    ACCIDENT,
)
from harness.checker.checks.locks import LeaseCheck
from harness.core import findings
from harness.core.effects import DESTROYED_ANSWERS, Effect
from harness.core.faults import FaultRecord
from harness.core.history.steps import only_reads
from harness.core.operations import MISMATCH, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.results.likeness import Likeness, is_repetition
from harness.core.run import RunRecord
from harness.core.units import SECOND, show_ms
from harness.core.values import Value
from harness.core.verdict import REPEATED, Anomaly, Verdict
from harness.core.walks import long_name, short_name

TWICE = (findings.SURPLUS, findings.DUPLICATE_ELEMENT, findings.DUPLICATE, findings.DELIVERED_TWICE)
"""Violations that occur when a request takes effect twice."""

EXPIRED = (
    findings.TWO_HOLDERS,
    findings.TWO_HOLDERS_OF_ONE_LOCK,
    findings.LOCK_LOST,
    findings.RELEASE_WITHOUT_LOCK,
)
"""Violations that occur when a lock expires."""

RETRY_NS = 100_000_000
"""Clients hardly ever send a request again after a shorter wait for the answer."""

_SUMS = (findings.SURPLUS, findings.TOO_MANY_INCREMENTS)
_ADVICE = (
    "Switch off the driver's retries. If the system promises to recognise repeated requests, this "
    "is its bug."
)


def applied_twice(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a client sent a request again, so the log contains it twice."""
    if anomaly.kind not in TWICE:
        return None
    on_key = [call for call in acknowledged_changes(record) if call.call.key == anomaly.key]
    by_position: dict[Value, Operation] = {
        call.position: call for call in on_key if call.position is not None
    }
    # Each pair has the two positions in the log at which one request stands.
    figures = (result.figures.get(REPEATED) for result in record.results)
    pairs = [pair for figure in figures if isinstance(figure, tuple) for pair in figure]
    for pair in pairs:
        first, second = pair if isinstance(pair, tuple) else (None, None)
        request = by_position.get(second, by_position.get(first))
        if request is not None and request.start <= (anomaly.at_ns or 0):
            active = [long_name(fault) for fault in record.faults if fault.in_force(request.start)]
            during = f" during {listed(active)}" if active else ""
            words = (
                f"“{request.words()}” was sent again after no answer had come{during}. The log "
                f"has it twice, as entries {first} and {second}, and it took effect both times."
            )
            return Cause(causes.APPLIED_TWICE, request.node, request.start, (words,))
    return None


def sent_again(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the requests that took effect twice are those that waited longest for an answer."""
    if anomaly.kind not in (findings.DUPLICATE_ELEMENT, findings.DELIVERED_TWICE):
        return None

    def waited_ns(item: Operation) -> float:
        return inf if item.end is None else item.end - item.start

    additions = [call for call in record.history.operations if call.call.function.blind]
    longest_waits: list[float] = []
    for violation in _of_same_kind(record, anomaly) or [anomaly]:
        # An anomaly names only the first addition of an element that was added several times.
        named = {call.call for call in named_by(record, violation)}
        if waits := [waited_ns(call) for call in additions if call.call in named]:
            longest_waits.append(max(waits))
    least_ns = min(longest_waits, default=0)
    slow_additions = sum(waited_ns(call) >= least_ns for call in additions)
    slow_share = slow_additions / max(1, len(additions))
    if least_ns < RETRY_NS or slow_share ** len(longest_waits) > ACCIDENT:
        return None
    how = "got no answer"
    if least_ns != inf:
        how = f"waited {show_ms(int(least_ns))} or longer for an answer"
    words = (
        f"What took effect twice are requests that {how}. The client, its library or a node "
        f"probably sent them again. {_ADVICE}"
    )
    return Cause(causes.APPLIED_TWICE, None, anomaly.at_ns, (words,))


def refused_repetition(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: each value that is there twice also had a refused call, which may be the second."""
    if anomaly.kind not in (findings.DUPLICATE_ELEMENT, findings.DUPLICATE):
        return None
    failed = [call for call in record.history.operations if call.outcome is Outcome.FAIL]

    def refusal(violation: Anomaly) -> Operation | None:
        named = named_by(record, violation)
        asked = {call.call for call in named if call.call.function.changes}
        until_ns = max(map(end_of, named), default=0)
        return next((one for one in failed if one.call in asked and one.start <= until_ns), None)

    refused = refusal(anomaly)
    if not (refused and all(map(refusal, _of_same_kind(record, anomaly)))):
        return None
    words = (
        f"A refused request may have taken effect. “{refused.words()}” on {refused.call.key} was "
        f"refused at {show_ms(end_of(refused))}, and no value without a refusal is there twice."
    )
    return Cause(node=refused.node, evidence=(words,))


def retried(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: something took effect twice, and the clients repeat requests."""
    is_twice = anomaly.kind in (*TWICE, *_SUMS, findings.DUPLICATE_ELEMENTS)
    words = _retries(record, anomaly) if is_twice else ""
    if not words:
        return None
    return Cause(causes.APPLIED_TWICE, evidence=(f"{words} {_ADVICE}",))


def perhaps_retried(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a repeated change can also look like old data, or like a refusal that took effect."""
    is_gone = anomaly.kind in (findings.LOST_ELEMENT, findings.LOST_ADDITION)
    words = "" if is_gone else _retries(record, anomaly)
    if not words:
        return None
    words += " A change in this violation may have been repeated. Run again without retries."
    return Cause(evidence=(words,))


def _retries(record: RunRecord, anomaly: Anomaly) -> str:
    """A sentence if a fault destroyed more answers than calls failed.

    Each violation of the kind must have a change that ran during such a fault.
    """
    hiding_faults = [(fault, words) for fault in record.faults if (words := _hidden(record, fault))]

    def evidence(violation: Anomaly) -> str:
        changes = _changes_behind(record, violation)
        return next((words for fault, words in hiding_faults if _during(fault, changes)), "")

    fits_all = hiding_faults and all(map(evidence, _of_same_kind(record, anomaly)))
    return evidence(anomaly) if fits_all else ""


def _of_same_kind(record: RunRecord, anomaly: Anomaly) -> list[Anomaly]:
    every = (other for result in record.results for other in result.anomalies)
    return [other for other in every if is_repetition(anomaly.kind, other.kind, Likeness.SAME_KIND)]


def _hidden(record: RunRecord, fault: FaultRecord) -> str:
    """A sentence if the clients have hidden the loss of answers."""
    destroyed = fault.healed.figures.get(DESTROYED_ANSWERS)
    if not (destroyed and isinstance(destroyed, int)):
        return ""
    # A call without an end has failed within its time-out.
    timeout_ns = record.plan.spec.operation_timeout_s * SECOND if record.plan else inf
    failed = sum(
        not _is_answered(call)
        for call in record.history.operations
        if call.start <= (fault.ended_ns or inf)
        and fault.asked_ns <= (call.end or call.start + timeout_ns)
    )
    if failed >= destroyed:
        return ""
    return (
        f"The client or its driver seems to retry: {short_name(fault)} destroyed "
        f"{counted(destroyed, 'answer')}, but {counted(failed, 'call')} failed."
    )


def _is_answered(call: Operation) -> bool:
    return call.outcome is Outcome.OK or call.error == MISMATCH


def _during(fault: FaultRecord, calls: Iterable[Operation]) -> list[Operation]:
    spans = fault.spans(Effect.ANSWERS_LOST)
    return [
        call for call in calls if any(span.overlaps(call.start, call.end or inf) for span in spans)
    ]


def _changes_behind(record: RunRecord, anomaly: Anomaly) -> list[Operation]:
    """The changes that a proof names, and equal ones that began before its end.

    For a wrong sum, all earlier changes of the key count, because each is part of the sum.
    """
    named = named_by(record, anomaly)
    until_ns = max(map(end_of, named), default=0)
    asked = {call.call for call in named}
    return [
        call
        for call in record.history.operations
        if call.start <= until_ns
        and (call.call.key == anomaly.key if anomaly.kind in _SUMS else call.call in asked)
        and not only_reads(call.call)
    ]


def expired_lock(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a client lost its lock, but all fencing tokens are correct, as with leases."""
    if anomaly.kind not in EXPIRED or not record.history.called().keys() <= LeaseCheck.functions:
        return None
    if LeaseCheck().check(Evidence(record.history), Limits()).verdict is not Verdict.VALID:
        return None
    option = "--workload" if record.plan else "--model"
    words = (
        "The lock expired or was lost. All fencing tokens grew correctly. If your locks may "
        f"expire, pass {option} lease."
    )
    return Cause(causes.EXPIRED_LOCK, None, anomaly.at_ns, (words,))


def refused_but_applied(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a leader refused a request when it stepped down, but the request took effect.

    This is possible because other nodes had already received the request.
    """
    for call in named_by(record, anomaly):
        if not (call.outcome is Outcome.FAIL and call.node and call.end):
            continue
        before = role_at(record, call.node, call.start)
        after = role_at(record, call.node, call.end)
        if before and after and before.role == "leader" and after.role != "leader":
            words = (
                f"{call.node} refused “{call.words()}” when it stopped being the leader. Other "
                "nodes had already received it, and it took effect."
            )
            return Cause(causes.REFUSED_BUT_APPLIED, call.node, call.end, (words,))
    return None
