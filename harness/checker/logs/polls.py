"""Rules about polls: they return the records in order, and leave none out.

A poll may be late, and offsets may have gaps. So a poll *misses* only a known record that it has
passed. A record is lost if no final read has it, and a final poll has missed it or waited for it in
vain. Without final reads, it is lost if a poll has missed it and no consumer ever got it.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from heapq import heappop, heappush
from itertools import filterfalse, groupby
from math import inf
from operator import itemgetter
from typing import NamedTuple

from harness.checker.logs.facts import Facts, Flaw, Log, Poll, Records
from harness.core import findings
from harness.core.operations import Operation, Outcome
from harness.core.replicas import SETTLED_NS
from harness.core.service import called_node
from harness.core.units import SECOND
from harness.core.values import Value

STUCK_NS = 30 * SECOND
"""How long a consumer may get nothing during the load, without a fault, while others go on."""
LEAST_POLLS = 3
"""Fewer empty polls do not show that a consumer has waited."""
_OFFSET = itemgetter(0)


class Gap(NamedTuple):
    """A poll has missed the records ``order[low:high]``."""

    low: int
    high: int
    poll: Operation


class Wait(NamedTuple):
    """A consumer got nothing from ``offset`` on, in all polls from ``first`` to ``last``."""

    offset: int
    first: Operation
    last: Operation


class Polls:
    """The polls of one log. ``lost`` has a flaw for each lost value."""

    def __init__(self, facts: Facts, log: Log) -> None:
        self._facts, self._log = facts, log
        self._backwards: list[Flaw] = []
        self._gaps: list[Gap] = []
        self._follow()
        last = (_waits(it, SETTLED_NS, last_only=True) for it in _by_consumer(log.final_polls))
        self._waits = [it for some in last for it in some]
        self.lost = {it.value: it for it in self._losses()}

    def _follow(self) -> None:
        log, order = self._log, self._log.order
        if not log.irregular and order == log.chain_offsets:
            return
        holes = _holes(log)
        ends = [*(order[high - 1] for _, high in holes), inf]
        for it, start, records in log.polls:
            if not records:
                continue
            place = records[0][0] if start is None else start
            if log.irregular and it.index in log.irregular:
                self._follow_irregular(it, place, records)
                continue
            hole = bisect_left(ends, place)
            while ends[hole] < records[-1][0]:
                low, high = holes[hole]
                self._gaps.append(Gap(bisect_left(order, place, low, high), high, it))
                hole += 1

    def _follow_irregular(self, poll: Operation, place: int, records: Records) -> None:
        order = self._log.order
        self._gaps += _gaps(order, poll, bisect_left(order, place), [*map(_OFFSET, records)])
        for offset, value in records:
            if offset < place:
                kind = findings.POLL_WENT_BACK
                self._backwards.append(Flaw(kind, self._log.key, offset, value, (poll,), place))
                break
            place = offset + 1

    def _losses(self) -> Iterator[Flaw]:
        log = self._log
        if len(log.kept) == len(log.places) and not log.unplaced:
            return
        missed = _last_to_miss(log.order, self._gaps)
        if log.rivals:
            replaced = {offset for offset, _ in log.rivals}
            missed |= {at: it for it, _, some in log.polls for at, _ in some if at in replaced}
        # A consumer that does not know its place begins where another one has stopped.
        joined = [(it[2][0][0], it[0]) for it in log.polls if it[1] is None and it[2]]
        top, joiner = max(joined, key=lambda it: it[0], default=(0, None))
        wait = min(self._waits, key=lambda it: it.offset, default=None)
        gone = filterfalse(log.kept.__contains__, log.places)
        for value in (it for it in gone if it not in log.invalid):
            offset = log.places[value]
            poll, unseen = missed.get(offset), value not in log.readers
            if not poll and offset < top and not self._facts.has_blind_polls:
                poll = joiner if unseen else None
            if poll and (poll.final or unseen):
                proof = log.witness(offset, value), poll
                yield Flaw(findings.LOST_RECORD, log.key, offset, value, proof)
            elif wait and offset >= wait.offset:
                waited = log.witness(offset, value), wait.first, wait.last
                yield Flaw(findings.LOST_RECORD, log.key, offset, value, waited)
        if wait:
            yield from (self._unplaced(value, wait) for value in log.unplaced)

    def _unplaced(self, value: Value, wait: Wait) -> Flaw:
        sender, key = self._log.senders[value], self._log.key
        if reader := self._facts.proven.get(sender.index):
            return Flaw(findings.TORN_TRANSACTION, key, None, value, (sender, reader, wait.last))
        return Flaw(findings.LOST_RECORD, key, None, value, (sender, wait.first, wait.last))

    def flaws(self, calm_since: Callable[[int], int] | None) -> Iterator[Flaw]:
        """The violations other than losses.

        ``calm_since`` gives the start of the period without faults that a time lies in. It is None
        if the faults are unknown.
        """
        yield from self._backwards
        log = self._log
        order = log.order
        claimed = [*(it.offset for it in self.lost.values()), *map(_OFFSET, log.rivals)]
        gone = {at for at in claimed if at in log.values and log.values[at] in self.lost}
        present = [*filterfalse(gone.__contains__, order)] if gone else order

        def first_from(offset: int) -> Iterator[tuple[int, Value]]:
            place = bisect_left(present, offset)
            return ((at, log.values[at]) for at in present[place : place + 1])

        for low, high, poll in self._gaps:
            if high - low == 1 and order[low] in gone:
                continue
            for offset, value in first_from(order[low]):
                if offset <= order[high - 1]:
                    proof = log.witness(offset, value), poll
                    yield Flaw(findings.SKIPPED_RECORD, log.key, offset, value, proof)
        waits = [(it, it.first.start, SETTLED_NS) for it in self._waits]
        if calm_since:
            for some in _by_consumer([it for it in log.polls if not it[0].final]):
                long = _waits(some, STUCK_NS, last_only=False)
                waits += [(it, calm_since(it.last.start), STUCK_NS) for it in long]
        for wait, since, least_ns in waits:
            for offset, value in first_from(wait.offset):
                other = log.readers.get(value)
                if other and other.end and max(other.end, since) + least_ns <= wait.last.start:
                    stuck = other, wait.first, wait.last
                    yield Flaw(findings.STUCK_CONSUMER, log.key, offset, value, stuck)


def _holes(log: Log) -> list[tuple[int, int]]:
    """The slices of ``order`` that the chain lacks. A regular poll can miss only these."""
    others = filterfalse({*log.chain_offsets}.__contains__, log.order)
    rows = ([*row] for _, row in groupby(others, partial(bisect_left, log.chain_offsets)))
    return [(low := bisect_left(log.order, row[0]), low + len(row)) for row in rows]


def _gaps(order: list[int], poll: Operation, low: int, offsets: list[int]) -> Iterator[Gap]:
    """The records from ``order[low]`` on that a poll has passed and not returned."""
    end = len(order)
    for offset in sorted(offsets):
        if low < end and order[low] < offset:
            high = bisect_left(order, offset, low)
            yield Gap(low, high, poll)
            low = high
        if low < end and order[low] == offset:
            low += 1


def _last_to_miss(order: Sequence[int], gaps: Sequence[Gap]) -> dict[int, Operation]:
    """Offset → the last poll that has missed it. A sweep, because many gaps can be long."""
    waiting = sorted(range(len(gaps)), key=lambda it: -gaps[it].low)
    begun: list[int] = []  # the negated numbers of gaps, so that the last one is on top
    found, place = {}, 0
    while waiting or begun:
        place = place + 1 if begun else gaps[waiting[-1]].low
        while waiting and gaps[waiting[-1]].low <= place:
            heappush(begun, -waiting.pop())
        while begun and gaps[-begun[0]].high <= place:
            heappop(begun)
        if begun:
            found[order[place]] = gaps[-begun[0]].poll
    return found


def _by_consumer(polls: Sequence[Poll]) -> Iterator[list[Poll]]:
    """The successful polls of each process. The final polls at a node are one consumer."""
    found: dict[str | int, list[Poll]] = {}
    for poll in polls:
        if (it := poll[0]).outcome is Outcome.OK:
            who = called_node(it) if it.node and it.final else it.process
            found.setdefault(who, []).append(poll)
    return iter(found.values())


def _waits(polls: Sequence[Poll], least_ns: int, *, last_only: bool) -> Iterator[Wait]:
    """The long rows of empty polls of one consumer, or only the row with which it ends."""
    for offset, group in groupby(reversed(polls), key=lambda it: None if it[2] else it[1]):
        if offset is not None:
            row = [it for it, _, _ in group]
            if len(row) >= LEAST_POLLS and row[0].start - row[-1].start >= least_ns:
                yield Wait(offset, row[-1], row[0])
        if last_only:
            return
