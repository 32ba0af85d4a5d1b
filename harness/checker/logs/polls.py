"""Rules about polls: they return the records in order, and leave none out.

A poll may be late, and offsets may have gaps. So a poll *misses* only a known record that it has
passed. A record is lost if no final read has it, and a final poll has missed it or waited for it in
vain. Without final reads, it is lost if a poll has missed it and no consumer ever got it.

Kafka delivers nothing beyond the first record of an open transaction, until that expires. So
waiting for a record that may be behind one proves a loss only if the user has set a time limit.

After the last fault, clients read each log from its beginning at every node. A missing record
counts as lost only after polls have succeeded for 10 s without returning it. If the polls keep
failing, the run is undecided.

A consumer is stuck if other consumers got records that it still lacks at the end of the run, or
after 30 s without a fault.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from heapq import heappop, heappush
from itertools import filterfalse, groupby
from math import inf
from operator import itemgetter
from typing import NamedTuple

from harness.analysis.replicas import SETTLED_NS
from harness.analysis.service import called_node
from harness.checker.logs.facts import Facts, Flaw, Log, Poll, Records
from harness.core import findings
from harness.core.history import logs
from harness.core.operations import Operation, Outcome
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
    """The polls of one log.

    Attributes:
        lost: a flaw for each lost value.
        blocked: the same for the values that an open transaction may hold back.
    """

    def __init__(self, facts: Facts, log: Log) -> None:
        self._facts, self._log = facts, log
        self._backwards: list[Flaw] = []
        self._gaps: list[Gap] = []
        self._follow()
        last = (_waits(it, SETTLED_NS, last_only=True) for it in _by_consumer(log.final_polls))
        self._waits = [it for some in last for it in some]
        self.lost = {flaw.value: flaw for flaw in (*self._passed(), *self._overtaken())}
        self.blocked: list[Flaw] = []
        for flaw in self._awaited():
            if self._may_be_blocked(flaw):
                self.blocked.append(flaw)
            else:
                self.lost[flaw.value] = flaw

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

    def _passed(self) -> Iterator[Flaw]:
        """The records that are lost because a poll has passed their offsets."""
        log = self._log
        if len(log.kept) == len(log.places):
            return
        missed = _last_to_miss(log.order, self._gaps)
        if log.rivals:
            replaced = {offset for offset, _ in log.rivals}
            missed |= {at: it for it, _, some in log.polls for at, _ in some if at in replaced}
        # A consumer that does not know its place begins where another one has stopped.
        joined = [(it[2][0][0], it[0]) for it in log.polls if it[1] is None and it[2]]
        top, joiner = max(joined, key=lambda it: it[0], default=(0, None))
        gone = filterfalse(log.kept.__contains__, log.places)
        for value in (it for it in gone if it not in log.invalid):
            offset = log.places[value]
            poll, unseen = missed.get(offset), value not in log.readers
            if not poll and offset < top and not self._facts.has_blind_polls:
                poll = joiner if unseen else None
            if poll and (poll.final or unseen):
                proof = log.witness(offset, value), poll
                yield Flaw(findings.LOST_RECORD, log.key, offset, value, proof)

    def _overtaken(self) -> Iterator[Flaw]:
        """The sends without an offset that are lost because the final polls got a later one."""
        log, place = self._log, 0
        newest: tuple[Operation, Operation] | None = None
        for poll, start, records in log.final_polls if log.unplaced else ():
            for offset, value in records if start is not None and start <= place else ():
                place, sender = max(place, offset + 1), log.senders.get(value)
                if sender and (not newest or sender.start > newest[0].start):
                    newest = sender, poll
        for value in log.unplaced:
            sender = log.senders[value]
            if newest and sender.end is not None and sender.end < newest[0].start:
                yield Flaw(findings.LOST_RECORD, log.key, None, value, (sender, newest[1]))

    def _awaited(self) -> Iterator[Flaw]:
        """The other records for which the final polls have waited in vain."""
        if not self._waits:
            return
        log, wait = self._log, min(self._waits, key=lambda wait: wait.offset)
        known = log.kept.union(log.invalid, self.lost)
        for value, offset in log.places.items():
            if offset >= wait.offset and value not in known:
                proof = log.witness(offset, value), wait.first, wait.last
                yield Flaw(findings.LOST_RECORD, log.key, offset, value, proof)
        yield from (self._unplaced(value, wait) for value in log.unplaced if value not in known)

    @cached_property
    def _open_since(self) -> float:
        """The start of the first transaction that may still be open. Infinite without one."""
        unanswered = (call for call in self._log.uncommitted.values() if call.end is None)
        return min((call.start for call in unanswered if call.call.f == logs.TRANSACT), default=inf)

    def _may_be_blocked(self, flaw: Flaw) -> bool:
        """No transaction holds back a record that was stored before it began, or was delivered."""
        sender = self._log.senders[flaw.value]
        stored_ns = self._facts.proven.get(sender.index, sender).end or flaw.proof[-1].start
        return flaw.value not in self._log.readers and self._open_since <= stored_ns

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
        for low, high, poll in self._gaps:
            if high - low == 1 and order[low] in gone:
                continue
            place = bisect_left(present, order[low])
            for offset in present[place : place + 1]:
                if offset <= order[high - 1]:
                    proof = log.witness(offset, value := log.values[offset]), poll
                    yield Flaw(findings.SKIPPED_RECORD, log.key, offset, value, proof)
        waits = [(it, it.first.start, SETTLED_NS) for it in self._waits]
        if calm_since:
            for some in _by_consumer([it for it in log.polls if not it[0].final]):
                long = _waits(some, STUCK_NS, last_only=False)
                waits += [(it, calm_since(it.last.start), STUCK_NS) for it in long]
        for wait, since, least_ns in waits:
            yield from self._stuck(present, wait, since, least_ns)

    def left_waiting(self) -> Iterator[Flaw]:
        """The consumers whose polls end with a long wait for a record that another one got."""
        for polls in _by_consumer(self._log.polls):
            for wait in _waits(polls, SETTLED_NS, last_only=True):
                yield from self._stuck(self._log.order, wait, 0, SETTLED_NS)

    def _stuck(self, offsets: list[int], wait: Wait, since: int, least_ns: int) -> Iterator[Flaw]:
        log, place = self._log, bisect_left(offsets, wait.offset)
        for offset in offsets[place : place + 1]:
            other = log.readers.get(value := log.values[offset])
            if other and other.end and max(other.end, since) + least_ns <= wait.last.start:
                proof = other, wait.first, wait.last
                yield Flaw(findings.STUCK_CONSUMER, log.key, offset, value, proof)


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
