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
    times = [until for until, _ in crashes]
    lost, kept = _fates(record, times[-1])
    # The oldest lost change before each crash.
    oldest: dict[int, float] = {}
    for ended in sorted(change.end or 0 for change in lost):
        oldest.setdefault(bisect_left(times, ended), ended)
    newer = any((it.end or 0) > oldest.get(bisect_left(times, it.end or 0), inf) for it in kept)
    if not lost or newer or len(crashes) in oldest:
        return ()
    everything = all((it.end or 0) > times[-1] for it in kept)
    if not everything and comb(len(lost) + len(kept), len(lost)) * accident < 1:
        return ()
    return tuple(crashes[place][1] for place in sorted(oldest))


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
        old: defaultdict[Value, set[Value]] = defaultdict(set)
        for write in (write for write in writes if (write.end or 0) <= restart_ns <= before_ns):
            old[write.call.key].add(written_value(write))
        reads = [read for read in done if read.call.f == "read" and read.start > restart_ns]
        shown = [(read.call.key, _values(read)) for read in reads if read.call.key in old]
        emptied = {key for key, values in shown if not values} - erased
        has_survivor = any(not old[key].isdisjoint(values) for key, values in shown)
        if not has_survivor and sum(len(old[key]) for key in emptied) >= FEWEST_FORGOTTEN:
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
    nodes = {leader} if leader else {*record.plan.nodes} if record.plan else set()
    proven = (it for it in record.faults if it.had_any_effect)
    crashes = [(it, fault) for fault in proven for it in fault.spans(Effect.DOWN)]
    found: dict[float, FaultRecord] = {}
    for last, fault in crashes:
        active = [it for it, _ in crashes if it.start_ns <= last.start_ns <= (it.end_ns or inf)]
        if nodes and nodes <= {node for it in active for node in it.nodes}:
            found.setdefault(min(it.end_ns or inf for it in active), fault)
    return sorted(found.items())


def _fates(record: RunRecord, crashed_ns: float) -> tuple[list[Operation], list[Operation]]:
    """The acknowledged changes that are lost, and those that the final reads return."""
    operations = record.history.operations
    if any(it.checker == LOG for it in record.results):
        lost = {it.index: it for loss in losses_of_run(record) for it in loss.changes}
        sends = (it for it in operations if it.call.f == SEND and it.outcome is Outcome.OK)
        return [*lost.values()], [it for it in sends if it.index not in lost]
    results: defaultdict[Value, list[Value]] = defaultdict(list)
    counts = False  # Reads of counters return a number, those of sets a list.
    for read in operations:
        if read.final and read.outcome is Outcome.OK:
            counts |= isinstance(read.result, int)
            found = read.result if isinstance(read.result, tuple) else (read.result,)
            results[read.call.key] += found
    opened = [it for it in operations if it.call.f == "open" and it.outcome is Outcome.OK]
    if banks := [it for it in opened if it.call.key in results]:
        empty = {key for key, balances in results.items() if not any(balances)}
        return [it for it in banks if it.call.key in empty], [
            it for it in banks if it.call.key not in empty
        ]
    changes = [
        it
        for it in operations
        if (it.call.function.read_by or it.call.function.blind)
        and it.outcome is not Outcome.FAIL
        and it.call.key in results
    ]
    if counts and all(it.call.f in ADDS and isinstance(it.call.value, int) for it in changes):
        return _fates_of_additions(changes, results, crashed_ns)
    gone = (
        it for it in losses_of_run(record) if kind_of(it.anomaly.kind).severity is Severity.LOST
    )
    acknowledged = [it for it in changes if it.outcome is Outcome.OK]
    return (
        [change for loss in gone for change in loss.changes],
        [it for it in acknowledged if written_value(it) in {*results[it.call.key]} - {None}],
    )


def _fates_of_additions(
    additions: Sequence[Operation], results: Mapping[Value, Sequence[Value]], crashed_ns: float
) -> tuple[list[Operation], list[Operation]]:
    """The same for counters. They show only whether everything before the last crash is lost."""
    lost: list[Operation] = []
    kept: list[Operation] = []
    for key, found in results.items():
        own = [it for it in additions if it.call.key == key]
        before = [it for it in own if it.end is not None and it.end <= crashed_ns]
        after = [it for it in own if it.end is None or it.end > crashed_ns]
        least = sum(_delta(it) for it in after if it.end is not None)
        value = max((it for it in found if isinstance(it, int)), default=0)
        (lost if least <= value <= sum(map(_delta, after)) else kept).extend(before)
        kept += [it for it in after if it.end is not None]
    return lost, kept


def _delta(addition: Operation) -> int:
    return addition.call.value if isinstance(addition.call.value, int) else 0
