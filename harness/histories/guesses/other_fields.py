"""Fields whose meaning is not clear from their names, such as ``id`` and ``path``.

Such a field may have the key or the value. So it is never left out without a warning.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from harness.core.operations import READS, History, Operation, Outcome, written
from harness.core.transactions import TXN
from harness.core.values import Value, show
from harness.histories.field_names import is_unimportant, plain_name
from harness.histories.guesses.function_names import usual_name
from harness.histories.reading import Assumption, Doubt, Doubted, Reading, ignored_fields
from harness.histories.source import Text

_SCOPES = "bucket table collection namespace field column queue topic"
"""Names of fields that are a part of the key."""
_KEYS = "path url uri id pk name object item register account doc document resource lock counter"
"""Names of fields that may be the key, if there is no field ``key``."""
_WRITING = ("write", "enqueue", "append", TXN)
_ADDING = ("add", "increment")
_SERVER = re.compile(r"^\w+://[^/]*|\?(?!.*\b(?:key|id|k)=).*")
"""Matches the parts of a URL that do not name an object."""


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

    def may_be_key(name: str) -> bool:
        everywhere = len(unread[name]) == len(reading.pairs)
        return everywhere and (keyless or _plain(name) in _SCOPES.split())

    kept = {
        name: {index: value for index, value in values.items() if value is not None}
        for name, values in unread.items()
        if not is_unimportant(name) and (may_be_key(name) or not lacking.isdisjoint(values))
    }
    reading.change(unread={name: values for name, values in kept.items() if values})
    if kept:
        yield Assumption("other-meanings", other_reading=_if_they_matter)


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
                yield Assumption("field-as-key", f"the field {name} counts as {part}the key")
    reading.change(operations=operations, unread=left)
    if left:
        _check_values(reading.text, reading.history)


def _plain(name: str) -> str:
    return plain_name(name).removesuffix("name") or "name"


def left_out(reading: Reading) -> Iterator[Assumption]:
    """Warns of the lines and the fields that are not judged."""
    if reading.left_out:
        count = len(reading.left_out)
        lines = f"{count:,} lines" if count > 1 else "1 line"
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
        advice = f"If it is in {' or '.join(names)}, name this field `value`"
        raise text.error(0, f"the writes have no value. {advice}")


def _if_they_matter(file: Doubted) -> Iterator[Doubt]:
    for name, values in file.history.unread.items():
        for meaning, operations in _meanings(file.history.operations, values):
            advice = f"If it is, name it `{meaning}`. Otherwise, remove it."
            other = file.having(operations)
            yield Doubt(f"the field {name} is not the {meaning}", advice, other, unlikely=True)


def _meanings(
    operations: Sequence[Operation], values: Mapping[int, Value]
) -> Iterator[tuple[str, list[Operation]]]:
    """What an unknown field with these values may be, each with the resulting operations."""
    if len(values) == len(operations) and all(it.call.key is None for it in operations):
        keyed = with_key(operations, values)
        if len({*values.values()}) > 1 and _own_reads(keyed) == 1:
            yield "key", keyed
    reads = {it.index for it in operations if usual_name(it.call.f) in ("read", "dequeue")}
    in_reads, get = reads & values.keys(), values.get
    if reads and not in_reads and all(it.call.value is None for it in operations):
        valued = [replace(it, call=replace(it.call, value=get(it.index))) for it in operations]
        yield "value", valued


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
