"""Explains a missed write by the nodes that continued without it.

In a replicated log, a node gets the writes in order. If it has later writes but not this one, then
either a leader lacked the write, or the nodes have different logs. The disks show this even if the
leader lasted too briefly for a client to see it.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from math import inf

from harness.analysis.operation_context import end_of, has_returned, leaders_at
from harness.checker.anomalies.results import listed
from harness.core.capabilities.marks import STORING
from harness.core.copies import Copies, WriteCopies
from harness.core.operations import Operation, Outcome, written
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.units import SECOND, show_ms

NEXT_WRITES = 3
"""This many writes show the next leader. One is too few, because a follower may write first."""
POLL_LAG_NS = SECOND
"""Nodes are asked for their roles only now and then, so a leader can be seen this much too late."""


class Aftermath:
    """What followed a write, until another call repeated or replaced its value.

    Attributes:
        _had: the nodes that stored the write before a call repeated its value.
        _later: the writes of any key that began in this period.
        _reads: the successful reads of the write's key in this period.
    """

    def __init__(self, record: RunRecord, write: WriteCopies, copies: Copies) -> None:
        self._record = record
        self._write = write
        self._copies = copies
        operation = write.operation
        later_calls = [
            call
            for call in record.history.operations
            if call.call.key == operation.call.key and call.start > operation.start
            if call.outcome is not Outcome.FAIL
        ]
        stores = [call for call in later_calls if call.call.f in STORING]
        repeated_ns = _first_start([call for call in stores if written(call) == written(operation)])
        is_overwritable = operation.call.f in ("write", "cas")
        until_ns = _first_start(stores) if is_overwritable else repeated_ns
        self._had = write.written | {
            copy.node for copy in write.copies if copy.written_ns < repeated_ns
        }
        is_unanswered = operation.outcome is not Outcome.OK and write.copies
        since_ns = write.copies[0].written_ns if is_unanswered else write.acknowledged_ns
        self._later = [
            other
            for other in copies.writes.values()
            if since_ns < other.operation.start <= until_ns
            if other.acknowledged_ns < repeated_ns
        ]
        self._reads = [
            call
            for call in later_calls
            if call.call.function.reads and call.outcome is Outcome.OK and end_of(call) < until_ns
        ]

    def leader_without_write(self, read_ns: int) -> Cause | None:
        """Rule: a majority had the write, and then a node without it led before a read."""
        return self._first_to_store() or self._named_leader(read_ns)

    def last_leader(self, read_ns: int) -> Cause | None:
        """Rule: the leader at the time of a final read lacks the write."""
        for span in leaders_at(self._record, read_ns):
            if self._lacks(span.node):
                words = f"{span.node} led in the end, but was never seen to have the write."
                at_ns = max(span.start, self._write.acknowledged_ns)
                return Cause(causes.LEADER_WITHOUT_WRITE, span.node, at_ns, (words,))
        return None

    def different_logs(self) -> Cause | None:
        """Rule: nodes share later writes, but only those that stored this one return it."""
        answers = {node: self._answers(node) for node in self._copies.nodes}
        without = [node for node in answers if node not in self._had and answers[node] == {False}]
        keepers = [node for node in answers if node in self._had and True in answers[node]]
        if not (without and keepers):
            return None
        words = (
            f"The logs of the nodes differ. {listed(without)} never stored the write, but stored "
            f"later ones. {listed(keepers)} also stored later ones, and still returned it."
        )
        return Cause(causes.LOGS_DIVERGE, None, self._later[0].acknowledged_ns, (words,))

    def _first_to_store(self) -> Cause | None:
        """Rule: a node without the write was the first to store one of the next writes.

        A node with the write must have stored this later write too.
        """
        at_others = (later for later in self._later if later.written - self._had)
        for later in islice(at_others, NEXT_WRITES):
            first = later.copies[0]
            call = later.operation
            if self._lacks(first.node) and later.written & self._had:
                words = (
                    f"{first.node} never stored the write, but seems to have become the leader. "
                    f"It was the first to store the later “{call.words()}” on {call.call.key}, "
                    f"at {show_ms(first.written_ns)}."
                )
                return Cause(causes.LEADER_WITHOUT_WRITE, first.node, first.written_ns, (words,))
        return None

    def _named_leader(self, read_ns: int) -> Cause | None:
        """Rule: a node without the write became the leader between its answer and a read.

        An old leader that still claims its role does not count.
        """
        since_ns = self._write.acknowledged_ns
        old_leaders = {span.node for span in leaders_at(self._record, since_ns)}
        for span in sorted(self._record.roles, key=lambda span: span.start):
            if not since_ns < span.start < read_ns + POLL_LAG_NS:
                continue
            if span.role != "leader":
                old_leaders.discard(span.node)
            elif span.node not in old_leaders and self._lacks(span.node):
                words = f"{span.node} became the leader, but was never seen to have the write."
                return Cause(causes.LEADER_WITHOUT_WRITE, span.node, span.start, (words,))
        return None

    def _lacks(self, node: str) -> bool:
        """A node that returns the write may have got it in a compressed snapshot."""
        return node not in self._had and True not in self._answers(node)

    def _answers(self, node: str) -> set[bool]:
        """Whether the reads at a node returned the write, once the node had a later one."""
        times = (
            max(later.acknowledged_ns, copy.written_ns)
            for later in self._later
            for copy in later.copies
            if copy.node == node
        )
        since_ns = min(times, default=inf)
        return {
            has_returned(read, self._write.operation)
            for read in self._reads
            if read.node == node and read.start > since_ns
        }


def _first_start(calls: Sequence[Operation]) -> float:
    return min((call.start for call in calls), default=inf)
