"""What a history shows about each log: who sent which value, and where it was seen."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import filterfalse
from operator import itemgetter
from typing import Any, NamedTuple, TypeAlias

from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.history import logs
from harness.core.history.logs import COMMIT, COMMITTED, CONSUME, POLL, SEND, TRANSACT
from harness.core.operations import FIRST_FINAL, Operation, Outcome
from harness.core.values import Value, show

Records: TypeAlias = tuple[tuple[int, Value], ...]
Poll: TypeAlias = tuple[Operation, int | None, Records]
"""An operation, the offset from which it polled, and what it got."""

_OK, _VALUE, _RECEIVING = Outcome.OK, itemgetter(1), (POLL, CONSUME)
NEAR_END = 64
"""Most polls begin among this number of last records, which are still in the processor's cache."""


class Flaw(NamedTuple):
    """A violation that concerns one record. The last operation of the ``proof`` is the culprit.

    ``other`` is a second offset or value, depending on the kind.
    """

    kind: str
    key: Value
    offset: int | None
    value: Value
    proof: tuple[Operation, ...]
    other: Value = None


class Log:
    """One key. A record is *in* the log if a consumer got it, or its transaction has committed.

    Attributes:
        senders: value → the operation that sent it, in the order of the sends.
        uncommitted: the same for the sends that are not known to have taken effect.
        answers: value → the offset that its send returned.
        readers: value → the first operation that received it.
        early: the operations that got an offset and a value which no earlier call had sent.
        chain: the other records that had the highest offset so far when they were received. Most
            answers only repeat or extend a part of it, which one comparison shows.
        chain_offsets: their offsets.
        irregular: the indexes of the operations with any other answer.
        kept: the values that final reads received.
        places: value → its offset. values: the reverse. Both keep the first claim.
        rivals: the further claims, as (offset, value) → the operation that made it.
    """

    def __init__(self, key: Value) -> None:
        self.key = key
        self.senders: dict[Value, Operation] = {}
        self.uncommitted: dict[Value, Operation] = {}
        self.answers: dict[Value, int] = {}
        self.polls: list[Poll] = []
        self.final_polls: list[Poll] = []
        self.deliveries: list[Poll] = []
        self.commits: list[Operation] = []
        self.commit_reads: list[Operation] = []
        self.readers: dict[Value, Operation] = {}
        self.early: list[tuple[Operation, int, Value]] = []
        self.chain: list[tuple[int, Value]] = []
        self.chain_offsets: list[int] = []
        self.irregular: set[int] = set()
        self.kept: set[Value] = set()
        self.places: dict[Value, int] = {}
        self.values: dict[int, Value] = {}
        self.rivals: dict[tuple[int, Value], Operation] = {}
        self.unplaced: list[Value] = []
        """The values of committed sends whose offset is unknown."""
        self.invalid: set[Value] = set()
        """The values that were received, although they were aborted or never sent."""

    @cached_property
    def order(self) -> list[int]:
        """The offsets of the records that consumers must get. All claims must have been made."""
        if not self.invalid:
            return sorted(self.values)
        return sorted([at for at, value in self.values.items() if value not in self.invalid])

    def witness(self, offset: int, value: Value) -> Operation:
        """The operation that shows a value at an offset: if possible, its acknowledged send."""
        if self.answers.get(value) == offset and self.senders[value].outcome is Outcome.OK:
            return self.senders[value]
        return self.rivals.get((offset, value)) or self.readers.get(value) or self.senders[value]

    def claim(self, offset: int, value: Value, by: Operation) -> None:
        """Notes that a value is at an offset."""
        place, held = self.places.setdefault(value, offset), self.values.setdefault(offset, value)
        if place != offset or held != value:
            self.rivals.setdefault((offset, value), by)

    def send(self, by: Operation, value: Value, offset: object, committed: bool) -> None:
        """Notes a send, and the offset that it returned."""
        if value in self.senders:
            raise UsageError(
                f"event {by.index} sends {show(value):.40} to {show(self.key):.40} again. The "
                "values of a log must be unique."
            )
        self.senders[value] = by
        if not committed:
            self.uncommitted[value] = by
        if type(offset) is int and offset >= 0:
            self.answers[value] = offset
        elif offset is None or type(offset) is int:  # Drivers return -1 for an unknown offset.
            self.unplaced.append(value)
        else:
            raise TypeError(offset)

    def receive(self, by: Operation, start: int | None, records: Records) -> None:
        """Notes that a consumer got at least one record, from the offset ``start`` on."""
        chain, offsets = self.chain, self.chain_offsets
        start = records[0][0] if start is None else start
        near = len(offsets) - NEAR_END
        low = bisect_left(offsets, start, near if near > 0 and offsets[near] < start else 0)
        known = tuple(chain[low : low + len(records)])
        if known == records:
            return
        if known != records[: len(known)]:
            self.irregular.add(by.index)
            known = ()
        for record in records[len(known) :]:
            offset, value = record
            if type(offset) is not int:
                raise TypeError(offset)
            self.readers.setdefault(value, by)
            self.claim(offset, value, by)
            if self.senders.get(value, by) is by:
                self.early.append((by, offset, value))
            elif offset >= start and (not offsets or offset > offsets[-1]):
                chain.append(record)
                offsets.append(offset)
                continue
            self.irregular.add(by.index)

    def contradictions(self) -> Iterator[Flaw]:
        """The values with two offsets, and the offsets with two values."""
        for offset, value in self.rivals:
            if (place := self.places[value]) != offset:
                proof = self.witness(place, value), self.witness(offset, value)
                yield Flaw(findings.DUPLICATE_RECORD, self.key, offset, value, proof, place)
            if (held := self.values[offset]) != value:
                old, new = sorted((held, value), key=lambda it: self.witness(offset, it).index)
                proof = self.witness(offset, old), self.witness(offset, new)
                yield Flaw(findings.OFFSET_CONFLICT, self.key, offset, new, proof, old)


