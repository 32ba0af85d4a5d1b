"""Counts the copies of acknowledged writes from the marks that the disks have seen.

A disk can miss a copy that is compressed, split, or stored as a difference. So a write is counted
only if a disk had shown it by its acknowledgement. Missing copies count as unseen, unless the disks
have also seen copies that arrived too late.

The copies show these causes:

- Acknowledged before it was replicated: less than a majority had written it.
- Acknowledged before it was synced: a majority had written it, and a power loss removed an unsynced
  copy of it, or of an earlier such write.
- A node without it became the leader: it is lost, although a majority had synced it. A node that
  never had it was the first to store one of the next writes, or ``leader()`` named such a node.
- Stored twice: a majority wrote it more often than clients called it, unlike most others.

Other facts fit many defects, so the verdict gives them without a cause. If a majority had synced
the write, the verdict does not blame an early acknowledgement.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf

from harness.core.capabilities.marks import STORING, MarkPeriod, SeenMarks, label_of
from harness.core.cluster.services import Service
from harness.core.copies import DISKS, POWER_LOSS, Copies, Copy, WriteCopies
from harness.core.faults import Effect, EffectSpan, FaultRecord
from harness.core.operations import Operation, Outcome, written
from harness.core.values import Value

NOISE = 0.1
"""An encoding with less than this share of the best one's marks has matched by chance."""
SPLIT = 0.02
"""Up to this share of the writes may lack a copy because the header of a block has split it."""
NOT_FOUND = "the values were not in the files by then. They may be compressed, or written later"
HIDDEN = "a write survived a power loss that removed all its visible copies, so others are encoded"


def copies_on_disks(
    seen: SeenMarks,
    operations: Iterable[Operation],
    origin_ns: int,
    faults: Sequence[FaultRecord] = (),
    services: Sequence[Service] = (),
) -> Copies:
    """The copies of the acknowledged writes among operations in the order of their calls."""
    if seen.refusal or not seen.disks:
        return Copies(DISKS, (), {}, unseen=seen.refusal or "the disks did not answer")
    operations = [*operations]
    stores = [operation for operation in operations if operation.call.f in STORING]
    nodes = _store_nodes(seen, services)
    marked = [*_marked(seen, stores, nodes, origin_ns)]
    changes = [span for fault in faults for span in fault.spans(Effect.MEMBERS_CHANGED)]
    found = [
        WriteCopies(store, store.end or 0, _majority(store, nodes, changes), copies)
        for store, copies in marked
        if store.outcome is Outcome.OK
    ]
    found.sort(key=lambda write: write.acknowledged_ns)
    visible = _without_hidden([write for write in found if write.written], nodes)
    are_hidden = _has_survivor(visible, operations, nodes, faults)
    if are_hidden or len(visible) < NOISE * len(found):
        visible = []
    unseen = HIDDEN if are_hidden else NOT_FOUND
    counted = {write.operation.index: write for write in visible}
    doubtful = {
        write.operation.index: write for write in found if write.operation.index not in counted
    }
    return Copies(
        DISKS,
        nodes,
        counted,
        uncounted=sum(store.outcome is Outcome.OK for store in stores) - len(counted),
        are_hidden=are_hidden,
        unseen=unseen if found and not counted else "",
        doubtful=doubtful,
        unanswered={
            store.index: copies for store, copies in marked if store.outcome is Outcome.INFO
        },
    )


def _has_survivor(
    writes: Sequence[WriteCopies],
    operations: Sequence[Operation],
    nodes: Sequence[str],
    faults: Sequence[FaultRecord],
) -> bool:
    """Whether a value was read after a power loss of all nodes had removed each copy of it."""
    blackouts = [fault for fault in faults if fault.kept_stopped.issuperset(nodes)]
    if not blackouts:
        return False
    gone_ns: dict[tuple[Value, Value], int] = {}
    for write in writes:
        if write.is_short and all(copy.removed_by == POWER_LOSS for copy in write.copies):
            at_ns = max(copy.removed_ns or 0 for copy in write.copies)
            if any(fault.asked_ns <= at_ns <= (fault.healing_ns or 0) for fault in blackouts):
                gone_ns[write.operation.call.key, written(write.operation)] = at_ns
    if not gone_ns:
        return False
    store_counts = Counter(
        (store.call.key, written(store)) for store in operations if store.call.f in STORING
    )
    for read in operations:
        if read.outcome is Outcome.OK and read.call.function.reads:
            values = read.result if isinstance(read.result, tuple) else (read.result,)
            for value in values:
                pair = read.call.key, value
                if store_counts[pair] == 1 and read.start > gone_ns.get(pair, inf):
                    return True
    return False


