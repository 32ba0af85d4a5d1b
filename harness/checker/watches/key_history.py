"""The operations of one watched key."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from operator import attrgetter

from harness.checker.anomalies.results import Uncheckable
from harness.core.history.watches import REQUEST_PROGRESS, WATCH
from harness.core.operations import Operation, Outcome
from harness.core.units import FOREVER
from harness.core.values import Value

_START = attrgetter("start")


def end_of(operation: Operation) -> int:
    """The latest time at which an operation can have taken effect."""
    return FOREVER if operation.end is None else operation.end


class KeyHistory:
    """The operations of a key by kind, each in order of call.

    Attributes:
        writes: all writes by their values.
        deletes: those that may have taken effect.
        watches, listens: the successful calls.
    """

    def __init__(self, operations: Iterable[Operation]) -> None:
        self.writes: dict[Value, Operation] = {}
        self.deletes: list[Operation] = []
        self.watches: list[Operation] = []
        self.listens: list[Operation] = []
        self.acknowledged_writes: list[Operation] = []
        self.acknowledged_deletes: list[Operation] = []
        ok, failed = Outcome.OK, Outcome.FAIL
        for it in operations:
            call = it.call
            if call.f == "write":
                if call.value is None or self.writes.setdefault(call.value, it) is not it:
                    raise Uncheckable(f"event {it.index}: each write of a key needs a new value")
                if it.outcome is ok:
                    self.acknowledged_writes.append(it)
            elif call.f == "delete":
                if it.outcome is not failed:
                    self.deletes.append(it)
                if it.outcome is ok:
                    self.acknowledged_deletes.append(it)
            elif it.outcome is ok and call.f != REQUEST_PROGRESS.name:
                (self.watches if call.f == WATCH.name else self.listens).append(it)

    def why_phantom(self, value: Value, received: Operation) -> tuple[str, list[Operation]] | None:
        """Why a call cannot have received a value, with the proof. None if it can."""
        write = self.writes.get(value)
        if write is None:
            return "which no client had asked for", [received]
        if write.outcome is Outcome.FAIL:
            return "which had been refused", [write, received]
        if write.start > end_of(received):
            return "before a client asked for it", [write, received]
        return None

    def replacement(self, value: Value, stored_ns: int) -> Operation | None:
        """The first change that has certainly replaced a value, which was stored by some time."""
        found = []
        for some in (self.acknowledged_writes, [] if value is None else self.acknowledged_deletes):
            place = bisect_right(some, stored_ns, key=_START)
            found += some[place : place + 1]
        return min(found, key=end_of, default=None)


def during(calls: list[Operation], others: list[Operation]) -> list[Operation]:
    """The ``calls`` that began from the first to the last of the ``others``."""
    first = bisect_left(calls, others[0].start, key=_START)
    return calls[first : bisect_right(calls, others[-1].start, key=_START)]
