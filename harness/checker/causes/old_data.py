"""Rules for the likely cause of a read that returned old data, or data that is gone."""

from __future__ import annotations

from harness.analysis.operation_context import (
    STALLS,
    circumstances,
    culprit_of,
    cut_off_since,
    end_of,
    leaders_at,
    named_by,
    role_at,
    shows_data,
)
from harness.analysis.reachability import separates
from harness.checker.anomalies.results import listed
from harness.checker.checks.endings import losses_of_run
from harness.core import findings
from harness.core.operations import Operation
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RoleSpan, RunRecord
from harness.core.units import SECOND, show_ms
from harness.core.verdict import Anomaly, gravity
from harness.core.walks import long_name

RARE = 0.05
"""A new leader explains a wrong read only if few reads came as soon after an election.

At most this share of all reads may have come so soon. If more did, the time of the wrong read may
be a coincidence.
"""

JUST_ELECTED_NS = SECOND // 4
"""For this long after its election a leader may lack recent writes."""

CATCHING_UP_NS = 2 * SECOND
"""For this long after a partition a node may lack the writes that it missed."""


def old_copy(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: old data came from a node that was cut off, replaced, newly elected or behind."""
    culprit = culprit_of(record, anomaly)
    if gravity(anomaly.kind) != gravity(findings.STALE_READ) or not (culprit and culprit.node):
        return None
    role = role_at(record, culprit.node, end_of(culprit))
    if _was_current(record, anomaly, culprit) or _has_lost_data(record, culprit):
        return None
    outdated = _cut_off_or_replaced(record, culprit, role) or _new_leader(record, culprit)
    behind = "" if outdated else _lagging_follower(record, anomaly, culprit, role)
    words = outdated or behind or _missed_the_write(record, anomaly, culprit)
    # Several causes fit the other cases. A follower that is cut off may have asked an old leader,
    # and a new leader may lack a write because the write was lost.
    cause_id = causes.LAGGING_FOLLOWER if behind and shows_data(culprit) else ""
    return Cause(cause_id, culprit.node, culprit.end, (words,)) if words else None


def _was_current(record: RunRecord, anomaly: Anomaly, culprit: Operation) -> bool:
    """Whether the node had applied the entries of all operations that contradict its answer."""
    positions = [call.position for call in named_by(record, anomaly) if call.index != culprit.index]
    known = [position for position in positions if position is not None]
    return bool(known) and max(known) <= (culprit.position or -1)


def _has_lost_data(record: RunRecord, culprit: Operation) -> bool:
    """Whether a fault may have lost a write of the key. Then even the newest copy is old."""
    if not any(fault.asked_ns <= culprit.start for fault in record.faults):
        return False
    lost = (change for loss in losses_of_run(record) for change in loss.changes)
    return any(one.call.key == culprit.call.key and end_of(one) < culprit.start for one in lost)


def _missed_the_write(record: RunRecord, anomaly: Anomaly, culprit: Operation) -> str:
    """Rule: another node had shown the newer data, across a partition or without any fault.

    This rule also works if the leaders are unknown.
    """
    node = culprit.node or ""
    at_ns = end_of(culprit)
    before = [call for call in named_by(record, anomaly) if call.end and call.end < culprit.start]
    newer = max(before, key=end_of, default=None)
    nodes = record.plan.nodes if record.plan else ()
    if newer is None or node not in nodes or newer.node not in nodes:
        return ""
    faults = [
        fault for fault in record.faults if fault.began_ns is not None and fault.began_ns <= at_ns
    ]
    newer_ns = end_of(newer)
    sources = {newer.node, *(leader.node for leader in leaders_at(record, newer_ns))}
    if any(cut_off_since(record, source or "", newer_ns) is not None for source in sources):
        return ""  # The mistake may be that the write was acknowledged.
    for fault in faults:
        apart = sorted(source for source in sources if source and separates(fault, source, node))
        since_heal_ns = culprit.start - (fault.healing_ns or fault.ended_ns or at_ns)
        if apart and fault.in_force(newer_ns) and since_heal_ns <= CATCHING_UP_NS:
            state = "still lasted"
            if since_heal_ns > 0:
                state = f"had ended {show_ms(since_heal_ns)} before the read"
            return (
                f"The answer came from {node}. When “{newer.words()}” was answered, "
                f"{long_name(fault)} separated {node} from {listed(apart)}, and it {state}. "
                f"So {node} answered from a copy that had not got the write."
            )
    # After a crash, a node may have lost data. After a partition, writes may have been discarded.
    if faults or newer.node == node or any(span.role == "leader" for span in record.roles):
        return ""
    return (
        f"The answer came from {node}, {show_ms(culprit.start - end_of(newer))} after {newer.node} "
        f"had answered “{newer.words()}”. No fault had begun yet, so {node} probably serves reads "
        "from its own copy, which gets writes later."
    )


def old_leader(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a wrong read came from a leader that was cut off or replaced."""
    culprit = culprit_of(record, anomaly)
    if not (culprit and culprit.node and shows_data(culprit)) or anomaly.kind in STALLS:
        return None
    if culprit.call.function.local:  # Any node may answer such a call.
        return None
    role = role_at(record, culprit.node, end_of(culprit))
    if not role or role.role != "leader":
        return None
    words = _cut_off_or_replaced(record, culprit, role)
    return Cause(causes.OLD_LEADER, culprit.node, culprit.end, (words,)) if words else None


def discarded_value(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a leader returned a value before its write was acknowledged, and was replaced."""
    culprit = culprit_of(record, anomaly)
    if anomaly.kind != findings.DIRTY_READ or not (culprit and culprit.node):
        return None
    node = culprit.node
    at_ns = end_of(culprit)
    role = role_at(record, node, at_ns)
    if isolated := _cut_off_or_replaced(record, culprit, role):
        return Cause(causes.UNCOMMITTED_READ, node, at_ns, (isolated,))
    if role is None or role.role != "leader":
        return None
    crashes_and_elections = [
        span
        for span in record.roles
        if span.start > at_ns and span.role == ("down" if span.node == node else "leader")
    ]
    first = min(crashes_and_elections, key=lambda span: span.start, default=None)
    # If the node crashes first, the crash may be the cause.
    if first is None or first.node == node:
        return None
    words = (
        f"{node} was the leader and returned the value although its write was not acknowledged. "
        f"Then {first.node} became the leader, and the write was discarded."
    )
    return Cause(causes.UNCOMMITTED_READ, node, at_ns, (words,))


def _cut_off_or_replaced(record: RunRecord, culprit: Operation, role: RoleSpan | None) -> str:
    """Rule: the node was cut off from the majority, or another leader had replaced it."""
    at_ns = end_of(culprit)
    replaced = (
        role is not None
        and role.role == "leader"
        and any(leader.term > role.term for leader in leaders_at(record, at_ns))
    )
    cut_off_ns = cut_off_since(record, culprit.node or "", at_ns)
    isolated = cut_off_ns is not None and cut_off_ns <= culprit.start
    return circumstances(record, culprit)[0] if isolated or replaced else ""


def _new_leader(record: RunRecord, culprit: Operation) -> str:
    """Rule: the answer came just after the election of a new leader.

    The node that answered was the new leader, or may have asked the new leader for the data.
    """

    def newest(item: Operation) -> RoleSpan | None:
        # A span that is not sure begins with the leader's last report, and not with its election.
        elected = (span for span in leaders_at(record, end_of(item)) if span.sure)
        return max(elected, key=lambda span: span.start, default=None)

    def since_election(item: Operation) -> int | None:
        span = newest(item)
        return end_of(item) - span.start if span and span.start > 0 else None

    since = since_election(culprit)
    leader = newest(culprit)
    if since is None or leader is None or since > JUST_ELECTED_NS:
        return ""
    times = [since_election(call) for call in record.history.operations if shows_data(call)]
    known = [time for time in times if time is not None]
    equally_early_reads = sum(time <= since for time in known)
    if equally_early_reads > RARE * len(known):
        return ""
    who = "it" if leader.node == culprit.node else leader.node
    return f"The answer came from {culprit.node}, {show_ms(since)} after {who} had become leader."


def _lagging_follower(
    record: RunRecord, anomaly: Anomaly, culprit: Operation, role: RoleSpan | None
) -> str:
    """Rule: a connected follower answered with old data while the leader did not change."""
    node = culprit.node or ""
    at_ns = end_of(culprit)
    # The leader itself has every write that it acknowledged.
    write_ends = [call.end or 0 for call in named_by(record, anomaly) if not shows_data(call)]
    last_write_ns = max(write_ends, default=0)
    since_ns = min(last_write_ns, culprit.start) - JUST_ELECTED_NS
    leaders = {
        span.node
        for span in record.roles
        if span.role == "leader" and since_ns < span.end and span.start <= at_ns
    }
    isolated = any(cut_off_since(record, name, at_ns) is not None for name in (*leaders, node))
    if len(leaders) != 1 or node in leaders or role is None or isolated:
        return ""
    (leader,) = leaders
    # Roles are only sampled, so a node that has just restarted may already lead.
    leader_then = role_at(record, leader, at_ns)
    if not (leader_then and leader_then.role == "leader" and (role.sure or leader_then.sure)):
        return ""
    return (
        f"The answer came from {node}, which was not the leader. Its copy was behind that of "
        f"{leader}, the leader during the whole time."
    )