def _without_hidden(writes: list[WriteCopies], nodes: Sequence[str]) -> list[WriteCopies]:
    """Leaves out the writes whose count may be too low only because a file hides a copy.

    If only a few writes lack a majority, split copies explain them. If no write has a majority, or
    more than a few surely lack a durable one, all writes stay.
    """
    complete = [write for write in writes if len(write.written) >= write.majority]
    few = max(1, SPLIT * len(writes))
    if len(writes) - len(complete) <= few:
        return complete
    late = _late_nodes(writes)

    def is_surely_short(write: WriteCopies) -> bool:
        lacked = (write.written | late[write.operation.index]) - write.durable
        return len(nodes) - len(lacked) < write.majority

    if not complete or sum(map(is_surely_short, writes)) > few:
        return writes
    return [write for write in complete if not write.is_short or is_surely_short(write)]


def _late_nodes(writes: Sequence[WriteCopies]) -> Mapping[int, set[str]]:
    """For each write, the nodes that got it after its acknowledgement, but before later writes.

    A copy that is out of order may be a second one, such as that of a checkpoint.
    """
    by_start = sorted(writes, key=lambda write: write.operation.start)
    next_ns = defaultdict[str, float](lambda: inf)
    late = {}
    for write in reversed(writes):
        while by_start and by_start[-1].operation.start > write.acknowledged_ns:
            for copy in by_start.pop().copies:
                next_ns[copy.node] = min(next_ns[copy.node], copy.written_ns)
        in_order = {copy.node for copy in write.copies if copy.written_ns <= next_ns[copy.node]}
        late[write.operation.index] = in_order - write.written
    return late


def _store_nodes(seen: SeenMarks, services: Sequence[Service]) -> tuple[str, ...]:
    """The nodes of the service that has most marks."""
    groups = [tuple(node for node in service.nodes if node in seen.disks) for service in services]
    return max(
        filter(None, groups),
        key=lambda nodes: sum(len(seen.disks[node].sightings) for node in nodes),
        default=tuple(seen.disks),
    )


def _marked(
    seen: SeenMarks, stores: Sequence[Operation], nodes: Sequence[str], origin_ns: int
) -> Iterator[tuple[Operation, tuple[Copy, ...]]]:
    """Each call with its copies. A value that is stored again counts only for its first call."""
    by_mark = _by_mark(seen, nodes, origin_ns)
    unused = dict(seen.marks)
    until_ns = min(seen.disks[node].until_ns for node in nodes) - origin_ns
    for store in stores:
        mark = unused.pop(label_of(store), None)
        if mark is None or (store.end or store.start) > until_ns:
            continue
        copies = sorted(by_mark.get(mark, ()), key=lambda copy: copy.written_ns)
        if copies and copies[0].written_ns < store.start:
            continue  # Other data looks like this mark.
        yield store, tuple(copies)


def _majority(store: Operation, nodes: Sequence[str], changes: Sequence[EffectSpan]) -> int:
    """The smallest majority of the members during a call."""
    away = (
        change.nodes
        for change in changes
        if change.start_ns <= (store.end or 0) and store.start <= (change.end_ns or inf)
    )
    return len(set(nodes).difference(*away)) // 2 + 1


def _by_mark(seen: SeenMarks, nodes: Sequence[str], origin_ns: int) -> Mapping[int, list[Copy]]:
    """The copies of each mark, without those in an encoding that has matched by chance."""

    def run_time(at_ns: int | None) -> int | None:
        return None if at_ns is None else at_ns - origin_ns

    def copy(node: str, one: MarkPeriod) -> Copy:
        written_ns = one.written_ns - origin_ns
        durable_ns = run_time(one.durable_ns)
        removed_ns = run_time(one.removed_ns)
        return Copy(node, written_ns, durable_ns, removed_ns, one.removed_by, one.file, one.times)

    used = set(seen.marks.values())
    found = [
        (node, sighting)
        for node in nodes
        for sighting in seen.disks[node].sightings
        if sighting.mark in used
    ]
    encodings = Counter(sighting.encoding for _, sighting in found)
    least = NOISE * max(encodings.values(), default=0)
    by_mark = defaultdict(list)
    for node, sighting in found:
        if encodings[sighting.encoding] >= least:
            by_mark[sighting.mark].append(copy(node, sighting))
    return by_mark
