"""Finds a follower that does not count towards a majority, although it runs.

If a follower refuses reads or passes them on, no answer shows that it has fallen behind. It shows
only when another follower leaves, because the leader then takes no write. That proves no violation,
because an arbiter or an asynchronous replica looks the same. So does a quorum store that asks only
its nearest peers, until it notices that one is missing.

Outside walks and ``crash:every``, the writes must also stall for 10 s, and the follower must answer
no final read.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from harness.analysis.reachability import spared_majority
from harness.analysis.service import called_node
from harness.core.faults import PART_OF, FaultRecord
from harness.core.history.columns import FOREVER, called_within
from harness.core.history.steps import only_reads
from harness.core.operations import Operation, Outcome, is_answer
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.walks import tallies_of

STALLED_NS = 10 * SECOND
"""Outside a walk, a shorter time without a write shows nothing."""


def lag_words(needed: Collection[str], spare: Collection[str], *, are_followers: bool) -> str:
    """The doubt about a cluster that serves without each ``spare`` node, but needs the others.

    Empty if it needs all nodes, or only one that may be its primary.
    """
    if not spare or len(needed) < (1 if are_followers else 2):
        return ""
    suspects = " or ".join(sorted(spare))
    return (
        f"{suspects} may never have caught up, or the cluster is slow to notice a missing node. It "
        f"took writes without {suspects}, but none without {' or '.join(sorted(needed))}. Read the "
        f"log of {suspects}, or wait longer with --recovery-timeout or a fault's for=. If the "
        f"nodes have fixed roles, aim the faults, as in kill@{min(spare)}"
    )


def lag_doubt(record: RunRecord) -> str:
    """The :func:`lag_words` of a run. The check ``availability`` judges a simulation."""
    if record.plan is None or record.plan.simulated:
        return ""
    of_walks = {node for tally in tallies_of(record.faults) for node in tally.needed}
    absences = [
        (fault, node)
        for fault in record.faults
        if (node := _absent_follower(fault, record, record.plan.nodes))
    ]
    stalls = {
        fault.id
        for fault, node in absences
        if (node in of_walks if PART_OF in fault.resolved else _is_long_and_alone(fault, record))
    }
    needed, spare = set[str](), set[str]()
    for fault, node in absences if stalls else ():
        writes = _writes_without(node, fault, record)
        if any(_is_served(write, fault) for write in writes):
            needed.discard(node)
            spare.add(node)
        elif writes and fault.id in stalls:
            needed.add(node)
    if needed and not of_walks:  # Only a walk presumes that every majority can serve.
        finals = (read for read in record.history.operations if read.final)
        spare -= {read.node for read in finals if read.outcome is Outcome.OK}
    return lag_words(needed, spare - needed, are_followers=_knows_leaders(record))


def _knows_leaders(record: RunRecord) -> bool:
    return any(span.role == "leader" for span in record.roles)


def _absent_follower(fault: FaultRecord, record: RunRecord, nodes: Sequence[str]) -> str:
    """The only node that a fault took away. If leaders are known, another one must have led."""
    majority = spared_majority(fault, nodes)
    absent = {*fault.voters(nodes)} - majority
    if not (majority and fault.took_effect.holds and len(absent) == 1):
        return ""
    spans = (span for span in record.roles if span.start <= fault.asked_ns <= span.end)
    leaders = {span.node for span in spans if span.role == "leader"}
    is_led = len(leaders) == 1 and leaders <= majority
    return absent.pop() if is_led or not _knows_leaders(record) else ""


def _is_long_and_alone(fault: FaultRecord, record: RunRecord) -> bool:
    """Whether a fault was the only one for long enough."""
    since_ns = fault.began_ns or 0
    others = (
        other.asked_ns
        for other in record.faults
        if other is not fault and (other.ended_ns or FOREVER) > since_ns
    )
    return min([fault.healing_ns or 0, *others]) - since_ns >= STALLED_NS


def _writes_without(node: str, fault: FaultRecord, record: RunRecord) -> list[Operation]:
    calls = called_within(record.history.operations, [(fault.began_ns or 0, fault.healing_ns)])
    return [call for call in calls if not only_reads(call.call) and called_node(call) != node]


def _is_served(write: Operation, fault: FaultRecord) -> bool:
    return is_answer(write.outcome, write.error) and (write.end or 0) < (fault.healing_ns or 0)
