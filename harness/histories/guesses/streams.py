"""Guesses about logs, watchers and listeners.

Those about the received values need all of them, so they are made only after a violation.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import dropwhile, islice, takewhile
from math import inf
from typing import Any, NamedTuple

from harness.core.history import logs
from harness.core.history.columns import of_form, samples
from harness.core.history.watches import LISTEN, WATCH
from harness.core.operations import History, Operation
from harness.core.values import Value, show
from harness.histories.guesses.spellings import decodings
from harness.histories.numbers import EQUAL
from harness.histories.reading import Assumption, Reading
from harness.histories.statuses import Status, status_of
from harness.histories.text_numbers import converted, notation

_WRITING = (logs.SEND, "write", "delete")
_WITH_POSITIONS = (logs.POLL, logs.CONSUME, WATCH.name)


@dataclass(slots=True)
class _Stream:
    """One key. A *position* is an offset or a revision.

    Attributes:
        written: value → when its first write began. None stands for a delete.
        lowest: the lowest position in the answer to a write.
        received: (position, value) → when it first arrived.
        heard: the same for the values of listeners, which have no positions.
        read: the same for the results of reads.
    """

    written: dict[Value, int] = field(default_factory=dict)
    lowest: float = inf
    received: dict[tuple[int, Value], float] = field(default_factory=dict)
    heard: dict[Value, float] = field(default_factory=dict)
    read: dict[Value, float] = field(default_factory=dict)

    def add(self, operation: Operation, f: str, value: Value, result: Any) -> None:
        end = inf if operation.end is None else operation.end
        if f in _WRITING:
            self.written.setdefault(None if f == "delete" else value, operation.start)
            self.lowest = min(self.lowest, result if logs.is_offset(result) else inf)
        elif f == "read" and result is not None:
            self.read.setdefault(result, end)
        elif _has_values(f, result):
            arrivals: dict[Any, float] = self.heard if f == LISTEN.name else self.received
            for item in result:
                arrivals.setdefault(item, end)

    def old_events(self) -> list[tuple[int, Value]]:
        """The first events, as long as no call of the history can have made them."""
        events = sorted(self.received, key=lambda event: event[0])
        last = {value: position for position, value in events}

        def is_old(event: tuple[int, Value]) -> bool:
            position, value = event
            if position >= self.lowest or value not in self.written:
                return position < self.lowest
            # An earlier run may have written the same value.
            again = value is None or position < last[value]
            return again and self.received[event] < self.written[value]

        old = [*takewhile(is_old, events)]
        first = events[: len(old) + 1]
        return old if len(dict(first)) == len(first) else []  # One position has only one value.


def _has_values(f: str, result: Value) -> bool:
    if f == LISTEN.name:
        return isinstance(result, tuple)
    return f in _WITH_POSITIONS and logs.are_records(result)


def _streams(operations: Sequence[Operation]) -> dict[Value, _Stream]:
    streams: defaultdict[Value, _Stream] = defaultdict(_Stream)
    for operation in operations:
        for f, key, value, result in logs.steps(operation.call, operation.result):
            streams[key].add(operation, f, value, result)
    return streams


def _with_answers(
    operation: Operation, changed: Callable[[str, Value, tuple[Any, ...]], Value]
) -> Operation:
    """``changed`` gets the function, the key and the answer of each step that received values."""
    results = tuple(
        changed(f, key, result) if _has_values(f, result) else result
        for f, key, _, result in logs.steps(operation.call, operation.result)
    )
    return replace(operation, result=results if operation.call.f == logs.TRANSACT else results[0])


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
    """Decodes the received values, if none of them is spelled as it was written."""
    streams = _streams(operations := reading.history.operations).values()
    given = {value for stream in streams for value in stream.written} - {None}
    got = {value for stream in streams for _, value in stream.received}
    got = got.union(*(stream.heard for stream in streams)) - {None}
    if not given.isdisjoint(got):
        return
    wanted = {*filter(None, map(notation, given))}
    for name, plain in (("", {value: value for value in got}), *decodings(got, given)):
        if len(wanted) == 1:
            plain = {old: converted(new, *wanted) for old, new in plain.items()}
        if not given.isdisjoint(plain.values()):
            yield Assumption("encoded", f"results are taken as {name}") if name else EQUAL
            break
    else:
        return

    def decoded(f: str, _key: Value, answer: tuple[Any, ...]) -> Value:
        if f == LISTEN.name:
            return tuple(map(plain.get, answer))
        return tuple((position, plain.get(value)) for position, value in answer)

    reading.change(operations=[_with_answers(operation, decoded) for operation in operations])


class Earlier(NamedTuple):
    """A history without the data that may be older than it, and this data in words.

    ``certain`` means that all of it arrived before the first write to its key began.
    """

    history: History
    words: str
    certain: bool


def earlier_data(history: History) -> Earlier | None:
    """The data that the keys may have had at first. None if there is none."""
    ends: dict[Value, int] = {}
    held: dict[Value, Value] = {}
    found: list[tuple[Value, Value, bool]] = []
    for key, stream in _streams(history.operations).items():
        began = min(stream.written.values(), default=-inf)
        for position, value in stream.old_events():
            ends[key] = position
            seen = min(stream.received[position, value], stream.read.get(value, inf))
            found.append((key, value, seen < began))
        for value in islice(stream.heard, 1):
            if value is not None and value not in stream.written:
                held[key] = value
                seen = min(stream.heard[value], stream.read.get(value, inf))
                found.append((key, value, seen < began))
    if not found:
        return None

    def newer(f: str, key: Value, answer: tuple[Any, ...]) -> Value:
        if f == LISTEN.name:
            return tuple(None if value == held.get(key) else value for value in answer)
        return tuple(dropwhile(lambda event: event[0] <= ends.get(key, -1), answer))

    def without(operation: Operation) -> Operation:
        call = operation.call
        if (
            call.f == WATCH.name
            and isinstance(call.value, int)
            and call.value <= ends.get(call.key, 0)
        ):
            # It covers all changes of the history, like a watch from the beginning.
            operation = replace(operation, call=replace(call, value=0))
        return _with_answers(operation, newer)

    key, value, _ = found[0]
    words = f"key {show(key)} held {show(value):.40} at first"
    words += f" ({len(found):,} old values in all)" if found[1:] else ""
    rest = replace(history, operations=[*map(without, history.operations)])
    return Earlier(rest, words, all(early for _, _, early in found))
