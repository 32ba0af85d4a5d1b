"""The copies of acknowledged writes in words and numbers: of all writes, and of that in a proof."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from harness.analysis.operation_context import culprit_of, end_of, write_of
from harness.core.copies import TRACES, Copies, Copy, WriteCopies
from harness.core.operations import Operation
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.reports.words import clean, counted, instant, joined, numeral

MOST_LOSSES = 3


def copies_of(record: RunRecord) -> Copies | None:
    """The copies of a run's writes. None if it has none, or if they cost too much to read."""
    if record.read_copies is None:
        return None
    return record.extras.attempt("count of the copies", lambda: record.copies, None)


def count_words(copies: Copies | None) -> str:
    """Says on how many disks the writes were at their acknowledgements. May be empty."""
    if copies is None or not copies.writes:
        why = copies and copies.unseen
        return f"The harness could not see the copies of the writes: {why}." if why else ""
    total = len(copies.writes)
    disks = counted(len(copies.nodes), "disk")
    writes = counted(total, "acknowledged write")
    if short := copies.short:
        fewest = min(len(write.durable) for write in short)
        words = (
            f"{len(short):,} of {writes} had too few synced copies for a majority, as far as they "
            f"could be seen. The lowest count was {fewest} of {disks}."
        )
    else:
        fewest = min(len(write.durable) for write in copies.writes.values())
        every = "All " if total > 1 and not copies.uncounted else ""
        where = f"at least {fewest} of {disks}" if len(copies.nodes) > 1 else "disk"
        words = f"{every}{writes} {'were' if total > 1 else 'was'} on {where}"
        words += ", according to the traces." if copies.source == TRACES else "."
        looks_like_minority = 2 * fewest <= len(copies.nodes)
        if looks_like_minority:
            words += " Each was on a majority of the members of its time."
    if copies.uncounted:
        words += f" The copies of {counted(copies.uncounted, 'more write')} could not be seen."
    return words


class Dot(NamedTuple):
    """The numbers of nodes that had a write at its acknowledgement."""

    at_ns: int
    durable: int
    written: int
    majority: int
    operation: int


def dots(copies: Copies, step_ns: int) -> list[Dot]:
    """A dot for each write. Writes with equal counts in one ``step_ns`` share the first dot."""
    found: dict[tuple[int, ...], Dot] = {}
    for index, write in copies.writes.items():
        at_ns = write.acknowledged_ns
        counts = (len(write.durable), len(write.written), write.majority)
        found.setdefault((at_ns // max(1, step_ns), *counts), Dot(at_ns, *counts, index))
    return [*found.values()]


def name_in(anomaly: Anomaly, operation: Operation) -> str:
    """What the proof calls one of its operations: ``①`` or ``T1``."""
    names = {shown.index: shown.name for shown in anomaly.transactions}
    place = [*dict.fromkeys((*anomaly.operations, operation.index))].index(operation.index)
    return names.get(operation.index) or numeral(place + 1)


@dataclass(frozen=True, slots=True)
class FollowedWrite:
    """The write of a proof with its copies, and the ``culprit``, which has the wrong answer."""

    name: str
    counted: WriteCopies
    culprit_name: str
    culprit: Operation
    nodes: tuple[str, ...]
    is_from_traces: bool

    @classmethod
    def of(cls, record: RunRecord, anomaly: Anomaly) -> FollowedWrite | None:
        """Follows the write of a proof. None if there is no write whose copies were counted."""
        write = write_of(record, anomaly)
        culprit = culprit_of(record, anomaly)
        if not (write and culprit):
            return None
        copies = copies_of(record)
        if not (copies and copies.writes):
            return None
        seen = copies.writes.get(write.index) or copies.doubtful.get(write.index)
        if not seen:
            return None
        return cls(
            name=name_in(anomaly, write),
            counted=seen,
            culprit_name=name_in(anomaly, culprit),
            culprit=culprit,
            nodes=copies.nodes,
            is_from_traces=copies.source == TRACES,
        )

    @property
    def losses(self) -> list[tuple[int, Copy]]:
        """When nodes lost their last copy, up to the wrong answer."""
        copies = self.counted.copies
        last: dict[tuple[int, str], Copy] = {}
        for copy in copies:
            removed_ns = copy.removed_ns
            if removed_ns is None or removed_ns > end_of(self.culprit):
                continue
            on_node = (other for other in copies if other.node == copy.node)
            if not any(other.is_written(removed_ns) for other in on_node):
                last[removed_ns, copy.node] = copy
        return [(at_ns, last[at_ns, node]) for at_ns, node in sorted(last)]

    @property
    def count(self) -> str:
        """For example: ``1 of 5 disks``."""
        return f"{len(self.counted.durable)} of {counted(len(self.nodes), 'disk')}"

    @property
    def words(self) -> str:
        """Where the write was at its acknowledgement, and which nodes lost it."""
        write = self.counted
        holders = joined(tuple(sorted(write.durable)), "and")
        seen = "the traces show it" if self.is_from_traces else "it was seen synced"
        sentences = [
            f"When write {self.name} was acknowledged at {instant(write.acknowledged_ns)}, {seen} "
            f"on {self.count}{holders and f' ({holders})'}."
        ]
        if write.is_short and self.nodes[1:]:
            sentences.append(f"A majority is {write.majority}.")
        if unsynced := tuple(sorted(write.written - write.durable)):
            sentences.append(f"{joined(unsynced, 'and')} had written it without a sync.")
        losses = self.losses
        for at_ns, copy in losses[:MOST_LOSSES]:
            sentences.append(f"{copy.node} lost it at {instant(at_ns)}{through(copy)}.")
        if more := len(losses[MOST_LOSSES:]):
            sentences.append(f"It was lost {counted(more, 'more time')}.")
        return clean(" ".join(sentences))


def through(copy: Copy) -> str:
    """The end of a clause about the loss of a copy. Empty if the reason is unknown."""
    return copy.removed_by and f" through {copy.removed_by}"
