"""What a system served according to a history, and the periods in which it did not."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from harness.core.faults import FaultRecord
from harness.core.history.steps import only_reads
from harness.core.operations import (
    MISMATCH,
    OR_PEER,
    Call,
    Operation,
    Outcome,
)
from harness.core.transactions import TXN
from harness.core.units import FOREVER, SECOND, show_ms

READ, WRITE = "read", "write"

LEAST_CALLS = 3
"""Fewer calls do not show that a node has stopped serving."""

BY_CHANCE = 1e-6
"""Conflicts explain a series of failures if its probability is higher than this."""

FIRST_CALLS, STEADY_SHARE = 30, 0.9
"""A node that serves a smaller share of its first calls may have only some of the keys."""

_LEAST_SENT = 5
"""This number of a node's first calls always counts for that share."""
_TURN_SHARE = 1 / 4
"""Nodes serve side by side if more than this share of the answers follow one of another node."""

PAUSE_NS = 2 * SECOND
"""If clients make no call for longer, the system may have served meanwhile."""

AFTERMATH_NS = 10 * SECOND
"""An outage that begins this soon after a fault is part of the recovery from it."""


def is_served_by(call: Operation, node: str) -> bool:
    """Whether the server of a node has carried out a call."""
    return call.node == node and call.outcome is Outcome.OK and not call.call.function.local


def kind_of(call: Call) -> str | None:
    """:data:`READ`, :data:`WRITE`, or None if a failure of the call says nothing about service."""
    return READ if only_reads(call) else WRITE if call.function.shows_writes else None


def name_of(call: Call) -> str:
    """The name of a kind of call, as a verdict shows it."""
    if call.f == TXN:
        return "read-only transaction" if only_reads(call) else "transaction"
    if call.f == "write" and call.value is None:
        return "delete"
    return call.function.method or call.f


def called_node(operation: Operation) -> str:
    """The node that the client called, even if another one may have answered."""
    return (operation.node or "").removesuffix(OR_PEER)


@dataclass(frozen=True, slots=True)
class Outage:
    """A period in which clients made calls of one kind, and none was served.

    Attributes:
        node: the node that did not serve. None means all nodes.
        calls: the calls that began in the period.
        ended: whether such a call was served later.
    """

    kind: str
    node: str | None
    since: int
    until: int
    calls: Sequence[Operation]
    ended: bool

    @property
    def length_ns(self) -> int:
        """How long the outage lasted."""
        return self.until - self.since

    def __str__(self) -> str:
        what = f"{self.node} served no" if self.node else "no node served a"
        when = f"from {show_ms(self.since)} into the run"
        when += "" if self.ended else " until the load ended"
        return f"{what} {self.kind} for {show_ms(self.length_ns)}, {when}"


