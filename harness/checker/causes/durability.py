"""Finds out whether data is lost because all servers were down at once.

A server that keeps its data in memory, or does not sync it to disk, gets the lost data back from
the others after a restart. This is not possible if the others were down as well.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping, Sequence
from math import comb, inf

from harness.checker.anomalies.writes import read_value, written_value
from harness.checker.checks.counters import ADDS
from harness.checker.checks.endings import losses_of_run
from harness.core.effects import DATA_LOSS
from harness.core.faults import Effect, FaultRecord
from harness.core.findings import Severity, kind_of
from harness.core.history.logs import LOG, SEND
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.core.values import Value

DAMAGE = (*DATA_LOSS, Effect.DISK_FAILING, Effect.MEMBERS_CHANGED)
"""Effects that may remove data from disks, and so may be the reason for a loss themselves."""
FEWEST_FORGOTTEN = 3
"""Fewer writes may all have been too new for a second node to have them."""


def crashes_that_lost_data(record: RunRecord, accident: float) -> tuple[FaultRecord, ...]:
    """The crashes of all servers that explain all losses of a run. Empty if there are none.

    Crashes explain the losses in two cases. Either nothing that had been acknowledged before the
    last crash is there at the end. Or each crash removed exactly the newest changes before it, and
    the chance that this is a coincidence is at most ``accident``.
    """
    crashes = crashes_of_all(record)
    if not crashes or any(fault.spans(*DAMAGE) for fault in record.faults):
        return ()
    restarts_ns = [restart_ns for restart_ns, _ in crashes]
    faults = [fault for _, fault in crashes]
    last_restart_ns = restarts_ns[-1]
    lost, kept = _fates(record, last_restart_ns)
    # The end of the oldest lost change before each crash, by the position of the crash.
    oldest: dict[int, float] = {}
    for end_ns in sorted(change.end or 0 for change in lost):
        oldest.setdefault(bisect_left(restarts_ns, end_ns), end_ns)
    kept_ends = [change.end or 0 for change in kept]
    has_kept_newer = any(end > oldest.get(bisect_left(restarts_ns, end), inf) for end in kept_ends)
    has_loss_after_last_crash = len(crashes) in oldest
    if not lost or has_kept_newer or has_loss_after_last_crash:
        return ()
    has_lost_everything = all(end > last_restart_ns for end in kept_ends)
    if not has_lost_everything:
        possible_losses = comb(len(lost) + len(kept), len(lost))
        if possible_losses * accident < 1:
            return ()
    return tuple(faults[place] for place in sorted(oldest))


def crash_that_emptied_all(record: RunRecord, before_ns: float) -> tuple[FaultRecord, ...]:
    """The first crash of all servers after which reads missed old data, and never returned any.

    Unlike :func:`crashes_that_lost_data`, this needs no final loss, and allows further ones. Later
    writes can hide a loss, and nodes that return one by one can lose new writes for another reason.
    """
    crashes = crashes_of_all(record)
    if not crashes or any(fault.spans(*DAMAGE) for fault in record.faults):
        return ()
    done = [call for call in record.history.operations if call.outcome is Outcome.OK]
    writes = [call for call in done if call.call.f in ("write", "add", "append")]
    erased = {call.call.key for call in record.history.operations if _may_erase(call)}
    for restart_ns, fault in crashes:
        old_values: defaultdict[Value, set[Value]] = defaultdict(set)
        for write in writes:
            if (write.end or 0) <= restart_ns <= before_ns:
                old_values[write.call.key].add(written_value(write))
        reads = [read for read in done if read.call.f == "read" and read.start > restart_ns]
        answers = [(read.call.key, _values(read)) for read in reads if read.call.key in old_values]
        emptied = {key for key, values in answers if not values} - erased
        has_survivor = any(not old_values[key].isdisjoint(values) for key, values in answers)
        forgotten = sum(len(old_values[key]) for key in emptied)
        if not has_survivor and forgotten >= FEWEST_FORGOTTEN:
            return (fault,)
    return ()


def _may_erase(call: Operation) -> bool:
    return call.call.f in ("write", "delete") and written_value(call) is None


def _values(read: Operation) -> tuple[Value, ...]:
    result = read_value(read)
    return result if isinstance(result, tuple) else () if result is None else (result,)


def only_leader(record: RunRecord) -> str | None:
    """The leader, if only one node was ever leader during the run."""
    leaders = {it.node for it in record.roles if it.role == "leader"}
    return min(leaders) if len(leaders) == 1 else None


def crashes_of_all(record: RunRecord) -> list[tuple[float, FaultRecord]]:
    """The crashes after which no server was running, each with the time of the first restart.

    If only one node was ever leader, its crashes are enough, because no other node took over.

    An answer that arrives before this time was sent before the crash.
    """
    leader = only_leader(record)
    all_nodes = record.plan.nodes if record.plan else ()
    needed = {leader} if leader else {*all_nodes}
    proven = (fault for fault in record.faults if fault.had_any_effect)
    crashes = [(span, fault) for fault in proven for span in fault.spans(Effect.DOWN)]
    by_restart: dict[float, FaultRecord] = {}
    for crash, fault in crashes:
        at_ns = crash.start_ns
        active = [span for span, _ in crashes if span.start_ns <= at_ns <= (span.end_ns or inf)]
        down = {node for span in active for node in span.nodes}
        if needed and needed <= down:
            first_restart_ns = min(span.end_ns or inf for span in active)
            by_restart.setdefault(first_restart_ns, fault)
    return sorted(by_restart.items())


def _fates(record: RunRecord, crashed_ns: float) -> tuple[list[Operation], list[Operation]]:
    """The acknowledged changes that are lost, and those that the final reads return."""
    operations = record.history.operations
    if any(result.checker == LOG for result in record.results):
        return _fates_of_sends(record)
    finals: defaultdict[Value, list[Value]] = defaultdict(list)
    has_numbers = False  # Reads of counters return a number, those of sets a list.
    for read in operations:
        if read.final and read.outcome is Outcome.OK:
            has_numbers |= isinstance(read.result, int)
            found = read.result if isinstance(read.result, tuple) else (read.result,)
            finals[read.call.key] += found
    opened = [call for call in operations if call.call.f == "open" and call.outcome is Outcome.OK]
    if banks := [call for call in opened if call.call.key in finals]:
        return _fates_of_banks(banks, finals)
    changes = [
        call
        for call in operations
        if (call.call.function.read_by or call.call.function.blind)
        and call.outcome is not Outcome.FAIL
        and call.call.key in finals
    ]
    is_counter = has_numbers and all(
        call.call.f in ADDS and isinstance(call.call.value, int) for call in changes
    )
    if is_counter:
        return _fates_of_additions(changes, finals, crashed_ns)
    lost = [
        change
        for loss in losses_of_run(record)
        if kind_of(loss.anomaly.kind).severity is Severity.LOST
        for change in loss.changes
    ]
    acknowledged = [call for call in changes if call.outcome is Outcome.OK]
    kept = [
        call for call in acknowledged if written_value(call) in {*finals[call.call.key]} - {None}
    ]
    return lost, kept


def _fates_of_sends(record: RunRecord) -> tuple[list[Operation], list[Operation]]:
    """The lost and the kept messages of a log. A message is kept unless a check reports it."""
    lost = {change.index: change for loss in losses_of_run(record) for change in loss.changes}
    operations = record.history.operations
    sends = (call for call in operations if call.call.f == SEND and call.outcome is Outcome.OK)
    return [*lost.values()], [send for send in sends if send.index not in lost]


def _fates_of_banks(
    openings: Sequence[Operation], finals: Mapping[Value, Sequence[Value]]
) -> tuple[list[Operation], list[Operation]]:
    """The lost and the kept openings of banks. A bank is lost if it has no money at the end."""
    empty = {key for key, balances in finals.items() if not any(balances)}
    lost = [call for call in openings if call.call.key in empty]
    kept = [call for call in openings if call.call.key not in empty]
    return lost, kept


def _fates_of_additions(
    additions: Sequence[Operation], results: Mapping[Value, Sequence[Value]], crashed_ns: float
) -> tuple[list[Operation], list[Operation]]:
    """The lost and the kept additions to counters.

    A counter shows only whether everything before the last crash is lost. This is the case if the
    additions after the crash explain its final value.
    """
    lost: list[Operation] = []
    kept: list[Operation] = []
    for key, final_values in results.items():
        of_key = [call for call in additions if call.call.key == key]
        before = [call for call in of_key if call.end is not None and call.end <= crashed_ns]
        after = [call for call in of_key if call.end is None or call.end > crashed_ns]
        answered_after = [call for call in after if call.end is not None]
        final = max((value for value in final_values if isinstance(value, int)), default=0)
        if sum(map(_delta, answered_after)) <= final <= sum(map(_delta, after)):
            lost += before
        else:
            kept += before
        kept += answered_after
    return lost, kept


def _delta(addition: Operation) -> int:
    return addition.call.value if isinstance(addition.call.value, int) else 0
