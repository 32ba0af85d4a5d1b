"""Fields whose meaning is not clear from their names, such as ``id`` and ``path``.

Such a field may have the key or the value. So it is never left out without a warning, and
the verdict must be the same with it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from harness.core.operations import READS, History, Operation, Outcome, written
from harness.core.transactions import TXN
from harness.core.values import Record, Value, show
from harness.core.wording import counted
from harness.histories.field_names import is_unimportant, plain_name
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.questions import field_advice, field_doubt, if_mapped, may_be
from harness.histories.meanings import IGNORE, option
from harness.histories.reading import (
    Assumption,
    Doubt,
    Doubted,
    OtherReading,
    Reading,
    ignored_fields,
)
from harness.histories.source import Text
from harness.histories.syntax.transaction_steps import NO_PROCESS

_SCOPES = "bucket table collection namespace field column queue topic"
"""Names of fields that are a part of the key."""
_KEYS = "path url uri id pk name object item register account doc document resource lock counter"
"""Names of fields that may be the key, if there is no field ``key``."""
_FEW = 3
"""This number of a client's calls can have growing keys by chance."""
_WRITING = ("write", "enqueue", "append", TXN)
_ADDING = ("add", "increment")
_SERVER = re.compile(r"^\w+://[^/]*|\?(?!.*\b(?:key|id|k)=).*")
"""Matches the parts of a URL that do not name an object."""


def mapped_fields(reading: Reading) -> None:
    """The syntax has copied the mapped fields within other fields. They are not unknown."""
    reading.ignored_answers.mapped = mapped = {*reading.meanings.fields}
    for event in reading.events if mapped else ():
        event.others = tuple(field for field in event.others if field[0] not in mapped)


def possible_processes(reading: Reading) -> Iterator[Assumption]:
    """If calls name no process, another field may do so. Only weaker levels depend on it."""
    first = next((event for event in reading.events if event.type == "invoke"), None)
    if first is not None and first.process in ("", NO_PROCESS):
        for name, value in first.others:
            if type(value) in (int, str) and not is_unimportant(name):
                yield may_be(reading, name, "process")


def unread_fields(reading: Reading) -> Iterator[Assumption]:
    """Notes the fields that no guess has taken, and keeps the values of those that may matter."""
    unread: dict[str, dict[int, Value]] = {}
    for call, end in reading.pairs:
        for name, value in call.others + end.others:
            values = unread.setdefault(name, {})
            if value is not None or call.index not in values:
                values[call.index or 0] = value
    reading.ignored += unread
    if not unread:
        return
    lacking = _without_data(reading)
    keyless = all(call.key is None for call, _ in reading.pairs)
    done = {call.index or 0 for call, end in reading.pairs if end.type == "ok"}

    def may_be_key(name: str) -> bool:
        everywhere = done <= unread[name].keys()
        return everywhere and (keyless or reading.hand_made or _plain(name) in _SCOPES.split())

    kept = {
        name: {index: value for index, value in values.items() if value is not None}
        for name, values in unread.items()
        if not is_unimportant(name) and (may_be_key(name) or not lacking.isdisjoint(values))
    }
    reading.change(unread={name: values for name, values in kept.items() if values})
    if kept:
        yield Assumption(
            "other-meanings", other_reading=_if_they_matter, stricter_reading=_if_they_are_keys
        )


def _without_data(reading: Reading) -> set[int | None]:
    """The indexes of the reads if none has a result, and of the writes if none has a value."""
    reads: list[tuple[int | None, Value]] = []
    others: list[tuple[int | None, Value]] = []
    for call, end in reading.pairs:
        if usual_name(call.f) in ("read", "dequeue"):
            reads.append((call.index, end.value))
        elif usual_name(call.f) in _WRITING + _ADDING:
            others.append((call.index, call.value))
    groups = (group for group in (reads, others) if all(value is None for _, value in group))
    return {index for group in groups for index, _ in group}


def keys_in_other_fields(reading: Reading) -> Iterator[Assumption]:
    """Uses the other fields that are keys."""
    operations, left = reading.history.operations, dict(reading.history.unread)
    keyless = all(it.call.key is None for it in operations)
    for name, values in reading.history.unread.items():
        plain = _plain(name)
        scope = plain in _SCOPES.split()
        if len(values) != len(operations) or not (scope or (keyless and plain in _KEYS.split())):
            continue
        keyed = with_key(operations, values)
        if scope or _own_reads(keyed) >= 0.5:
            del left[name]
            reading.ignored_answers.fields.pop(name, None)
            reading.ignored = [other for other in reading.ignored if other != name]
            if len({*values.values()}) > 1:
                operations, part = keyed, "" if keyless else "a part of "
                words = f"the field {name} counts as {part}the key"
                yield Assumption("field-as-key", words, _if_no_key(reading, name, values))
    reading.change(operations=operations, unread=left)
    if left:
        _check_values(reading.text, reading.history)


def _if_no_key(reading: Reading, name: str, values: Mapping[int, Value]) -> OtherReading:
    advice = field_advice(name, "key")
    if any(isinstance(it, str) and _SERVER.search(it) for it in values.values()):
        # The option would take the whole address as the key, with the server's name.
        advice = f"If it is, record only its path. Otherwise, pass {option(name, IGNORE)}."
    return if_mapped(reading, {name: IGNORE}, f"the field {name} is a key", advice, unlikely=True)


def _plain(name: str) -> str:
    return plain_name(name).removesuffix("name") or "name"


