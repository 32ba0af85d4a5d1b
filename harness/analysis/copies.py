"""Counts the copies of acknowledged writes from the marks that the disks have seen.

A disk can miss a copy that is compressed, split, or stored as a difference. So a write is counted
only if a disk had shown it by its acknowledgement, and a few missing copies count as unseen.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf

from harness.core.capabilities.marks import STORING, SeenMarks, Sighting, label_of
from harness.core.cluster.services import Service
from harness.core.faults import Effect, FaultRecord
from harness.core.operations import Operation, Outcome
from harness.core.results.copies import DISKS, Copies, Copy, WriteCopies

NOISE = 0.1
"""An encoding with less than this share of the best one's marks has matched by chance."""
SPLIT = 0.02
"""Up to this share of the writes may lack a copy because the header of a block has split it."""
NOT_FOUND = "the values were not in the files by then. They may be compressed, or written later"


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
    stores = [operation for operation in operations if operation.call.f in STORING]
    nodes = _store_nodes(seen, services)
    found = sorted(
        _writes(seen, stores, nodes, origin_ns, faults), key=lambda write: write.acknowledged_ns
    )
    visible = [write for write in found if write.written]
    complete = [write for write in visible if len(write.written) >= write.majority]
    if len(visible) - len(complete) <= max(1, SPLIT * len(visible)):
        visible = complete
    if len(visible) < NOISE * len(found):
        visible = []
    counted = {write.operation.index: write for write in visible}
    return Copies(
        DISKS,
        nodes,
        counted,
        uncounted=sum(store.outcome is Outcome.OK for store in stores) - len(counted),
        unseen=NOT_FOUND if found and not counted else "",
        doubtful={one.operation.index: one for one in found if one.operation.index not in counted},
    )


def _store_nodes(seen: SeenMarks, services: Sequence[Service]) -> tuple[str, ...]:
    """The nodes of the service that has most marks."""
    groups = [tuple(node for node in one.nodes if node in seen.disks) for one in services]
    return max(
        filter(None, groups),
        key=lambda nodes: sum(len(seen.disks[node].sightings) for node in nodes),
        default=tuple(seen.disks),
    )


def _writes(
    seen: SeenMarks,
    stores: Sequence[Operation],
    nodes: Sequence[str],
    origin_ns: int,
    faults: Sequence[FaultRecord],
) -> Iterator[WriteCopies]:
    """A value that is stored again counts only for its first call."""
    by_mark, unused = _by_mark(seen, nodes, origin_ns), dict(seen.marks)
    until_ns = min(seen.disks[node].until_ns for node in nodes) - origin_ns
    changes = [span for fault in faults for span in fault.spans(Effect.MEMBERS_CHANGED)]
    for store in stores:
        mark, end = unused.pop(label_of(store), None), store.end or 0
        if mark is None or store.outcome is not Outcome.OK or end > until_ns:
            continue
        copies = sorted(by_mark.get(mark, ()), key=lambda copy: copy.written_ns)
        if copies and copies[0].written_ns < store.start:
            continue  # Other data looks like this mark.
        voters = set(nodes).difference(
            *(
                one.nodes
                for one in changes
                if one.start_ns <= end and store.start <= (one.end_ns or inf)
            )
        )
        yield WriteCopies(store, end, len(voters) // 2 + 1, tuple(copies))


def _by_mark(seen: SeenMarks, nodes: Sequence[str], origin_ns: int) -> Mapping[int, list[Copy]]:
    def run_time(at_ns: int | None) -> int | None:
        return None if at_ns is None else at_ns - origin_ns

    def copy(node: str, one: Sighting) -> Copy:
        times = one.written_ns - origin_ns, run_time(one.durable_ns), run_time(one.removed_ns)
        return Copy(node, *times, one.removed_by, one.file, one.times)

    used = set(seen.marks.values())
    found = [
        (node, one) for node in nodes for one in seen.disks[node].sightings if one.mark in used
    ]
    encodings = Counter(one.encoding for _, one in found)
    least = NOISE * max(encodings.values(), default=0)
    by_mark = defaultdict(list)
    for node, one in found:
        if encodings[one.encoding] >= least:
            by_mark[one.mark].append(copy(node, one))
    return by_mark
