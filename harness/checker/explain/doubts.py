"""Says why a cause that comes from the nodes' traces may be wrong."""

from __future__ import annotations

from harness.checker.explain.disk_faults import destroyed_before
from harness.core import findings
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.values import thaw
from harness.core.verdict import CRASHES, Anomaly


def doubts(record: RunRecord, at_ns: int) -> tuple[str, ...]:
    """A sentence about the events before a time that make a cause uncertain. May be empty.

    A server that dies leaves no line in its trace, and destroyed data can break any rule of Raft.
    """
    died = [it for it in exits(record) if it[0] < at_ns - record.uncertainty_ns]
    death = (
        f"the server of {died[0][1]} had died, {show_ms(max(0, died[0][0]))} into the run"
        if died
        else ""
    )
    because = ", and ".join(filter(None, (death, destroyed_before(record, at_ns))))
    return (f"This cause is not certain, because earlier {because}.",) if because else ()


def exits(record: RunRecord) -> list[tuple[int, str]]:
    """The time and the node of each exit for which no fault gave a reason, in order."""
    lists = [thaw(it.figures.get("exits")) for it in record.results if it.checker == CRASHES]
    found = (it for some in lists if isinstance(some, list) for it in some)
    return sorted((it["at_ns"], it["node"]) for it in found if it["kind"] != "expected")


def first_crash(record: RunRecord, until_ns: int) -> Anomaly | None:
    """The first crash of a server, if it came no later than a time."""
    found = (it for result in record.results for it in result.anomalies)
    crashes = [
        it for it in found if it.kind == findings.SERVER_CRASHED and (it.at_ns or 0) <= until_ns
    ]
    return min(crashes, key=lambda it: it.at_ns or 0, default=None)
