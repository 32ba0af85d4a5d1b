"""Explains a lost, doubled or stale value by what happened to the copies of its write."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from harness.analysis.operation_context import (
    culprit_of,
    end_of,
    has_returned,
    named_by,
    write_of,
)
from harness.checker.anomalies.results import listed
from harness.checker.causes.losses import lost_changes
from harness.checker.causes.requests import TWICE
from harness.checker.causes.skipped_writes import Aftermath
from harness.checker.checks.endings import losses_of_run
from harness.core import findings
from harness.core.capabilities.marks import STORING, label_of
from harness.core.copies import DISKS, POWER_LOSS, Copies, Copy, WriteCopies
from harness.core.effects import DATA_LOSS
from harness.core.findings import Family, Severity, family_of, kind_of
from harness.core.operations import Operation, Outcome
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly
from harness.core.walks import unmet_of

NEARLY_ALL, MOST = 0.9, 2 / 3
"""The lack of a copy, or a second one, matters only if this share of the writes is ordinary.

The second is lower, because workloads repeat some values.
"""
FEWEST_ORDINARY = 10
_UNDO_UNSYNCED = POWER_LOSS, "a failed sync"
_WRONG_STEPS = (
    causes.UNREPLICATED,
    causes.NOT_ON_DISK,
    causes.LEADER_WITHOUT_WRITE,
    causes.APPLIED_TWICE,
)
"""The fates that name a defect. The others follow from many defects, so they are only facts."""
MOST_SUSPECTS = 5
LAST_WRITES = 10
"""Only these can explain a stall. A leader may have got earlier ones in a compressed snapshot."""


def wrong_step(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the copies show an early answer, a wrong election or a repeated request."""
    cause = fate(record, anomaly)
    return cause if cause and _is_wrong_step(cause, anomaly) else None


def _is_wrong_step(cause: Cause, anomaly: Anomaly) -> bool:
    """A leader without a write takes it from the others too. Otherwise only this node is wrong."""
    if cause.id == causes.LEADER_WITHOUT_WRITE:
        return family_of(anomaly.kind) == Family.LOST
    return cause.id in _WRONG_STEPS


