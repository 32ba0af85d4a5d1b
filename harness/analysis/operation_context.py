"""What a run recorded about an operation: the node that answered, its role and the faults."""

from __future__ import annotations

from collections.abc import Sequence

from harness.analysis.reachability import isolations
from harness.columns.selections import having, of_form
from harness.core import findings
from harness.core.faults import Effect, FaultRecord
from harness.core.findings import Severity, kind_of
from harness.core.history.steps import only_reads
from harness.core.operations import Operation, Outcome, written
from harness.core.run import RoleSpan, RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly

STALLS = (findings.NO_SERVICE, findings.NO_SERVICE_AT_A_NODE, findings.NO_PROGRESS_AFTER_THE_HEAL)
"""The findings about calls that were not served."""


def how_ended(fault: FaultRecord) -> str:
    """How a fault ended servers, for a sentence such as "n1 was killed"."""
    if fault.spans(Effect.POWER_LOST):
        return "powered off"
    return "shut down" if fault.spans(Effect.SHUT_DOWN) else "killed"


def restarted_by(record: RunRecord, fault: FaultRecord) -> tuple[str, ...]:
    """The nodes of a fault whose servers were down at some time during it."""
    since, until = fault.asked_ns, fault.ended_ns or record.duration_ns
    roles = (span for span in record.roles if span.start <= until and since < span.end)
    down = {*fault.nodes_with(Effect.DOWN), *(span.node for span in roles if span.role == "down")}
    candidates = fault.nodes_with(Effect.DOWN, Effect.RESTARTED, Effect.DISK_EMPTIED)
    return tuple(node for node in candidates if node in down)


def circumstances(record: RunRecord, culprit: Operation | None) -> tuple[str, ...]:
    """Says which node answered an operation, in which role, and whether it was cut off.

    Empty if it is unknown which node answered.
    """
    if culprit is None or culprit.node is None:
        return ()
    at_ns = end_of(culprit)
    facts = standing(record, culprit.node, at_ns)
    clause = f", which {facts}" if facts else ""
    sentences = [f"The answer came from {culprit.node}{clause}."]
    began = [fault.began_ns for fault in record.ordinary_faults if fault.began_ns is not None]
    is_before_faults = all(at_ns < began_ns for began_ns in began)
    if record.plan and record.plan.schedule and is_before_faults:
        sentences.append("No fault had begun yet.")
    return tuple(sentences)


def standing(record: RunRecord, node: str, at_ns: int) -> str:
    """Says whether a node was cut off, and which role it had, without the node's name."""
    since = cut_off_since(record, node, at_ns)
    role = role_at(record, node, at_ns)
    facts = []
    if since is not None:
        facts.append(f"had been cut off from the majority for {show_ms(at_ns - since)}")
    # Nothing is known about roles if the client cannot ask for the leader.
    if role and any(span.term or span.role == "leader" for span in record.roles):
        if role.sure:
            facts.append(_role_words(record, role, at_ns))
        elif role.role == "leader":
            facts.append("had last claimed to be the leader")
    return " and ".join(facts)


def _role_words(record: RunRecord, role: RoleSpan, at_ns: int) -> str:
    """Describes a role: ``was still leader of term 3, while n4 was leader of term 4``."""
    # Systems that report only who is leader have no terms.
    term = f" of term {role.term}" if role.term else ""
    if role.role != "leader":
        if term:
            return f"was a {role.role}{term}"
        earlier = (
            span for span in record.roles if span.node == role.node and span.end <= role.start
        )
        has_led = any(span.role == "leader" for span in earlier)
        return "was no longer the leader" if has_led else "was not the leader"
    others = [span for span in leaders_at(record, at_ns) if span.node != role.node]
    other = max(others, key=lambda span: span.term, default=role)
    if other.term == role.term:
        return f"was the leader{term}"
    if other.term > role.term:
        return f"was still leader{term}, while {other.node} was leader of term {other.term}"
    return f"was leader{term}, while {other.node} was still leader of term {other.term}"


def culprit_of(record: RunRecord, anomaly: Anomaly) -> Operation | None:
    """The operation that violates a promise.

    None if the anomaly is about the states of nodes, not about an operation.
    """
    if anomaly.culprit is None or anomaly.moments:
        return None
    return next(iter(having(record.history.operations, "index", [anomaly.culprit])), None)


def role_at(record: RunRecord, node: str, at_ns: int) -> RoleSpan | None:
    """The role that the node reported at this time."""
    return next(
        (span for span in record.roles if span.node == node and span.start <= at_ns < span.end),
        None,
    )


def leaders_at(record: RunRecord, at_ns: int) -> tuple[RoleSpan, ...]:
    """All nodes that reported at this time that they were leader."""
    return tuple(
        span for span in record.roles if span.role == "leader" and span.start <= at_ns < span.end
    )


def cut_off_since(record: RunRecord, node: str, at_ns: int) -> int | None:
    """The time at which partitions cut off ``node`` from the majority. None if it was connected."""
    nodes = record.plan.nodes if record.plan else ()
    periods = isolations(record.faults, nodes)
    for period in periods:
        if period.node == node and period.since <= at_ns < period.until:
            return period.since
    return None


def named_by(record: RunRecord, anomaly: Anomaly) -> Sequence[Operation]:
    """The operations that the anomaly names."""
    return having(record.history.operations, "index", anomaly.operations)


def write_of(record: RunRecord, anomaly: Anomaly) -> Operation | None:
    """The last write of a proof that was acknowledged before the wrong answer was asked for.

    A write that this answer lacks is preferred.
    """
    culprit = culprit_of(record, anomaly)
    is_about_order = anomaly.transactions and kind_of(anomaly.kind).severity > Severity.DIFFERENT
    if culprit is None or is_about_order:
        return None
    done = (call for call in named_by(record, anomaly) if call.outcome is Outcome.OK)
    writes = (call for call in done if not only_reads(call.call) and end_of(call) < culprit.start)
    writes = (call for call in writes if not _is_summed(call, culprit))
    return max(
        writes, key=lambda call: (not has_returned(culprit, call), end_of(call)), default=None
    )


def has_returned(read: Operation, write: Operation) -> bool:
    """Whether an answer is the value of a write, or contains it."""
    return written(write) in (read.result if isinstance(read.result, tuple) else (read.result,))


def _is_summed(write: Operation, read: Operation) -> bool:
    """A wrong sum does not show which of its parts is missing."""
    is_amount = write.call.f == "add" and isinstance(read.result, int)
    return is_amount or write.call.f in ("increment", "inc", "transfer")


def shows_data(operation: Operation) -> bool:
    """Whether an operation is a read, or returns stored data as a dequeue does."""
    function = operation.call.function
    return function.reads or (function.result and not function.shows_writes)


def acknowledged_changes(record: RunRecord) -> Sequence[Operation]:
    """All acknowledged operations that are not reads."""
    operations = record.history.operations
    return of_form(operations, lambda it: not shows_data(it) and it.outcome is Outcome.OK)


def end_of(operation: Operation) -> int:
    """When an operation was answered. Its start if it was not answered."""
    return operation.start if operation.end is None else operation.end


def in_traces(record: RunRecord) -> list[Anomaly]:
    """The violations that the nodes' traces show, in order of time."""
    found = [
        anomaly
        for result in record.results
        if "trace_lines" in result.figures
        for anomaly in result.anomalies
    ]
    return sorted(found, key=lambda it: it.at_ns or 0)
