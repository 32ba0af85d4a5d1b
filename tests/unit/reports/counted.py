"""Made-up runs in which the copies of the writes were counted."""

from __future__ import annotations

from dataclasses import replace

from harness.core.copies import DISKS, TRACES, Copies, Copy, WriteCopies
from harness.core.findings import LOST_WRITE
from harness.core.operations import FIRST_FINAL, Call, History, Operation
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from tests.unit.reports import records
from tests.unit.reports.records import FAULTS, PLAN, WITNESSES, ms

EARLIER, WRITE, _ = WITNESSES


def stored(call: Operation, nodes: int, majority: int = 3) -> WriteCopies:
    """A write that this number of nodes have synced in time."""
    copies = tuple(Copy(node, call.start, call.start) for node in PLAN.nodes[:nodes])
    return WriteCopies(call, call.end or 0, majority, copies)


def copies(*writes: WriteCopies, source: str = TRACES) -> Copies:
    return Copies(source, PLAN.nodes, {write.operation.index: write for write in writes})


def passed() -> RunRecord:
    """A run with one partition."""
    found = copies(stored(EARLIER, 5), stored(WRITE, 3))
    return replace(records.valid(), faults=FAULTS[1:2], read_copies=lambda: found)


def lost_write() -> RunRecord:
    """Two writes had too few copies. A final read shows that the second one is lost."""
    read = records.op(5000, FIRST_FINAL, Call("read", "k7"), 59_000, 59_002, 3, node="n5")
    anomaly = Anomaly(LOST_WRITE, "Lost.", (WRITE.index, read.index), read.index, at_ns=read.end)
    own = (
        Copy("n4", ms(23_110), ms(23_120), ms(40_000), "a truncation"),
        Copy("n3", ms(23_115), None, ms(35_000), "a power loss"),
    )
    found = copies(stored(EARLIER, 2), replace(stored(WRITE, 0), copies=own), source=DISKS)
    run = records.stale_read()
    return replace(
        run,
        history=History((EARLIER, WRITE, read)),
        results=(replace(run.results[0], anomalies=(anomaly,)),),
        load_ns=(0, ms(58_000)),
        read_copies=lambda: found,
    )