def fate(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """The first thing that went wrong with a write of the anomaly."""
    followed = _followed(record, anomaly)
    return followed.fate if followed else None


def story(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Hint: where the write of the anomaly was stored, and when."""
    if (followed := _followed(record, anomaly)) is None:
        return None
    write, copies, at_ns, found = followed
    facts = found.evidence if found and not _is_wrong_step(found, anomaly) else ()
    return Cause(evidence=(" ".join(_story(write, copies, at_ns, anomaly)), *facts))


def was_on_majority(record: RunRecord, anomaly: Anomaly) -> bool:
    """Whether a majority of a cluster had synced each suspected write before its answer."""
    copies = _on_disks(record)
    if not copies or len(copies.nodes) <= 1:
        return False
    writes = _suspects(record, anomaly, copies)
    return bool(writes) and not any(write.is_short for write in writes)


def election_before_stall(record: RunRecord, _anomaly: Anomaly) -> Cause | None:
    """Rule: a leader lacked one of the last writes. Followers then refuse to drop this write."""
    if (copies := _on_disks(record)) is None:
        return None
    last = [*copies.writes.values()][-LAST_WRITES:]
    # A walk heals the cluster after a stall, and what happens then cannot have caused it.
    unmet = unmet_of(record.faults)
    end_ns = unmet.until_ns if unmet else record.load_ns[1]
    for write in last:
        if write.is_short:
            continue
        aftermath = Aftermath(record, write, copies)
        cause = aftermath.leader_without_write(end_ns) or aftermath.last_leader(end_ns)
        if not cause:
            continue
        is_after_stall = unmet and (cause.at_ns or 0) > end_ns
        if is_after_stall:
            continue
        call = write.operation
        when = show_ms(write.acknowledged_ns)
        words = (
            f"“{call.words()}” on {call.call.key} was synced on {_names(write.durable)}, and "
            f"acknowledged {when} into the run."
        )
        return replace(cause, evidence=(words, *cause.evidence))
    return None


class _Followed(NamedTuple):
    """The write that says most about an anomaly at the time ``at_ns``."""

    write: WriteCopies
    copies: Copies
    at_ns: int
    fate: Cause | None = None


def _followed(record: RunRecord, anomaly: Anomaly) -> _Followed | None:
    """Chooses the write that says most about an anomaly. None if the copies show nothing.

    This is the first write with an explanation, or else the first suspect.
    """
    copies = _on_disks(record)
    if copies is None or family_of(anomaly.kind) == Family.APPLICATION:
        return None
    suspects = _suspects(record, anomaly, copies)
    if not suspects or _hides_many(record, copies):
        return None
    read = culprit_of(record, anomaly)
    at_ns = end_of(read) if read else anomaly.at_ns or record.duration_ns
    if not record.crash:
        explained = next(_explanations(record, anomaly, suspects, copies, at_ns), None)
        if explained is not None:
            write, cause = explained
            return _Followed(write, copies, at_ns, cause)
    if read and anomaly.kind not in TWICE and _lacks_repetition(record, suspects[0], read):
        return None
    return _Followed(suspects[0], copies, at_ns)


def _on_disks(record: RunRecord) -> Copies | None:
    copies = None if record.traces else record.copies
    return copies if copies and copies.source == DISKS and copies.writes else None


def _hides_many(record: RunRecord, copies: Copies) -> bool:
    """Whether a lack of copies shows nothing, because many writes have it and are not lost."""
    partly_seen = {index for index, write in copies.doubtful.items() if write.written}
    hidden = partly_seen and partly_seen - _lost(record)
    return len(hidden) > max(1, (1 - NEARLY_ALL) * len(copies.writes))


def _lost(record: RunRecord) -> set[int]:
    return {call.index for loss in losses_of_run(record) for call in loss.changes}


def _explanations(
    record: RunRecord, anomaly: Anomaly, suspects: Sequence[WriteCopies], copies: Copies, at_ns: int
) -> Iterator[tuple[WriteCopies, Cause]]:
    """Yields each suspected write whose copies show what went wrong, with this cause.

    A wrong election before the first early answer comes before that early answer.
    """
    read = culprit_of(record, anomaly)
    for write in suspects:
        if anomaly.kind in TWICE:
            cause = _doubled(record, write, copies)
        elif read and has_returned(read, write.operation):
            cause = _lost_repetition(record, write, copies, read)
        else:
            cause = _missed(record, write, copies, at_ns)
        if cause and cause.id == causes.UNREPLICATED:
            yield from _earlier_election(record, copies, at_ns)
        if cause:
            yield write, cause


def _earlier_election(
    record: RunRecord, copies: Copies, at_ns: int
) -> Iterator[tuple[WriteCopies, Cause]]:
    """Yields the first lost write, if a leader lacked it and no answer had been early before it.

    The logs differ from then on, so even correct followers confirm entries that they lack.
    """
    early = (*copies.short, *copies.doubtful.values())
    first_early_ns = min(write.acknowledged_ns for write in early)
    lost = _lost(record)
    write = next((write for index, write in copies.writes.items() if index in lost), None)
    if write and write.acknowledged_ns < first_early_ns:
        cause = _missed(record, write, copies, at_ns)
        if cause and cause.id == causes.LEADER_WITHOUT_WRITE:
            yield write, cause


def _suspects(record: RunRecord, anomaly: Anomaly, copies: Copies) -> list[WriteCopies]:
    """The writes that are lost, doubled or missed. Those of the proof come first."""
    named = [call for call in named_by(record, anomaly) if call.call.f in STORING]
    calls: list[Operation] = []
    is_one_value = len({*map(label_of, named)}) == 1
    if anomaly.kind in TWICE:
        calls = named if is_one_value else []
    elif anomaly.kind == findings.LOST_ELEMENT and is_one_value and len(named) > 1:
        calls = named
    elif _lacks_data(anomaly):
        calls = _missed_by_read(record, anomaly, named)
        lost = (call for call in lost_changes(record, anomaly) if call.call.key == anomaly.key)
        calls += sorted((call for call in lost if call not in calls), key=end_of)
    found = (_copies_of(record, anomaly, call, copies) for call in calls)
    return [*islice(filter(None, found), MOST_SUSPECTS)]


def _lacks_data(anomaly: Anomaly) -> bool:
    is_lost_or_old = kind_of(anomaly.kind).severity in (Severity.LOST, Severity.OLD)
    return is_lost_or_old or anomaly.kind in (findings.MISSING, findings.VANISHED_ELEMENT)


def _missed_by_read(
    record: RunRecord, anomaly: Anomaly, named: Sequence[Operation]
) -> list[Operation]:
    """The anomaly's write and the unanswered ``named`` writes, if its wrong read lacks them."""
    read = culprit_of(record, anomaly)
    if not (read and read.call.function.reads):
        return []
    unanswered = (call for call in named if call.outcome is Outcome.INFO)
    candidates = (write_of(record, anomaly), *unanswered)
    return [call for call in candidates if call and not has_returned(read, call)]


def _copies_of(
    record: RunRecord, anomaly: Anomaly, call: Operation, copies: Copies
) -> WriteCopies | None:
    """The copies of a call's write, or None if they are unknown.

    For a write without an answer, the first read that has returned it stands for the answer.
    """
    if call.index not in copies.unanswered:
        return copies.writes.get(call.index) or copies.doubtful.get(call.index)
    reads = (read for read in named_by(record, anomaly) if read.call.function.reads)
    times = [end_of(read) for read in reads if has_returned(read, call)]
    majority = len(copies.nodes) // 2 + 1
    return WriteCopies(call, min(times), majority, copies.unanswered[call.index]) if times else None


def _story(write: WriteCopies, copies: Copies, until_ns: int, anomaly: Anomaly) -> Iterator[str]:
    """Yields sentences about where a write was at its answer, and what became of it later."""
    operation = write.operation
    synced = write.durable
    files = [copy.file for copy in write.copies if copy.written_ns <= write.acknowledged_ns]
    places = (
        (synced, "synced on"),
        (write.written - synced, "written but not synced on"),
        ({*copies.nodes} - write.written, "not seen on"),
    )
    state = ", and ".join(f"{words} {_names(nodes)}" for nodes, words in places if nodes)
    if operation.index not in anomaly.operations:
        yield "This concerns a lost write that the proof does not show."
    event = "was acknowledged" if operation.outcome is Outcome.OK else "got no answer, but was read"
    yield (
        f"“{operation.words()}” on {operation.call.key} {event} "
        f"{show_ms(write.acknowledged_ns)} into the run. At that moment, it was {state}."
    )
    if files:
        yield f"Its first copy was in {files[0]}."
    if later := {one.node for one in write.copies if one.written_ns < until_ns} - write.written:
        yield f"{_names(later)} wrote it later."
    removed = _removed(write, until_ns)
    for reason in dict.fromkeys(copy.removed_by for copy in removed):
        lost = [copy for copy in removed if copy.removed_by == reason]
        at = "first at" if len(lost) > 1 else "at"
        when = f"{at} {show_ms(lost[0].removed_ns or 0)}"
        yield f"{_names({copy.node for copy in lost})} lost it in {reason}, {when}."


def _missed(record: RunRecord, write: WriteCopies, copies: Copies, at_ns: int) -> Cause | None:
    """The first thing that went wrong with a write that a read at this time lacks."""
    acknowledged_ns = write.acknowledged_ns
    removed = _removed(write, at_ns)
    # A change of the members may lower the majority. This excuses no habit of early answers.
    early = [one for one in copies.short if one.acknowledged_ns < acknowledged_ns]
    write = replace(write, majority=max(one.majority for one in (write, *early)))
    data_losses = (span for fault in record.faults for span in fault.spans(*DATA_LOSS))
    if write.is_short and write.operation.outcome is Outcome.OK:
        return _too_early(write, copies, removed)
    if any(acknowledged_ns < span.start_ns < at_ns for span in data_losses):
        return None  # A fault has destroyed synced data.
    # A file that is removed as a whole may have moved into a compressed snapshot.
    truncated = [copy for copy in removed if copy.removed_by == "a truncation"]
    aftermath = Aftermath(record, write, copies)
    if write.is_short:  # No client was promised this write, so any node may lead.
        return aftermath.different_logs()
    election = aftermath.leader_without_write(at_ns)
    _, load_end_ns = record.load_ns
    is_after_load = 0 < load_end_ns <= at_ns
    if election is None and is_after_load:
        election = aftermath.last_leader(at_ns)
    if election:
        # The truncated copies count as one further holder.
        holders_at_election = len(_holders(write, election.at_ns or 0)) + (1 if truncated else 0)
        if holders_at_election >= write.majority:
            return election
    if different := aftermath.different_logs():
        return different
    holders = _holders(write, at_ns)
    if len(holders) >= write.majority:
        words = f"The write was still in the files of {_names(holders)}, but a read lacked it."
        return Cause(causes.NOT_RETURNED, None, at_ns, (words,))
    first = next(iter(truncated or removed), None)
    if first is None or first.durable_ns is None:
        return None
    words = f"{first.node} had synced the write, and then lost it in {first.removed_by}."
    return Cause(causes.REMOVED, first.node, first.removed_ns, (words,))


def _too_early(write: WriteCopies, copies: Copies, removed: Sequence[Copy]) -> Cause | None:
    """Rule: a write was acknowledged before a majority had synced it. Names the missing step."""
    at_ns = write.acknowledged_ns
    is_alone = len(copies.nodes) == 1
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
    return None if is_alone else _earlier_unsynced_loss(copies, at_ns)


def _earlier_unsynced_loss(copies: Copies, until_ns: int) -> Cause | None:
    """Rule: before ``until_ns``, a node lost an acknowledged write that it had not synced.

    Once a node has forgotten a commit, the logs differ, and later writes can be lost too.
    """
    for write in copies.short:
        for copy in write.copies:
            lost_ns = copy.removed_ns or 0
            is_undone = copy.removed_by in _UNDO_UNSYNCED and copy.node in write.written
            is_earlier = write.acknowledged_ns < lost_ns < until_ns
            if is_undone and is_earlier:
                words = (
                    "Writes are acknowledged before a majority has synced them. After "
                    f"{copy.removed_by} at {show_ms(lost_ns)}, {copy.node} lacked the earlier "
                    f"“{write.operation.words()}”, so the logs could differ from then on."
                )
                return Cause(causes.NOT_ON_DISK, copy.node, lost_ns, (words,))
    return None


def _doubled(record: RunRecord, write: WriteCopies, copies: Copies) -> Cause | None:
    """Rule: a majority has stored a value more often than clients have sent it."""
    nodes = _stored_at_least(len(_calls_of_value(record, write)) + 1, write, copies)
    if len(nodes) < write.majority:
        return None
    words = f"{_names(nodes)} stored the write more often than clients had called it."
    return Cause(causes.APPLIED_TWICE, write.operation.node, write.operation.start, (words,))


def _lost_repetition(
    record: RunRecord, write: WriteCopies, copies: Copies, read: Operation
) -> Cause | None:
    """Rule: a read has a value too seldom, although every node has stored each of its calls."""
    calls = len(_calls_of_value(record, write))
    if calls < 2 or _stored_at_least(calls, write, copies) != {*copies.nodes}:
        return None
    words = f"Every node stored all {calls} calls with this value, but a read had it less often."
    return Cause(causes.NOT_RETURNED, None, read.end, (words,))


def _lacks_repetition(record: RunRecord, write: WriteCopies, read: Operation) -> bool:
    """Equal calls share one mark. Its copies tell of the first call, which the read has."""
    return has_returned(read, write.operation) and len(_calls_of_value(record, write)) > 1


def _calls_of_value(record: RunRecord, write: WriteCopies) -> list[Operation]:
    """The calls that may have stored the same value under the same key."""
    stores = (call for call in record.history.operations if call.call.f in STORING)
    alike = (call for call in stores if label_of(call) == label_of(write.operation))
    return [call for call in alike if call.outcome is not Outcome.FAIL]


def _stored_at_least(times: int, write: WriteCopies, copies: Copies) -> set[str]:
    """The nodes whose files have the value of a write at least ``times`` times.

    Empty unless most values are there only once. A server that writes whole pages or lists has each
    value many times, which shows nothing.
    """
    counts = (copy.times for one in copies.writes.values() for copy in one.copies)
    if not _is_usual([count == 1 for count in counts if count], MOST):
        return set()
    return {copy.node for copy in write.copies if copy.times >= times}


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
