"""The report's list of events: log lines, faults, changes of role and operations, by time.

A report holds at most 250,000 lines or 40 MB of logs. Lines are ordered by the time at which they
were received. On remote and emulated machines, they are ordered by their own timestamps. The search
includes the hidden rows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

from harness.analysis.log_entries import Level, level_of, shape_of
from harness.analysis.service import called_node
from harness.core.cluster.node_logs import ESCAPE, NodeLog
from harness.core.faults import FaultRecord
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.core.values import show
from harness.reports import logs
from harness.reports.model import Report
from harness.reports.story import banded_faults
from harness.reports.words import (
    clean,
    counted,
    fault_words,
    instant,
    numeral,
    shorten,
    without_middle,
)

KINDS = (
    "proof",
    "faults and leaders",
    "warnings",
    "other log lines",
    "repeats",
    "operations",
    "faults of steps",
)
PROOF, CLUSTER, LOG_WARNING, LOG, REPEAT, OPERATION, PART = range(len(KINDS))
MOST_ALIKE, PERIOD_NS, NEAR_NS = 3, 10_000_000_000, 50_000_000
"""Further lines of a node in this period that differ only in their numbers count as repeats.

Lines near the violation never do, because their numbers may explain it.
"""

SHORT, LONG = 200, 4000
"""The maximum length in characters of an ordinary operation, and of other events."""

DEAD = "dead"
"""The id of the event from which on a server does not start."""

_ENDINGS = {Outcome.OK: "", Outcome.FAIL: ", failed", Outcome.INFO: ", unknown"}


class Event(NamedTuple):
    """A row of the list.

    Attributes:
        at: the time in run nanoseconds. If it is not ``sure``, it only gives the row a place.
        node: empty if the event concerns all nodes.
        text: that of a log line keeps its colour codes.
        tone: the name of a colour.
        id: what links call the event. For an operation, this is its index in the history.
        details: is shown while the row is selected.
    """

    at: int
    kind: int
    node: str
    text: str
    tone: str = ""
    id: int | str = ""
    details: str = ""
    sure: bool = True


def merged_events(report: Report, calls: Sequence[Operation]) -> tuple[list[Event], list[str]]:
    """The events in order, and sentences about the limits of the logs."""
    record = report.record
    anomaly = report.anomaly
    lines, notes = record.extras.attempt("text of the logs", lambda: _of_logs(report), ((), ()))
    events = [*_of_steps(report), *_of_cluster(record), *_of_operations(report, calls), *lines]
    if anomaly:
        at = record.duration_ns if anomaly.at_ns is None else anomaly.at_ns
        what = "Violation"
        if report.confirmed_ns is not None:
            later = instant(report.confirmed_ns, timed=record.history.timed)
            what = f"First sign of the violation, which the proof confirms at {later}"
        text = f"✕ {what}: {shorten(anomaly.sentence, LONG)}"
        sure = anomaly.at_ns is not None
        events.append(Event(at, PROOF, "", text, "bad", "violation", sure=sure))
    if anomaly and report.dead_ns is not None:
        text = clean(f"✕ {', '.join(anomaly.nodes)} is dead from here on")
        events.append(Event(report.dead_ns, CLUSTER, "", text, "bad", DEAD))
    return sorted(events, key=attrgetter("at")), [*notes]


def operation_text(operation: Operation, limit: int = SHORT) -> str:
    """For example: ``process 7: read → 3 on k7``."""
    words = operation.words()
    ending = _ENDINGS[operation.outcome]
    if len(words) > limit and operation.call.f != "txn" and isinstance(operation.result, tuple):
        words += f" ({counted(len(operation.result), 'element')})"
    key = "" if operation.call.key is None else f" on {shorten(show(operation.call.key), limit)}"
    error = f": {shorten(operation.error, limit)}" if operation.error else ""
    return f"{operation.client}: {without_middle(words, limit)}{key}{ending}{error}"


def _of_operations(report: Report, operations: Sequence[Operation]) -> Iterator[Event]:
    """Yields an event for each operation. Those of the proof get a label and an explanation."""
    anomalies = (anomaly for result in report.record.results for anomaly in result.anomalies)
    violation_of = {anomaly.culprit: anomaly.sentence for anomaly in anomalies}
    in_proof = dict.fromkeys(report.anomaly.operations if report.anomaly else (), ("", ""))
    if example := report.counterexample:
        for actor in example.actors:
            in_proof[actor.operation.index] = numeral(actor.number or 0), example.sentence(actor)
    if report.proof:
        for shown in report.proof.anomaly.transactions:
            in_proof[shown.index] = clean(shown.name), f"The proof needs: {'; '.join(shown.words)}."
    for operation in operations:
        index = operation.index
        node = clean(called_node(operation))
        kind, limit = (PROOF, LONG) if index in in_proof else (OPERATION, SHORT)
        label, details = in_proof.get(index, ("", violation_of.get(index, "")))
        text = f"{label} {operation_text(operation, limit)}".lstrip()
        tone = operation.outcome.value
        if index in violation_of:
            text = f"{text} ✕ violation"
            tone = "bad"
        yield Event(operation.start, kind, node, text, tone, index, shorten(details, LONG))


def _of_steps(report: Report) -> Iterator[Event]:
    for place, scene in enumerate(report.story.scenes if report.story else ()):
        text = shorten(f"Step {scene.step}: {scene.words}", LONG)
        yield Event(scene.began_ns, CLUSTER, "", text, id=f"step{place}")


def _of_fault(fault: FaultRecord, kind: int) -> Iterator[Event]:
    """Yields the events of a fault. The last one is at the end of its band in the plots."""
    changes = [(fault.began_ns, "begins", fault.took_effect)]
    if fault.healing_ns not in (fault.began_ns, fault.ended_ns):
        changes.append((fault.healing_ns, "begins to heal", fault.healed))
    if fault.ended_ns == fault.began_ns:
        changes = [(fault.began_ns, "happens", fault.took_effect)]
    else:
        changes.append((fault.ended_ns, "ends", fault.healed))
    for at, verb, proof in changes:
        if at is not None:
            text = clean(f"Fault {fault.id} {verb}: {fault_words(fault)}")
            details = clean(f"{'✓' if proof.holds else '✕'} {proof.words}")
            yield Event(at, kind, "", text, "", clean(fault.id), details)


def _of_cluster(record: RunRecord) -> Iterator[Event]:
    """Yields the events of the faults, of changes of the leader, and of the end of the test."""
    banded = {fault.id for fault in banded_faults(record)}
    for fault in record.ordinary_faults:
        yield from _of_fault(fault, CLUSTER if fault.id in banded else PART)
    roles: dict[str, tuple[str, int]] = {}
    details = "" if record.traces else "The harness polls the roles, so the change may be earlier."
    for span in record.roles:
        old_role, old_term = roles.get(span.node, ("", 0))
        roles[span.node] = (span.role, span.term)
        has_changed = (old_role, old_term) != (span.role, span.term)
        if has_changed and "leader" in (old_role, span.role):
            role = "leader" if span.role == "leader" else f"no longer leader, but {span.role}"
            text = clean(f"{span.node} is {role}{f' in term {span.term}' if span.term else ''}")
            yield Event(span.start, CLUSTER, clean(span.node), text, details=details)
    if record.phases:  # Without this, the logs of the shutdown would look like a failure.
        yield Event(record.duration_ns, CLUSTER, "", "The test ends, and the tear-down begins")


def _of_logs(report: Report) -> tuple[list[Event], list[str]]:
    """Returns an event for each log line, and sentences about the limits of the logs."""
    record = report.record
    events = list[Event]()
    notes = dict[str, list[str]]()
    focus_ns = report.marked_ns or record.duration_ns
    read = record.read_logs(focus_ns) if record.read_logs else {}
    tails = {node: NodeLog(tail) for node, tail in record.logs.items()}
    for node, log in {**tails, **read}.items():
        lines = ESCAPE.sub("", log.text).split("\n")
        times = logs.line_times(record, node, lines, log.received_ns)
        name = clean(node)
        alike: dict[tuple[bytes, int], tuple[Level, int]] = {}
        for coloured, line, (at, sure) in zip(log.text.split("\n"), lines, times, strict=True):
            if line.strip():
                cut = f"… [cut from {len(coloured):,} characters]" if coloured[LONG:] else ""
                text = clean(coloured[:LONG].rstrip(), keep="\t\x1b") + cut
                shape = shape_of(text), at // PERIOD_NS
                level, earlier_alike = alike.get(shape) or (level_of(line[:SHORT]), 0)
                alike[shape] = level, earlier_alike + 1
                is_repeat = earlier_alike >= MOST_ALIKE and abs(at - focus_ns) > NEAR_NS
                kind = REPEAT if is_repeat else LOG_WARNING if level else LOG
                tone = "bad" if level > Level.WARNING else "warn" if level else ""
                events.append(Event(at, kind, name, text, tone, sure=sure))
        for note in logs.notes(record, node, log):
            notes.setdefault(note, []).append(node)
    return events, [f"Log of {', '.join(nodes)}: {note}" for note, nodes in notes.items()]
