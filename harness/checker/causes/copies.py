"""Explains a lost, doubled or stale value by what happened to the copies of its write."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from harness.analysis.operation_context import culprit_of, end_of, named_by
from harness.checker.anomalies.results import listed
from harness.checker.causes.losses import lost_changes
from harness.checker.causes.requests import TWICE
from harness.core import findings
from harness.core.effects import DATA_LOSS
from harness.core.findings import Severity, finding
from harness.core.operations import Operation, written
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.results.copies import DISKS, POWER_LOSS, Copies, Copy, WriteCopies
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly

NEARLY_ALL, MOST = 0.9, 2 / 3
"""The lack of a copy, or a second one, matters only if this share of the writes is ordinary.

The second is lower, because workloads repeat some values.
"""
FEWEST_ORDINARY = 10
_UNDO_UNSYNCED = POWER_LOSS, "a failed sync"
_FROM_TIMES = "", causes.UNREPLICATED, causes.NOT_ON_DISK
"""Other rules guess these causes of a loss from the times of faults. The copies show more."""


def with_copies(record: RunRecord, anomaly: Anomaly, cause: Cause) -> Cause:
    """Adds the fate of the anomaly's write to a cause, or replaces a weaker guess."""
    copies = None if record.traces else record.copies
    if not (copies and copies.source == DISKS and copies.writes):
        return cause
    if not (write := write_of(record, anomaly, copies)):
        return cause
    read = culprit_of(record, anomaly)
    at_ns = end_of(read) if read else anomaly.at_ns or record.duration_ns
    story = " ".join(_story(write, copies, at_ns))
    is_twice = anomaly.kind in TWICE
    own = _doubled(write, copies) if is_twice else _missed(record, write, copies, at_ns)
    is_loss = finding(anomaly.kind).severity is Severity.LOST
    is_better = is_loss and cause.id in _FROM_TIMES and own and own.id != causes.NOT_RETURNED
    if record.crash or not own or not (is_better or cause.id in ("", own.id)):
        return replace(cause, evidence=(*cause.evidence, story))
    earlier = cause.evidence if cause.id in ("", own.id) else ()
    evidence = *earlier, *own.evidence, story, causes.ADVICE[own.id]
    # Every cause of stale reads fits a stored write, so suites must not group them by this one.
    return replace(own if is_loss or own.id != causes.NOT_RETURNED else cause, evidence=evidence)


def write_of(record: RunRecord, anomaly: Anomaly, copies: Copies) -> WriteCopies | None:
    """The write that is lost, doubled or missed. Of several in a proof, it is the last."""
    known = {**copies.doubtful, **copies.writes}
    named = [call for call in named_by(record, anomaly) if call.index in known]
    suspects: Sequence[Operation] = ()
    if anomaly.kind in TWICE:
        suspects = named if len(named) == 1 else ()
    elif finding(anomaly.kind).severity in (Severity.LOST, Severity.OLD) or (
        anomaly.kind in (findings.MISSING, findings.VANISHED_ELEMENT)
    ):
        if read := culprit_of(record, anomaly):
            shown = read.result if isinstance(read.result, tuple) else (read.result,)
            suspects = [
                call
                for call in named
                if read.call.function.reads and end_of(call) < read.start
                if written(call) not in shown
            ]
        lost = (call for call in lost_changes(record, anomaly) if call.call.key == anomaly.key)
        # A register may rightly have lost the earlier ones to the last one.
        suspects = sorted(suspects, key=end_of)[-1:]
        suspects = suspects or [call for call in lost if call.index in known]
    return known[min(suspects, key=end_of).index] if suspects else None


def _story(write: WriteCopies, copies: Copies, until_ns: int) -> Iterator[str]:
    operation, synced = write.operation, write.durable
    files = [copy.file for copy in write.copies if copy.written_ns <= write.acknowledged_ns]
    places = (
        (synced, "synced on"),
        (write.written - synced, "written but not synced on"),
        ({*copies.nodes} - write.written, "not seen on"),
    )
    state = ", and ".join(f"{words} {_names(nodes)}" for nodes, words in places if nodes)
    yield (
        f"“{operation.words()}” on {operation.call.key} was acknowledged "
        f"{show_ms(write.acknowledged_ns)} into the run. It was then {state}."
    )
    if files:
        yield f"Its first copy was in {files[0]}."
    if later := {one.node for one in write.copies if one.written_ns < until_ns} - write.written:
        yield f"{_names(later)} wrote it later."
    removed = _removed(write, until_ns)
    for reason in dict.fromkeys(copy.removed_by for copy in removed):
        hit = [copy for copy in removed if copy.removed_by == reason]
        when = f"{'first ' if hit[1:] else ''}at {show_ms(hit[0].removed_ns or 0)}"
        yield f"{_names({copy.node for copy in hit})} lost it in {reason}, {when}."


