"""The order of events to which a coarse clock gives equal times.

If one operation ends at the instant at which another one begins, they count as concurrent. But a
client that writes and then reads in the same millisecond must see its write.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from operator import eq, gt

from harness.core.operations import Operation
from harness.core.values import Value
from harness.histories.assemble import assemble
from harness.histories.guesses.records import OVERLAP
from harness.histories.reading import Assumption, Doubt, Doubted, Reading
from harness.histories.times import TIES


def _concurrent(file: Doubted) -> Iterator[Doubt]:
    if file.history.untied is not None:
        tied = "events with equal times happened in the order of their lines"
        yield Doubt(tied, "If they did, remove the times.", file.history.untied)


TIED = Assumption(
    TIES, "events with equal times are taken in the order of their lines", _concurrent
)


def order_of_lines(reading: Reading) -> Iterator[Assumption]:
    """Moves events with equal times apart, if the lines are in order of time."""
    times = [it.time for it in reading.events]
    if reading.records or not any(map(eq, times, times[1:])) or any(map(gt, times, times[1:])):
        return
    if not reading.numbered:
        # The files of several clients may have been joined and sorted by time.
        operations = assemble(reading.pairs, reading.processes)
        reading.change(untied=replace(reading.history, operations=operations))
    for before, event in pairwise(reading.events):
        event.time = max(event.time, before.time + 1)
    yield TIED


def order_of_clients(reading: Reading) -> None:
    """Keeps the order of each client's records, unless a process may be several clients."""
    if reading.records and "" not in reading.processes and not reading.assumes(OVERLAP):
        reading.change(operations=with_order_of_clients(reading.history.operations))


def with_order_of_clients(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Separates operations of one client on one key that touch each other.

    Their common instant becomes three nanoseconds: one for the end of the earlier operation, one
    for operations without a duration, and one for the later call. The operations of other clients
    on this key span all three, so they stay concurrent with both. Therefore each instant of a key
    can be split for only one client.
    """
    split: dict[tuple[Value, int], int] = {}
    """A key and an instant → the client whose operations are separated there."""
    ends: dict[tuple[Value, int], int | None] = {}
    for it in operations:
        if ends.get((it.call.key, it.process)) == it.start:
            split.setdefault((it.call.key, it.start), it.process)
        ends[it.call.key, it.process] = it.end
    if not split:
        return operations
    wide = {instant for _, instant in split}
    moved: dict[int, int] = {}
    free = operations[0].start
    for instant in sorted({at for it in operations for at in (it.start, it.end) if at is not None}):
        moved[instant] = max(instant, free)
        free = moved[instant] + (3 if instant in wide else 1)

    def time(it: Operation, instant: int, *, ends: bool) -> int:
        if split.get((it.call.key, instant)) != it.process:
            return moved[instant] + (2 if ends and (it.call.key, instant) in split else 0)
        # An unanswered operation may have had no duration, too.
        return moved[instant] + (1 if it.end in (it.start, None) else 0 if ends else 2)

    changed = (
        replace(
            it,
            start=time(it, it.start, ends=False),
            end=None if it.end is None else time(it, it.end, ends=True),
        )
        for it in operations
    )
    return sorted(changed, key=lambda it: it.start)