def left_out(reading: Reading) -> Iterator[Assumption]:
    """Warns of the lines and the fields that are not judged."""
    if reading.left_out:
        lines = counted(len(reading.left_out), "line")
        first = reading.text.line(min(reading.left_out))
        words = f"{lines} without an operation left out, the first is line {first}"
        yield Assumption("other-lines", words)
    yield from ignored_fields(reading.ignored)


def _check_values(text: Text, history: History) -> None:
    """Raises FormatError if the writes have no value. It is probably in one of the other fields."""
    writes = [it for it in history.operations if usual_name(it.call.f) in _WRITING]
    names = [name for name, it in history.unread.items() if writes and writes[0].index in it]
    if names and all(op.call.value is None for op in writes):
        if writes[0].call.f == TXN:
            example = '[["r", "x", 1], ["w", "y", 2]]'
            advice = f"If they are in {' and '.join(names)}, write them as `value`: {example}"
            raise text.error(0, f"the transactions have no steps. {advice}")
        advice = f"If it is in {' or '.join(names)}, pass {option(names[0], 'value')}"
        raise text.error(0, f"the writes have no value. {advice}")


def _if_they_matter(file: Doubted) -> Iterator[Doubt]:
    """After a violation, a field may be the key, a part of it, or the missing value."""
    operations = file.history.operations
    reads = {it.index for it in operations if usual_name(it.call.f) in ("read", "dequeue")}
    for name, values in file.history.unread.items():
        if (_names_key(name) or not _has_keys(operations)) and _may_be_key(
            name, operations, values
        ):
            yield field_doubt(name, "key", file.having(with_key(operations, values)), unlikely=True)
        if reads and reads.isdisjoint(values) and all(it.call.value is None for it in operations):
            valued = [
                replace(it, call=replace(it.call, value=values.get(it.index))) for it in operations
            ]
            yield field_doubt(name, "value", file.having(valued), unlikely=True)


def parts_of_keys(history: History) -> Iterator[Doubt]:
    """The least likely reading after a violation: a field with any name is a part of the key."""
    operations = history.operations
    for name, values in history.unread.items():
        if _has_keys(operations) and not _names_key(name) and _may_be_key(name, operations, values):
            other = replace(history, operations=with_key(operations, values))
            yield field_doubt(name, "key", other, unlikely=True)


def _if_they_are_keys(file: Doubted) -> Iterator[Doubt]:
    """After a pass, only a file without keys is in doubt. In others, any label would be."""
    operations = file.history.operations
    for name, values in () if _has_keys(operations) else file.history.unread.items():
        if _may_be_key(name, operations, values):
            yield field_doubt(
                name, "key", file.having(with_key(operations, values)), unlikely=False
            )


def _has_keys(operations: Sequence[Operation]) -> bool:
    return any(it.call.key is not None or it.call.f == TXN for it in operations)


def _names_key(name: str) -> bool:
    return _plain(name) in _KEYS.split() and _plain(name) != "id"


def _may_be_key(name: str, operations: Sequence[Operation], values: Mapping[int, Value]) -> bool:
    """Whether a field can name the objects. Ids of requests and counters of calls cannot."""
    done = [it for it in operations if it.outcome is Outcome.OK]
    if len({*values.values()}) < 2 or not all(it.index in values for it in done):
        return False
    if any(isinstance(value, Record) for value in values.values()):
        return False
    if _names_key(name):
        return True
    functions: dict[Value, set[str]] = {}
    for it in done:
        functions.setdefault(values[it.index], set()).add(it.call.f)
    shared = Counter(it.call.f for it in done if len(functions[values[it.index]]) > 1)
    calls = Counter(it.call.f for it in done)
    return any(2 * shared[f] >= calls[f] for f in calls) and not _counts_calls(done, values)


def _counts_calls(operations: Sequence[Operation], values: Mapping[int, Value]) -> bool:
    """Whether a field has numbers that grow with each call of a client."""
    numbers: dict[int, list[int]] = {}
    for it in operations:
        if not isinstance(value := values[it.index], int):
            return False
        numbers.setdefault(it.process, []).append(value)
    grows = all(one < other for some in numbers.values() for one, other in pairwise(some))
    return grows and (_has_keys(operations) or max(map(len, numbers.values())) > _FEW)


def with_key(operations: Sequence[Operation], parts: Mapping[int, Value]) -> list[Operation]:
    """Adds a part to the key of each operation. ``parts`` has them by index."""

    def key(it: Operation) -> Value:
        part = parts.get(it.index)
        part = _SERVER.sub("", part) if isinstance(part, str) else part
        return part if it.call.key is None else f"{show(part)}/{show(it.call.key)}"

    return [replace(it, call=replace(it.call, key=key(it))) for it in operations]


def _own_reads(operations: Sequence[Operation]) -> float:
    """The share of the reads of written values that return a value of their own key.

    It is 0 unless half of the keys have calls of several functions. Then the keys are probably the
    ids of requests.
    """
    functions: dict[Value, set[str]] = {}
    for it in operations:
        functions.setdefault(it.call.key, set()).add(it.call.f)
    if 2 * sum(len(it) > 1 for it in functions.values()) < len(functions):
        return 0
    own = {(it.call.key, written(it)) for it in operations}
    values = {written(it) for it in operations if usual_name(it.call.f) in ("write", "cas")}
    values.discard(None)
    reads = [
        (it.call.key, it.result) in own
        for it in operations
        if it.call.f in READS and it.outcome is Outcome.OK and it.result in values
    ]
    return sum(reads) / len(reads) if reads else 1