class Facts(dict[Value, Log]):
    """The logs by their keys.

    Attributes:
        has_blind_polls: whether a consumer may have got records that the history lacks.
        proven: the index of each unanswered operation that has committed → a read that shows it.
    """

    def __init__(self, operations: Iterable[Operation], budget: Budget) -> None:
        """Raises UsageError if an operation does not have the form of :mod:`.history.logs`."""
        self.has_blind_polls = False
        self.polls_in_transactions: list[tuple[Operation, Log, Records]] = []
        self.proven: dict[int, Operation] = {}
        for number, it in enumerate(operations):
            if not number % 4096:
                budget.check()
            try:
                if (call := it.call).f == SEND:
                    self[call.key].send(it, call.value, it.result, it.outcome is _OK)
                elif call.f == TRANSACT:
                    self._add_transaction(it)
                else:
                    self._add(it, call.f, call.key, call.value, it.result)
            except (TypeError, ValueError, LookupError):
                words = f"event {it.index} is not an operation on a log: {it.words():.60}"
                raise UsageError(words) from None
        for log in self.values():
            self._find_senders(log)
        for log in self.values():
            budget.check()
            self._place_sends(log)

    def __missing__(self, key: Value) -> Log:
        return self.setdefault(key, Log(key))

    def _add_transaction(self, it: Operation) -> None:
        committed = it.outcome is _OK and not logs.aborts(it.call)
        for f, key, value, result in logs.steps(it.call, it.result):
            if f == SEND:
                self[key].send(it, value, result, committed)
                continue
            self._add(it, f, key, value, result)
            if f in _RECEIVING and result:
                self.polls_in_transactions.append((it, self[key], result))

    def _add(self, it: Operation, f: str, key: Value, value: Any, result: Any) -> None:
        if f in _RECEIVING:
            if result is None:
                self.has_blind_polls |= it.outcome is Outcome.INFO
                if f == CONSUME and it.final:  # It may have taken records from the other members.
                    self[key].deliveries.append((it, None, ()))
                return
            log, start = self[key], None if value is None else _whole(value)
            (log.polls if f == POLL else log.deliveries).append((it, start, result))
            if len(result):
                log.receive(it, start, result)
            if it.process >= FIRST_FINAL:
                log.kept.update(map(_VALUE, result))
                log.final_polls += log.polls[-1:] if f == POLL else ()
        elif f == COMMIT:
            _whole(value)
            self[key].commits.append(it)
        elif f == COMMITTED and not logs.wanted_instead(f, result):
            self[key].commit_reads += [it] if it.outcome is Outcome.OK else []
        elif (f, key, value) != logs.ABORT:
            raise ValueError(f)

    def _find_senders(self, log: Log) -> None:
        log.invalid = {value for _, _, value in log.early if value not in log.senders}
        for value, sender in log.uncommitted.items():
            if value not in log.readers:
                continue
            if sender.outcome is Outcome.INFO and not logs.aborts(sender.call):
                self.proven.setdefault(sender.index, log.readers[value])
            else:
                log.invalid.add(value)

    def _place_sends(self, log: Log) -> None:
        log.uncommitted = {
            v: it for v, it in log.uncommitted.items() if it.index not in self.proven
        }
        for value, offset in filterfalse(log.places.items().__contains__, log.answers.items()):
            if value not in log.uncommitted:
                log.claim(offset, value, log.senders[value])
        unplaced = filterfalse(log.places.__contains__, log.unplaced)
        log.unplaced = [it for it in unplaced if it not in log.uncommitted]


def _whole(offset: object) -> int:
    if type(offset) is not int:
        raise TypeError(offset)
    return offset
