"""Rules for the likely cause of lost writes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from harness.analysis.operation_context import (
    acknowledged_changes,
    circumstances,
    culprit_of,
    end_of,
    how_ended,
    leaders_at,
    shows_data,
)
from harness.analysis.quorum_watch import HELD_SYNCS, watches
from harness.analysis.reachability import isolations
from harness.checker.anomalies.results import listed
from harness.checker.causes.durability import (
    crash_that_emptied_all,
    crashes_that_lost_data,
    only_leader,
)
from harness.checker.checks.endings import losses_of_run
from harness.checker.checks.without_quorum import MARGIN_NS
from harness.columns.selections import having
from harness.core import findings
from harness.core.faults import Effect, FaultRecord
from harness.core.findings import Severity, kind_of
from harness.core.operations import OR_PEER, Operation
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RoleSpan, RunRecord
from harness.core.units import SECOND, show_ms
from harness.core.verdict import Anomaly
from harness.core.walks import long_name, short_name
from harness.core.wording import plural

ACCIDENT = 0.02
"""A cause is shown only if the chance of a coincidence is at most this."""

MOST = 0.95
"""A rule must explain at least this share of the lost operations."""

BEFORE_CRASH_NS = 2 * SECOND
"""A crash can explain the loss of a write that was acknowledged at most this long before it."""

IN_FLIGHT_NS = SECOND // 50
"""An answer may arrive up to this long after the crash of the node that sent it."""


def without_majority(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: lost writes were acknowledged while a fault kept a majority from storing them."""
    lost = lost_changes(record, anomaly)
    for fault, watch in watches(record.faults):
        fitting = [
            write
            for write in lost
            if watch.since_ns <= write.start <= end_of(write) <= watch.until_ns
        ]
        if not fitting:
            continue
        words = f"{_share(fitting, lost)} while {watch.condition} ({short_name(fault)})."
        if fault.took_effect.figures.get(HELD_SYNCS) == 0:
            words += f" No sync began at {listed(fault.nodes_with(Effect.SYNCS_HELD))}."
            return Cause(causes.NOT_ON_DISK, None, fitting[0].end, (words,))
        if record.plan and len(record.plan.nodes) == 1:
            words += " The system does not wait until a write is synced."
            return Cause(causes.NOT_ON_DISK, None, fitting[0].end, (words,))
        words += " The system does not wait until a majority has stored a write."
        return Cause(causes.UNREPLICATED, None, fitting[0].end, (words,))
    return None