class Service:
    """The reads or the writes of a load.

    Attributes:
        calls: these operations, in the order of their calls.
    """

    def __init__(self, kind: str, operations: Iterable[Operation]) -> None:
        self.kind = kind
        calls = [call for call in operations if not call.final and kind_of(call.call) == kind]
        # A system that takes no writes can still refuse a compare-and-set because of its value.
        self._has_plain_writes = any(call.call.function.blind for call in calls)
        telling = (call for call in calls if call.error != MISMATCH or not self._has_plain_writes)
        self.calls = sorted(telling, key=lambda call: call.start)

    def is_served(self, outcome: Outcome, error: str | None) -> bool:
        """Whether the end of a call shows that the service works."""
        return outcome is Outcome.OK or (error == MISMATCH and not self._has_plain_writes)

    def is_telling(self, call: Call) -> bool:
        """Whether a call of this kind is served whatever value its key has."""
        return kind_of(call) == self.kind and (call.function.blind or not self._has_plain_writes)

    def served(self, calls: Iterable[Operation]) -> list[Operation]:
        """Those of the calls that were served."""
        return [call for call in calls if self.is_served(call.outcome, call.error)]

    def at(self, node: str | None) -> Sequence[Operation]:
        """The calls at a node. None means all nodes."""
        return [call for call in self.calls if called_node(call) == node] if node else self.calls

    def equals(self, faults: Iterable[FaultRecord]) -> list[str]:
        """The nodes that served side by side before the first fault.

        Empty if only one node served at a time, because another one may take over its role.
        """
        first_ns = min((fault.asked_ns for fault in faults), default=FOREVER)
        before = [call for call in self.calls if (call.end or call.start) < first_ns]
        steady: list[Operation] = []
        for node in dict.fromkeys(map(called_node, before)):
            early = [call for call in before if called_node(call) == node][:FIRST_CALLS]
            steady += self._steadily_served(early)
        order = [called_node(call) for call in sorted(steady, key=lambda call: call.end or 0)]
        nodes = {*order}
        # Nodes that serve side by side alternate often, unlike leaders that follow each other.
        turns = sum(one != other for one, other in pairwise(order))
        return sorted(nodes) if turns > max(len(nodes) + 1, _TURN_SHARE * len(order)) else []

    def _steadily_served(self, early: Sequence[Operation]) -> list[Operation]:
        """The served calls among the first ones of a node. Empty if it has served too few."""
        served = self.served(early)
        if not served:
            return []
        # An outage may have begun after these, so later failures do not count.
        until_last_served = sum(call.start <= served[-1].start for call in early)
        sent = max(until_last_served, min(len(early), _LEAST_SENT))
        # Conflicts abort transactions at any node.
        is_steady = served[0].call.f == TXN or len(served) >= STEADY_SHARE * sent
        return served if is_steady else []

    def outages(self, node: str | None, timeout_ns: int) -> Iterator[Outage]:
        """The outages of a node, or of all nodes. Clients wait ``timeout_ns`` for an answer.

        An outage is a row of calls that began between the same two answers, without a long pause.
        """
        calls = self.at(node)
        answers = sorted(served.end or 0 for served in self.served(calls))
        row: list[Operation] = []
        answers_before_row = waited_ns = 0
        for call in (*calls, None):  # None ends the last row.
            answers_before = bisect_right(answers, call.start) if call else -1
            if (
                call is None
                or answers_before != answers_before_row
                or call.start > waited_ns + PAUSE_NS
            ):
                if len(row) >= LEAST_CALLS:
                    ended = answers_before_row < len(answers)
                    until = min(
                        waited_ns, answers[answers_before_row] if ended else self.calls[-1].start
                    )
                    yield Outage(self.kind, node, row[0].start, until, row, ended)
                row = []
                answers_before_row = answers_before
                waited_ns = 0
            if call is not None:
                row.append(call)
                waited_ns = max(waited_ns, call.end or call.start + timeout_ns)


def services(operations: Sequence[Operation]) -> list[Service]:
    """The writes and the reads of a load, except a kind that never worked."""
    found = (Service(kind, operations) for kind in (WRITE, READ))
    return [service for service in found if service.served(service.calls)]


def longest_wait(
    operations: Sequence[Operation], recovery_ns: tuple[int, int], timeout_ns: int
) -> tuple[int, int]:
    """The longest period without a successful call, of those that end after the load.

    During ``recovery_ns``, the harness has waited for the cluster with calls that it does not
    record. A time without any call is no part of a period.
    """
    answers = sorted(call.end or 0 for call in operations if call.outcome is Outcome.OK)
    load_end_ns, _ = recovery_ns
    last_of_load = max(0, bisect_right(answers, load_end_ns) - 1)
    answers = answers[last_of_load:]
    calls = ((call.start, call.end or call.start + timeout_ns) for call in operations)
    busy = _joined((recovery_ns, *calls))
    periods = (
        (max(since, start), min(until, end))
        for start, end in busy
        if end >= load_end_ns
        for since, until in pairwise(answers)
    )
    return max(periods, key=lambda period: period[1] - period[0], default=(0, 0))


def _joined(periods: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Sorts periods, and joins those that are at most :data:`PAUSE_NS` apart."""
    joined: list[tuple[int, int]] = []
    for start, end in sorted(periods):
        if joined and start <= joined[-1][1] + PAUSE_NS:
            earlier_start, earlier_end = joined[-1]
            joined[-1] = earlier_start, max(end, earlier_end)
        else:
            joined.append((start, end))
    return joined
