"""Guesses about logs, watchers and listeners.

Those about the received values need all of them, so they are made only after a violation.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from itertools import islice
from math import inf
from operator import itemgetter
from typing import Any, cast

from harness.columns.selections import of_form, samples
from harness.core.history import logs
from harness.core.history.watches import LISTEN, WATCH
from harness.core.operations import History, Operation
from harness.core.values import Value
from harness.histories.names import is_pair, usual_name
from harness.histories.numbers import EQUAL
from harness.histories.reading import Assumption, Reading
from harness.histories.statuses import Status, status_of
from harness.histories.text_numbers import converted, notation

_WRITING = (logs.SEND, "write", "delete")
_WITH_POSITIONS = (logs.POLL, logs.CONSUME, WATCH.name)


@dataclass(slots=True)
class Stream:
    """One key. A *position* is an offset or a revision.

    Attributes:
        written: value → when its first write began. None stands for a delete.
        lowest: the lowest position in the answer to a write.
        received: (position, value) → when it first arrived.
        heard: the same for the values of listeners, which have no positions.
    """

    written: dict[Value, int] = field(default_factory=dict)
    lowest: float = inf
    received: dict[tuple[int, Value], float] = field(default_factory=dict)
    heard: dict[Value, float] = field(default_factory=dict)

    def add(self, operation: Operation, f: str, value: Value, result: Any) -> None:
        """Notes one step of an operation."""
        end = inf if operation.end is None else operation.end
        if usual_name(f) == "cas" and is_pair(value):
            self.written.setdefault(value[1], operation.start)
        elif usual_name(f) in _WRITING:
            self.written.setdefault(None if usual_name(f) == "delete" else value, operation.start)
            self.lowest = min(self.lowest, result if logs.is_offset(result) else inf)
        elif _has_values(f, result):
            arrivals: dict[Any, float] = self.heard if f == LISTEN.name else self.received
            for item in result:
                arrivals.setdefault(item, end)

    def values(self) -> list[Value]:
        """What has arrived, except deletes."""
        arrived = (*(value for _, value in self.received), *self.heard)
        return [value for value in arrived if value is not None]

    def encoded(self) -> list[Value]:
        """The texts that have arrived, if no written value has."""
        got = [converted(value, "number") for value in self.values()]
        given = {converted(value, "number") for value in self.written}
        return [it for it in got if isinstance(it, str)] if given and given.isdisjoint(got) else []

    def begins_with_old_data(self) -> bool:
        """Whether the first event came before any call that can have made it."""
        began = {converted(value, "number"): start for value, start in self.written.items()}
        firsts = [*islice(self.heard.items(), 1)]
        if self.received and (event := min(self.received, key=itemgetter(0)))[0] < self.lowest:
            firsts.append((event[1], self.received[event]))
        return any(
            arrived <= began.get(converted(value, "number"), inf)
            for value, arrived in firsts
            if value is not None or self.received
        )


def _has_values(f: str, result: Value) -> bool:
    if f == LISTEN.name:
        return isinstance(result, tuple)
    return f in _WITH_POSITIONS and logs.are_records(result)


def streams_of(history: History) -> dict[Value, Stream]:
    """What each key was sent and has delivered. Empty if no call receives events."""
    if history.called().keys().isdisjoint((*_WITH_POSITIONS, LISTEN.name, logs.TRANSACT)):
        return {}
    streams: defaultdict[Value, Stream] = defaultdict(Stream)
    for operation in history.operations:
        for f, key, value, result in logs.steps(operation.call, operation.result):
            streams[key].add(operation, f, value, result)
    return streams


def plain_calls(reading: Reading) -> Iterator[Assumption]:
    """Leaves out the calls that only prepare a consumer, and answers that are no offsets."""
    operations = reading.history.operations
    if preparing := sorted(reading.history.called().keys() & {logs.ASSIGN, logs.SUBSCRIBE}):
        operations = of_form(operations, lambda op: op.call.f not in preparing)
        yield Assumption("no-steps", f"these functions are not judged: {', '.join(preparing)}")
    sends = of_form(operations, lambda op: op.call.f == logs.SEND and op.result is not None)
    polled = any(op.result and op.call.f != logs.SEND for op in samples(operations))

    def has_no_offset(send: Operation) -> bool:
        if logs.is_offset(send.result):  # Only a poll can confirm that an offset equals its value.
            return send.result == send.call.value and not polled
        confirms = not isinstance(send.result, int) and status_of(send.result) is Status.SUCCESS
        return confirms or send.result is True or send.result == send.call.value

    if sends and all(map(has_no_offset, sends)):
        operations = [
            replace(op, result=None) if op.call.f == logs.SEND else op for op in operations
        ]
        yield Assumption("no-offsets", "the answers to sends are not taken as offsets")
    reading.change(operations=operations)


def plain_values(reading: Reading) -> Iterator[Assumption]:
    """Converts the received numbers, if none of them has the notation of the written ones."""
    streams = streams_of(reading.history).values()
    given = {value for stream in streams for value in stream.written}
    got = {value for stream in streams for value in stream.values()}
    wanted = {*filter(None, map(notation, given))}
    if len(wanted) != 1 or not given.isdisjoint(got):
        return
    plain = {value: converted(value, *wanted) for value in got}
    if given.isdisjoint(plain.values()):
        return
    yield EQUAL

    def answer(f: str, result: Any) -> Value:
        if not _has_values(f, result):
            return cast(Value, result)
        if f == LISTEN.name:
            return tuple(map(plain.get, result))
        return tuple((position, plain.get(value)) for position, value in result)

    def changed(op: Operation) -> Operation:
        results = tuple(answer(f, result) for f, _, _, result in logs.steps(op.call, op.result))
        return replace(op, result=results if op.call.f == logs.TRANSACT else results[0])

    reading.change(operations=[*map(changed, reading.history.operations)])