def _missed(record: RunRecord, write: WriteCopies, copies: Copies, at_ns: int) -> Cause | None:
    """The first thing that went wrong with a write that a read at this time lacks."""
    acknowledged_ns, removed = write.acknowledged_ns, _removed(write, at_ns)
    spans = (span for fault in record.faults for span in fault.spans(*DATA_LOSS))
    if write.is_short:
        return _too_early(write, copies, removed)
    if any(acknowledged_ns < span.start_ns < at_ns for span in spans):
        return None  # A fault has destroyed synced data.
    # A file that is removed as a whole may have moved into a compressed snapshot.
    cuts = [copy for copy in removed if copy.removed_by == "a truncation"]
    for span in sorted(record.roles, key=lambda span: span.start):
        if span.role == "leader" and acknowledged_ns < span.start < at_ns:
            has_had = any(
                one.node == span.node and one.written_ns < span.end for one in write.copies
            )
            if not has_had and len(_holders(write, span.start)) + bool(cuts) >= write.majority:
                words = f"{span.node} became the leader, but was never seen to have the write."
                return Cause(causes.LEADER_WITHOUT_WRITE, span.node, span.start, (words,))
    holders = _holders(write, at_ns)
    if len(holders) >= write.majority:
        words = (
            f"The write was still in the files of {_names(holders)}, but a read lacked it. "
            "It was not applied, or a later record has replaced it."
        )
        return Cause(causes.NOT_RETURNED, None, at_ns, (words,))
    for copy in (cuts or removed)[:1]:
        words = f"{copy.node} had synced the write, and then lost it in {copy.removed_by}."
        if copy.durable_ns is not None:
            return Cause(causes.REMOVED, copy.node, copy.removed_ns, (words,))
    return None


def _too_early(write: WriteCopies, copies: Copies, removed: Sequence[Copy]) -> Cause | None:
    at_ns, is_alone = write.acknowledged_ns, len(copies.nodes) == 1
    others = [*copies.writes.values(), *copies.doubtful.values()]
    if not write.written and not _is_usual([bool(one.copies) for one in others], NEARLY_ALL):
        return None  # The files hide many writes.
    if not write.copies:
        words = "The write was never seen in a file, unlike nearly all others."
        return Cause(causes.NEVER_STORED, None, at_ns, (words,))
    if len(write.written) < write.majority and not is_alone:
        words = "The write was acknowledged before it had reached the files of a majority."
        return Cause(causes.UNREPLICATED, None, at_ns, (words,))
    for copy in removed:
        if copy.removed_by in _UNDO_UNSYNCED:
            who = "the server" if is_alone else "a majority"
            words = f"The write was acknowledged before {who} had synced it."
            return Cause(causes.NOT_ON_DISK, copy.node, at_ns, (words,))
    return None


def _doubled(write: WriteCopies, copies: Copies) -> Cause | None:
    """A server that writes whole pages or lists has each value many times, which shows nothing."""
    times = (copy.times for one in copies.writes.values() for copy in one.copies)
    twice = {copy.node for copy in write.copies if copy.times > 1}
    are_single = [count == 1 for count in times if count]
    if len(twice) < write.majority or not _is_usual(are_single, MOST):
        return None
    words = f"{_names(twice)} stored the write more than once, unlike most others."
    return Cause(causes.APPLIED_TWICE, write.operation.node, write.operation.start, (words,))


def _is_usual(cases: Sequence[bool], share: float) -> bool:
    return sum(cases) >= max(FEWEST_ORDINARY, share * len(cases))


def _removed(write: WriteCopies, until_ns: int) -> list[Copy]:
    """The copies that were lost by a time, and not replaced. The first loss is first."""
    holders = _holders(write, until_ns)
    gone = (one for one in write.copies if one.written_ns < until_ns and one.node not in holders)
    return sorted(gone, key=lambda copy: copy.removed_ns or 0)


def _holders(write: WriteCopies, at_ns: int) -> set[str]:
    return {copy.node for copy in write.copies if copy.is_written(at_ns)}


def _names(nodes: Collection[str]) -> str:
    return listed(sorted(nodes))
