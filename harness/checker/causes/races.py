"""Rules for races, and for violations of an application's own rules."""

from __future__ import annotations

from itertools import combinations, product

from harness.analysis.operation_context import end_of, named_by
from harness.checker.application.keys import asked
from harness.checker.explain import phrases
from harness.core.findings import BROKEN_RULE, WRONG_ALONE
from harness.core.isolation import SERIALIZABLE
from harness.core.operations import Operation
from harness.core.results.causes import RACE, Cause
from harness.core.run import RunRecord
from harness.core.units import FOREVER, show_ms
from harness.core.verdict import Anomaly

MOST_WRITES = 5


def race(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: calls of an application overlapped, and there had been no fault."""
    if anomaly.kind == BROKEN_RULE:
        return _nearest_fault(record, anomaly)
    anomalies = (other for result in record.results for other in result.anomalies)
    wrong_alone = next((other for other in anomalies if other.kind == WRONG_ALONE), None)
    if wrong_alone is not None:
        mistake = "The application or its rule has a mistake, because one client alone shows this."
        return Cause(evidence=(mistake if wrong_alone == anomaly else wrong_alone.sentence,))
    pairs = combinations(named_by(record, anomaly), 2)
    overlap = any(one.end is not None and other.start <= one.end for one, other in pairs)
    if not overlap or any(fault.asked_ns <= (anomaly.at_ns or 0) for fault in record.faults):
        return None
    words = ["This looks like a race, because calls overlapped and there had been no fault."]
    level = record.plan.spec.isolation if record.plan else ""
    if level not in ("", SERIALIZABLE):
        words.append(
            f"The level {level} allows some races. Add a lock or a constraint, or try "
            "--isolation serializable."
        )
    return Cause(evidence=(*words,))


def race_on_one_node(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: on a single node, and before any fault, a write of the proof overlapped another."""
    if not record.plan or len(record.plan.nodes) > 1 or anomaly.transactions:
        return None
    writes = [call for call in named_by(record, anomaly) if call.call.function.changes]
    until_ns = anomaly.at_ns or record.duration_ns
    if any(fault.asked_ns <= until_ns for fault in record.faults):
        return None
    changes = [call for call in record.history.operations if call.call.function.changes]
    for write, other in product(reversed(writes[-MOST_WRITES:]), changes):
        if (
            other.index != write.index
            and other.start <= end_of(write)
            and write.start <= end_of(other)
        ):
            words = (
                "This looks like a race between concurrent calls. There had been no fault, and "
                f"“{_words(write)}” ran at the same time as “{_words(other)}”."
            )
            return Cause(RACE, write.node, write.start, (words,))
    return None


def _words(write: Operation) -> str:
    return phrases.asked(write, write.call.key)


def _nearest_fault(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """The first fault that can have hit the work which the calls of a broken rule had started."""
    calls = [made for made in named_by(record, anomaly) if made.index != anomaly.culprit]
    if not calls:
        return None
    for fault in sorted(record.faults, key=lambda fault: fault.asked_ns):
        if fault.began_ns is not None and (fault.ended_ns or FOREVER) >= calls[0].start:
            gap_ns = fault.began_ns - calls[0].start
            when = f"began {show_ms(gap_ns)} after" if gap_ns > 0 else "was in force during"
            words = f"{fault.id} ({fault.kind} {fault.words}), which {when} {asked(calls[0])}"
            return Cause(evidence=(f"The first fault that can have hit this work is {words}.",))
    return None