def discarded_writes(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a leader accepted writes during a partition, and they were discarded later."""
    crashed = {(span.node, span.start) for span in record.roles if span.role == "down"}
    # Leaders that crashed are left out, because their writes are on disk.
    leaders = [
        leader
        for leader in _leaders_in_partitions(record)
        if (leader.node, leader.end) not in crashed
    ]
    lost = lost_changes(record, anomaly)
    fitting: Sequence[Operation] = [
        write
        for write in lost
        if any(leader.node == _writer(record, write) and leader.has(write) for leader in leaders)
    ]
    if len(fitting) < MOST * len(lost):
        # Other nodes may have forwarded their clients' writes to that leader.
        fitting = _explained_by(
            record, lost, lambda write: any(leader.has(write) for leader in leaders)
        )
    involved = [leader for leader in leaders if any(map(leader.has, fitting))]
    if not involved:
        return None
    first = involved[0]
    who = f"{first.node} remained leader and accepted writes"
    if first.other:
        who = f"{listed(sorted((first.node, first.other)))} were both leader"
    other_faults = tuple(
        dict.fromkeys(
            short_name(leader.fault) for leader in involved if leader.fault is not first.fault
        )
    )
    again = f" The same happened during {listed(other_faults)}." if other_faults else ""
    share = f" {_share(fitting, lost)} during this time." if len(lost) > 1 else ""
    words = (
        f"{who} during {long_name(first.fault)}. When it ended, the "
        f"writes that {first.node} had accepted were discarded.{again}{share}"
    )
    return Cause(causes.UNREPLICATED, first.node, first.start, (words,))


def acknowledged_while_cut_off(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a leader without a path to a majority acknowledged a write before the anomaly.

    This shows the cause of :func:`discarded_writes` even if the run ended before the loss. If
    the same leader gave the wrong answer at that time, the evidence describes this answer.
    """
    if anomaly.transactions:  # Any transaction would count as a write.
        return None
    nodes = record.plan.nodes if record.plan else ()
    at_ns = record.duration_ns if anomaly.at_ns is None else anomaly.at_ns
    changes = acknowledged_changes(record)
    last_lost_ns = max(map(end_of, lost_changes(record, anomaly)), default=at_ns)
    for period in isolations(record.faults, nodes):
        if last_lost_ns + BEFORE_CRASH_NS < period.since:
            continue  # The lost writes are much older than this partition.
        writes = [
            write
            for write in changes
            if period.since + MARGIN_NS <= write.start
            and end_of(write) <= min(period.until, at_ns)
            and _writer(record, write) == period.node
            and period.node in {leader.node for leader in leaders_at(record, write.start)}
        ]
        if not writes:
            continue
        # Only the writes before the anomaly are counted.
        number = f"{'at least ' if at_ns < period.until else ''}{len(writes):,}"
        words = (
            f"{period.node} was cut off from the majority {show_ms(period.since)} into the "
            f"run, but acknowledged {number} more {plural(len(writes), 'write')} as "
            "leader. The system does not wait until a majority has stored a write."
        )
        read = culprit_of(record, anomaly)
        if read and shows_data(read) and read.node == period.node:
            is_cut_off = period.since <= read.start and end_of(read) <= period.until
            if is_cut_off:
                words = circumstances(record, read)[0]
        return Cause(causes.UNREPLICATED, period.node, writes[0].end, (words,))
    return None


def _writer(record: RunRecord, write: Operation) -> str | None:
    """The node that got a write. A driver that chooses the node sends it to the leader."""
    if write.node is None or not write.node.endswith(OR_PEER):
        return write.node
    leaders = leaders_at(record, write.start)
    return min(leaders, key=lambda it: it.start).node if leaders else None


def not_on_disk(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: all servers or the only leader were down, and the data from before is lost."""
    is_loss = kind_of(anomaly.kind).severity is Severity.LOST
    crashes = crashes_that_lost_data(record, ACCIDENT) if is_loss else ()
    if not crashes and (is_loss or anomaly.kind == findings.STALE_READ):
        crashes = crash_that_emptied_all(record, anomaly.at_ns or record.duration_ns)
    if not crashes:
        return None
    how = f"{how_ended(crashes[0])} ({', '.join(map(short_name, crashes))})"
    leader = only_leader(record)
    at_ns = crashes[0].began_ns
    if leader and any(crash.nodes_with(Effect.DOWN) == (leader,) for crash in crashes):
        words = (
            f"Acknowledged data was lost when {leader}, the only leader, was {how}. It keeps its "
            "data only in memory, or does not sync it to disk before it acknowledges it."
        )
        return Cause(causes.NOT_ON_DISK, leader, at_ns, (words,))
    words = (
        f"Acknowledged data was lost when all nodes were {how}. The servers keep their data only "
        "in memory, or do not sync it to disk before they acknowledge it."
    )
    return Cause(causes.NOT_ON_DISK, None, at_ns, (words,))


def crash_before_replication(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the lost writes were acknowledged just before a crash.

    The node that crashed had acknowledged them, or was the leader.
    """
    lost = lost_changes(record, anomaly)
    spans = [(fault, span) for fault in record.faults for span in fault.spans(Effect.DOWN)]
    crashes = [(fault, node, span.start_ns) for fault, span in spans for node in span.nodes]

    def holders(item: Operation) -> set[str | None]:
        return {item.node, *(leader.node for leader in leaders_at(record, item.start))}

    def until_crash(item: Operation) -> int:
        """The time from the answer to the next crash of a holder. Over the limit without one."""
        gaps = (at - item.end for _, node, at in crashes if item.end and node in holders(item))
        known = [max(0, gap) for gap in gaps if gap >= -IN_FLIGHT_NS]
        return min(known, default=BEFORE_CRASH_NS + 1)

    # The window before the crashes is as short as possible, but has most of the lost writes.
    gaps = sorted(map(until_crash, lost))
    last_covered = max(0, round(len(gaps) * MOST) - 1)
    window_ns = max(IN_FLIGHT_NS, gaps[last_covered]) if gaps else IN_FLIGHT_NS
    if window_ns > BEFORE_CRASH_NS:
        return None
    fitting = _explained_by(record, lost, lambda item: until_crash(item) <= window_ns)
    if not fitting:
        return None
    involved = [
        (fault, node)
        for fault, node, at in crashes
        if any(
            node in holders(item) and -IN_FLIGHT_NS <= at - (item.end or 0) <= window_ns
            for item in fitting
        )
    ]
    first_fault, first_node = involved[0]
    nodes = sorted({node for _, node in involved})
    fault_names = dict.fromkeys(short_name(fault) for fault, _ in involved)
    how = f"{how_ended(first_fault)} ({', '.join(fault_names)})"
    verb, pronoun = ("was", "it") if len(nodes) == 1 else ("were", "they")
    before = f"in the last {show_ms(window_ns)} before"
    when = f"by {listed(nodes)} {before} {pronoun}"
    if any(item.node not in nodes for item in fitting):
        when = f"{before} the {plural(len(nodes), 'leader')} {listed(nodes)}"
    words = f"{_share(fitting, lost)} {when} {verb} {how}."
    is_alone = record.plan is not None and len(record.plan.nodes) == 1
    cause = causes.NOT_ON_DISK if is_alone else causes.UNREPLICATED
    return Cause(cause, first_node, fitting[0].end, (words,))


@dataclass(frozen=True, slots=True)
class _Discarded:
    """A leader that accepted writes during a partition and stepped down afterwards.

    ``node`` was leader from ``start`` to ``end``. ``other`` was leader on the other side of the
    partition ``fault``, if there was one.
    """

    fault: FaultRecord
    node: str
    start: int
    end: int
    other: str | None

    def has(self, item: Operation) -> bool:
        """Whether an operation ended while ``node`` was leader."""
        return self.start <= (item.end or 0) <= self.end


def _leaders_in_partitions(record: RunRecord) -> Iterator[_Discarded]:
    """Yields the losing leader of each partition that cut off a leader.

    This is the old leader, unless it has outlasted all leaders that were elected meanwhile.
    """
    nodes = record.plan.nodes if record.plan else ()
    leading = _leaderships(record)
    faults = {fault.id: fault for fault in record.faults}
    for period in isolations(record.faults, nodes):
        fault = faults[period.fault]
        start = period.since
        for old in leading:
            if old.node != period.node or not old.start <= start < old.end:
                continue
            end = old.end - record.uncertainty_ns
            rivals = [
                span for span in leading if span.node != old.node and start < span.start < end
            ]
            new = max(rivals, key=lambda span: span.end, default=None)
            if new is None or new.end >= old.end:
                # The last rival may have been elected only after this partition.
                rival = min(rivals, key=lambda span: span.start).node if rivals else None
                yield _Discarded(fault, old.node, start, old.end, other=rival)
            else:
                yield _Discarded(fault, new.node, new.start, new.end, other=old.node)


def _leaderships(record: RunRecord) -> list[RoleSpan]:
    """The periods in which each node was leader. Adjacent periods of one node become one."""
    leading: list[RoleSpan] = []
    for span in record.roles:
        if span.role != "leader":
            continue
        before = leading[-1] if leading else span
        is_adjacent = (before.node, before.end) == (span.node, span.start)
        was_replaced = not before.sure and before.term == span.term  # Another node was leader.
        if is_adjacent and not was_replaced:
            leading[-1] = replace(span, start=before.start)
        else:
            leading.append(span)
    return leading


def lost_changes(record: RunRecord, anomaly: Anomaly) -> Sequence[Operation]:
    """The acknowledged changes that are lost, as many as the headline counts.

    Empty if the anomaly is not a loss, if it is not known which changes are lost, or if no
    fault could explain them.
    """
    if kind_of(anomaly.kind).severity is not Severity.LOST or not record.faults:
        return ()
    alike = [loss for loss in losses_of_run(record) if loss.anomaly.kind == anomaly.kind]
    if not alike and len(anomaly.operations) <= 2:
        # An anomaly with more operations comes from a search. Not all of them are lost.
        return having(acknowledged_changes(record), "index", anomaly.operations)
    are_all_known = all(loss.changes for loss in alike)
    return [change for loss in alike for change in loss.changes] if are_all_known else ()


def _explained_by(
    record: RunRecord, lost: Sequence[Operation], fits: Callable[[Operation], bool]
) -> Sequence[Operation]:
    """The lost operations that a rule explains.

    Empty if the rule explains too few of them. Also empty if the rule fits too many of all
    acknowledged changes, because then this may be a coincidence.
    """
    fitting = [item for item in lost if fits(item)]
    if not fitting or len(fitting) < MOST * len(lost):
        return ()
    changes = acknowledged_changes(record)
    chance_to_fit = sum(map(fits, changes)) / len(changes)
    return fitting if chance_to_fit ** len(fitting) <= ACCIDENT else ()


def _share(fitting: Sequence[Operation], lost: Sequence[Operation]) -> str:
    """The start of a sentence: ``All 778 lost additions were acknowledged``."""
    noun = {"enqueue": "element", "add": "addition", "append": "addition", "increment": "addition"}
    what = noun.get(lost[0].call.f, "write")
    if len(lost) == 1:
        return f"The lost {what} was acknowledged"
    every = "Both" if len(lost) == 2 else f"All {len(lost):,}"
    some = every if len(fitting) == len(lost) else f"{len(fitting):,} of {len(lost):,}"
    return f"{some} lost {what}s were acknowledged"
