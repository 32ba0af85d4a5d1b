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
        calls = [it for it in operations if not it.final and kind_of(it.call) == kind]
        # A system that takes no writes can still refuse a compare-and-set because of its value.
        self._has_plain_writes = any(it.call.function.blind for it in calls)
        telling = (it for it in calls if it.error != MISMATCH or not self._has_plain_writes)
        self.calls = sorted(telling, key=lambda it: it.start)

    def is_served(self, outcome: Outcome, error: str | None) -> bool:
        """Whether the end of a call shows that the service works."""
        return outcome is Outcome.OK or (error == MISMATCH and not self._has_plain_writes)

    def is_telling(self, call: Call) -> bool:
        """Whether a call of this kind is served whatever value its key has."""
        return kind_of(call) == self.kind and (call.function.blind or not self._has_plain_writes)

    def served(self, calls: Iterable[Operation]) -> list[Operation]:
        """Those of the calls that were served."""
        return [it for it in calls if self.is_served(it.outcome, it.error)]

    def at(self, node: str | None) -> Sequence[Operation]:
        """The calls at a node. None means all nodes."""
        return [it for it in self.calls if called_node(it) == node] if node else self.calls

    def equals(self, faults: Iterable[FaultRecord]) -> list[str]:
        """The nodes that served side by side before the first fault.

        Empty if only one node served at a time, because another one may take over its role.
        """
        first_ns = min((it.asked_ns for it in faults), default=FOREVER)
        before = [it for it in self.calls if (it.end or it.start) < first_ns]
        steady: list[Operation] = []
        for node in dict.fromkeys(map(called_node, before)):
            early = [it for it in before if called_node(it) == node][:FIRST_CALLS]
            if served := self.served(early):
                # An outage may have begun after these, so later failures do not count.
                sent = max(sum(it.start <= served[-1].start for it in early), min(len(early), 5))
                # Conflicts abort transactions at any node.
                if served[0].call.f == TXN or len(served) >= STEADY_SHARE * sent:
                    steady += served
        order = [called_node(it) for it in sorted(steady, key=lambda it: it.end or 0)]
        turns = sum(one != other for one, other in pairwise(order))
        return sorted({*order}) if turns > max(len({*order}) + 1, len(order) / 4) else []

    def outages(self, node: str | None, timeout_ns: int) -> Iterator[Outage]:
        """The outages of a node, or of all nodes. Clients wait ``timeout_ns`` for an answer."""
        calls = self.at(node)
        answers = sorted(it.end or 0 for it in self.served(calls))
        row: list[Operation] = []
        place = waited_ns = 0
        for call in (*calls, None):
            after = bisect_right(answers, call.start) if call else -1
            if call is None or after != place or call.start > waited_ns + PAUSE_NS:
                if len(row) >= LEAST_CALLS:
                    ended = place < len(answers)
                    until = min(waited_ns, answers[place] if ended else self.calls[-1].start)
                    yield Outage(self.kind, node, row[0].start, until, row, ended)
                row, place, waited_ns = [], after, 0
            if call is not None:
                row.append(call)
                waited_ns = max(waited_ns, call.end or call.start + timeout_ns)


def services(operations: Sequence[Operation]) -> list[Service]:
    """The writes and the reads of a load, except a kind that never worked."""
    found = (Service(kind, operations) for kind in (WRITE, READ))
    return [it for it in found if it.served(it.calls)]


def longest_wait(
    operations: Sequence[Operation], recovery_ns: tuple[int, int], timeout_ns: int
) -> tuple[int, int]:
    """The longest period without a successful call, of those that end after the load.

    During ``recovery_ns``, the harness has waited for the cluster with calls that it does not
    record. A time without any call is no part of a period.
    """
    answers = sorted(call.end or 0 for call in operations if call.outcome is Outcome.OK)
    answers = answers[max(0, bisect_right(answers, recovery_ns[0]) - 1) :]
    calls = ((call.start, call.end or call.start + timeout_ns) for call in operations)
    busy: list[tuple[int, int]] = []
    for start, end in sorted((recovery_ns, *calls)):
        if busy and start <= busy[-1][1] + PAUSE_NS:
            busy[-1] = busy[-1][0], max(end, busy[-1][1])
        else:
            busy.append((start, end))
    periods = (
        (max(since, start), min(until, end))
        for start, end in busy
        if end >= recovery_ns[0]
        for since, until in pairwise(answers)
    )
    return max(periods, key=lambda period: period[1] - period[0], default=(0, 0))
