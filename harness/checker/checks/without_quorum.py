"""Finds operations that a node served although it had no path to a majority."""

from __future__ import annotations

from collections.abc import Sequence

from harness.analysis.reachability import Isolation, isolations
from harness.checker.anomalies.results import anomaly, counted, result_of
from harness.columns.selections import between, of_form
from harness.core import findings
from harness.core.faults import Effect, FaultRecord
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import FOREVER, MILLISECOND, show_ms
from harness.core.verdict import IDLE, Anomaly, CheckResult

MARGIN_NS = 50 * MILLISECOND
"""Operations that start less than this time after the start of a partition are not checked.

Packets that were sent before the partition may still arrive in this time.
"""


class QuorumCheck:
    """Finds operations that succeeded at a node without a path to a majority.

    The node must have had no such path during the whole operation, from the call to the answer.

    The check needs only the history and the partitions. So it works for every system that promises
    to answer only with a majority (:class:`~harness.core.protocols.NeedsMajority`). It also finds
    answers that were right only by chance.

    If the membership changed during the run, the majority is unknown, and the check finds nothing.
    """

    name = "answered-alone"
    description = "A node serves no operation while it has no path to a majority."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check. The time is linear in the number of operations."""
        faults = [it for it in evidence.faults if it.spans(Effect.MEMBERS_CHANGED) or _is_known(it)]
        periods = isolations(faults, evidence.nodes)
        operations = evidence.history.operations
        asked = {it.index: (it, period) for period in periods for it in _within(operations, period)}
        in_order = sorted(asked.values(), key=lambda it: (it[0].start, it[0].index))
        found = [_anomaly(it, period) for it, period in in_order if it.outcome is Outcome.OK]
        called = len(asked)
        nodes = {it.node for it, _ in in_order}
        isolated = f"{counted(len(nodes), 'node')} without a path to a majority"
        scope = f"{counted(called, 'operation')} at {isolated}"
        figures = {"cuts": len(periods), "asked": called, IDLE: not called}
        return result_of(self.name, iter(found), scope, None, figures)


def _is_known(fault: FaultRecord) -> bool:
    """Whether a fault did nothing unrecorded, and it is known when its links worked again."""
    return bool(fault.lasting(Effect.CONFINED) and fault.healing_ns)


def _within(operations: Sequence[Operation], period: Isolation) -> list[Operation]:
    """The operations at the isolated node that began in a period, and did not end after it."""
    during = between(operations, "start", period.since + MARGIN_NS, int(min(period.until, FOREVER)))
    own = of_form(during, lambda it: it.node == period.node and not it.call.function.local)
    return [it for it in own if it.end is None or it.end <= period.until]


def _anomaly(operation: Operation, period: Isolation) -> Anomaly:
    others = " and ".join(sorted(period.group - {period.node}))
    reach = f"only {others}" if others else "no other node"
    since = show_ms(operation.start - period.since)
    return anomaly(
        findings.ANSWERED_ALONE,
        f"{period.node} answered {operation.who} ({operation.words()}) while it could reach "
        f"{reach}, {since} after partition {period.fault} began.",
        [operation],
    )
