"""Takes the waiting out of the times of a search of crash states.

Between a crash and the next start, a search tries other states. That time belongs to the search,
and not to the server. Only views leave it out, because checks of leases need the true times.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cache
from typing import Any, TypeVar

from harness.core.cluster.node_logs import NodeLog
from harness.core.copies import Copies, WriteCopies
from harness.core.faults import FaultRecord
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.verdict import Anomaly

NOTE = (
    "The plots and events leave out the wait between a crash and the next start, in which the "
    "search tried other states. Durations in the verdict and the stored history include this wait."
)
KEPT_NS = 5 * MILLISECOND
"""So much stays of each wait, so that the events at its two ends keep their order."""

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Waits:
    spans: tuple[tuple[int, int], ...]

    def shown(self, at_ns: int) -> int:
        """The time without the waits before it."""
        cuts = (min(at_ns, end) - start - KEPT_NS for start, end in self.spans)
        return at_ns - sum(cut for cut in cuts if cut > 0)

    def stored(self, shown_ns: int) -> int:
        """The reverse of :meth:`shown`."""
        for start, end in self.spans:
            if shown_ns > start + KEPT_NS:
                shown_ns += max(0, end - start - KEPT_NS)
        return shown_ns

    def moved(self, item: T, *names: str) -> T:
        """Copies a dataclass, and converts the times in the fields ``names`` with :meth:`shown`."""
        times = {name: getattr(item, name) for name in names}
        data: Any = item
        found: T = replace(data, **{name: at and self.shown(at) for name, at in times.items()})
        return found

    def fault(self, fault: FaultRecord) -> FaultRecord:
        """The fault in shown times. A crash becomes an instant."""
        if fault.kind == "crash":
            fault = replace(fault, healing_ns=None, ended_ns=fault.began_ns)
        effects = fault.effects and tuple(
            self.moved(effect, "start_ns", "end_ns") for effect in fault.effects
        )
        names = "asked_ns", "began_ns", "healing_ns", "ended_ns"
        return self.moved(replace(fault, effects=effects), *names)

    def anomaly(self, anomaly: Anomaly) -> Anomaly:
        lane = tuple(self.moved(segment, "start", "end") for segment in anomaly.lane)
        moments = tuple(self.moved(moment, "at_ns") for moment in anomaly.moments)
        return self.moved(replace(anomaly, lane=lane, moments=moments), "at_ns")

    def write(self, write: WriteCopies) -> WriteCopies:
        copies = (self.moved(one, "written_ns", "durable_ns", "removed_ns") for one in write.copies)
        call = self.moved(write.operation, "start", "end")
        return self.moved(replace(write, operation=call, copies=(*copies,)), "acknowledged_ns")

    def copies(self, copies: Copies | None) -> Copies | None:
        if copies is None:
            return None
        writes = {index: self.write(write) for index, write in copies.writes.items()}
        return replace(copies, writes=writes)

    def logs(self, logs: Mapping[str, NodeLog]) -> Mapping[str, NodeLog]:
        return {
            node: replace(log, received_ns=[*map(self.shown, log.received_ns)])
            for node, log in logs.items()
        }


def _waits_of(record: RunRecord) -> _Waits:
    crashes = (fault for fault in record.faults if fault.kind == "crash")
    return _Waits(tuple(sorted((one.began_ns or 0, one.ended_ns or 0) for one in crashes)))


def wait_words(record: RunRecord) -> str:
    """A sentence for a headline with seconds that the plots do not show. Otherwise empty."""
    if not (record.plan and record.plan.searches_crashes):
        return ""
    waited_ns = record.duration_ns - _waits_of(record).shown(record.duration_ns)
    if waited_ns < SECOND or not re.search(r"\d s\b", record.ending.sentence):
        return ""
    return (
        f"These durations include up to {show_ms(waited_ns)} in which the server was down, "
        "because the search tried other crash states."
    )


def without_waits(record: RunRecord) -> RunRecord:
    """A search in which each crash is an instant, and the next start follows at once.

    Other runs stay as they are.
    """
    if not (record.plan and record.plan.searches_crashes):
        return record
    waits = _waits_of(record)
    roles = (
        waits.moved(span, "start", "end")
        for span in record.roles
        if span.role != "down" or not any(start <= span.start < end for start, end in waits.spans)
    )
    operations = tuple(waits.moved(call, "start", "end") for call in record.history.operations)
    results = (
        replace(result, anomalies=tuple(map(waits.anomaly, result.anomalies)))
        for result in record.results
    )
    read = record.read_logs
    return replace(
        record,
        history=replace(record.history, operations=operations),
        faults=tuple(map(waits.fault, record.faults)),
        results=tuple(results),
        roles=tuple(roles),
        phases=tuple(waits.moved(phase, "start", "end") for phase in record.phases),
        duration_ns=waits.shown(record.duration_ns),
        load_ns=(record.load_ns[0], waits.shown(record.load_ns[1])),
        read_copies=record.read_copies and cache(lambda: waits.copies(record.copies)),
        read_logs=read and (lambda around_ns: waits.logs(read(waits.stored(around_ns)))),
    )
